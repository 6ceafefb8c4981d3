//! The commands for repairs, health and `needs` (PROTOCOL K). Formats of level 7, unless they name level 8.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::groups::Group;
use crate::occurrences::Awaited;
use crate::repair_queue::RepairTerms;
use chrono_flow_model::{JobHealth, JobId, Move, Revision, Run, RunId, UnixMs, Values, Verdict, WorkerId};

use super::request::Request;
use super::skip::Skip;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum OccurrenceCommand {
    Repair(Box<Repair>),
    /// For runs at the gate: a job in their `needs`, and its occurrence that counts.
    Await(Vec<(RunId, JobId, Awaited)>),
    /// The troubles in the history from before this ledger judged. They send no message.
    Recall {
        jobs: Vec<(JobId, JobHealth)>,
        is_last: bool,
    },
    /// The reminders or deadlines of these jobs are due.
    Remind {
        at: UnixMs,
        jobs: Vec<JobId>,
    },
    /// These steps of open flows are overdue, and their turn has not come.
    Overdue {
        at: UnixMs,
        steps: Vec<(RunId, u32)>,
    },
    /// For jobs whose repairs or manual runs have failed: the newest time that is done in the history.
    NewestDone(Vec<(JobId, Option<UnixMs>)>),
    /// The work that was open in the backup or the ledger before this one.
    Lost {
        at: UnixMs,
        work: Vec<LostWork>,
        is_last: bool,
    },
    /// Fires from before this ledger that have no run on record (PROTOCOL A5).
    Gaps {
        at: UnixMs,
        gaps: Vec<Gap>,
    },
    /// Cancels a flow that has final steps. A second request also stops those (PROTOCOL I10).
    CancelFlow {
        at: UnixMs,
        request: Request,
        flow: RunId,
    },
    /// The next timers and deliveries from before this ledger that are not done, up to a job, a due time and a key (PROTOCOL K7).
    RecallTimers {
        up_to: (JobId, UnixMs, String),
        timers: Vec<PastTimer>,
    },
    /// Gives up the timers and deliveries of a job that are not done, also for its later steps.
    DismissTimers {
        at: UnixMs,
        request: Request,
        job: JobId,
    },
    /// Of level 8.
    QueueRepair(Box<QueuedRepair>),
    /// For fires that have given way to other work: job, due time, and whether the next fire is far away. Level 8.
    Displaced {
        at: UnixMs,
        fires: Vec<(JobId, UnixMs, bool)>,
    },
}

/// A repair that waits for its turn if its job is busy (PROTOCOL K8). Of level 8.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct QueuedRepair {
    /// Its action is `RepairAction::Steps`.
    pub repair: Repair,
    pub terms: RepairTerms,
}

/// The occurrence of a timer in the history, or that of one of its steps.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct PastTimer {
    pub root: JobId,
    pub key: String,
    pub run: Run,
    pub verdict: Verdict,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum Gap {
    Unknown {
        fires: Skip,
        /// The revision whose schedule has these fires.
        revision: Revision,
        /// The newest time of the job that is done, if that is later than one of its gaps.
        newest_done: Option<UnixMs>,
    },
    /// A calendar or a request leaves these fires out, for this cause.
    LeftOut(Skip, String),
    /// A calendar moves this fire. It comes before the gap in which it lands.
    Moved(Move),
}

/// An occurrence whose result is unknown, or a failure whose retry was lost.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct LostWork {
    pub run: Run,
    pub verdict: Verdict,
    pub is_manual: bool,
    pub is_partial: bool,
    /// A later time of its job is done.
    pub is_overtaken: bool,
}

/// Opens a flow that has ended for another round (PROTOCOL K4).
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Repair {
    /// The leader sets its own time.
    pub at: UnixMs,
    pub request: Request,
    pub flow: RunId,
    pub action: RepairAction,
    /// Set if the ledger does not keep the flow.
    pub past: Option<PastFlow>,
    /// The index of the ledger that the request was checked with. None if it depends on no check.
    pub checked_at: Option<u64>,
    /// The steps that have a later occurrence in the history that is done. A root stands for all, unless it is a step itself.
    pub overtaken: Vec<JobId>,
    /// The idempotency keys that the requests of a timer keep, by job and shard.
    pub request_keys: Vec<((JobId, Option<u32>), RunId)>,
    /// The defaults that steps had, and that edits have changed since. They stand in for today's in this round.
    pub defaults: BTreeMap<u32, Values>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum RepairAction {
    /// Runs the steps that did not succeed. With `from`, also that step and all after it.
    Resume {
        from: Option<JobId>,
    },
    RepeatFrom(Vec<JobId>),
    RepeatOnly(Vec<JobId>),
    MarkDone {
        jobs: Vec<JobId>,
        note: String,
        values: Values,
    },
    /// Like `RepeatFrom`, without the parts and the later steps that have succeeded.
    RepeatRest(Vec<JobId>),
    /// Runs the steps that the planner has chosen. Only in a `QueuedRepair`.
    Steps {
        jobs: Vec<JobId>,
        /// Those of them that keep no part and no value.
        anew: Vec<JobId>,
    },
}

/// A flow as the history has it, or a new one for a past time.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct PastFlow {
    pub steps: Group,
    /// The fan-outs with work left, by step.
    pub parts: BTreeMap<u32, Group>,
    /// The parameters that each step had. They stand in for the values of steps that don't run again.
    pub parameters: BTreeMap<u32, Values>,
    pub moved_from: Option<UnixMs>,
    /// The last backfill of this time. The work has its day in the zone of that.
    pub found_by: Option<RunId>,
    pub is_manual: bool,
    /// The worker for `same_worker`.
    pub worker: Option<WorkerId>,
    /// The steps that have succeeded in an earlier try, and were not idle.
    pub had_work: BTreeSet<JobId>,
    /// For a timer or a delivery: the steps that count it as not done.
    pub undone: BTreeSet<JobId>,
}

impl RepairAction {
    /// The steps that the request names.
    pub fn jobs(&self) -> &[JobId] {
        match self {
            RepairAction::Resume { from } => from.as_slice(),
            RepairAction::RepeatFrom(jobs)
            | RepairAction::RepeatRest(jobs)
            | RepairAction::RepeatOnly(jobs)
            | RepairAction::Steps { jobs, .. }
            | RepairAction::MarkDone { jobs, .. } => jobs,
        }
    }

    /// The first of them.
    pub fn job(&self) -> Option<JobId> {
        self.jobs().first().copied()
    }

    pub fn marks(&self, job: JobId) -> bool {
        matches!(self, RepairAction::MarkDone { jobs, .. } if jobs.contains(&job))
    }
}
