//! The current go at a flow: its first one, or a repair.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::packed::PackedJob;
use chrono_flow_model::{JobId, Run, RunId, UnixMs, Values, WorkerId};

use super::group::Group;

/// A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Round {
    pub kind: RoundKind,
    /// The steps that health has taken in, and those that a repair has not selected. The root stands for the whole flow.
    pub judged: BTreeSet<u32>,
    /// The steps that run only for the work that has not succeeded.
    pub resumed: BTreeSet<u32>,
    /// A command of this round was tried. Until then, a repair replaces nothing.
    pub has_run: bool,
    /// A later occurrence was done when the repair began.
    pub is_overtaken: bool,
    /// The same for single steps.
    pub overtaken_steps: Vec<JobId>,
    /// The flow came from the history for this round.
    pub is_recalled: bool,
    /// Orders the repairs of timers. 0 for all other rounds, which begin only when `overlap` lets them.
    pub turn: u64,
    /// See `Repair`.
    pub request_keys: BTreeMap<(JobId, Option<u32>), RunId>,
    /// See `Repair`.
    pub defaults: BTreeMap<u32, Values>,
    pub finals: Finals,
    /// Somebody has asked to cancel it. Only set in a flow with final steps.
    pub is_cancelled: bool,

    // These stay for later rounds. See `PastFlow`.
    pub is_scheduled: bool,
    pub worker: Option<WorkerId>,
    pub had_work: BTreeSet<JobId>,
    pub undone: BTreeSet<JobId>,
    pub parameters: BTreeMap<u32, Values>,
    pub moved_from: Option<UnixMs>,
    /// The index at which the last round ended that had run. It orders the flows of one due time, without a clock.
    pub ended_in: u64,
    /// The request that brought the flow from the history. It goes into the ids of runs, because the history may have lost rounds.
    pub recalled_by: Option<Uuid>,
    /// See `PastFlow`.
    pub found_by: Option<RunId>,
    /// The root as it was, if it was deleted, or an edit may have changed its day. So all steps have the same day.
    pub first_root: Option<PackedJob>,
    /// Only while the repair of a kept flow is open.
    pub before_repair: Option<BeforeRepair>,
}

/// Whether the final steps of a round run (PROTOCOL I10).
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) enum Finals {
    /// Only if another command of the round was tried. Otherwise there is nothing to clean up.
    #[default]
    AfterWork,
    /// The repair has selected no other steps.
    Alone,
    /// The flow was cancelled a second time.
    Stopped,
}

/// A flow as it was before its repair. It comes back if the repair never starts (PROTOCOL K1).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct BeforeRepair {
    /// The flow itself under `None`, and its fan-outs by their steps.
    pub groups: BTreeMap<Option<u32>, Arc<Group>>,
    /// The successes of its lost runs that have arrived meanwhile, with their values (PROTOCOL F3).
    pub late: Vec<(Arc<Run>, Values)>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) enum RoundKind {
    #[default]
    First,
    Resume,
    Repeat,
    MarkDone {
        steps: BTreeSet<u32>,
        note: String,
    },
}
