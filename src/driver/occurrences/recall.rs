//! Gives the ledger the troubles that it has not seen: after an upgrade, a restore or a new founding (PROTOCOL K2). After a failed
//! repair, it also gives the newest success.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_engine::api::{EngineError, OccurrenceQuery};
use chrono_flow_ledger::{Command, OccurrenceCommand};
use chrono_flow_model::{JobHealth, JobId, RunState};
use chrono_flow_platform::os::shutdown::Shutdown;

use super::reader::Reader;

const POLL: Duration = Duration::from_millis(250);
/// Maximum number of jobs in one entry.
const JOBS_MAX: u32 = 100;
/// The failures in a row are counted among this many occurrences.
const OCCURRENCES_MAX: usize = 1_000;

pub async fn run(inner: Arc<EngineState>, shutdown: Shutdown) {
    let mut pace = Pace::new(&inner, &shutdown);
    while !shutdown.is_requested() {
        if inner.is_licensed()
            && inner.shared.current().has_begun()
            && let Err(error) = supply(&inner).await
        {
            log::debug!("can't read the health of jobs from the history yet: {error}");
        }
        pace.next(POLL).await;
    }
}

async fn supply(inner: &EngineState) -> anyhow::Result<()> {
    let mut after = inner.shared.current().health().is_recalling().then_some(JobId(0));
    while let Some(last) = after {
        let jobs;
        (jobs, after) = Reader::strict(inner).troubles(last, JOBS_MAX).await?;
        inner.proposer.propose(vec![Command::Occurrence(OccurrenceCommand::Recall { jobs, is_last: after.is_none() })]).await?;
    }
    super::lost::supply(inner).await?;
    let doubted = Vec::from_iter(inner.shared.current().health().doubted().take(JOBS_MAX as usize));
    let mut jobs = Vec::new();
    for job in doubted {
        jobs.push((job, Reader::strict(inner).newest_done(job, None).await?.map(|it| it.due_at)));
    }
    if !jobs.is_empty() {
        inner.proposer.propose(vec![Command::Occurrence(OccurrenceCommand::NewestDone(jobs))]).await?;
    }
    Ok(())
}

impl Reader<'_> {
    /// The health of the next jobs that are in trouble or whose last run has failed, and of their flows. Returns the job to go on after.
    pub async fn troubles(&mut self, after: JobId, limit: u32) -> Result<(Vec<(JobId, JobHealth)>, Option<JobId>), EngineError> {
        let failures = Vec::from_iter(RunState::ALL.into_iter().filter(|state| state.is_failure()));
        let mut failing = BTreeSet::from_iter(self.inner.store.failing_jobs(&failures, after, limit).await?);
        failing.extend(self.ledger.health().iter().map(|(job, _)| job).filter(|job| *job > after).take(limit as usize));
        let failing = Vec::from_iter(failing.into_iter().take(limit as usize));
        let unrecorded = self.ledger.unrecorded().filter(|(_, run)| after == JobId(0) && run.state.is_failure()).map(|(_, run)| run.job_id);
        let with_flow = |job: JobId| [job, self.ledger.root_of(job)].into_iter().chain(self.ledger.later_steps(job));
        let jobs = failing.iter().copied().chain(unrecorded).flat_map(with_flow);
        let jobs = BTreeSet::from_iter(jobs.filter(|job| self.ledger.has_job(*job)));
        let mut found = Vec::new();
        for job in jobs {
            // A flow that is done also ends the trouble of the steps that it did not need.
            let done = self.newest_done(self.ledger.root_of(job), None).await?.map(|it| it.due_at);
            let query =
                OccurrenceQuery { job: Some(job), since: done.map(|due| due + 1), limit: OCCURRENCES_MAX, ..OccurrenceQuery::default() };
            let health = JobHealth::after(self.page(&query).await?.occurrences.iter().rev());
            // At level 6, a backfill ends no trouble.
            let repaired = done.filter(|_| self.ledger.health().of(job).is_some()).map(JobHealth::done_at);
            found.extend(Some(health).filter(|it| it.newest().is_some()).or(repaired).map(|health| (job, health)));
        }
        Ok((found, failing.last().copied()))
    }
}
