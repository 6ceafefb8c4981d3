//! Changes of jobs, and lists of jobs: the only way for clients to write and read them.

use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use crate::engine::api::{Changed, EngineError, JobChange, JobList, Requester};
use crate::engine::driver::state::shared::EngineState;
use crate::engine::query::search;
use crate::ledger::{Change, Command, Definition, Lane, Ledger, PackedJob, Reply, Request, Write, Written};
use crate::model::jobs::namer::Namer;
use crate::model::limits::PAGE_BYTES_MAX;
use crate::model::{JobId, UnixMs};
use crate::store::{JobFilter, JobPage};

/// How long a pause or a deletion waits for workers to confirm that pending runs won't start (PROTOCOL B5).
const PROOF_WAIT: Duration = Duration::from_secs(1);
const PROOF_LOOK: Duration = Duration::from_millis(5);
/// How long a search waits until the database has the newest changes.
const RECORD_WAIT: Duration = Duration::from_millis(300);
const RECORD_LOOK: Duration = Duration::from_millis(10);

/// How many rows the first query requests, and the growth limit of each further query. Most lists are short and most jobs are small, but a
/// job can be large.
const ROWS_FIRST: u32 = 32;
const ROWS_FACTOR: usize = 8;

/// How many more rows to request, by the size of those already read. None if the page is complete.
fn missing(page: &JobPage, limit: usize) -> Option<usize> {
    let rows = page.jobs.len();
    let bytes: usize = page.jobs.iter().filter_map(|job| job.spec.as_ref()).map(|spec| 100 + spec.as_str().len()).sum();
    let fitting = PAGE_BYTES_MAX.checked_sub(bytes)? * rows / bytes.max(1) + 1;
    Some(fitting.min(limit - rows).min(rows * ROWS_FACTOR)).filter(|rows| page.has_more && *rows > 0)
}

impl EngineState {
    /// The id of the request: random, or derived from the `Idempotency-Key`, so that a repeated request has the same id (PROTOCOL A3).
    pub fn request(&self, requester: &Requester) -> Request {
        match &requester.key {
            Some(key) => Request { id: Uuid::new_v5(&self.cluster.0, key.as_bytes()), is_named: true },
            None => Request { id: Uuid::new_v4(), is_named: false },
        }
    }

    pub async fn change(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError> {
        let name = match &change {
            JobChange::Create(spec) | JobChange::PutByName { spec, .. } | JobChange::Replace { spec, .. } => spec.name.to_string(),
            JobChange::Delete { .. } => String::new(),
        };
        if let JobChange::Create(spec) | JobChange::PutByName { spec, .. } | JobChange::Replace { spec, .. } = &change {
            let old = |ledger: &Ledger| match &change {
                JobChange::Replace { id, .. } => ledger.job(*id)?.spec.notify.to,
                _ => ledger.job_named(&spec.name)?.unpack().spec.notify.to,
            };
            self.check_targets(Namer::Job(spec.name.clone()), spec.notify.to.as_deref(), old).await?;
        }
        let request = self.request(&requester);
        let action = match &change {
            JobChange::Create(_) => "create_job",
            JobChange::Replace { .. } => "change_job",
            JobChange::PutByName { .. } => "put_job",
            JobChange::Delete { .. } => "delete_job",
        };
        let audit = requester.clone();
        let change = self.defined(change).map_err(|error| EngineError::Conflict(format!("can't save the job: {error}")))?;
        let takes_back = !change.may_fire();
        let write = Write { request, author: requester.author.into(), at: self.clock.wall(), beyond: UnixMs::MIN, change, missed: None };
        let commands = [Command::Write(write)].into_iter().chain(self.audited(&audit, action, String::new()));
        let written = match self.propose_all(commands.collect()).await? {
            Reply::Written(written) => written,
            Reply::NoSuchJob => return Err(EngineError::NoSuchJob),
            Reply::Stale { current } => return Err(EngineError::Stale { current }),
            Reply::NameTaken { by } => return Err(EngineError::NameTaken { name, by }),
            Reply::Full => {
                return Err(EngineError::Busy("all jobs together have reached their size limit. Delete some, or make them smaller".into()));
            }
            other => return Err(EngineError::Unavailable(format!("unexpected response from the leader: {other:?}"))),
        };
        let pending = if takes_back { self.proved(written.job).await } else { self.pending(written.job) };
        let Written { job, effective_from, is_new, .. } = written;
        let ledger = self.shared.ledger();
        Ok(Changed { job: ledger.packed_job(job).map(|job| search::as_it_fires(&ledger, job)), effective_from, is_new, pending })
    }

    fn defined(&self, change: JobChange) -> Result<Change, serde_json::Error> {
        let ledger = self.shared.ledger();
        let replaced = |job: Option<&PackedJob>| job.map(PackedJob::text);
        Ok(match change {
            JobChange::Create(spec) => Change::Create(Definition::of(&spec, None)?),
            JobChange::Replace { id, expected, spec } => {
                let definition = Definition::of(&spec, replaced(ledger.packed_job(id)).as_ref())?;
                Change::Replace { job: id, expected, definition }
            }
            JobChange::PutByName { expected, spec } => {
                let definition = Definition::of(&spec, replaced(ledger.job_named(&spec.name)).as_ref())?;
                Change::PutByName { expected, definition }
            }
            JobChange::Delete { id, expected } => Change::Delete { job: id, expected },
        })
    }

    /// Runs that are being taken back, but may still start.
    pub fn pending(&self, job: JobId) -> u32 {
        let ledger = self.shared.ledger();
        let is_pending = |id| !self.volatile.runs.has_started(id);
        ledger.open_runs_of(job).filter(|run| run.recalled.is_some() && run.assigned.is_some() && is_pending(run.id)).count() as u32
    }

    async fn proved(&self, job: JobId) -> u32 {
        let until = Instant::now() + PROOF_WAIT;
        loop {
            let pending = self.pending(job);
            if pending == 0 || Instant::now() >= until {
                return pending;
            }
            tokio::time::sleep(PROOF_LOOK).await;
        }
    }

    // ---- lists

    /// Returns a page of jobs. A search for labels in all folders uses the index of the database, if that has the newest changes
    /// (PROTOCOL F7). For all other filters, the ledger is faster.
    pub async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobList, EngineError> {
        let after = after.unwrap_or(JobId(i64::MIN));
        let limit_rows = limit as usize;
        if *filter == JobFilter::default() {
            return Ok(search::page(&self.shared.ledger(), after, limit_rows));
        }
        if !filter.labels.is_empty()
            && filter.within.is_none()
            && filter.folder.is_none()
            && let Some(page) = self.search_database(filter, after, limit).await
        {
            let ledger = self.shared.ledger();
            // The database finds the ids. The jobs come from the ledger, which has the versions in use.
            let jobs = page.jobs.iter().filter_map(|job| Some(search::as_it_fires(&ledger, ledger.packed_job(job.id)?))).collect();
            return Ok(JobList { jobs, total: page.total, has_more: page.has_more });
        }
        let (ledger, filter) = (self.shared.ledger(), filter.clone());
        let _one_at_a_time = self.reads.searches.acquire().await;
        let searched = tokio::task::spawn_blocking(move || search::jobs(&ledger, &filter, after, limit_rows)).await;
        searched.map_err(|_| EngineError::Unavailable("the search was stopped".into()))
    }

    async fn search_database(&self, filter: &JobFilter, after: JobId, limit: u32) -> Option<JobPage> {
        let wanted = self.shared.ledger().newest_change();
        let until = Instant::now() + RECORD_WAIT;
        while self.shared.ledger().recorded_up_to(Lane::Changes) < wanted {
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
        (page.ledger == self.shared.ledger().number() && page.up_to >= wanted).then_some(page)
    }
}
