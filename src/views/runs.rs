//! Runs, and the explanation of "Why?".

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::model::{Run, UnixMs};

/// Options of a manual run.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"parameters": {"DAY": "2026-01-31"}}))]
pub struct RunNow {
    /// Values for the parameters of the job. The command finds them in its environment.
    #[serde(default)]
    #[schemars(schema_with = "crate::model::jobs::spec::env")]
    pub parameters: BTreeMap<String, String>,
}

/// Explains why a job ran, or did not run, at a given time.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Explanation<R = Run> {
    /// The time that is explained: the one in the request, or that of the run in this minute.
    pub at: UnixMs,
    /// The answer, in one sentence.
    pub answer: String,
    /// The facts behind the answer.
    pub evidence: Vec<String>,
    /// What you can do.
    pub advice: Vec<String>,
    /// The run that was due at that time.
    pub run: Option<R>,
    /// The previous run that was still running.
    pub blocked_by: Option<R>,
}
