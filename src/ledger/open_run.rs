//! The runs that have not ended: open ones, and fires that wait for one.

use serde::{Deserialize, Serialize};

use chrono_flow_model::{Epoch, JobId, Reason, RunId, SessionId, Trigger, UnixMs};

use super::packed::PackedJob;

/// A run that is launched and has not ended.
#[derive(Clone, Debug, PartialEq)]
pub struct OpenRun {
    pub id: RunId,
    pub job: JobId,
    pub trigger: Trigger,
    /// This run, or the first of its attempts, is a manual run, or the root run of a backfill or a timer.
    pub is_by_hand: bool,
    pub retry_of: Option<RunId>,
    pub scheduled_at: UnixMs,
    /// The earliest start: the instant, or the end of the delay before a retry.
    pub start_at: UnixMs,
    pub attempt: u32,
    /// Earlier attempts that were lost with their workers.
    pub losses: u32,
    pub assigned: Option<Assignment>,
    /// The last epoch of an assignment. 0 if there was none.
    pub epoch: Epoch,
    /// Set when the run was asked to end.
    pub cancel: Option<Reason>,
    /// Set when the job was paused or deleted: the run is taken back unless it has started (PROTOCOL B5).
    pub recalled: Option<Reason>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Assignment {
    pub session: SessionId,
    pub epoch: Epoch,
    /// The revision that the worker got. It stays until the assignment ends (PROTOCOL B6).
    pub job: PackedJob,
    /// The guardian kills the run when the lease lapses (PROTOCOL C5).
    pub dies_with_lease: bool,
}

/// A fire that waits for an open run of its job.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Waiting {
    pub id: RunId,
    pub job: JobId,
    pub trigger: Trigger,
    pub scheduled_at: UnixMs,
    pub kind: WaitingKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum WaitingKind {
    /// It is decided at its instant.
    Deferred,
    /// It launches when the open run has ended.
    Queued,
    /// It launches when the open run has ended, and that run was asked to end.
    Replacing,
}

impl OpenRun {
    pub(crate) fn first_attempt(id: RunId, job: JobId, trigger: Trigger, scheduled_at: UnixMs) -> OpenRun {
        OpenRun {
            id,
            job,
            trigger,
            is_by_hand: trigger == Trigger::Manual,
            retry_of: None,
            scheduled_at,
            start_at: scheduled_at,
            attempt: 1,
            losses: 0,
            assigned: None,
            epoch: 0,
            cancel: None,
            recalled: None,
        }
    }

    /// The revision that its worker has.
    pub(crate) fn assigned_job(&self) -> Option<&PackedJob> {
        self.assigned.as_ref().map(|assigned| &assigned.job)
    }

    pub(crate) fn dies_with_lease(&self) -> bool {
        self.assigned.as_ref().is_some_and(|assigned| assigned.dies_with_lease)
    }
}

impl Waiting {
    pub(crate) fn deferred(id: RunId, job: JobId, trigger: Trigger, scheduled_at: UnixMs) -> Waiting {
        Waiting { id, job, trigger, scheduled_at, kind: WaitingKind::Deferred }
    }
}
