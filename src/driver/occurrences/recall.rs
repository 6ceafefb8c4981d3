//! Gives the ledger the troubles that it has not seen: after an upgrade, a restore or a new founding (PROTOCOL K2). After a failed
//! repair, it also gives the newest success.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::state::pace::Pace;
use crate::state::shared::EngineState;
use chrono_flow_interface::{EngineError, OccurrenceQuery};
use chrono_flow_ledger::{Command, OccurrenceCommand};
use chrono_flow_model::occurrences::history::is_unscheduled;
use chrono_flow_model::{Concern, JobHealth, JobId, Occurrence, OccurrenceResult, Run, RunState, Verdict};
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_store::RunFilter;

use super::list::IDLE_PAGES_MAX;
use super::reader::Reader;
use super::successes::has_other_parameters;

const POLL: Duration = Duration::from_millis(250);
/// Maximum number of jobs in one entry.
const JOBS_MAX: u32 = 100;
/// The failures in a row are counted among this many occurrences.
const OCCURRENCES_MAX: usize = 1_000;
/// Missed times are sought among this many runs that did not succeed.
const RUNS_MAX: u32 = 30_000;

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
    let recall = |jobs, is_last| inner.proposer.propose(vec![Command::Occurrence(OccurrenceCommand::Recall { jobs, is_last })]);
    let mut after = inner.shared.current().health().is_recalling().then_some(JobId(0));
    if after.is_some() && inner.shared.current().health().is_replacing_ledger() {
        for jobs in Vec::from_iter(Reader::strict(inner).undone_without_failure().await?).chunks(JOBS_MAX as usize) {
            recall(Reader::strict(inner).healths(jobs.iter().copied()).await?, false).await?;
        }
    }
    while let Some(last) = after {
        let jobs;
        (jobs, after) = Reader::strict(inner).troubles(last, JOBS_MAX).await?;
        recall(jobs, after.is_none()).await?;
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
        let jobs = Vec::from_iter(failing.iter().copied().chain(unrecorded));
        Ok((self.healths(jobs.into_iter()).await?, failing.last().copied()))
    }

    /// The jobs that may be in trouble, although the database does not count them as failing: those with missed or unknown times, with
    /// parts that have outlived their fan-out, or with a failure that a run with other parameters may hide.
    async fn undone_without_failure(&self) -> Result<BTreeSet<JobId>, EngineError> {
        let states = Vec::from_iter(RunState::ALL.into_iter().filter(|state| state.is_failure() || *state == RunState::Skipped));
        let runs = self.inner.store.runs(&RunFilter { states, ..RunFilter::default() }, None, RUNS_MAX).await?;
        let has_parameters = |job: JobId| self.ledger.packed_job(job).is_some_and(|job| job.may_have_parameters());
        let is_undone = |run: &&Run| match Verdict::of_run(run).concern() {
            _ if run.is_stray_part() => true,
            Concern::Missed => true,
            Concern::Failure => {
                !is_unscheduled(run) && (has_parameters(run.job_id) || has_parameters(self.ledger.graph().root_of(run.job_id)))
            }
            Concern::Success | Concern::Idle | Concern::GaveWay | Concern::Nothing => false,
        };
        // No success could end the trouble of a paused job.
        let now = self.inner.clock.wall();
        let is_active = |job: &JobId| self.ledger.packed_job(*job).is_some_and(|job| !self.ledger.is_paused(job, now));
        Ok(runs.iter().filter(is_undone).map(|run| run.job_id).filter(is_active).collect())
    }

    /// The health of these jobs and their flows, if they are in trouble.
    async fn healths(&mut self, jobs: impl Iterator<Item = JobId>) -> Result<Vec<(JobId, JobHealth)>, EngineError> {
        let with_flow = |job: JobId| [job, self.ledger.graph().root_of(job)].into_iter().chain(self.ledger.later_steps(job));
        let jobs = BTreeSet::from_iter(jobs.flat_map(with_flow).filter(|job| self.ledger.has_job(*job)));
        let mut found = Vec::new();
        for job in jobs {
            // A flow that is done also ends the trouble of the steps that it did not need.
            let done = self.newest_done(self.ledger.graph().root_of(job), None).await?.map(|it| it.due_at);
            let mut query =
                OccurrenceQuery { since: done.map(|due| due + 1), limit: OCCURRENCES_MAX, ..OccurrenceQuery::without_timers(job) };
            let mut since_done = Vec::new();
            for _ in 0..IDLE_PAGES_MAX {
                let page = self.page(&query).await?;
                query.after = page.next.filter(|_| page.occurrences.iter().any(|it| it.verdict().is_idle()));
                since_done.extend(page.occurrences);
                if query.after.is_none() {
                    break;
                }
            }
            // A worker may have brought the run of a timer already. It has lost its key and its flow, and counts in the digest.
            let is_stray = |it: &Occurrence| it.flow_id.is_none() && (it.is_manual || self.ledger.graph().is_step(job));
            since_done.retain(|it| !(is_stray(it) && self.ledger.earlier_ledger().has_lost_timer(job, it.due_at)));
            // A whole success after `done` is one that `newest_done` has passed over.
            since_done.retain(|it| it.is_partial || it.result != OccurrenceResult::Done || !has_other_parameters(&self.ledger, it));
            let health = JobHealth::after(since_done.iter().rev());
            // At level 6, a backfill ends no trouble.
            let repaired = done.filter(|_| self.ledger.health().of(job).is_some()).map(JobHealth::done_at);
            found.extend(Some(health).filter(|it| it.newest().is_some()).or(repaired).map(|health| (job, health)));
        }
        Ok(found)
    }
}
