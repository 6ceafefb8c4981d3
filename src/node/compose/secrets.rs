//! The secrets of a Compose stack. Each comes either from `.env`, or from the stack itself, which makes it at its first start.
//!
//! Invariant: a secret that the stack has made is never overwritten, because the volume has its only copy.

use chrono_flow_platform::os::new_file::NewFile;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::config::{CLUSTER_SECRET_VARIABLE, ControllerConfig, DATABASE_PASSWORD_VARIABLE, SecretConfig};
use crate::node::own_secret;

/// The file for `POSTGRES_PASSWORD_FILE`. It has a copy of the password in use, which may come from `.env`.
const FOR_POSTGRES: &str = "secrets/postgres-password";
/// Without the profile, further workers would keep the data of the old cluster.
const DELETE_ALL: &str = "docker compose --profile more-workers down -v";

#[derive(Clone, Copy)]
pub struct Secret {
    pub variable: &'static str,
    file_name: &'static str,
}

const CLUSTER_SECRET: Secret = Secret { variable: CLUSTER_SECRET_VARIABLE, file_name: "cluster-secret" };
const DATABASE_PASSWORD: Secret = Secret { variable: DATABASE_PASSWORD_VARIABLE, file_name: "database-password" };
pub const ALL: [Secret; 2] = [CLUSTER_SECRET, DATABASE_PASSWORD];

impl Secret {
    pub fn file(self, dir: &Path) -> PathBuf {
        dir.join("secrets").join(self.file_name)
    }

    /// The value that the user has set, as text or in a file of their own.
    fn given_value(self, dir: &Path, source: &SecretConfig) -> Result<Option<String>> {
        match source {
            SecretConfig::Text(text) => Ok(Some(text.clone())),
            SecretConfig::File(file) if *file != self.file(dir) => read(file).map(Some),
            SecretConfig::File(_) | SecretConfig::None => Ok(None),
        }
    }

    /// The value that the stack has made.
    fn own_value(self, dir: &Path) -> Result<Option<String>> {
        let file = self.file(dir);
        if file.try_exists().with_context(|| format!("can't read {}", file.display()))? { read(&file).map(Some) } else { Ok(None) }
    }

    /// Returns the value for this controller. Controller 1 of a new stack makes it, unless `.env` has one.
    fn settle(self, dir: &Path, source: &SecretConfig, controller: &ControllerConfig) -> Result<String> {
        let variable = self.variable;
        match (self.given_value(dir, source)?, self.own_value(dir)?) {
            (Some(given), Some(own)) if given != own => bail!(
                "{variable} is set, but this stack has made its own at its first start, in {}. Remove the variable from .env and from \
                 your shell. To begin anew with it, delete all jobs and history: {DELETE_ALL}",
                self.file(dir).display()
            ),
            (Some(value), _) | (None, Some(value)) => return Ok(value),
            (None, None) => {}
        }
        // A stack of an older release has only the first sign, and a controller with a new volume only the second.
        if controller.data_dir.join("raft").exists() || dir.join(FOR_POSTGRES).exists() {
            bail!(
                "{variable} is missing, but this stack already has data. Restore the file .env beside compose.yaml. If it never had one, \
                 restore the volume `secrets`. To begin anew, delete all jobs and history: {DELETE_ALL}"
            );
        }
        if !is_writer(controller) {
            bail!("{variable} is missing. Start controller 1 first, which makes it");
        }
        let value = own_secret::create(&self.file(dir))?;
        log::info!("this stack has made its own {}. The volume `secrets` keeps it", self.file_name.replace('-', " "));
        Ok(value)
    }
}

/// Only controller 1 writes to the volumes.
pub fn is_writer(controller: &ControllerConfig) -> bool {
    controller.node_id == 1
}

pub fn prepare(dir: &Path, controller: &ControllerConfig) -> Result<()> {
    CLUSTER_SECRET.settle(dir, &controller.cluster_secret, controller)?;
    let password_source = match (&controller.database.password_file, &controller.database.password) {
        (Some(file), _) => SecretConfig::File(file.clone()),
        (None, Some(text)) => SecretConfig::Text(text.clone()),
        (None, None) => SecretConfig::None,
    };
    let password = DATABASE_PASSWORD.settle(dir, &password_source, controller)?;
    if is_writer(controller) {
        let file = dir.join(FOR_POSTGRES);
        NewFile::write(&file, password.as_bytes()).with_context(|| format!("can't write {}", file.display()))?;
    }
    Ok(())
}

fn read(file: &Path) -> Result<String> {
    let text = std::fs::read_to_string(file).with_context(|| format!("can't read {}", file.display()))?;
    Ok(text.trim_end().to_owned())
}
