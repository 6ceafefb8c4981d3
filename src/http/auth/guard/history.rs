//! Restricts the history in the database to the jobs that the caller may see.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::try_join_all;

use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::{AuditRecord, Fates, JobId, JobRecord, Permit, Reach, Revision, Run, RunId, RunState, Scope, Unexplained, UnixMs};
use chrono_flow_store::{JobFilter, Read, Result, RunCursor, RunFilter, RunSelection, Scan, Scanned, StoreError, StoredOutput};

use super::checks::EngineGuard;

/// If rights and folder leave at most this many jobs, reads the history of each. Otherwise, reads the whole history.
const JOBS_MAX: u32 = 200;
const JOBS_OF_EMPTY_PAGE_MAX: u32 = 20_000;
/// A scan stops early after this many rows, or after this time.
const SCAN_ROWS_MAX: usize = 100_000;
const SCAN_TIME_MAX: Duration = Duration::from_secs(2);

/// The database as one caller may read it.
pub struct StoreGuard {
    /// The ledger says in which folder a job is.
    guard: EngineGuard,
}

impl StoreGuard {
    pub fn of(guard: EngineGuard) -> StoreGuard {
        StoreGuard { guard }
    }

    pub async fn revisions(&self, job: JobId, before: Option<Revision>, limit: u32) -> Result<Vec<JobRecord>> {
        if !self.guard.sees(job) {
            return Ok(Vec::new());
        }
        Ok(self.guard.show_records(job, self.guard.store.revisions(job, before, limit).await?))
    }

    pub async fn run(&self, id: RunId) -> Result<Option<Run>> {
        Ok(self.guard.store.run(id).await?.filter(|run| self.guard.sees(run.job_id)))
    }

    /// At most `limit` of the selected runs after `after`. If few runs match, it may stop before it has found that many.
    pub async fn scan(&self, selection: &RunSelection, after: Option<RunCursor>, limit: usize) -> Result<Scanned> {
        let lists = self.lists(selection, JOBS_MAX).await?;
        let scanned = self.scan_lists(selection, after, limit, &lists).await?;
        // Programs of release 2 take an empty page for the end. So if only rights or the folder have emptied it, the list of each job is
        // read.
        let is_by_jobs = || RunSelection { folder: None, ..selection.clone() }.is_indexed();
        if scanned.runs.is_empty() && scanned.end.is_some() && lists == [None] && is_by_jobs() {
            let lists = self.lists(selection, JOBS_OF_EMPTY_PAGE_MAX).await?;
            let rest = self.scan_lists(selection, scanned.end, limit, &lists).await?;
            return Ok(Scanned { rows_read: scanned.rows_read + rest.rows_read, ..rest });
        }
        Ok(scanned)
    }

    async fn scan_lists(
        &self,
        selection: &RunSelection,
        after: Option<RunCursor>,
        limit: usize,
        lists: &[Option<JobId>],
    ) -> Result<Scanned> {
        let began = Instant::now();
        let mut scan = Scan::new(&selection.filter, after, limit, lists);
        let mut is_wanted = self.guard.wants(selection);
        while !scan.may_stop() || scan.rows_read() < SCAN_ROWS_MAX && began.elapsed() < SCAN_TIME_MAX {
            let reads: Vec<_> = scan.reads().into_iter().map(|read| self.read(selection, read)).collect();
            if reads.is_empty() {
                break;
            }
            for (read, runs) in try_join_all(reads).await? {
                scan.take(read, runs, &mut is_wanted);
            }
        }
        Ok(scan.finish())
    }

    pub async fn runs_at(&self, times: &[(JobId, UnixMs)], known: &[RunId]) -> Result<Vec<Run>> {
        Ok(self.guard.show_runs(self.guard.store.runs_at(times, known).await?))
    }

    pub async fn last_runs(&self, jobs: &[JobId]) -> Result<Vec<Run>> {
        Ok(self.guard.show_runs(self.guard.store.last_runs(jobs).await?))
    }

    pub async fn last_runs_before(&self, jobs: &[JobId], until: UnixMs) -> Result<Vec<Run>> {
        Ok(self.guard.show_runs(self.guard.store.last_runs_before(jobs, until).await?))
    }

    pub async fn output(&self, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput> {
        // The output of a run may be stored before its row.
        let is_seen = self.guard.sees_all() || self.guard.live_run(run).is_some() || self.run(run).await?.is_some();
        if is_seen { self.guard.store.output(run, offset, bytes_max).await } else { Ok(StoredOutput::default()) }
    }

    pub async fn due_up_to(&self) -> Result<Option<UnixMs>> {
        self.guard.store.due_up_to().await
    }

    /// Adds up the caller's folders, because they contain all runs that the caller may see.
    pub async fn fates(&self, scopes: &[Scope], from: i32, to: i32) -> Result<Vec<(usize, i32, Fates)>> {
        let (mut places, mut asked) = (Vec::new(), Vec::new());
        for (place, scope) in scopes.iter().enumerate() {
            for scope in self.seen_of(scope) {
                places.push(place);
                asked.push(scope);
            }
        }
        let mut counted: BTreeMap<(usize, i32), Fates> = BTreeMap::new();
        for (place, step, fates) in self.guard.store.fates(&asked, from, to).await? {
            *counted.entry((places[place], step)).or_default() += fates;
        }
        Ok(counted.into_iter().map(|((place, step), fates)| (place, step, fates)).collect())
    }

    pub async fn unexplained(&self, from: UnixMs, to: UnixMs, limit: u32) -> Result<Vec<Unexplained>> {
        let mut runs = self.guard.store.unexplained(from, to, limit).await?;
        runs.retain(|run| self.guard.sees(run.job_id));
        Ok(runs)
    }

    pub async fn failing_jobs(&self, states: &[RunState], mut after: JobId, limit: u32) -> Result<Vec<JobId>> {
        loop {
            let mut jobs = self.guard.store.failing_jobs(states, after, limit).await?;
            let Some(last) = jobs.last() else { return Ok(jobs) };
            after = *last;
            jobs.retain(|job| self.guard.sees(*job));
            if !jobs.is_empty() {
                return Ok(jobs);
            }
        }
    }

    /// The time of the newest deleted run, if runs of this job may be among the deleted ones.
    pub async fn deleted_up_to(&self, job: JobId) -> Option<UnixMs> {
        let created_at = self.guard.job(job)?.created_at;
        self.guard.store.deleted_up_to().await.ok()?.filter(|up_to| *up_to >= created_at)
    }

    pub async fn usual_ms(&self, jobs: &[JobId], after: JobId, limit: u32) -> Result<Vec<(JobId, u64)>> {
        match jobs.iter().copied().filter(|job| self.guard.sees(*job)).collect::<Vec<_>>() {
            seen if seen.is_empty() => Ok(Vec::new()),
            seen => self.guard.store.usual_ms(&seen, after, limit).await,
        }
    }

    /// Adds the records that wait in the ledger, because `EngineGuard::audit` shows them only to admins. A record may appear twice.
    pub async fn audit_of_folders(&self, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>> {
        let seen: Vec<String> = folders.iter().filter(|folder| self.guard.caller.rights.sees_pauses_of(folder)).cloned().collect();
        // Reads the ledger first. A record that is written in between is then in the database.
        let mut records = self.guard.engine.read(|engine| engine.audit()).waiting;
        records.retain(|record| record.is_of_folders(&seen));
        records.extend(self.guard.store.audit_of_folders(&seen, at).await?);
        Ok(records)
    }

    pub async fn audit_of_run(&self, run: RunId) -> Result<Vec<AuditRecord>> {
        let is_seen = self.guard.caller.may_do_all() || self.run(run).await?.is_some();
        if is_seen { self.guard.store.audit_of_run(run).await } else { Ok(Vec::new()) }
    }

    /// The indexed lists that contain the selected runs: those of some jobs, or None for the whole history.
    async fn lists(&self, selection: &RunSelection, jobs_max: u32) -> Result<Vec<Option<JobId>>> {
        if let Some(job) = selection.filter.job {
            return Ok(if self.guard.selects(selection, job) { vec![Some(job)] } else { Vec::new() });
        }
        if self.guard.sees_all() && selection.folder.is_none() {
            return Ok(vec![None]);
        }
        let own = self.guard.jobs(&JobFilter { folder: selection.folder.clone(), ..JobFilter::default() }, None, jobs_max).await;
        let own = own.map_err(|error| StoreError::Unavailable(error.to_string()))?;
        Ok(if own.has_more { vec![None] } else { own.jobs.iter().map(|job| Some(job.id)).collect() })
    }

    async fn read(&self, selection: &RunSelection, read: Read) -> Result<(Read, Vec<Run>)> {
        let (filter, rows) = (RunFilter { job: read.job, ..selection.filter.clone() }, u32::try_from(read.rows).unwrap_or(u32::MAX));
        let runs = match &selection.key {
            Some(key) => self.guard.store.runs_with_key(key, &filter, Some(read.after), rows),
            None => self.guard.store.runs(&filter, Some(read.after), rows),
        };
        Ok((read, runs.await?))
    }

    /// The parts of this scope that the caller may see. Leaves out folders inside other folders, so that no run counts twice.
    fn seen_of(&self, scope: &Scope) -> Vec<Scope> {
        let is_seen = match scope {
            Scope::Job(job) => self.guard.sees(*job),
            Scope::Folder(path) => self.guard.caller.rights.over_folder(path).has(Permit::See),
            Scope::All => self.guard.within().is_none(),
        };
        if is_seen {
            return vec![scope.clone()];
        }
        let rights = &self.guard.caller.rights;
        let is_asked_for = |path: &str| match scope {
            Scope::All => true,
            Scope::Folder(folder) => lies_in(path, folder),
            Scope::Job(_) => false,
        };
        let mut parts = Vec::new();
        for grant in rights.grants() {
            let (part, path) = match grant.reach() {
                Reach::Folder(path) => (Scope::Folder(path.to_owned()), path),
                Reach::Job(id, name) => (Scope::Job(id), name),
                Reach::Everything | Reach::Nothing => continue,
            };
            if is_asked_for(path) && !rights.over_name(path).has(Permit::See) && !parts.contains(&part) {
                parts.push(part);
            }
        }
        parts
    }
}
