//! Manual runs, and the runs that the database does not have yet. `timers` has those for later.

pub(super) mod timers;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;

use chrono_flow_model::{JobId, OutputPart, Run, RunCursor, RunFilter, RunId};

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait RunsApi: Send + Sync + 'static {
    /// Requests a run. Returns when the run is open, waiting or skipped, as the job's `overlap` says. If it waits, `error` says why.
    async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Result<Triggered, EngineError>;
    /// Asks a run to end. Returns the run when the request is applied. A run that has ended does not change.
    async fn cancel(&self, run: RunId, requester: Requester) -> Result<Run, EngineError>;

    /// Returns a run that is open or not in the database yet.
    fn live_run(&self, id: RunId) -> Option<Run>;
    /// Matching runs that are open or not in the database yet, after the cursor `after`, newest first (see `RunCursor`), at most
    /// `limit`. If the database has a run with the same id, this one is newer.
    async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run>;
    /// The latest open or unrecorded run of each job that was launched (not `skipped`) and is due by now.
    async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run>;
    /// Output of a run that is open or not recorded yet, beginning at `from`. Waits up to `wait` for more output. None means that the
    /// database has the run.
    async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Result<Option<LiveOutput>, EngineError>;
}

/// The result of a request for a manual run.
#[derive(Clone, PartialEq, Debug)]
pub struct Triggered {
    pub run: Run,
    /// False if an earlier request with this `Idempotency-Key` created the run.
    pub is_new: bool,
}

/// A page of output that is not in the database yet.
#[derive(Clone, PartialEq, Debug)]
pub struct LiveOutput {
    pub parts: Vec<OutputPart>,
    /// The offset of the next page.
    pub next: u64,
    /// The run has ended, and there is no output after `next`.
    pub is_complete: bool,
}
