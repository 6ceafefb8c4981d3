//! The interface of the database as releases have it. This list never changes. `bridge` connects it with the traits of today.

#[macro_use]
mod bridge;

use crate::{
    ChangeRecord, Claim, ClusterBinding, HistoryReader, HistoryWriter, JobFilter, JobPage, PastPage, RecordBatch, Recorded, Result,
    Retention, RunCursor, RunFilter, SettingsChange, Step, StoredOutput, StoredSettings,
};
use chrono_flow_model::{AuditRecord, ClusterId, Fates, JobId, JobRecord, Revision, Run, RunId, RunState, Scope, Unexplained, UnixMs};

released_trait! {
    /// A database. Each method does the same as in the trait of its topic.
    trait Store: into_writer -> HistoryWriter;

    ClusterBinding {
        async fn bind_cluster(&self, cluster: ClusterId) -> Result<()>;
        async fn cluster(&self) -> Result<Option<ClusterId>>;
        async fn found_cluster(&self, candidate: ClusterId) -> Result<ClusterId>;
    }
    HistoryReader {
        async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobPage>;
        async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>>;
        async fn run(&self, id: RunId) -> Result<Option<Run>>;
        async fn runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>>;
        async fn last_runs(&self, jobs: &[JobId]) -> Result<Vec<Run>>;
        async fn output(&self, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput>;
        async fn due_up_to(&self) -> Result<Option<UnixMs>>;
        async fn fates(&self, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>>;
        async fn unexplained(&self, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>>;
        async fn failing_jobs(&self, states: &[RunState], after: JobId, limit: u32) -> Result<Vec<JobId>>;
        async fn usual_ms(&self, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>>;
        async fn audit(&self, before: Option<(u64, u64)>, limit: u32) -> Result<Vec<AuditRecord>>;
        async fn audit_of_folders(&self, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>>;
        async fn audit_of_run(&self, run: RunId) -> Result<Vec<AuditRecord>>;
        default async fn last_runs_before(&self, jobs: &[JobId], until: UnixMs) -> Result<Vec<Run>> {
            let mut last = Vec::new();
            for job in jobs {
                let filter = RunFilter { job: Some(*job), states: RunState::launched(), since: None, until: Some(until) };
                last.extend(self.runs(&filter, None, 1).await?);
            }
            Ok(last)
        }
    }
    HistoryWriter {
        async fn claim(&self, ledger: u64) -> Result<Claim>;
        async fn jobs_to_import(&self, after: JobId, limit: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>>;
        async fn record_changes(&self, step: Step, changes: Vec<ChangeRecord>) -> Result<Recorded>;
        async fn rewrite_jobs(&self, ledger: u64, at: u64, after: JobId, jobs: Vec<JobRecord>, is_last: bool) -> Result<()>;
        async fn record_runs(&self, step: Step, batch: RecordBatch) -> Result<Recorded>;
        async fn add_due(&self, from: Option<UnixMs>, to: UnixMs, due: Vec<(Scope, i32, u64)>) -> Result<bool>;
        async fn unbalanced(&self, step: i32, limit: u32) -> Result<Vec<JobId>>;
        async fn past_revisions(&self, from: UnixMs, to: UnixMs, after: (JobId, Revision), limit: u32) -> Result<PastPage>;
        async fn add_unexplained(&self, runs: Vec<Unexplained>) -> Result<()>;
        async fn prune_runs(&self, retention: Retention) -> Result<u64>;
        async fn record_audit(&self, records: Vec<AuditRecord>) -> Result<()>;
        async fn check(&self) -> Result<()>;
        default async fn settings(&self) -> Result<StoredSettings> {
            Ok(StoredSettings::default())
        }
        default async fn record_settings(&self, _ledger: u64, _change: SettingsChange) -> Result<()> {
            Ok(())
        }
        default async fn delete_restore_mark(&self, _ledger: u64) -> Result<()> {
            Ok(())
        }
        default async fn count_anew(&self, _from: UnixMs, _ledger: u64, _index: u64) -> Result<()> {
            Ok(())
        }
    }
}
