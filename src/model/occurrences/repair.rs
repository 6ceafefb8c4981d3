//! The requests to repeat an occurrence, or to mark it as done, and their answer.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{JobId, RunId, UnixMs, Values};

use super::occurrence::Occurrence;

/// The field that a refusal names if only [`RepeatGuards::allow_repaired`] is missing.
pub const ALLOW_REPAIRED_FIELD: &str = "guards.allow_repaired";

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RepairRequest {
    /// Runs all steps again.
    Repeat,
    /// Runs these steps again, and all after them.
    RepeatFrom(Vec<JobId>),
    /// Runs these steps again, and those between them.
    RepeatOnly(Vec<JobId>),
    /// Runs the steps and parts that have work left.
    RepeatRest,
    /// Records work as done. `values` go to later steps.
    MarkDone {
        /// Empty for the run's own step.
        steps: Vec<JobId>,
        reason: String,
        values: Values,
    },
    /// Records all steps that have work left as done.
    MarkAllSteps { reason: String, values: Values },
    /// One of the repeats, unless a guard refuses it.
    Guarded(Box<RepairRequest>, RepeatGuards),
}

impl RepairRequest {
    /// A mark of the run's own step, or of all steps.
    #[doc(hidden)]
    pub fn mark(all_steps: bool, reason: String, values: Values) -> RepairRequest {
        if all_steps {
            RepairRequest::MarkAllSteps { reason, values }
        } else {
            RepairRequest::MarkDone { steps: Vec::new(), reason, values }
        }
    }

    #[doc(hidden)]
    pub fn is_mark(&self) -> bool {
        matches!(self, RepairRequest::MarkDone { .. } | RepairRequest::MarkAllSteps { .. })
    }

    /// The steps that it names.
    pub fn steps(&self) -> &[JobId] {
        match self {
            RepairRequest::Repeat | RepairRequest::RepeatRest | RepairRequest::MarkAllSteps { .. } => &[],
            RepairRequest::RepeatFrom(steps) | RepairRequest::RepeatOnly(steps) | RepairRequest::MarkDone { steps, .. } => steps,
            RepairRequest::Guarded(repeat, _) => repeat.steps(),
        }
    }
}

/// Refuses a repeat that would probably do work twice, or that lacks a new first step. The fields allow some of these cases.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RepeatGuards {
    /// Allows work that may be done: its result is unknown or from a backup, a later run has done the same, or parts were lost.
    #[serde(default)]
    pub allow_unknown: bool,
    /// Allows work that a repair has done, unless the request names a run that shows it as not done.
    #[serde(default)]
    pub allow_repaired: bool,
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
    /// The parameters of later steps for which a mark or the history has no value. They get their defaults, unless a step in between
    /// writes them.
    pub defaulted: Vec<String>,
    /// The parameters that keep the default that they had, although an edit has changed it since.
    pub old_defaults: Vec<String>,
    /// The final steps that have run before, and may have undone the work of steps that this repair keeps.
    pub undone_by: Vec<String>,
    /// A sentence for each doubt that would have stopped `POST /jobs/{id}/repairs`. Absent if that was not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubts: Option<Vec<String>>,
    /// Other surprises, for people. Only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Selects the timers and deliveries of a job that are not done.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(example = serde_json::json!({"since": null}))]
pub struct RepeatTimers {
    /// Only those that were due at or after this time. Default: the oldest one that was not dismissed.
    #[serde(default)]
    pub since: Option<UnixMs>,
    /// Only those that were due before this time.
    #[serde(default)]
    pub until: Option<UnixMs>,
    /// Also those whose result is unknown or from a backup, and those with lost runs. They may then run twice. Otherwise they are in
    /// `refused`.
    #[serde(default)]
    pub unknown: bool,
    /// The value of `next` in the previous response.
    #[serde(default)]
    pub cursor: Option<String>,
}

/// The repeats that one request has begun.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RepeatedTimers {
    /// Their number.
    pub repeated: u64,
    /// Those that can't be repeated.
    pub refused: Vec<RefusedRepeat>,
    /// The parameters that keep the default that they had, although an edit has changed it since.
    pub old_defaults: BTreeSet<String>,
    /// The `cursor` for the next request. It stays the same while too many repeats are open. null: no more are left.
    pub next: Option<String>,
}

/// A timer or a delivery that can't be repeated.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RefusedRepeat {
    /// Its key.
    pub key: String,
    /// Its run that counts.
    pub run_id: RunId,
    /// The cause, as a text for people.
    pub cause: String,
}
