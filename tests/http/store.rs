//! The real database, which a test can make unavailable. It is written against the released library, like the database of another program.

use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use chrono_flow::model::{AuditRecord, ClusterId, Fates, JobId, JobRecord, Revision, Run, RunId, RunState, Scope, Unexplained, UnixMs};
use chrono_flow::store::sqlite::SqliteStore;
use chrono_flow::store::{
    ChangeRecord, JobFilter, JobPage, PastPage, RecordBatch, Recorded, Result, Retention, RunCursor, RunFilter, Standing, Step, Store,
    StoreError, StoredOutput,
};

pub struct SwitchedStore {
    store: SqliteStore,
    is_away: AtomicBool,
}

impl SwitchedStore {
    pub fn new(store: SqliteStore) -> SwitchedStore {
        SwitchedStore { store, is_away: AtomicBool::new(false) }
    }

    pub fn set_away(&self, is_away: bool) {
        self.is_away.store(is_away, Ordering::SeqCst);
    }

    fn reach(&self) -> Result<&SqliteStore> {
        if self.is_away.load(Ordering::SeqCst) { Err(StoreError::Unavailable("switched off".into())) } else { Ok(&self.store) }
    }
}

#[async_trait]
impl Store for SwitchedStore {
    async fn bind_cluster(&self, cluster: ClusterId) -> Result<()> {
        self.reach()?.bind_cluster(cluster).await
    }
    async fn cluster(&self) -> Result<Option<ClusterId>> {
        self.reach()?.cluster().await
    }
    async fn found_cluster(&self, candidate: ClusterId) -> Result<ClusterId> {
        self.reach()?.found_cluster(candidate).await
    }
    async fn claim(&self, ledger: u64) -> Result<Standing> {
        self.reach()?.claim(ledger).await
    }
    async fn jobs_to_import(&self, after: JobId, limit: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>> {
        self.reach()?.jobs_to_import(after, limit).await
    }
    async fn record_changes(&self, step: Step, changes: Vec<ChangeRecord>) -> Result<Recorded> {
        self.reach()?.record_changes(step, changes).await
    }
    async fn rewrite_jobs(&self, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()> {
        self.reach()?.rewrite_jobs(ledger, at, after, jobs, is_last).await
    }
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobPage> {
        self.reach()?.jobs(filter, after, limit).await
    }
    async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>> {
        self.reach()?.revisions(job, before, limit).await
    }
    async fn record_runs(&self, step: Step, batch: RecordBatch) -> Result<Recorded> {
        self.reach()?.record_runs(step, batch).await
    }
    async fn run(&self, id: RunId) -> Result<Option<Run>> {
        self.reach()?.run(id).await
    }
    async fn runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        self.reach()?.runs(filter, after, limit).await
    }
    async fn last_runs(&self, jobs: &[JobId]) -> Result<Vec<Run>> {
        self.reach()?.last_runs(jobs).await
    }
    async fn output(&self, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput> {
        self.reach()?.output(run, offset, bytes_max).await
    }
    async fn due_up_to(&self) -> Result<Option<UnixMs>> {
        self.reach()?.due_up_to().await
    }
    async fn add_due(&self, from: Option<UnixMs>, to: UnixMs, due: Vec<(Scope, i32, u64)>) -> Result<bool> {
        self.reach()?.add_due(from, to, due).await
    }
    async fn fates(&self, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>> {
        self.reach()?.fates(scopes, from, to).await
    }
    async fn unbalanced(&self, step: i32, limit: u32) -> Result<Vec<JobId>> {
        self.reach()?.unbalanced(step, limit).await
    }
    async fn past_revisions(&self, from: UnixMs, to: UnixMs, after: (JobId, Revision), limit: u32) -> Result<PastPage> {
        self.reach()?.past_revisions(from, to, after, limit).await
    }
    async fn add_unexplained(&self, runs: Vec<Unexplained>) -> Result<()> {
        self.reach()?.add_unexplained(runs).await
    }
    async fn unexplained(&self, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>> {
        self.reach()?.unexplained(from, to, limit).await
    }
    async fn failing_jobs(&self, states: &[RunState], after: JobId, limit: u32) -> Result<Vec<JobId>> {
        self.reach()?.failing_jobs(states, after, limit).await
    }
    async fn usual_ms(&self, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>> {
        self.reach()?.usual_ms(jobs, after, limit).await
    }
    async fn prune_runs(&self, retention: Retention) -> Result<u64> {
        self.reach()?.prune_runs(retention).await
    }
    async fn record_audit(&self, records: Vec<AuditRecord>) -> Result<()> {
        self.reach()?.record_audit(records).await
    }
    async fn audit_of_folders(&self, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>> {
        self.reach()?.audit_of_folders(folders, at).await
    }
    async fn audit_of_run(&self, run: RunId) -> Result<Vec<AuditRecord>> {
        self.reach()?.audit_of_run(run).await
    }
    async fn audit(&self, before: Option<(u64, u64)>, limit: u32) -> Result<Vec<AuditRecord>> {
        self.reach()?.audit(before, limit).await
    }
    async fn check(&self) -> Result<()> {
        self.reach()?.check().await
    }
}
