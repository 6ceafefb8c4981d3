//! Timers, and the deliveries of hooks that wait with them.

use async_trait::async_trait;

use crate::error::EngineError;
use crate::jobs::{Changed, JobChange};
use crate::requester::Requester;
use chrono_flow_engine::timers::status::{TimerInfo, TimerQueue};
use chrono_flow_model::{JobId, JobSpec, RunId, TimerEdit, UnixMs};

/// The result of an edit that was not refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimerEdited {
    Created,
    Replaced,
    Deleted,
    /// The same timer was set before. It waits, runs, or has ended.
    Repeated,
}

#[async_trait]
pub trait TimersApi: Send + Sync + 'static {
    /// Checks the edits, and applies the good ones in their order, in one entry. Returns one result for each.
    async fn edit_timers(
        &self,
        job: JobId,
        edits: Vec<TimerEdit>,
        owner: String,
        may_change_others: bool,
    ) -> Result<Vec<Result<TimerEdited, EngineError>>, EngineError>;
    /// Like `JobsApi::change`, even if the parameters of timers become invalid. Their runs then fail.
    async fn change_by_force(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError>;
    /// Refuses an edit of a job that would need force. Changes nothing.
    async fn check_timers(&self, job: JobId, spec: &JobSpec) -> Result<(), EngineError>;
    /// A timer that has not ended.
    fn timer(&self, job: JobId, key: &str) -> Option<TimerInfo>;
    /// The timer or delivery whose first run has this id, or will get it.
    fn timer_of_run(&self, job: JobId, run: RunId) -> Option<TimerInfo>;
    /// The timers and deliveries of a job, by time and number.
    fn timers(&self, job: JobId, after: Option<(UnixMs, u64)>, limit: usize) -> Vec<TimerInfo>;
    /// The queue of one job, or of all. Jobs without timers have none.
    fn timer_queues(&self, job: Option<JobId>) -> Vec<TimerQueue>;
    /// The number of ended timers, ids of deliveries and requests that the ledger remembers.
    fn timer_memory(&self) -> usize;
}
