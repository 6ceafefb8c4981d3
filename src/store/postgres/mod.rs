//! The database of a cluster: PostgreSQL, with jobs and history, shared by all controllers.
//!
//! - It may be unavailable. `open` works without a server. The first connection updates the schema (`schema`). Each call ends within
//!   `CALL_MS_MAX` or `BULK_MS_MAX`, if necessary with `Unavailable`.
//! - When a call returns, its commit is synced (PROTOCOL F2).
//! - Transactions leave nothing on their connection: no prepared statements, settings or locks. So a pooler can be used, even PgBouncer in
//!   transaction mode (`connect`).
//! - The history has one partition for each day (`days`), which retention drops as a whole (`retention`).
//! - The SQL is in `sql/postgres`: numbered migrations, and one file for each query.
//!
//! `claim`, `jobs`, `runs`, `output`, `counts`, `settings`, `timers` and `audit` have one topic each, and `transfer` all for backups.
//! `sift` sets aside the rows that can't be written.
//! `connection` reaches the server, `rights` explains its refusals, and `sql` finds the queries.

mod audit;
mod claim;
mod connection;
mod counts;
mod days;
mod jobs;
mod output;
mod retention;
mod rights;
mod runs;
mod schema;
mod settings;
mod sift;
mod sql;
mod timers;
pub mod transfer;

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::{HistorySize, Pruned, Spared};
use async_trait::async_trait;
use deadpool_postgres::Pool;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

pub use self::connection::config::{POOL_MAX_DEFAULT, PostgresConfig};
use self::connection::connect::{self, Session};
use self::connection::error::{Fault, Outcome};
use self::connection::hosts::Connector;
use self::connection::places::Places;
use self::sql::sql;

use chrono_flow_model::{
    AuditRecord, ClusterId, Fates, JobId, JobRecord, Revision, Run, RunId, RunState, Scope, TimerName, Unexplained, UnixMs,
};

use super::{
    ChangeRecord, Claim, ClusterBinding, HistoryReader, HistoryWriter, JobFilter, JobPage, PastPage, RecordBatch, Recorded, Result,
    Retention, RunCursor, RunFilter, SettingsChange, Step, StoreError, StoredOutput, StoredSettings, StoredTimer, TimerBatch,
    TimersWritten,
};

/// The timeout of a call, including the wait for a connection.
const CALL_MS_MAX: u64 = 7_000;
/// The timeout of calls that write or remove many rows.
const BULK_MS_MAX: u64 = 20_000;
/// How often a transaction is retried after a conflict, and the pause before that.
const TRIES_MAX: u32 = 5;
const AGAIN_WAIT_MS: u64 = 20;

/// A PostgreSQL database. Dropping it closes the connections.
pub struct PostgresStore {
    connector: Arc<Connector>,
    pool: Pool,
    for_requests: Places,
    /// The cluster that the database must belong to.
    expected: OnceLock<ClusterId>,
    /// Whether the schema and the cluster of the database were checked. Reset after each failure, because the database may have been
    /// replaced, even by an empty one.
    is_checked: AtomicBool,
    checking: Mutex<()>,
    last_runs: runs::last::LastRuns,
}

/// Updates the schema of the database. Returns a sentence about the result.
///
/// # Errors
///
/// Invalid settings, an unreachable database, or one of a newer version.
pub async fn migrate(settings: &PostgresConfig) -> anyhow::Result<String> {
    let connector = Connector::new(settings)?;
    let place = connector.place();
    let prepared = match schema::prepare(&connector).await {
        Ok(prepared) => prepared,
        Err(fault) => return Err(rights::explain(&connector, fault).await.into()),
    };
    rights::require(&connector).await?;
    Ok(match (prepared.before, prepared.after) {
        (before, after) if before == after => format!("{place}: the schema is up to date (version {after})"),
        (0, after) => format!("{place}: created the schema (version {after})"),
        (before, after) => format!("{place}: upgraded the schema from version {before} to {after}"),
    })
}

impl PostgresStore {
    /// Opens the database in the settings. It need not be available yet.
    ///
    /// # Errors
    ///
    /// `Refused`: a setting is invalid. The message names it and says what to do.
    pub fn open(settings: &PostgresConfig) -> Result<PostgresStore> {
        let connector = Connector::new(settings)?;
        let pool = connect::pool(connector.clone(), settings.pool_max)?;
        Ok(PostgresStore {
            connector,
            pool,
            for_requests: Places::new(settings.pool_max),
            expected: OnceLock::new(),
            is_checked: AtomicBool::new(false),
            checking: Mutex::new(()),
            last_runs: runs::last::LastRuns::new(),
        })
    }

    /// The location of the database for messages: hosts and database, without user and password.
    pub fn place(&self) -> &str {
        self.connector.place()
    }

    /// The reason why connections are in plain text, although the server offers TLS.
    #[doc(hidden)]
    pub fn fallback(&self) -> Option<String> {
        self.connector.fallback()
    }

    /// Begins a transaction that does not check or update the schema first.
    #[doc(hidden)]
    pub async fn change_schema(&self) -> Result<schema::SchemaChange> {
        Ok(schema::SchemaChange::begin(&self.connector).await?)
    }

    /// Closes all connections. Later calls are `Unavailable`.
    pub fn close(&self) {
        self.pool.close();
    }

    /// A connection to a database that was checked.
    async fn session(&self) -> Outcome<Session> {
        if !self.is_checked.load(Ordering::Acquire) {
            let _one_at_a_time = self.checking.lock().await;
            if !self.is_checked.load(Ordering::Acquire) {
                self.prepare().await?;
                self.bind().await?;
                self.is_checked.store(true, Ordering::Release);
            }
        }
        Session::in_turn(&self.pool, &self.for_requests).await
    }

    /// From now on, every call is `Refused` if the database belongs to another cluster. Only the first call of this function counts. If the
    /// database is unavailable, it is checked later.
    pub fn expect_cluster(&self, cluster: ClusterId) {
        let _ = self.expected.set(cluster);
        self.is_checked.store(false, Ordering::Release);
    }

    async fn bind(&self) -> Outcome<()> {
        let Some(expected) = self.expected.get() else { return Ok(()) };
        let session = Session::of(&self.pool).await?;
        let bound = claim::found_cluster(&session, *expected).await;
        match session.finish(bound).await? {
            bound if bound == *expected => Ok(()),
            bound => Err(self.other_cluster(bound, *expected).into()),
        }
    }

    fn other_cluster(&self, bound: ClusterId, cluster: ClusterId) -> StoreError {
        StoreError::Refused(format!(
            "the database {} belongs to cluster {bound}, not to {cluster}. Use the database of this cluster, or an empty one",
            self.place()
        ))
    }

    /// Runs in a separate task, so that a caller that gives up does not abort a long migration, or the search for a host
    /// that responds.
    async fn prepare(&self) -> Outcome<()> {
        if self.pool.is_closed() {
            return Err(StoreError::Unavailable("the store is closed".into()).into());
        }
        let connector = self.connector.clone();
        match tokio::spawn(async move { schema::prepare(&connector).await }).await {
            Ok(prepared) => prepared.map(drop),
            Err(error) => Err(StoreError::Internal(format!("the check of the schema ended: {error}")).into()),
        }
    }

    /// Runs `work` within `ms_max`. Retries it after a conflict.
    async fn within<T, F>(&self, ms_max: u64, work: impl Fn() -> F + Send) -> Result<T>
    where
        F: Future<Output = Outcome<T>> + Send,
    {
        let tries = async {
            let mut tries = 1;
            loop {
                match work().await {
                    Err(Fault::Again(_)) if tries < TRIES_MAX => {
                        sleep(Duration::from_millis(AGAIN_WAIT_MS * u64::from(tries))).await;
                        tries += 1;
                    }
                    Err(
                        fault @ (Fault::Store(StoreError::Unavailable(_) | StoreError::Internal(_))
                        | Fault::Denied(_)
                        | Fault::NameTaken(_)),
                    ) => {
                        self.is_checked.store(false, Ordering::Release);
                        return Err(rights::explain(&self.connector, fault).await);
                    }
                    done => return done.map_err(StoreError::from),
                }
            }
        };
        timeout(Duration::from_millis(ms_max), tries).await.unwrap_or_else(|_| {
            // If the server is frozen, the idle connections hang too. The next call logs in again, and so finds another host.
            self.is_checked.store(false, Ordering::Release);
            self.pool.retain(|_, _| false);
            Err(StoreError::Unavailable(format!("{} has not responded within {ms_max} ms", self.place())))
        })
    }
}

/// Runs `$work` with a connection named `$session`, and returns the connection to the pool if it still works.
macro_rules! with_session {
    ($store:ident, $ms_max:expr, |$session:ident| $work:expr) => {
        $store
            .within($ms_max, || async {
                #[allow(unused_mut)] // Not needed for reads.
                let mut $session = $store.session().await?;
                let outcome = $work.await;
                $session.finish(outcome).await
            })
            .await
    };
}

#[async_trait]
impl ClusterBinding for PostgresStore {
    async fn bind_cluster(&self, cluster: ClusterId) -> Result<()> {
        match self.found_cluster(cluster).await? {
            bound if bound == cluster => Ok(()),
            bound => Err(self.other_cluster(bound, cluster)),
        }
    }

    async fn cluster(&self) -> Result<Option<ClusterId>> {
        with_session!(self, CALL_MS_MAX, |session| claim::cluster_of(&session))
    }

    async fn found_cluster(&self, candidate: ClusterId) -> Result<ClusterId> {
        with_session!(self, CALL_MS_MAX, |session| claim::found_cluster(&session, candidate))
    }
}

#[async_trait]
impl HistoryReader for PostgresStore {
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobPage> {
        with_session!(self, CALL_MS_MAX, |session| jobs::list(&session, filter, after, limit))
    }

    async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>> {
        with_session!(self, CALL_MS_MAX, |session| jobs::revisions(&session, job, before, limit))
    }

    async fn run(&self, id: RunId) -> Result<Option<Run>> {
        with_session!(self, CALL_MS_MAX, |session| runs::run(&session, id))
    }

    async fn runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        with_session!(self, CALL_MS_MAX, |session| runs::list(&session, filter, after, limit))
    }

    async fn runs_of_flow(&self, flow: RunId, due: UnixMs, step: Option<JobId>) -> Result<Vec<Run>> {
        with_session!(self, CALL_MS_MAX, |session| runs::of_flow(&session, flow, due, step))
    }

    async fn runs_at(&self, times: &[(JobId, UnixMs)], known: &[RunId]) -> Result<Vec<Run>> {
        with_session!(self, CALL_MS_MAX, |session| runs::at_times(&session, times, known))
    }

    async fn runs_with_key(&self, key: &str, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        with_session!(self, CALL_MS_MAX, |session| timers::runs_with_key(&session, key, filter, after, limit))
    }

    async fn runs_of_timers(&self, names: &BTreeSet<TimerName>) -> Result<Vec<Run>> {
        with_session!(self, CALL_MS_MAX, |session| timers::runs_of(&session, names))
    }

    async fn unsuccessful_timers(&self, after: &TimerName, limit: u32) -> Result<Vec<TimerName>> {
        with_session!(self, CALL_MS_MAX, |session| timers::unsuccessful(&session, after, limit))
    }

    async fn has_keys(&self) -> Result<bool> {
        with_session!(self, CALL_MS_MAX, |session| timers::has_keys(&session))
    }

    async fn steps_of_flows(&self, flows: &[RunId]) -> Result<Vec<Run>> {
        with_session!(self, CALL_MS_MAX, |session| runs::steps_of_flows(&session, flows))
    }

    async fn last_runs(&self, jobs: &[JobId]) -> Result<Vec<Run>> {
        let query = |jobs: Vec<JobId>| async move { self.last_runs_before(&jobs, UnixMs(i64::MAX)).await };
        if let [job] = jobs { self.last_runs.of(*job, query).await } else { query(jobs.to_vec()).await }
    }

    async fn last_runs_before(&self, jobs: &[JobId], until: UnixMs) -> Result<Vec<Run>> {
        let last = with_session!(self, CALL_MS_MAX, |session| runs::last_of_each(&session, jobs, until))?;
        super::reader::without_parts(self, last).await
    }

    async fn last_times(&self, jobs: &[JobId], until: UnixMs, count: u32) -> Result<Vec<(JobId, UnixMs)>> {
        with_session!(self, CALL_MS_MAX, |session| runs::last_times(&session, jobs, until, count))
    }

    async fn output(&self, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput> {
        with_session!(self, CALL_MS_MAX, |session| output::read(&session, run, offset, bytes_max))
    }

    async fn deleted_up_to(&self) -> Result<Option<UnixMs>> {
        with_session!(self, CALL_MS_MAX, |session| retention::deleted_up_to(&session))
    }

    async fn last_successes(&self, jobs: &[JobId]) -> Result<Vec<(JobId, UnixMs)>> {
        with_session!(self, CALL_MS_MAX, |session| counts::last_successes(&session, jobs))
    }

    async fn due_up_to(&self) -> Result<Option<UnixMs>> {
        with_session!(self, CALL_MS_MAX, |session| counts::due_up_to(&session))
    }

    async fn fates(&self, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>> {
        with_session!(self, CALL_MS_MAX, |session| counts::fates(&session, scopes, from, to))
    }

    async fn unexplained(&self, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>> {
        with_session!(self, CALL_MS_MAX, |session| counts::unexplained(&session, from, to, limit))
    }

    async fn failing_jobs(&self, states: &[RunState], after: JobId, limit: u32) -> Result<Vec<JobId>> {
        with_session!(self, CALL_MS_MAX, |session| counts::failing_jobs(&session, states, after, limit))
    }

    async fn usual_ms(&self, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>> {
        with_session!(self, CALL_MS_MAX, |session| counts::usual_ms(&session, jobs, after, limit))
    }

    async fn audit(&self, before: Option<(u64, u64)>, limit: u32) -> Result<Vec<AuditRecord>> {
        with_session!(self, CALL_MS_MAX, |session| audit::list(&session, before, limit))
    }

    async fn audit_of_folders(&self, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>> {
        with_session!(self, CALL_MS_MAX, |session| audit::of_folders(&session, folders, at))
    }

    async fn dump(&self, dump: super::transfer::Dump) -> Result<()> {
        Ok(transfer::dump(&self.connector, dump).await?)
    }

    async fn audit_of_run(&self, run: RunId) -> Result<Vec<AuditRecord>> {
        with_session!(self, CALL_MS_MAX, |session| audit::of_run(&session, run))
    }
}

#[async_trait]
impl HistoryWriter for PostgresStore {
    async fn claim(&self, ledger: u64) -> Result<Claim> {
        with_session!(self, CALL_MS_MAX, |session| claim::claim(&mut session, ledger))
    }

    async fn reserve_jobs(&self, up_to: JobId) -> Result<()> {
        with_session!(self, CALL_MS_MAX, |session| claim::reserve_jobs(&session, up_to))
    }

    async fn jobs_to_import(&self, after: JobId, limit: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>> {
        with_session!(self, BULK_MS_MAX, |session| jobs::to_import(&session, after, limit))
    }

    async fn record_changes(&self, step: Step, changes: Vec<ChangeRecord>) -> Result<Recorded> {
        with_session!(self, BULK_MS_MAX, |session| jobs::record(&mut session, step, &changes))
    }

    async fn rewrite_jobs(&self, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()> {
        with_session!(self, BULK_MS_MAX, |session| jobs::rewrite(&mut session, ledger, at, after, &jobs, is_last))
    }

    async fn record_runs(&self, step: Step, batch: RecordBatch) -> Result<Recorded> {
        with_session!(self, BULK_MS_MAX, |session| runs::record(&mut session, step, &batch))
    }

    async fn record_timers(&self, step: Step, batch: TimerBatch) -> Result<TimersWritten> {
        with_session!(self, BULK_MS_MAX, |session| timers::record(&mut session, step, &batch))
    }

    async fn timers_to_import(&self, after: u64, limit: u32) -> Result<Vec<StoredTimer>> {
        with_session!(self, BULK_MS_MAX, |session| timers::to_import(&session, after, limit))
    }

    async fn add_due(&self, from: Option<UnixMs>, to: UnixMs, due: Vec<(Scope, i32, u64)>) -> Result<bool> {
        with_session!(self, BULK_MS_MAX, |session| counts::add_due(&mut session, from, to, &due))
    }

    async fn count_anew(&self, from: UnixMs, ledger: u64, index: u64) -> Result<()> {
        with_session!(self, BULK_MS_MAX, |session| counts::count_anew(&mut session, from, ledger, index))
    }

    async fn unbalanced(&self, step: i32, limit: u32) -> Result<Vec<JobId>> {
        with_session!(self, CALL_MS_MAX, |session| counts::unbalanced(&session, step, limit))
    }

    async fn past_revisions(&self, from: UnixMs, to: UnixMs, after: (JobId, Revision), limit: u32) -> Result<PastPage> {
        with_session!(self, CALL_MS_MAX, |session| counts::past_revisions(&session, from, to, after, limit))
    }

    async fn add_unexplained(&self, runs: Vec<Unexplained>) -> Result<()> {
        with_session!(self, CALL_MS_MAX, |session| counts::add_unexplained(&session, &runs))
    }

    async fn prune_runs(&self, retention: Retention) -> Result<u64> {
        Ok(self.prune_sparing(retention, Spared::default(), None).await?.removed)
    }

    async fn prune_sparing(&self, retention: Retention, spared: Spared, after: Option<RunCursor>) -> Result<Pruned> {
        with_session!(self, BULK_MS_MAX, |session| retention::prune(&mut session, retention, spared, after))
    }

    async fn history_size(&self) -> Result<HistorySize> {
        with_session!(self, BULK_MS_MAX, |session| retention::size(&session))
    }

    async fn prune_output(&self, bytes: u64, why: &str) -> Result<u64> {
        with_session!(self, BULK_MS_MAX, |session| retention::prune_output(&session, bytes, why))
    }

    /// The disk belongs to the server, so its room is unknown.
    async fn room_for_output(&self) -> Result<u64> {
        Ok(u64::MAX)
    }

    /// The server reuses the space of deleted rows by itself.
    async fn shrink(&self) -> Result<bool> {
        Ok(false)
    }

    async fn record_audit(&self, records: Vec<AuditRecord>) -> Result<()> {
        with_session!(self, CALL_MS_MAX, |session| audit::record(&session, &records))
    }

    async fn settings(&self) -> Result<StoredSettings> {
        with_session!(self, CALL_MS_MAX, |session| settings::read(&session))
    }

    async fn record_settings(&self, ledger: u64, change: SettingsChange) -> Result<()> {
        with_session!(self, CALL_MS_MAX, |session| settings::record(&mut session, ledger, &change))
    }

    async fn delete_restore_mark(&self, ledger: u64) -> Result<()> {
        with_session!(self, CALL_MS_MAX, |session| settings::delete_mark(&mut session, ledger))
    }

    async fn check(&self) -> Result<()> {
        with_session!(self, CALL_MS_MAX, |session| turn(&session))
    }

    fn kind_and_place(&self) -> Option<(&'static str, String)> {
        Some(("PostgreSQL", self.place().to_owned()))
    }

    async fn version(&self) -> Result<Option<String>> {
        let rows = with_session!(self, CALL_MS_MAX, |session| session.alone(sql!("server_version"), &[]))?;
        Ok(rows.first().and_then(|row| row.try_get(0).ok()))
    }
}

async fn turn(session: &Session) -> Outcome<()> {
    session.alone(sql!("check_turn"), &[]).await.map(drop)
}
