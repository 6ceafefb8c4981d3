//! Changes and lists jobs and folders: the only way for clients to write and read them.

use std::collections::HashMap;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;
use uuid::Uuid;

use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::query::policies::{PolicyInfo, policy_in_words};
use chrono_flow_engine::query::{plan, policies, search, troubles};
use chrono_flow_interface::{
    Changed, Coming, EngineError, JobChange, JobList, JobsApi, Plan, Requester, SortedJobs, Sorting, Spellings, WorkersApi,
};
use chrono_flow_ledger::{Lane, Ledger, Request};
use chrono_flow_model::jobs::namer::Namer;
use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_model::rights::folder_change;
use chrono_flow_model::settings::{FOLDER, POLICY};
use chrono_flow_model::{Folder, FolderInfo, Job, JobId, JobRecord, JobSpec, PausedBy, Policy, Rule, RunId, UnixMs, Warning};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_store::{JobFilter, JobPage};

/// How long a search waits until the database has the newest changes.
const RECORD_WAIT: Duration = Duration::from_millis(300);
const RECORD_LOOK: Duration = Duration::from_millis(10);

/// How many rows the first query requests, and the growth limit of each further query. Most lists are short and most jobs are small, but a
/// job can be large.
const ROWS_FIRST: u32 = 32;
const ROWS_FACTOR: usize = 8;
/// How many jobs one query for usual durations returns.
const USUAL_PAGE: u32 = 10_000;

#[async_trait]
impl JobsApi for EngineHandle {
    async fn change(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError> {
        self.change_job(change, requester).await
    }

    async fn create_all(&self, jobs: Vec<(JobSpec, Requester)>) -> Vec<Result<Changed, EngineError>> {
        self.create_jobs(jobs).await
    }

    fn is_repeated(&self, requester: &Requester) -> bool {
        requester.key.is_some() && self.inner.shared.current().has_made(&self.inner.request(requester))
    }

    fn job(&self, id: JobId) -> Option<Job> {
        let ledger = self.inner.shared.current();
        ledger.packed_job(id).map(|job| search::as_it_fires(&ledger, job))
    }

    fn job_named(&self, name: &str) -> Option<Job> {
        let ledger = self.inner.shared.current();
        ledger.job_named(name).map(|job| search::as_it_fires(&ledger, job))
    }

    async fn spellings(&self, typed: String) -> Spellings {
        let inner = self.inner.clone();
        self.inner.look_aside(self.inner.shared.ledger(), move |ledger| inner.reads.spellings.locked().look_up(ledger, &typed)).await
    }

    fn job_existed(&self, id: JobId) -> bool {
        self.inner.shared.current().job_existed(id)
    }

    /// A search for labels in all folders uses the index of the database, if that has the newest changes
    /// (PROTOCOL F7). For all other filters, the ledger is faster. The database compares bytes, so it gets only labels in ASCII.
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobList, EngineError> {
        let after = after.unwrap_or(JobId(i64::MIN));
        let limit_rows = limit as usize;
        if *filter == JobFilter::default() {
            return Ok(search::page(&self.inner.shared.current(), after, limit_rows));
        }
        if !filter.labels.is_empty()
            && filter.labels.iter().all(|(name, value)| name.is_ascii() && value.as_deref().is_none_or(str::is_ascii))
            && filter.name.is_none()
            && filter.within.is_none()
            && filter.folder.is_none()
            && let Some(page) = self.inner.search_database(filter, after, limit).await
        {
            let ledger = self.inner.shared.current();
            // The database finds the ids. The jobs come from the ledger, which has the versions in use.
            let jobs = page.jobs.iter().filter_map(|job| Some(search::as_it_fires(&ledger, ledger.packed_job(job.id)?))).collect();
            return Ok(JobList { jobs, total: page.total, has_more: page.has_more });
        }
        let (ledger, filter) = (self.inner.shared.ledger(), filter.clone());
        self.inner.for_reader(&self.inner.reads.searches(), move || search::jobs(&ledger, &filter, after, limit_rows)).await
    }

    async fn sorted_jobs(&self, sorting: Sorting) -> Result<SortedJobs, EngineError> {
        let inner = self.inner.clone();
        Ok(self.inner.look_aside(self.inner.shared.ledger(), move |ledger| inner.reads.sorted.locked().page(ledger, &sorting)).await)
    }

    fn job_names(&self, ids: &[JobId]) -> Vec<Box<str>> {
        let ledger = self.inner.shared.current();
        ids.iter().filter_map(|id| Some(ledger.packed_job(*id)?.head().name.into())).collect()
    }

    fn notification_rule(&self, id: JobId) -> Option<Rule> {
        let ledger = self.inner.shared.current();
        ledger.rule_of(ledger.packed_job(id)?)
    }

    fn pending(&self, job: JobId) -> u32 {
        let ledger = self.inner.shared.current();
        let is_pending = |id| !self.inner.volatile.runs.has_started(id);
        ledger.open_runs_of(job).filter(|run| run.recalled.is_some() && run.assigned.is_some() && is_pending(run.id)).count() as u32
    }

    fn edit_warnings(&self, old: &Job, new: Option<&JobSpec>) -> Vec<Warning> {
        troubles::edits::warnings(&self.inner.shared.current(), old, new)
    }

    fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord> {
        let ledger = self.inner.shared.current();
        ledger.changes().rev().filter(|(_, change)| change.id == job).map(|(_, change)| JobRecord::clone(change)).collect()
    }

    async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Result<Vec<Coming>, EngineError> {
        let inner = self.inner.clone();
        let look = move |ledger: &Ledger| match folder {
            Some(folder) => search::coming(ledger, Some(&folder), now, count),
            None => inner.reads.upcoming.locked().earliest(ledger, now, count),
        };
        Ok(self.inner.look_aside(self.inner.shared.ledger(), look).await)
    }

    async fn plan(&self, now: UnixMs) -> Result<Plan, EngineError> {
        let mut usual = HashMap::new();
        let mut after = JobId(i64::MIN);
        // Without the database, assumes that all commands are short.
        while let Ok(page) = self.inner.store.usual_ms(&[], after, USUAL_PAGE).await
            && let Some((last, _)) = page.last().copied()
        {
            after = last;
            usual.extend(page);
        }
        let (ledger, workers) = (self.inner.shared.ledger(), self.workers());
        self.inner.for_reader(&self.inner.reads.plans, move || plan::plan(&ledger, &usual, &workers, now)).await
    }

    async fn folders(&self) -> Result<Vec<FolderInfo>, EngineError> {
        let inner = self.inner.clone();
        let look = move |ledger: &Ledger| {
            // No code that can panic runs under this lock.
            let mut counts = inner.reads.folder_counts.locked();
            counts.update(ledger);
            search::folders(ledger, &counts)
        };
        Ok(self.inner.look_aside(self.inner.shared.ledger(), look).await)
    }

    async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Result<(), EngineError> {
        self.inner.check_level_of_rule(&folder.notify).await?;
        let old = |ledger: &Ledger| ledger.value(FOLDER, &path)?.notify.to;
        self.inner.check_targets(Namer::Folder(path.as_str().into()), folder.notify.to.as_deref(), old).await?;
        let value = (folder != Folder::default()).then_some(&folder);
        let put = self.inner.put(FOLDER, &path, value, &requester)?;
        let audit = self.inner.audited(&requester, folder_change::ACTION, folder_change::object(&path, folder.pause.as_ref()));
        self.inner.keep([put].into_iter().chain(audit).collect()).await
    }

    fn policies(&self, job: Option<&str>) -> Vec<PolicyInfo> {
        if self.inner.shared.current().policies().iter().next().is_none() {
            return Vec::new();
        }
        policies::policies(&self.inner.shared.ledger(), job, || self.workers())
    }

    async fn set_policy(&self, path: String, policy: Policy, requester: Requester) -> Result<(), EngineError> {
        let value = (policy != Policy::default()).then_some(&policy);
        let put = self.inner.put(POLICY, &path, value, &requester)?;
        let object = folder_change::object_of_policy(&path, value.map(policy_in_words));
        let audit = self.inner.audited(&requester, POLICY.writer.action(value.is_some()), object);
        self.inner.keep([put].into_iter().chain(audit).collect()).await
    }

    fn paused_by(&self, name: &str) -> Option<PausedBy> {
        self.inner.shared.current().paused_by(name)
    }
}

impl EngineState {
    /// The id of the request: random, or derived from the `Idempotency-Key`, so that a repeated request has the same id (PROTOCOL A3).
    pub fn request(&self, requester: &Requester) -> Request {
        match &requester.key {
            Some(key) => Request { id: Uuid::new_v5(&self.cluster.0, key.as_bytes()), is_named: true },
            // The ledger adds ids in the order of time at one place of its map. Random ones would each copy a path of it.
            None => Request { id: RunId::at(self.clock.wall(), Uuid::new_v4().as_u128()).0, is_named: false },
        }
    }

    async fn search_database(&self, filter: &JobFilter, after: JobId, limit: u32) -> Option<JobPage> {
        let wanted = self.shared.current().newest_change();
        let until = Instant::now() + RECORD_WAIT;
        while self.shared.current().recorded_up_to(Lane::Changes) < wanted {
            if Instant::now() >= until || !self.volatile.database.works() {
                return None;
            }
            tokio::time::sleep(RECORD_LOOK).await;
        }
        let mut page = self.store.jobs(filter, Some(after), limit.min(ROWS_FIRST)).await.ok()?;
        while let Some(rows) = missing(&page, limit as usize) {
            let next = self.store.jobs(filter, page.jobs.last().map(|job| job.id), rows as u32).await.ok()?;
            page.jobs.extend(next.jobs);
            page.has_more = next.has_more;
        }
        (page.ledger == self.shared.current().number() && page.up_to >= wanted).then_some(page)
    }
}

/// How many more rows to request, by the size of those already read. None if the page is complete.
fn missing(page: &JobPage, limit: usize) -> Option<usize> {
    let rows = page.jobs.len();
    let bytes: usize = page.jobs.iter().filter_map(|job| job.spec.as_ref()).map(|spec| 100 + spec.as_str().len()).sum();
    let fitting = PAGE_BYTES_MAX.checked_sub(bytes)? * rows / bytes.max(1) + 1;
    Some(fitting.min(limit - rows).min(rows * ROWS_FACTOR)).filter(|rows| page.has_more && *rows > 0)
}
