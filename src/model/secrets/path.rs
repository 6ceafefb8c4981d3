//! The path of a secret is a folder and a name, like that of a job. Stored secrets and the files of workers share these paths.

use std::collections::BTreeSet;

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::form::is_secret_name;
use crate::jobs::folder::{folders_of, is_path, split};
use crate::limits::{NAME_CHARS_MAX, SECRET_NAME_CHARS_MAX};
use crate::{EnvValue, JobSpec};

/// Whether some job could use a secret with this path.
pub fn is_secret_path(path: &str) -> bool {
    let (folder, name) = split(path);
    let is_short = folder.chars().count() <= NAME_CHARS_MAX && name.len() <= SECRET_NAME_CHARS_MAX;
    is_path(path) && is_short && is_secret_name(name) && !folder.chars().any(char::is_control)
}

/// The paths at which a job looks for a secret, the nearest first.
pub fn places(job_name: &str, name: &str) -> impl Iterator<Item = String> {
    folders_of(job_name).map(move |folder| format!("{folder}/{name}")).chain([name.to_owned()])
}

/// The names of the secrets in the variables, the request and the container of a job.
pub fn named_by(job: &JobSpec) -> BTreeSet<&str> {
    let of_env = job.env.values().filter_map(|value| if let EnvValue::Secret(name) = value { Some(name) } else { None });
    let of_login = job.container.iter().flat_map(|container| &container.login).map(|login| &login.secret);
    of_env.chain(job.http.iter().flat_map(|request| request.secret_names())).chain(of_login).map(String::as_str).collect()
}

/// The files in the `--secrets-dir` of a worker. Each heartbeat has them, so they are short hashes of the paths. A format.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SecretFiles(Vec<[u8; 3]>);

impl SecretFiles {
    pub fn add(&mut self, path: &str) {
        self.0.push(short_hash(path));
    }

    pub fn may_have(&self, path: &str) -> bool {
        !self.0.is_empty() && self.0.contains(&short_hash(path))
    }
}

fn short_hash(path: &str) -> [u8; 3] {
    *digest(&SHA256, path.as_bytes()).as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}
