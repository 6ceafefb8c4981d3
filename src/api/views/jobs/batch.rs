//! Several new jobs in one request.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use chrono_flow_model::JobId;

use crate::views::problem::ProblemView;
use crate::views::warnings::Warnings;

/// Maximum number of jobs in one request.
pub const BATCH_JOBS_MAX: usize = 500;

/// Jobs to create.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(example = json!({"jobs": [{"name": "first", "command": "date"}, {"name": "second", "command": "date"}]}))]
pub struct NewJobs {
    /// The jobs, each as in `POST /jobs`. Their ids follow this order.
    #[schemars(length(max = BATCH_JOBS_MAX))]
    pub jobs: Vec<Map<String, Value>>,
}

/// The results of creating several jobs.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct BatchResults {
    /// One result for each job, in the order of the request.
    pub results: Vec<BatchResult>,
}

/// The warnings about the secrets and containers of several jobs.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct BatchWarnings {
    /// One result for each job, in the order of the request. An invalid or refused job has no warnings.
    pub results: Vec<Warnings>,
    /// For each job, the error if it is invalid, or if you may not save it. null: it was checked.
    #[serde(default)]
    pub errors: Vec<Option<ProblemView>>,
}

/// The result for one job.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct BatchResult {
    /// The id of the new job. null: it has failed.
    pub id: Option<JobId>,
    /// The error, as in the body of an error response. null: the job is created.
    pub error: Option<ProblemView>,
    /// Only those about unknown secrets, containers, and the rules of a step.
    #[serde(flatten)]
    pub warnings: Warnings,
}
