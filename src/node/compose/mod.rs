//! The start of a node of compose.yaml. Its containers share credentials through two volumes in the folder `CHRONO_FLOW_COMPOSE_DIR`.
//!
//! - `secrets`: the cluster secret and the password of the database. Workers don't mount this volume.
//! - `invitation`: lets the workers join.

pub mod invitation;
mod secrets;

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::config::{Config, INVITATION_VARIABLE};
use crate::variables::{COMPOSE_DIR_VARIABLE, value_of};

pub use secrets::is_writer;

/// None outside of Compose.
pub fn dir() -> Option<PathBuf> {
    value_of(COMPOSE_DIR_VARIABLE).map(PathBuf::from)
}

/// The variables that name the files in the volumes, for each credential that the environment does not give. They also reach the commands
/// of `docker exec`, such as `healthcheck` and `ca`.
pub fn default_variables(dir: &Path) -> Vec<(String, PathBuf)> {
    let mut files = Vec::new();
    match value_of("CHRONO_FLOW_ROLE").as_deref() {
        Some("controller") => files.extend(secrets::ALL.map(|secret| (secret.variable, secret.file(dir)))),
        Some("worker") => files.push((INVITATION_VARIABLE, invitation::file(dir))),
        _ => {}
    }
    let mut variables = Vec::new();
    for (variable, file) in files {
        let file_variable = format!("{variable}_FILE");
        if value_of(variable).is_none() && value_of(&file_variable).is_none() {
            variables.push((file_variable, file));
        }
    }
    variables
}

/// Returns when the credentials of this node exist.
pub fn prepare(dir: &Path, config: &Config) -> Result<()> {
    match config {
        Config::Standalone(_) => {}
        Config::Controller(controller) => {
            secrets::prepare(dir, controller)?;
            if is_writer(controller) {
                invitation::remove_if_outdated(dir)?;
            }
        }
        Config::Worker(worker) => invitation::wait(dir, worker),
    }
    Ok(())
}
