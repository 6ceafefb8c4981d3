//! Reads of the database. The HTTP server gets nothing else of it.

use std::collections::BTreeSet;

use async_trait::async_trait;

use chrono_flow_model::{
    AuditRecord, Fates, JobFilter, JobId, JobRecord, OutputPart, Reason, Revision, Run, RunCursor, RunFilter, RunId, RunState, Scope,
    TimerName, Unexplained, UnixMs,
};

use super::error::Result;
use super::transfer::Dump;

/// How many audit records are read for one run.
pub const AUDIT_OF_RUN_MAX: u32 = 10;
/// How many audit records of a folder are read on each side of an instant.
pub const AUDIT_OF_FOLDER_MAX: u32 = 100;
/// A query reads at most this many runs of one flow.
pub(super) const FLOW_RUNS_MAX: u32 = 250_000;
/// A search passes over this many runs of backfills with one query.
const PASSED_AT_ONCE: u32 = 1_000;

#[async_trait]
pub trait HistoryReader: Send + Sync + 'static {
    /// Sends all rows of one snapshot, table by table. They are complete only if it returns `Ok`.
    async fn dump(&self, dump: Dump) -> Result<()>;

    /// Matching jobs with ids greater than `after`, in their current revision. Leaves out deleted jobs, and those that can't be read, which
    /// are logged.
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobPage>;
    /// Revisions of a job before `before`, newest first. A deletion is also a revision.
    async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>>;

    async fn run(&self, id: RunId) -> Result<Option<Run>>;
    /// Matching runs after the cursor `after`, newest first, at most `limit`.
    async fn runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>>;
    /// The runs of a flow whose root was due at `due`, in any order. With `step`, only those of this job, and no parts.
    async fn runs_of_flow(&self, flow: RunId, due: UnixMs, step: Option<JobId>) -> Result<Vec<Run>>;
    /// The runs of these jobs for these due times, in any order, without the parts of flows. It may leave out those in `known`,
    /// and those of timers beyond `TIMERS_AT_TIME_MAX`.
    async fn runs_at(&self, times: &[(JobId, UnixMs)], known: &[RunId]) -> Result<Vec<Run>>;
    /// Like `runs`, for the timers and deliveries with this key.
    async fn runs_with_key(&self, key: &str, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>>;
    /// The runs with these jobs, due times and keys, in any order, without parts.
    async fn runs_of_timers(&self, timers: &BTreeSet<TimerName>) -> Result<Vec<Run>>;
    /// The next timers and deliveries that have a run without success, in their order. A later try may have done their work.
    async fn unsuccessful_timers(&self, after: &TimerName, limit: u32) -> Result<Vec<TimerName>>;
    /// Whether any run may belong to a timer or a delivery.
    async fn has_keys(&self) -> Result<bool>;
    /// The runs of these flows, in any order, without parts. The id of a flow has its due time.
    async fn steps_of_flows(&self, flows: &[RunId]) -> Result<Vec<Run>>;
    /// The latest run of each job that was launched (not `skipped`), and is not a part or in a backfill.
    async fn last_runs(&self, jobs: &[JobId]) -> Result<Vec<Run>>;
    /// Like `last_runs`, for runs that were due before `until`.
    async fn last_runs_before(&self, jobs: &[JobId], until: UnixMs) -> Result<Vec<Run>>;
    /// The newest `count` due times of each job before `until`, in any order, without those that a calendar has skipped.
    async fn last_times(&self, jobs: &[JobId], until: UnixMs, count: u32) -> Result<Vec<(JobId, UnixMs)>>;
    /// The output of a run from `offset` on, up to `bytes_max` bytes (at least 1). Cuts the parts accordingly.
    async fn output(&self, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput>;

    /// The time of the newest run that was deleted as old history: when it was due, or for a run of a backfill, when it ended. If an older
    /// version may have deleted runs, the time of the oldest one that is left.
    async fn deleted_up_to(&self) -> Result<Option<UnixMs>>;
    /// The values of `RecordBatch::last_successes` for these jobs. They outlive the history.
    async fn last_successes(&self, jobs: &[JobId]) -> Result<Vec<(JobId, UnixMs)>>;

    /// The instant up to which due runs are counted. None if there is no count yet.
    async fn due_up_to(&self) -> Result<Option<UnixMs>>;
    /// The counts for these scopes in the steps `from..to`. Sorted by the position of the scope in the list, then by step.
    async fn fates(&self, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>>;
    /// Runs without a record that were due in `from..to`, newest first.
    async fn unexplained(&self, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>>;
    /// Jobs whose last run may have one of these states, in the order of their ids. Not for `succeeded` and `skipped`. Only an empty
    /// result means that there are no more.
    async fn failing_jobs(&self, states: &[RunState], after: JobId, limit: u32) -> Result<Vec<JobId>>;
    /// The usual durations of these jobs in milliseconds. If `jobs` is empty, those of all jobs with ids greater than `after`.
    async fn usual_ms(&self, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>>;

    /// Audit records before the one with this ledger and number, newest first, at most `limit`. A record that can't be read has only its
    /// position.
    async fn audit(&self, before: Option<(u64, u64)>, limit: u32) -> Result<Vec<AuditRecord>>;
    /// The audit records of each of these folders, in any order: the last `AUDIT_OF_FOLDER_MAX` up to `at`, and as many after it.
    async fn audit_of_folders(&self, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>>;
    /// The audit records about starting, cancelling, repeating or marking this run, oldest first, at most `AUDIT_OF_RUN_MAX`.
    async fn audit_of_run(&self, run: RunId) -> Result<Vec<AuditRecord>>;
}

/// Whether `unsuccessful_timers` finds a timer by this run.
pub fn is_unsuccessful(run: &Run) -> bool {
    run.state != RunState::Succeeded || matches!(run.reason, Some(Reason::FlowLost | Reason::RolledBack))
}

/// The names of the states in which runs are recorded.
pub(super) fn final_states() -> Vec<&'static str> {
    RunState::ALL.into_iter().filter(|state| state.is_final()).map(RunState::name).collect()
}

/// The latest run of a job in one of these states that is not a part or in a backfill. A part leads to its fan-out, so the others are
/// not read.
pub async fn last_whole_run(
    store: &(impl HistoryReader + ?Sized),
    job: JobId,
    states: Vec<RunState>,
    until: Option<UnixMs>,
) -> Result<Option<Run>> {
    let mut filter = RunFilter { job: Some(job), states, since: None, until };
    let mut passed = None;
    loop {
        let limit = if passed.is_some() { PASSED_AT_ONCE } else { 1 };
        let page = store.runs(&filter, passed, limit).await?;
        passed = page.last().map(RunCursor::of);
        let part = match page.into_iter().find(|run| !run.is_backfill()) {
            None if passed.is_some() => continue,
            Some(run) if run.is_part() => run,
            found => return Ok(found),
        };
        filter.until = Some(part.scheduled_at);
        passed = None;
        let Some(flow) = part.flow else { continue };
        let attempts = store.runs_of_flow(flow.id, part.scheduled_at, Some(job)).await?.into_iter();
        if let Some(run) = attempts.filter(|run| filter.states.contains(&run.state)).max_by_key(RunCursor::of) {
            return Ok(Some(run));
        }
    }
}

/// Replaces each part among the last runs of jobs.
pub(super) async fn without_parts(store: &impl HistoryReader, last: Vec<Run>) -> Result<Vec<Run>> {
    let (parts, mut whole): (Vec<Run>, Vec<Run>) = last.into_iter().partition(Run::is_part);
    for part in parts {
        whole.extend(last_whole_run(store, part.job_id, RunState::launched(), Some(part.scheduled_at + 1)).await?);
    }
    Ok(whole)
}

/// Jobs in the order of their ids.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct JobPage {
    pub jobs: Vec<JobRecord>,
    /// The number of matching jobs on all pages.
    pub total: u64,
    pub has_more: bool,
    /// The ledger that claimed the database last, and the index up to which the page has all changes (PROTOCOL F7).
    pub ledger: u64,
    pub up_to: u64,
}

/// Stored output from an offset on.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct StoredOutput {
    pub parts: Vec<OutputPart>,
    /// Whether there is more output after `parts`.
    pub has_more: bool,
}
