//! The place of a run in its flow.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{RunId, UnixMs, WorkerId};

use super::fields::{On, Stage};

/// Names and texts that a command hands to later steps.
pub type Values = BTreeMap<String, String>;

/// The variables of a member. The leader sends them to the worker as parameters.
pub const FLOW_ID_VARIABLE: &str = "CHRONO_FLOW_FLOW_ID";
pub const SHARD_VARIABLE: &str = "CHRONO_FLOW_SHARD";
pub const SHARDS_VARIABLE: &str = "CHRONO_FLOW_SHARDS";
/// For a final step: the result of the steps before it, and the cause for that.
pub const RESULT_VARIABLE: &str = "CHRONO_FLOW_RESULT";
pub const CAUSE_VARIABLE: &str = "CHRONO_FLOW_CAUSE";
/// It travels in the same way, also for a run without a flow.
pub const LAST_SUCCESS_VARIABLE: &str = "CHRONO_FLOW_LAST_SUCCESS_AT";
/// The day of a run. The leader sends these only if the worker can't tell them from the job and the due time.
pub const DATE_VARIABLE: &str = "CHRONO_FLOW_DATE";
pub const TIME_ZONE_VARIABLE: &str = "CHRONO_FLOW_TIME_ZONE";
pub const MOVED_FROM_VARIABLE: &str = "CHRONO_FLOW_MOVED_FROM";

/// The place of a run in a flow. A fan-out without edges is a flow of one step.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Membership {
    /// The id of the flow.
    pub id: RunId,
    /// The number of the step. The root has 0, and each step has a higher number than its parents.
    pub step: u32,
    /// The number of steps in the flow, including the root.
    pub steps: u32,
    /// The parents of the step. Empty for a part.
    pub after: Vec<StepEdge>,
    /// The number of the part, from 0. null: the run is the step itself.
    pub part: Option<u32>,
    /// The number of parts of the step. null: it has not fanned out.
    pub parts: Option<u32>,
    /// With `each_worker`: the worker of this part.
    pub worker: Option<WorkerId>,
    /// The number of times that the flow was resumed before this run.
    pub resumes: u32,
    /// When the run's turn came.
    pub released_at: UnixMs,
}

/// A parent of a step in a flow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StepEdge {
    /// The number of the parent.
    pub step: u32,
    /// The end of the parent after which the step runs.
    pub on: On,
}

impl Stage {
    /// The stage of a step with these edges. A final step has only one.
    pub fn of(after: &[StepEdge]) -> Stage {
        after.first().map_or(Stage::Ordinary, |edge| edge.on.stage())
    }
}
