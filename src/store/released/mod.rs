//! The databases of other programs. They implement `Store`, whose list of methods never changes.
//!
//! The fallbacks below that list answer all other calls for them. `bridge` has the macro that connects both with our own traits.

#[macro_use]
mod bridge;

use std::collections::BTreeSet;

use crate::transfer::Dump;
use crate::{
    ChangeRecord, Claim, ClusterBinding, HistoryReader, HistorySize, HistoryWriter, JobFilter, JobPage, PastPage, Pruned, RecordBatch,
    Recorded, Result, Retention, RunCursor, RunFilter, SettingsChange, Spared, Step, StoreError, StoredOutput, StoredSettings, StoredTimer,
    TimerBatch, TimersWritten, unindexed,
};
use chrono_flow_model::{
    AuditRecord, ClusterId, Fates, JobId, JobRecord, Revision, Run, RunId, RunState, Scope, TimerName, Unexplained, UnixMs,
};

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

    // The answers for a database of another program. A new method of a trait needs one here.
    @fallbacks

    ClusterBinding {}
    HistoryReader {
        async fn dump(&self, _: Dump) -> Result<()> {
            Err(StoreError::Refused("this database can't be backed up".into()))
        }
        async fn runs_of_flow(&self, flow: RunId, due: UnixMs, step: Option<JobId>) -> Result<Vec<Run>> {
            unindexed::runs_of_flow(self, flow, due, step).await
        }
        async fn runs_at(&self, times: &[(JobId, UnixMs)], _: &[RunId]) -> Result<Vec<Run>> {
            unindexed::runs_at(self, times).await
        }
        async fn runs_with_key(&self, key: &str, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
            unindexed::runs_with_key(self, key, filter, after, limit).await
        }
        async fn runs_of_timers(&self, timers: &BTreeSet<TimerName>) -> Result<Vec<Run>> {
            unindexed::runs_of_timers(self, timers).await
        }
        async fn unsuccessful_timers(&self, after: &TimerName, limit: u32) -> Result<Vec<TimerName>> {
            unindexed::unsuccessful_timers(self, after, limit).await
        }
        async fn steps_of_flows(&self, flows: &[RunId]) -> Result<Vec<Run>> {
            unindexed::steps_of_flows(self, flows).await
        }
        async fn has_keys(&self) -> Result<bool> {
            Ok(true)
        }
        async fn last_times(&self, jobs: &[JobId], until: UnixMs, _: u32) -> Result<Vec<(JobId, UnixMs)>> {
            // This finds only the last time of each job.
            Ok(self.0.last_runs_before(jobs, until).await?.iter().map(|run| (run.job_id, run.scheduled_at)).collect())
        }
        async fn deleted_up_to(&self) -> Result<Option<UnixMs>> {
            Ok(None)
        }
        async fn last_successes(&self, _: &[JobId]) -> Result<Vec<(JobId, UnixMs)>> {
            Ok(Vec::new())
        }
    }
    HistoryWriter {
        async fn reserve_jobs(&self, _: JobId) -> Result<()> {
            Ok(())
        }
        fn kind_and_place(&self) -> Option<(&'static str, String)> {
            None
        }
        async fn version(&self) -> Result<Option<String>> {
            Ok(None)
        }
        async fn record_timers(&self, _: Step, _: TimerBatch) -> Result<TimersWritten> {
            Ok(TimersWritten::Done)
        }
        async fn timers_to_import(&self, _: u64, _: u32) -> Result<Vec<StoredTimer>> {
            Ok(Vec::new())
        }
        async fn prune_sparing(&self, retention: Retention, _: Spared, _: Option<RunCursor>) -> Result<Pruned> {
            let removed = self.0.prune_runs(retention).await?;
            Ok(Pruned { removed, is_done: removed < u64::from(retention.batch_max), ..Pruned::default() })
        }
        async fn history_size(&self) -> Result<HistorySize> {
            Ok(HistorySize::default())
        }
        async fn prune_output(&self, _: u64, _: &str) -> Result<u64> {
            Ok(0)
        }
        async fn room_for_output(&self) -> Result<u64> {
            Ok(u64::MAX)
        }
        async fn shrink(&self) -> Result<bool> {
            Ok(false)
        }
    }
}
