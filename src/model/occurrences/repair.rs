//! The requests to repeat an occurrence, or to mark it as done, and their answer.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{JobId, RunId, Values};

use super::occurrence::Occurrence;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RepairRequest {
    /// Runs all steps again.
    Repeat,
    /// Runs these steps again, and all after them.
    RepeatFrom(Vec<JobId>),
    /// Runs these steps again, and those between them.
    RepeatOnly(Vec<JobId>),
    /// Records work as done. `values` go to later steps.
    MarkDone {
        /// Empty for the run's own step.
        steps: Vec<JobId>,
        reason: String,
        values: Values,
    },
}

/// A repair that has begun.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Repaired {
    /// The occurrence of the root, just after the request.
    pub occurrence: Occurrence,
    /// The flow that has the runs of the repair. The repair of a single job is a flow of one step.
    pub flow_id: RunId,
    /// The later steps that keep their old results, although a step before them runs again.
    pub stale: Vec<String>,
    /// The selected steps that are paused, and so are skipped.
    pub paused: Vec<String>,
    /// The parameters of later steps that keep their old values, unless a repeated step writes them anew.
    pub reused: Vec<String>,
    /// The parameters of later steps for which a mark has no value. They get their defaults, unless a step in between writes them.
    pub defaulted: Vec<String>,
    /// The final steps that have run before, and may have undone the work of steps that this repair keeps.
    pub undone_by: Vec<String>,
}
