//! The body of an error: `application/problem+json` (RFC 9457).

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use chrono_flow_model::occurrences::repairs::OccurrenceRepair;
use chrono_flow_model::{JobId, Revision};

/// All fields have defaults, because the error may come from a proxy.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, description = "An error (RFC 9457).")]
pub struct ProblemView {
    pub r#type: String,
    pub title: String,
    pub status: u16,
    /// The explanation for people.
    pub detail: String,
    /// The code for programs. It never changes.
    pub code: String,
    #[serde(flatten)]
    pub members: Members,
}

/// The fields that only some errors have.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Members {
    /// The path of the wrong field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// The wrong query parameter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parameter: Option<String>,
    /// The nearest valid name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<String>,
    /// The job that already has the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job_id: Option<JobId>,
    /// The wrong part of a schedule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<String>,
    /// The position of the error in a text, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub column: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub length: Option<usize>,
    /// The current revision of the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<Revision>,
    /// The jobs, folders and rules that name the target, the job or the lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub named_by: Option<Vec<String>>,
    /// For a repair that is in doubt or refused: the plan for each occurrence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub occurrences: Option<Vec<OccurrenceRepair>>,
    /// The maximum size of a body.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_max: Option<usize>,
    /// The parts of the controller that are not ready, each with its reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reasons: Option<BTreeMap<String, String>>,
}
