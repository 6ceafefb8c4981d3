//! Writes to the database, and the reads that only prepare them. They are for the recorder of the engine and for upgrades.
//!
//! `timers` has the batches for the lane of timers.

pub(crate) mod timers;

use std::collections::BTreeMap;

use async_trait::async_trait;

use chrono_flow_model::{
    AuditRecord, JobId, JobRecord, OutputPart, PastRevision, Revision, Run, RunCursor, RunId, Scope, Unexplained, UnixMs,
};

use super::binding::ClusterBinding;
use super::error::Result;
use super::reader::HistoryReader;
use super::settings::{SettingsChange, StoredSettings};
use timers::{StoredTimer, TimerBatch, TimersWritten};

#[async_trait]
pub trait HistoryWriter: HistoryReader + ClusterBinding {
    /// Claims the database for the ledger with this number. From now on, ledgers with a lower number can't write (PROTOCOL A5, F1). The
    /// first claim sets all lanes to 0. A repeated claim changes nothing. A claim by a lower number fails with `ClaimedBy`.
    async fn claim(&self, ledger: u64) -> Result<Claim>;
    /// Raises `Claim::newest_job` to this id, so that the ids of a later ledger begin after those of this one (PROTOCOL A5).
    async fn reserve_jobs(&self, up_to: JobId) -> Result<()>;
    /// Jobs with ids greater than `after`, for a new ledger. For a row that can't be read, returns the reason.
    async fn jobs_to_import(&self, after: JobId, limit: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>>;
    /// Checks that the database can write and sync. Changes nothing.
    async fn check(&self) -> Result<()>;
    /// The name of the database software, and the location without user and password.
    fn kind_and_place(&self) -> Option<(&'static str, String)>;
    /// The version of the database software.
    async fn version(&self) -> Result<Option<String>>;

    /// Writes revisions of jobs in order. The newest revision of a job also becomes its current one. Moves the lane of changes.
    async fn record_changes(&self, step: Step, changes: Vec<ChangeRecord>) -> Result<Recorded>;
    /// Writes all jobs again, as the ledger had them at the index `at` (PROTOCOL F6), in chunks by id. `jobs` has all jobs after `after` up
    /// to its last one, so other jobs in this range are deleted. The last chunk also deletes all jobs after it, and moves the lane of
    /// changes to `at`, unless it is further already. Rows that are newer than `at` stay.
    async fn rewrite_jobs(&self, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()>;
    /// Writes history, and moves the lane of runs. Sets aside rows that can't be written. Any other error affects the whole batch, which
    /// can then be written again.
    async fn record_runs(&self, step: Step, batch: RecordBatch) -> Result<Recorded>;
    /// Writes timers, and moves their lane (PROTOCOL F9).
    async fn record_timers(&self, step: Step, batch: TimerBatch) -> Result<TimersWritten>;
    /// Timers with numbers greater than `after`, in that order, for a new ledger.
    async fn timers_to_import(&self, after: u64, limit: u32) -> Result<Vec<StoredTimer>>;
    /// Writes audit records. Existing ones don't change.
    async fn record_audit(&self, records: Vec<AuditRecord>) -> Result<()>;
    /// Removes history beyond `retention`, oldest first. Then removes revisions of jobs that were replaced before `older_than` (PROTOCOL
    /// F5). Returns how many rows it removed. If these are fewer than `batch_max`, nothing is left to remove.
    async fn prune_runs(&self, retention: Retention) -> Result<u64>;
    /// Like `prune_runs`, but passes over the spared runs. It begins after `after`, which comes from an earlier call.
    async fn prune_sparing(&self, retention: Retention, spared: Spared, after: Option<RunCursor>) -> Result<Pruned>;
    /// The number of runs, and the size of their output.
    async fn history_size(&self) -> Result<HistorySize>;
    /// Deletes the oldest output, up to about this size. Its runs stay, with `why` in `output_missing`. Returns the deleted size.
    async fn prune_output(&self, bytes: u64, why: &str) -> Result<u64>;
    /// How much more output fits on the disk. Only an embedded database knows a limit.
    async fn room_for_output(&self) -> Result<u64>;
    /// Returns the space of deleted rows to the file system, if that is worth it. Returns whether another call would return more.
    async fn shrink(&self) -> Result<bool>;

    /// All rows of settings as they were at one instant, and the mark of a restore.
    async fn settings(&self) -> Result<StoredSettings>;
    /// Deletes and adds rows of settings in one transaction. Does nothing if the change is outdated (PROTOCOL F8).
    async fn record_settings(&self, ledger: u64, change: SettingsChange) -> Result<()>;
    async fn delete_restore_mark(&self, ledger: u64) -> Result<()>;

    /// Adds the number of runs that were due in (`from`, `to`], by scope and five-minute step. Returns false and adds nothing if another
    /// controller has already counted them.
    async fn add_due(&self, from: Option<UnixMs>, to: UnixMs, due: Vec<(Scope, i32, u64)>) -> Result<bool>;
    /// Drops all counts after the five-minute step of `from`, so that this time is counted again (PROTOCOL H5). Revisions that were
    /// replaced up to this index of the ledger end at `from` at the latest.
    async fn count_anew(&self, from: UnixMs, ledger: u64, index: u64) -> Result<()>;
    /// Jobs with a different number of due and recorded runs in a step, at most `limit`.
    async fn unbalanced(&self, step: i32, limit: u32) -> Result<Vec<JobId>>;
    /// Revisions that were in force at some time between `from` and `to`, and are replaced by now. Returns those after `after`, by job and
    /// revision, without deletions.
    async fn past_revisions(&self, from: UnixMs, to: UnixMs, after: (JobId, Revision), limit: u32) -> Result<PastPage>;
    /// Stores runs that were due and have no record.
    async fn add_unexplained(&self, runs: Vec<Unexplained>) -> Result<()>;
}

/// The state of the database when a ledger has claimed it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Claim {
    /// The highest id of all jobs, including deleted and reserved ones. 0 if there was none.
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

/// A row of history. It replaces an existing row of the same run only if it is later (by ledger number, then index).
#[derive(Clone, PartialEq, Debug)]
pub struct RunRecord {
    pub ledger_index: u64,
    pub run: Run,
    /// How many scheduled runs the row represents, by five-minute step (`model::fates`). Empty for manual runs.
    pub fires: Vec<(i32, u64)>,
    /// The name under which they were due, if the row has a later one. They count for the folders of that name.
    pub due_as: Option<String>,
}

impl RunRecord {
    /// A row that represents no scheduled run.
    pub fn new(ledger_index: u64, run: Run) -> RunRecord {
        RunRecord { ledger_index, run, fires: Vec::new(), due_as: None }
    }
}

/// A page of a run's output: consecutive parts, up to about 1 MiB. The offset of its first byte identifies it, and a second write replaces
/// it. It may be written before the row of its run, except in a backfill: only the row shows that it is not old history.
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
    /// The due time of the newest scheduled success, by job. It replaces the value of an earlier step, even a later time (PROTOCOL J6).
    pub last_successes: BTreeMap<JobId, UnixMs>,
}

/// A row that can never be written. It is stored separately with the reason, and does not stop the other rows (PROTOCOL F4).
#[derive(Clone, PartialEq, Debug)]
pub struct SetAside {
    /// `run 0192…`, `output of run 0192… at 0`, or `job 7, revision 2`.
    pub what: String,
    pub error: String,
}

/// The limits of history. `None` means no limit.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Retention {
    /// Removes runs scheduled before this instant. For a run of a backfill, its end counts.
    pub older_than: Option<UnixMs>,
    /// If there are more runs, removes the oldest.
    pub runs_max: Option<u64>,
    /// How many runs and revisions one call removes, so that it does not delay other calls.
    pub batch_max: u32,
}

/// The runs that stay beyond the limits of the history. The default spares none.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Spared {
    /// The runs for this many newest due times of each existing job.
    pub occurrences: u32,
    /// But no runs from before this instant.
    pub since: Option<UnixMs>,
}

impl Spared {
    /// A search for the later due times of a job reads this many rows. Few times have more than one first attempt.
    pub(crate) fn rows_max(self) -> i64 {
        3 * i64::from(self.occurrences)
    }

    pub(crate) fn may_cover(self, at: UnixMs) -> bool {
        self.occurrences > 0 && Some(at) >= self.since
    }
}

#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Pruned {
    /// Runs and revisions.
    pub removed: u64,
    pub spared: u64,
    /// The last spared run, by the time that counts for its age.
    pub passed: Option<RunCursor>,
    pub is_done: bool,
}

#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct HistorySize {
    pub runs: u64,
    pub output_bytes: u64,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct PastPage {
    pub revisions: Vec<PastRevision>,
    /// The next page begins after this revision. None if this is the last page.
    pub next: Option<(JobId, Revision)>,
}
