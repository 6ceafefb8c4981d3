//! The database: a record of all jobs with their revisions, and of the history. It serves lists, searches and backups. The ledger is the
//! authority (PROTOCOL A1, F). One trait, with SQLite for standalone and PostgreSQL for clusters.
//!
//! Rules for every database (`tests/store` checks them):
//! - Each row has the ledger number and the index that it comes from. Only a later write replaces it (PROTOCOL F1). If one entry changes a
//!   job several times, the higher revision is later.
//! - A ledger can't write if one with a higher number has claimed the database (F1).
//! - There are two lanes: changes and runs. A transaction writes rows and moves the position of their lane. So the position never covers
//!   missing rows (F2, F6).
//! - It does not repeat the checks of the ledger: names need not be unique, and there are no foreign keys (F4). A row that can't be written
//!   is set aside.
//! - When a call returns, its data is on disk, including the fsync (F2).
//! - Callers pass the time. The database code reads no clock.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::model::jobs::folder::lies_in;
use crate::model::{
    AuditRecord, ClusterId, Fates, JobId, JobRecord, JobSpec, OutputPart, Revision, Run, RunId, RunState, Scope, Unexplained, UnixMs,
};

released_paths!(store);

mod aside;
mod codec;
mod counts;
mod position;
pub mod postgres;
pub mod sqlite;

/// How many audit records are read for one run.
pub const AUDIT_OF_RUN_MAX: u32 = 10;
/// How many audit records of a folder are read on each side of an instant.
pub const AUDIT_OF_FOLDER_MAX: u32 = 100;

/// The reason why a call failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StoreError {
    /// The database can't be reached, or can't write now. A retry may help. It may be unknown whether a write was done.
    #[error("the database is unavailable: {0}")]
    Unavailable(String),
    /// The database belongs to another cluster or to a newer version. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// A ledger with this higher number has claimed the database (PROTOCOL F1).
    #[error("a newer cluster (ledger {0}) uses the database")]
    ClaimedBy(u64),
    #[error("the database has failed: {0}")]
    Internal(String),
}

pub type Result<T> = std::result::Result<T, StoreError>;

/// The state of the database when a ledger has claimed it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Claim {
    /// The highest id of all jobs, including deleted ones. 0 if there was none.
    pub newest_job: i64,
}

/// The progress of a lane by one transaction, in indexes of the ledger (PROTOCOL F6). If `from` and `to` are equal, the entry continues in
/// the next transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Step {
    /// The number of the ledger that writes.
    pub ledger: u64,
    /// The position at which the recorder left the lane.
    pub from: u64,
    /// The position after the transaction.
    pub to: u64,
}

/// A revision of a job, with the index of its entry.
#[derive(Clone, PartialEq, Debug)]
pub struct ChangeRecord {
    pub ledger_index: u64,
    pub job: JobRecord,
}

/// The result of a write to a lane.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Recorded {
    pub aside: Vec<SetAside>,
    /// Set if the database has lost everything that was recorded after this index, because commits were lost or a backup was restored
    /// (PROTOCOL F6). In this case, changes are not written.
    pub lost_after: Option<u64>,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct JobFilter {
    /// A text in the name. Upper and lower case of ASCII letters are the same.
    pub name: Option<String>,
    pub is_enabled: Option<bool>,
    /// The labels that the job must have. None as the value accepts any value.
    pub labels: Vec<(String, Option<String>)>,
    /// Only jobs in this folder and below.
    pub folder: Option<String>,
    /// Only jobs in one of these folders, because the user may not see others. Only the ledger can use this filter.
    pub within: Option<Vec<String>>,
}

impl JobFilter {
    /// Whether a job matches, apart from its labels.
    pub fn accepts(&self, name: &str, is_enabled: bool) -> bool {
        self.within.as_ref().is_none_or(|folders| folders.iter().any(|folder| lies_in(name, folder)))
            && self.folder.as_ref().is_none_or(|folder| lies_in(name, folder))
            && self.name.as_ref().is_none_or(|text| contains_in_any_case(name.as_bytes(), text.as_bytes()))
            && self.is_enabled.is_none_or(|wanted| wanted == is_enabled)
    }

    pub fn accepts_labels(&self, spec: &JobSpec) -> bool {
        self.labels
            .iter()
            .all(|(name, value)| spec.labels.get(name).is_some_and(|given| value.as_ref().is_none_or(|wanted| given == wanted)))
    }
}

/// A search calls this for every job. Comparing the first byte alone rules out most positions quickly.
fn contains_in_any_case(name: &[u8], text: &[u8]) -> bool {
    let Some(first) = text.first() else { return true };
    name.windows(text.len()).any(|part| part[0].eq_ignore_ascii_case(first) && part.eq_ignore_ascii_case(text))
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

#[derive(Clone, PartialEq, Debug, Default)]
pub struct RunFilter {
    pub job: Option<JobId>,
    /// Empty for all states.
    pub states: Vec<RunState>,
    /// Runs scheduled at or after this instant.
    pub since: Option<UnixMs>,
    /// Runs scheduled before this instant.
    pub until: Option<UnixMs>,
}

/// A position in the history. It is sorted by `scheduled_at`, then by attempt, then by id, all descending. The attempts of one fire share
/// their instant, and their ids have no order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct RunCursor {
    pub scheduled_at: UnixMs,
    pub attempt: u32,
    pub id: RunId,
}

impl RunCursor {
    /// The position of a run. A newer run has a greater one.
    pub fn of(run: &Run) -> RunCursor {
        RunCursor { scheduled_at: run.scheduled_at, attempt: run.attempt, id: run.id }
    }

    /// The position at which a list begins: it has only runs below it.
    pub(crate) fn top(until: Option<UnixMs>, after: Option<RunCursor>) -> RunCursor {
        let below_all_of = |scheduled_at| RunCursor { scheduled_at, attempt: 0, id: RunId(uuid::Uuid::nil()) };
        let end = below_all_of(until.unwrap_or(UnixMs(i64::MAX)));
        after.map_or(end, |after| after.min(end))
    }
}

/// A row of history. It replaces an existing row of the same run only if it is later (by ledger number, then index).
#[derive(Clone, PartialEq, Debug)]
pub struct RunRecord {
    pub ledger_index: u64,
    pub run: Run,
    /// How many scheduled runs the row represents, by five-minute step (`model::fates`). Empty for manual runs.
    pub fires: Vec<(i32, u64)>,
}

impl RunRecord {
    /// A row that represents no scheduled run.
    pub fn new(ledger_index: u64, run: Run) -> RunRecord {
        RunRecord { ledger_index, run, fires: Vec::new() }
    }
}

/// A revision, and the instant up to which it was in force.
#[derive(Clone, PartialEq, Debug)]
pub struct PastRevision {
    pub job: JobRecord,
    pub replaced_at: UnixMs,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct PastPage {
    pub revisions: Vec<PastRevision>,
    /// The next page begins after this revision. None if this is the last page.
    pub next: Option<(JobId, Revision)>,
}

/// A page of a run's output: consecutive parts, up to about 1 MiB. The offset of its first byte identifies it, and a second write replaces
/// it. It may be written before the row of its run.
#[derive(Clone, PartialEq, Debug)]
pub struct OutputRecord {
    pub run: RunId,
    pub offset: u64,
    pub parts: Vec<OutputPart>,
}

/// The rows for one transaction.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct RecordBatch {
    pub runs: Vec<RunRecord>,
    pub output: Vec<OutputRecord>,
}

/// A row that can never be written. It is stored separately with the reason, and does not stop the other rows (PROTOCOL F4).
#[derive(Clone, PartialEq, Debug)]
pub struct SetAside {
    /// `run 0192…`, `output of run 0192… at 0`, or `job 7, revision 2`.
    pub what: String,
    pub error: String,
}

/// Stored output from an offset on.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct StoredOutput {
    pub parts: Vec<OutputPart>,
    /// Whether there is more output after `parts`.
    pub has_more: bool,
}

/// The limits of history. `None` means no limit.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Retention {
    /// Removes runs scheduled before this instant.
    pub older_than: Option<UnixMs>,
    /// If there are more runs, removes the oldest.
    pub runs_max: Option<u64>,
    /// How many runs and revisions one call removes, so that it does not delay other calls.
    pub batch_max: u32,
}

#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// Binds the database to a cluster at the first call. Later calls for another cluster are `Refused`.
    async fn bind_cluster(&self, cluster: ClusterId) -> Result<()>;
    async fn cluster(&self) -> Result<Option<ClusterId>>;
    /// Binds the database to the cluster `candidate`, unless it is bound already. Returns the cluster that it is bound to. So if several
    /// controllers found a cluster at the same time, they get the same id.
    async fn found_cluster(&self, candidate: ClusterId) -> Result<ClusterId>;

    /// Claims the database for the ledger with this number. From now on, ledgers with a lower number can't write (PROTOCOL A5, F1). The
    /// first claim sets both lanes to 0. A repeated claim changes nothing. A claim by a lower number fails with `ClaimedBy`.
    async fn claim(&self, ledger: u64) -> Result<Claim>;
    /// Jobs with ids greater than `after`, for a new ledger. For a row that can't be read, returns the reason.
    async fn jobs_to_import(&self, after: JobId, limit: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>>;

    /// Writes revisions of jobs in order. The newest revision of a job also becomes its current one. Moves the lane of changes.
    async fn record_changes(&self, step: Step, changes: Vec<ChangeRecord>) -> Result<Recorded>;
    /// Writes all jobs again, as the ledger had them at the index `at` (PROTOCOL F6), in chunks by id. `jobs` has all jobs after `after` up
    /// to its last one, so other jobs in this range are deleted. The last chunk also deletes all jobs after it, and moves the lane of
    /// changes to `at`, unless it is further already. Rows that are newer than `at` stay.
    async fn rewrite_jobs(&self, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()>;
    /// Matching jobs with ids greater than `after`, in their current revision. Leaves out deleted jobs, and those that can't be read, which
    /// are logged.
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobPage>;
    /// Revisions of a job before `before`, newest first. A deletion is also a revision.
    async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>>;

    /// Writes history, and moves the lane of runs. Sets aside rows that can't be written. Any other error affects the whole batch, which
    /// can then be written again.
    async fn record_runs(&self, step: Step, batch: RecordBatch) -> Result<Recorded>;
    async fn run(&self, id: RunId) -> Result<Option<Run>>;
    /// Matching runs after the cursor `after`, newest first, at most `limit`.
    async fn runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>>;
    /// The latest run of each job that was launched (not `skipped`).
    async fn last_runs(&self, jobs: &[JobId]) -> Result<Vec<Run>>;
    /// Like `last_runs`, for runs that were due before `until`.
    async fn last_runs_before(&self, jobs: &[JobId], until: UnixMs) -> Result<Vec<Run>> {
        let mut last = Vec::new();
        for job in jobs {
            let filter = RunFilter { job: Some(*job), states: RunState::launched(), since: None, until: Some(until) };
            last.extend(self.runs(&filter, None, 1).await?);
        }
        Ok(last)
    }
    /// The output of a run from `offset` on, up to `bytes_max` bytes (at least 1). Cuts the parts accordingly.
    async fn output(&self, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput>;
    /// The instant up to which due runs are counted. None if there is no count yet.
    async fn due_up_to(&self) -> Result<Option<UnixMs>>;
    /// Adds the number of runs that were due in (`from`, `to`], by scope and five-minute step. Returns false and adds nothing if another
    /// controller has already counted them.
    async fn add_due(&self, from: Option<UnixMs>, to: UnixMs, due: Vec<(Scope, i32, u64)>) -> Result<bool>;
    /// Drops all counts after the five-minute step of `from`, so that this time is counted again (PROTOCOL H5). Revisions that were
    /// replaced up to this index of the ledger end at `from` at the latest. A database without counts has nothing to do.
    async fn count_anew(&self, _from: UnixMs, _ledger: u64, _index: u64) -> Result<()> {
        Ok(())
    }
    /// The counts for these scopes in the steps `from..to`. Sorted by the position of the scope in the list, then by step.
    async fn fates(&self, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>>;
    /// Jobs with a different number of due and recorded runs in a step, at most `limit`.
    async fn unbalanced(&self, step: i32, limit: u32) -> Result<Vec<JobId>>;
    /// Revisions that were in force at some time between `from` and `to`, and are replaced by now. Returns those after `after`, by job and
    /// revision, without deletions.
    async fn past_revisions(&self, from: UnixMs, to: UnixMs, after: (JobId, Revision), limit: u32) -> Result<PastPage>;
    /// Stores runs that were due and have no record.
    async fn add_unexplained(&self, runs: Vec<Unexplained>) -> Result<()>;
    /// Runs without a record that were due in `from..to`, newest first.
    async fn unexplained(&self, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>>;
    /// Jobs whose last run may have one of these states, in the order of their ids. Not for `succeeded` and `skipped`. Only an empty
    /// result means that there are no more.
    async fn failing_jobs(&self, states: &[RunState], after: JobId, limit: u32) -> Result<Vec<JobId>>;
    /// The usual durations of these jobs in milliseconds. If `jobs` is empty, those of all jobs with ids greater than `after`.
    async fn usual_ms(&self, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>>;

    /// Removes history beyond `retention`, oldest first. Then removes revisions of jobs that were replaced before `older_than` (PROTOCOL
    /// F5). Returns how many rows it removed. If these are fewer than `batch_max`, nothing is left to remove.
    async fn prune_runs(&self, retention: Retention) -> Result<u64>;
    /// Writes audit records. Existing ones don't change.
    async fn record_audit(&self, records: Vec<AuditRecord>) -> Result<()>;
    /// Audit records before the one with this ledger and number, newest first, at most `limit`. A record that can't be read has only its
    /// position.
    async fn audit(&self, before: Option<(u64, u64)>, limit: u32) -> Result<Vec<AuditRecord>>;
    /// The audit records of each of these folders, in any order: the last `AUDIT_OF_FOLDER_MAX` up to `at`, and as many after it.
    async fn audit_of_folders(&self, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>>;
    /// The audit records about starting or cancelling this run, oldest first, at most `AUDIT_OF_RUN_MAX`.
    async fn audit_of_run(&self, run: RunId) -> Result<Vec<AuditRecord>>;
    /// Checks that the database can write and sync. Changes nothing.
    async fn check(&self) -> Result<()>;
}
