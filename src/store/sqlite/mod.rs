//! The database of standalone: one SQLite file, with jobs and history.
//!
//! - When a call returns, its commit is synced: write-ahead log (WAL) with `synchronous = FULL` (PROTOCOL F2).
//! - One thread writes, and a few threads read. Each has its own connection (`queue`). Waiting writes share a transaction.
//! - Page caches of 2 MiB in total, and a WAL of up to 32 MiB. Free space is reused, or returned if it is much.
//! - The SQL is in `sql/sqlite`: numbered migrations, and one file for each query.
//! - The caller must lock the data directory, because the file itself has no lock against a second instance.
//!
//! `claim`, `jobs`, `runs`, `output`, `counts`, `settings`, `timers` and `audit` have one topic each, and `transfer` all for backups.
//! `error` tells bad rows from a failing database, and `aside` keeps these rows.
//! `open` checks the file and updates its schema, and `sql` finds the queries. `retention` deletes old history.

mod aside;
mod audit;
mod claim;
mod counts;
mod error;
mod jobs;
mod open;
mod output;
mod queue;
mod retention;
mod runs;
mod settings;
mod sql;
mod timers;
pub mod transfer;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use rusqlite::Connection;
use tokio::time::timeout;

use self::queue::Queue;
use self::sql::sql;

use chrono_flow_model::{
    AuditRecord, ClusterId, Fates, JobId, JobRecord, Revision, Run, RunId, RunState, Scope, TimerName, Unexplained, UnixMs,
};

use super::{
    ChangeRecord, Claim, ClusterBinding, HistoryReader, HistorySize, HistoryWriter, JobFilter, JobPage, PastPage, Pruned, RecordBatch,
    Recorded, Result, Retention, RunCursor, RunFilter, SettingsChange, Spared, Step, StoreError, StoredOutput, StoredSettings, StoredTimer,
    TimerBatch, TimersWritten,
};

/// How many threads read, each with its own connection.
const READERS: usize = 2;
/// How long `close` waits for queued tasks and for the WAL.
const CLOSE_WAIT_MS_MAX: u64 = 30_000;
/// Approximately how many rows a change of a job writes.
const CHANGE_ROWS: usize = 4;
/// This much output counts as one row.
const OUTPUT_BYTES_PER_ROW: usize = 1_024;

/// An open SQLite database. `close` closes it properly. If it is dropped, its threads finish the queued tasks, but nothing waits for them.
pub struct SqliteStore {
    path: PathBuf,
    writer: Queue,
    readers: Queue,
}

impl SqliteStore {
    /// Opens the database in the file `path`, and creates it if it is missing. Blocks for some tens of milliseconds, and longer for a new
    /// schema.
    ///
    /// # Errors
    ///
    /// `Refused`: the file is damaged, is not a database of Chrono-Flow, or belongs to a newer version. `Unavailable`: it can't be opened
    /// or written. The message names the file and says what to do.
    pub fn open(path: &Path) -> Result<SqliteStore> {
        let connection = open::writer(path)?;
        let readers = (0..READERS).map(|_| open::reader(path)).collect::<Result<Vec<Connection>>>()?;
        Ok(SqliteStore { path: path.to_path_buf(), writer: Queue::writer(connection)?, readers: Queue::readers(readers)? })
    }

    /// Closes the database: finishes the queued tasks, copies the WAL into the file, and closes it. Later calls are `Unavailable`. Can be
    /// called repeatedly.
    ///
    /// # Errors
    ///
    /// `Unavailable` if it takes too long. Acknowledged data is safe anyway.
    pub async fn close(&self) -> Result<()> {
        let stop = async {
            self.readers.stop().await; // First, because the last connection to close empties the WAL.
            self.writer.stop().await;
        };
        let stopped = timeout(Duration::from_millis(CLOSE_WAIT_MS_MAX), stop).await;
        stopped.map_err(|_| StoreError::Unavailable(format!("it was not closed within {CLOSE_WAIT_MS_MAX} ms")))
    }

    async fn read<T: Send + 'static>(&self, work: impl FnOnce(&Connection) -> Result<T> + Send + 'static) -> Result<T> {
        self.readers.call(0, work).await
    }

    async fn write<T: Send + 'static>(&self, rows: usize, work: impl FnOnce(&Connection) -> Result<T> + Send + 'static) -> Result<T> {
        self.writer.call(rows, work).await
    }
}

#[async_trait]
impl ClusterBinding for SqliteStore {
    async fn bind_cluster(&self, cluster: ClusterId) -> Result<()> {
        let path = self.path.clone();
        self.write(1, move |connection| claim::bind_cluster(connection, cluster, &path)).await
    }

    async fn cluster(&self) -> Result<Option<ClusterId>> {
        self.read(claim::cluster_of).await
    }

    async fn found_cluster(&self, candidate: ClusterId) -> Result<ClusterId> {
        self.write(1, move |connection| claim::found_cluster(connection, candidate)).await
    }
}

#[async_trait]
impl HistoryReader for SqliteStore {
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobPage> {
        let filter = filter.clone();
        self.read(move |connection| jobs::list(connection, &filter, after, limit)).await
    }

    async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>> {
        self.read(move |connection| jobs::revisions(connection, job, before, limit)).await
    }

    async fn run(&self, id: RunId) -> Result<Option<Run>> {
        self.read(move |connection| runs::run(connection, id)).await
    }

    async fn runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        let filter = filter.clone();
        self.read(move |connection| runs::list(connection, &filter, after, limit)).await
    }

    async fn runs_of_flow(&self, flow: RunId, _: UnixMs, step: Option<JobId>) -> Result<Vec<Run>> {
        self.read(move |connection| runs::of_flow(connection, flow, step)).await
    }

    async fn runs_at(&self, times: &[(JobId, UnixMs)], known: &[RunId]) -> Result<Vec<Run>> {
        let times = times.to_vec();
        let known = known.to_vec();
        self.read(move |connection| runs::at_times(connection, &times, &known)).await
    }

    async fn runs_with_key(&self, key: &str, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        let key = key.to_owned();
        let filter = filter.clone();
        self.read(move |connection| timers::keys::runs_with_key(connection, &key, &filter, after, limit)).await
    }

    async fn runs_of_timers(&self, names: &BTreeSet<TimerName>) -> Result<Vec<Run>> {
        let names = names.clone();
        self.read(move |connection| timers::keys::runs_of(connection, &names)).await
    }

    async fn unsuccessful_timers(&self, after: &TimerName, limit: u32) -> Result<Vec<TimerName>> {
        let after = after.clone();
        self.read(move |connection| timers::keys::unsuccessful(connection, &after, limit)).await
    }

    async fn has_keys(&self) -> Result<bool> {
        self.read(timers::keys::has_keys).await
    }

    async fn steps_of_flows(&self, flows: &[RunId]) -> Result<Vec<Run>> {
        let flows = flows.to_vec();
        self.read(move |connection| runs::steps_of_flows(connection, &flows)).await
    }

    async fn last_runs(&self, jobs: &[JobId]) -> Result<Vec<Run>> {
        let jobs = jobs.to_vec();
        super::reader::without_parts(self, self.read(move |connection| runs::last_of_each(connection, &jobs, None)).await?).await
    }

    async fn last_runs_before(&self, jobs: &[JobId], until: UnixMs) -> Result<Vec<Run>> {
        let jobs = jobs.to_vec();
        super::reader::without_parts(self, self.read(move |connection| runs::last_of_each(connection, &jobs, Some(until))).await?).await
    }

    async fn last_times(&self, jobs: &[JobId], until: UnixMs, count: u32) -> Result<Vec<(JobId, UnixMs)>> {
        let jobs = jobs.to_vec();
        self.read(move |connection| runs::last_times(connection, &jobs, until, count)).await
    }

    async fn output(&self, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput> {
        self.read(move |connection| output::read(connection, run, offset, bytes_max)).await
    }

    async fn deleted_up_to(&self) -> Result<Option<UnixMs>> {
        self.read(runs::deleted_up_to).await
    }

    async fn last_successes(&self, jobs: &[JobId]) -> Result<Vec<(JobId, UnixMs)>> {
        let jobs = jobs.to_vec();
        self.read(move |connection| counts::last_successes(connection, &jobs)).await
    }

    async fn due_up_to(&self) -> Result<Option<UnixMs>> {
        self.read(counts::due_up_to).await
    }

    async fn fates(&self, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>> {
        let scopes = scopes.to_vec();
        self.read(move |connection| counts::fates(connection, &scopes, from, to)).await
    }

    async fn unexplained(&self, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>> {
        self.read(move |connection| counts::unexplained(connection, from, to, limit)).await
    }

    async fn failing_jobs(&self, states: &[RunState], after: JobId, limit: u32) -> Result<Vec<JobId>> {
        let states = states.to_vec();
        self.read(move |connection| counts::failing_jobs(connection, &states, after, limit)).await
    }

    async fn usual_ms(&self, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>> {
        let jobs = jobs.to_vec();
        self.read(move |connection| counts::usual_ms(connection, &jobs, after, limit)).await
    }

    async fn audit(&self, before: Option<(u64, u64)>, limit: u32) -> Result<Vec<AuditRecord>> {
        self.read(move |connection| audit::list(connection, before, limit)).await
    }

    async fn audit_of_folders(&self, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>> {
        let folders = folders.to_vec();
        self.read(move |connection| audit::of_folders(connection, &folders, at)).await
    }

    async fn dump(&self, dump: super::transfer::Dump) -> Result<()> {
        transfer::dump(&self.path, dump).await
    }

    async fn audit_of_run(&self, run: RunId) -> Result<Vec<AuditRecord>> {
        self.read(move |connection| audit::of_run(connection, run)).await
    }
}

#[async_trait]
impl HistoryWriter for SqliteStore {
    async fn claim(&self, ledger: u64) -> Result<Claim> {
        self.write(1, move |connection| claim::claim(connection, ledger)).await
    }

    async fn reserve_jobs(&self, up_to: JobId) -> Result<()> {
        self.write(1, move |connection| Ok(connection.prepare_cached(sql!("meta_add_changes"))?.execute([0, up_to.0]).map(drop)?)).await
    }

    async fn jobs_to_import(&self, after: JobId, limit: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>> {
        self.read(move |connection| jobs::to_import(connection, after, limit)).await
    }

    async fn record_changes(&self, step: Step, changes: Vec<ChangeRecord>) -> Result<Recorded> {
        self.write(changes.len() * CHANGE_ROWS, move |connection| jobs::record(connection, step, &changes)).await
    }

    async fn rewrite_jobs(&self, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()> {
        self.write(jobs.len() * CHANGE_ROWS, move |connection| jobs::rewrite(connection, ledger, at, after, jobs, is_last)).await
    }

    async fn record_runs(&self, step: Step, batch: RecordBatch) -> Result<Recorded> {
        let output: usize = batch.output.iter().flat_map(|page| &page.parts).map(|part| part.bytes.len()).sum();
        let rows = batch.runs.len() + batch.output.len() + output / OUTPUT_BYTES_PER_ROW;
        self.write(rows, move |connection| runs::record(connection, step, &batch)).await
    }

    async fn record_timers(&self, step: Step, batch: TimerBatch) -> Result<TimersWritten> {
        self.write(batch.put.len() + batch.gone.len(), move |connection| timers::record(connection, step, &batch)).await
    }

    async fn timers_to_import(&self, after: u64, limit: u32) -> Result<Vec<StoredTimer>> {
        self.read(move |connection| timers::to_import(connection, after, limit)).await
    }

    async fn add_due(&self, from: Option<UnixMs>, to: UnixMs, due: Vec<(Scope, i32, u64)>) -> Result<bool> {
        self.write(due.len() + 1, move |connection| counts::add_due(connection, from, to, &due)).await
    }

    async fn count_anew(&self, from: UnixMs, ledger: u64, index: u64) -> Result<()> {
        self.write(1, move |connection| counts::count_anew(connection, from, ledger, index)).await
    }

    async fn unbalanced(&self, step: i32, limit: u32) -> Result<Vec<JobId>> {
        self.read(move |connection| counts::unbalanced(connection, step, limit)).await
    }

    async fn past_revisions(&self, from: UnixMs, to: UnixMs, after: (JobId, Revision), limit: u32) -> Result<PastPage> {
        self.read(move |connection| counts::past_revisions(connection, from, to, after, limit)).await
    }

    async fn add_unexplained(&self, runs: Vec<Unexplained>) -> Result<()> {
        self.write(runs.len(), move |connection| counts::add_unexplained(connection, &runs)).await
    }

    async fn prune_runs(&self, retention: Retention) -> Result<u64> {
        Ok(self.prune_sparing(retention, Spared::default(), None).await?.removed)
    }

    async fn prune_sparing(&self, limits: Retention, spared: Spared, after: Option<RunCursor>) -> Result<Pruned> {
        self.write(limits.batch_max as usize, move |connection| retention::prune(connection, limits, spared, after)).await
    }

    async fn history_size(&self) -> Result<HistorySize> {
        self.read(retention::size).await
    }

    async fn prune_output(&self, bytes: u64, why: &str) -> Result<u64> {
        let why = why.to_owned();
        self.write(1, move |connection| retention::prune_output(connection, bytes, &why)).await
    }

    async fn room_for_output(&self) -> Result<u64> {
        let path = self.path.clone();
        // The recorder must not wait for readers.
        self.write(0, move |connection| retention::space::room_for_output(connection, &path)).await
    }

    async fn shrink(&self) -> Result<bool> {
        let path = std::path::absolute(&self.path).unwrap_or_else(|_| self.path.clone());
        let shrinking = tokio::task::spawn_blocking(move || retention::space::shrink(&path));
        shrinking.await.map_err(|error| StoreError::Internal(error.to_string()))?
    }

    async fn record_audit(&self, records: Vec<AuditRecord>) -> Result<()> {
        self.write(records.len(), move |connection| audit::record(connection, &records)).await
    }

    async fn settings(&self) -> Result<StoredSettings> {
        self.read(settings::read).await
    }

    async fn record_settings(&self, ledger: u64, change: SettingsChange) -> Result<()> {
        self.write(change.add.len() + change.delete.len(), move |connection| settings::record(connection, ledger, &change)).await
    }

    async fn delete_restore_mark(&self, ledger: u64) -> Result<()> {
        self.write(1, move |connection| settings::delete_mark(connection, ledger)).await
    }

    async fn check(&self) -> Result<()> {
        self.write(1, |connection| Ok(connection.prepare_cached(sql!("meta_check"))?.execute([]).map(drop)?)).await
    }

    fn kind_and_place(&self) -> Option<(&'static str, String)> {
        Some(("SQLite", std::path::absolute(&self.path).as_ref().unwrap_or(&self.path).display().to_string()))
    }

    async fn version(&self) -> Result<Option<String>> {
        Ok(Some(rusqlite::version().to_owned()))
    }
}
