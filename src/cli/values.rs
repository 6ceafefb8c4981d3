//! The parsers of flags with durations, booleans and pairs. `model::input` has the rules.

use std::path::Path;

use crate::config::CLUSTER_SECRET_VARIABLE;
use crate::model::input::numbers::Unit;
use crate::model::input::{encoding, pairs, words};

pub fn boolean(text: &str) -> Result<bool, &'static str> {
    words::boolean(text).ok_or("allowed: true or false")
}

pub fn milliseconds<T: TryFrom<i64>>(text: &str) -> Result<T, String> {
    number(text, Unit::Milliseconds)
}

pub fn seconds(text: &str) -> Result<u64, String> {
    number(text, Unit::Seconds)
}

pub fn days(text: &str) -> Result<u32, String> {
    number(text, Unit::Days)
}

fn number<T: TryFrom<i64>>(text: &str, unit: Unit) -> Result<T, String> {
    unit.read(text).and_then(|number| number.try_into().ok()).ok_or_else(|| format!("allowed: a whole number{}", unit.alternative()))
}

pub fn label(text: &str) -> Result<(String, String), String> {
    let (name, value) = pairs::pair(text).map_err(|found| format!("found {found}. Write the label as name=value, such as zone=eu"))?;
    Ok((name.to_owned(), value.trim().to_owned()))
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
