//! The environment variables that are no flags, and the repair of all variables.

use std::path::Path;

use chrono_flow_model::input::encoding;

/// Secrets come from environment variables or files, never from the command line, which all users of the machine can read.
pub const CLUSTER_SECRET_VARIABLE: &str = "CHRONO_FLOW_CLUSTER_SECRET";
pub const INVITATION_VARIABLE: &str = "CHRONO_FLOW_INVITATION";
pub const DATABASE_URL_VARIABLE: &str = "CHRONO_FLOW_DATABASE_URL";
pub const DATABASE_PASSWORD_VARIABLE: &str = "CHRONO_FLOW_DATABASE_PASSWORD";
/// The folder with the volumes that the containers of compose.yaml share.
pub const COMPOSE_DIR_VARIABLE: &str = "CHRONO_FLOW_COMPOSE_DIR";

/// An empty variable counts as unset, because Compose can't leave one out.
pub fn value_of(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Our variables whose values end with a line end or begin with a BOM, with the values that they mean. Files of variables that were saved
/// on Windows give such values, and so do secrets that were made with `echo`.
pub fn mended_variables() -> Vec<(String, String)> {
    let variables = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let mend = |(name, typed): (String, String)| {
        // Each byte of the cluster secret counts for the key. A data directory with such a name may already have data.
        let is_exact = name == CLUSTER_SECRET_VARIABLE || name == "CHRONO_FLOW_DATA_DIR" && Path::new(&typed).exists();
        let value = encoding::value(typed.as_bytes()).ok()?;
        (value != typed && !is_exact).then_some((name, value))
    };
    variables.filter(|(name, _)| name.starts_with("CHRONO_FLOW_")).filter_map(mend).collect()
}
