//! The record of the secrets that a run has used.
//!
//! The ledger and the database keep it among the parameters of the ended run, under a key that no variable can have. A column of its own
//! would need a new schema, and then no controller could go back during an upgrade.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::UnixMs;

/// A run records at most this many secrets.
pub const SOURCES_MAX: usize = 100;
const KEY: &str = "=secrets";

/// A secret that a run has used.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SecretSource {
    /// The folder in which it was found, and its name.
    pub path: String,
    /// The place that had the value.
    pub source: SourceKind,
    /// When this value of a stored secret was set. null for a file.
    pub changed_at: Option<UnixMs>,
}

/// The place that has the value of a secret.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourceKind {
    /// The cluster.
    Stored,
    /// A file in the `--secrets-dir` of the worker.
    File,
}

/// The stored form of the parameters and the secrets of a run.
pub fn join_sources(mut parameters: BTreeMap<String, String>, sources: &[SecretSource]) -> BTreeMap<String, String> {
    parameters.extend(Some(sources).filter(|all| !all.is_empty()).and_then(|all| Some((KEY.to_owned(), serde_json::to_string(all).ok()?))));
    parameters
}

/// The reverse of [`join_sources`].
pub fn split_sources(mut stored: BTreeMap<String, String>) -> (BTreeMap<String, String>, Vec<SecretSource>) {
    let sources = stored.remove(KEY).and_then(|text| serde_json::from_str(&text).ok());
    (stored, sources.unwrap_or_default())
}
