//! Restricts the history to the rights of the caller. This is the second part of `guard`.

use std::collections::BTreeMap;

use async_trait::async_trait;
use futures::future::try_join_all;

use crate::engine::api::Engine;
use crate::model::jobs::folder::lies_in;
use crate::model::{AuditRecord, ClusterId, Fates, JobId, JobRecord, Revision, Run, RunId, RunState, Scope, Unexplained, UnixMs};
use crate::store::{
    ChangeRecord, Claim, JobFilter, JobPage, PastPage, RecordBatch, Recorded, Result, Retention, RunCursor, RunFilter, Step, Store,
    StoreError, StoredOutput,
};

use super::Guard;

/// If the caller may see at most this many jobs, reads the history of each, several at a time. Otherwise, reads the whole history and
/// filters it.
const JOBS_MAX: u32 = 200;
const AT_ONCE: usize = 4;
/// How many pages of the history one request reads, and how many rows each has.
const PAGES_MAX: usize = 100;
const PAGE_ROWS: u32 = 1_000;

impl Guard {
    async fn runs_of_each(&self, jobs: Vec<JobId>, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        let filters: Vec<RunFilter> = jobs.into_iter().map(|job| RunFilter { job: Some(job), ..filter.clone() }).collect();
        let mut runs = Vec::new();
        for some in filters.chunks(AT_ONCE) {
            let asked: Vec<_> = some.iter().map(|filter| self.store.runs(filter, after, limit)).collect();
            runs.extend(try_join_all(asked).await?.into_iter().flatten());
        }
        runs.sort_unstable_by_key(|run| std::cmp::Reverse(RunCursor::of(run)));
        runs.truncate(limit as usize);
        Ok(runs)
    }

    async fn runs_among_all(&self, filter: &RunFilter, mut after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        let mut seen = Vec::new();
        for _ in 0..PAGES_MAX {
            let page = self.store.runs(filter, after, PAGE_ROWS).await?;
            let is_last = page.len() < PAGE_ROWS as usize;
            after = page.last().map(RunCursor::of);
            seen.extend(self.show_runs(page));
            if is_last || seen.len() >= limit as usize {
                seen.truncate(limit as usize);
                return Ok(seen);
            }
        }
        Err(StoreError::Unavailable("there are too many runs of other folders. Select one job, or a shorter time".into()))
    }
}

impl Guard {
    /// The parts of this scope that the caller may see. Leaves out folders inside other folders, so that no run counts twice.
    fn seen_of(&self, scope: &Scope) -> Vec<Scope> {
        let is_seen = match scope {
            Scope::Job(job) => self.on_job(*job).is_some(),
            Scope::Folder(path) => self.caller.rights.on_folder(path).is_some(),
            Scope::All => self.within().is_none(),
        };
        if is_seen {
            return vec![scope.clone()];
        }
        let mut own = self.within().unwrap_or_default();
        own.sort();
        own.dedup();
        let is_asked_for = |folder: &String| match scope {
            Scope::All => true,
            Scope::Folder(path) => lies_in(folder, path),
            Scope::Job(_) => false,
        };
        let is_outermost = |folder: &&String| is_asked_for(folder) && !own.iter().any(|other| lies_in(folder, other));
        own.iter().filter(is_outermost).cloned().map(Scope::Folder).collect()
    }
}

/// The API writes no history.
fn refused<T>() -> Result<T> {
    Err(StoreError::Refused("the API does not write to the database".into()))
}

#[async_trait]
impl Store for Guard {
    async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>> {
        if self.on_job(job).is_none() {
            return Ok(Vec::new());
        }
        Ok(self.show_records(job, self.store.revisions(job, before, limit).await?))
    }
    async fn run(&self, id: RunId) -> Result<Option<Run>> {
        Ok(self.store.run(id).await?.filter(|run| self.on_job(run.job_id).is_some()))
    }
    async fn runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: u32) -> Result<Vec<Run>> {
        match filter.job {
            Some(job) if self.on_job(job).is_none() => return Ok(Vec::new()),
            None if self.within().is_some() => {}
            _ => return self.store.runs(filter, after, limit).await,
        }
        let own = Engine::jobs(self, &JobFilter::default(), None, JOBS_MAX).await;
        let own = own.map_err(|error| StoreError::Unavailable(error.to_string()))?;
        match own.has_more {
            false => self.runs_of_each(own.jobs.into_iter().map(|job| job.id).collect(), filter, after, limit).await,
            true => self.runs_among_all(filter, after, limit).await,
        }
    }
    async fn last_runs(&self, jobs: &[JobId]) -> Result<Vec<Run>> {
        Ok(self.show_runs(self.store.last_runs(jobs).await?))
    }
    async fn last_runs_before(&self, jobs: &[JobId], until: UnixMs) -> Result<Vec<Run>> {
        Ok(self.show_runs(self.store.last_runs_before(jobs, until).await?))
    }
    async fn output(&self, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput> {
        // The output of a run may be stored before its row.
        match Engine::live_run(self, run).or(Store::run(self, run).await?) {
            Some(_) => self.store.output(run, offset, bytes_max).await,
            None => Ok(StoredOutput::default()),
        }
    }
    async fn due_up_to(&self) -> Result<Option<UnixMs>> {
        self.store.due_up_to().await
    }
    /// Adds up the caller's folders, because they contain all runs that the caller may see.
    async fn fates(&self, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>> {
        let (mut places, mut asked) = (Vec::new(), Vec::new());
        for (place, scope) in scopes.iter().enumerate() {
            for scope in self.seen_of(scope) {
                places.push(place);
                asked.push(scope);
            }
        }
        let mut counted: BTreeMap<(usize, i32), Fates> = BTreeMap::new();
        for (place, step, fates) in self.store.fates(&asked, from, to).await? {
            *counted.entry((places[place], step)).or_default() += fates;
        }
        Ok(counted.into_iter().map(|((place, step), fates)| (place, step, fates)).collect())
    }
    async fn unexplained(&self, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>> {
        let mut runs = self.store.unexplained(from, to, limit).await?;
        runs.retain(|run| self.on_job(run.job_id).is_some());
        Ok(runs)
    }
    async fn failing_jobs(&self, states: &[RunState], mut after: JobId, limit: u32) -> Result<Vec<JobId>> {
        loop {
            let mut jobs = self.store.failing_jobs(states, after, limit).await?;
            let Some(last) = jobs.last() else { return Ok(jobs) };
            after = *last;
            jobs.retain(|job| self.on_job(*job).is_some());
            if !jobs.is_empty() {
                return Ok(jobs);
            }
        }
    }
    async fn usual_ms(&self, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>> {
        match jobs.iter().copied().filter(|job| self.on_job(*job).is_some()).collect::<Vec<_>>() {
            seen if seen.is_empty() => Ok(Vec::new()),
            seen => self.store.usual_ms(&seen, after, limit).await,
        }
    }
    async fn audit(&self, before: Option<(u64, u64)>, limit: u32) -> Result<Vec<AuditRecord>> {
        if self.caller.may_do_all() { self.store.audit(before, limit).await } else { Ok(Vec::new()) }
    }
    /// Adds the records that wait in the ledger, because `Engine::audit` shows them only to admins. A record may appear twice.
    async fn audit_of_folders(&self, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>> {
        let seen: Vec<String> = folders.iter().filter(|folder| self.caller.rights.sees_pauses_of(folder)).cloned().collect();
        // Reads the ledger first. A record that is written in between is then in the database.
        let mut records = self.engine.audit().waiting;
        records.retain(|record| record.is_of_folders(&seen));
        records.extend(self.store.audit_of_folders(&seen, at).await?);
        Ok(records)
    }
    async fn audit_of_run(&self, run: RunId) -> Result<Vec<AuditRecord>> {
        if self.run(run).await?.is_some() { self.store.audit_of_run(run).await } else { Ok(Vec::new()) }
    }
    async fn record_audit(&self, _: Vec<AuditRecord>) -> Result<()> {
        refused()
    }
    async fn cluster(&self) -> Result<Option<ClusterId>> {
        self.store.cluster().await
    }

    async fn jobs(&self, _: &JobFilter, _: Option<JobId>, _: u32) -> Result<JobPage> {
        refused()
    }
    async fn bind_cluster(&self, _: ClusterId) -> Result<()> {
        refused()
    }
    async fn found_cluster(&self, _: ClusterId) -> Result<ClusterId> {
        refused()
    }
    async fn claim(&self, _: u64) -> Result<Claim> {
        refused()
    }
    async fn jobs_to_import(&self, _: JobId, _: u32) -> Result<Vec<std::result::Result<JobRecord, (JobId, String)>>> {
        refused()
    }
    async fn record_changes(&self, _: Step, _: Vec<ChangeRecord>) -> Result<Recorded> {
        refused()
    }
    async fn rewrite_jobs(&self, _: u64, _: u64, _: JobId, _: Vec<JobRecord>, _: bool) -> Result<()> {
        refused()
    }
    async fn record_runs(&self, _: Step, _: RecordBatch) -> Result<Recorded> {
        refused()
    }
    async fn prune_runs(&self, _: Retention) -> Result<u64> {
        refused()
    }
    async fn add_due(&self, _: Option<UnixMs>, _: UnixMs, _: Vec<(Scope, i32, u64)>) -> Result<bool> {
        refused()
    }
    async fn unbalanced(&self, _: i32, _: u32) -> Result<Vec<JobId>> {
        refused()
    }
    async fn past_revisions(&self, _: UnixMs, _: UnixMs, _: (JobId, Revision), _: u32) -> Result<PastPage> {
        refused()
    }
    async fn add_unexplained(&self, _: Vec<Unexplained>) -> Result<()> {
        refused()
    }
    async fn check(&self) -> Result<()> {
        refused()
    }
}
