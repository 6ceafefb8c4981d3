//! Finds the jobs that need attention: those with a run that went wrong, and no success since.

use std::collections::HashSet;
use std::time::Duration;

use futures::future::try_join_all;

use crate::api::lookup;
use crate::api::runs::output::Reader;
use crate::cache::concerns::{Found, Key};
use crate::message::problem::Problem;
use crate::pages::visit::Visit;
use chrono_flow_model::runs::output::last_line;
use chrono_flow_model::{Job, JobId, Run, RunState};
use chrono_flow_store::{RunCursor, RunFilter};
use chrono_flow_ui::is_intended;
use chrono_flow_ui::pages::overview::attention::{BAD, Concern, went_wrong};

const SHOWN: usize = 20;
/// This many jobs are examined at once, because each needs connections to the database.
const AT_ONCE: usize = 4;
const JOBS_EXAMINED_MAX: usize = 3 * SHOWN;
/// The newest runs of a job, in which its last success is sought first.
const RUNS_OF_JOB: u32 = 30;
const RUNS_OF_JOB_MAX: u32 = 1_000;
const TAIL_BYTES: u64 = 4_096;
/// The output of a run that has just ended is still with its worker, which may not respond.
const TAIL_WAIT: Duration = Duration::from_millis(250);

#[derive(Default)]
pub struct Attention {
    /// The newest run of each job that went wrong, newest first.
    pub runs: Vec<Run>,
    pub concerns: Vec<Concern>,
    pub has_more: bool,
}

/// `recent` are the bad runs of the last day, newest first. A job that failed before them stays in the list, unless it is paused.
pub async fn find<'a>(visit: &Visit<'_>, recent: &'a [Run]) -> Result<Attention, Problem> {
    let states = [RunState::Failed, RunState::TimedOut, RunState::Lost];
    let earlier = visit.context.store.failing_jobs(&states, JobId(0), JOBS_EXAMINED_MAX as u32).await.unwrap_or_default();
    let mut seen = HashSet::new();
    let mut suspects: Vec<_> =
        recent.iter().filter(|run| went_wrong(run) && seen.insert(run.job_id)).map(|run| (run.job_id, Some(run))).collect();
    suspects.extend(earlier.into_iter().filter(|job| !seen.contains(job)).map(|job| (job, None)));

    let (mut found, mut examined, mut has_more) = (Vec::new(), 0, false);
    for some in suspects.chunks(SHOWN) {
        has_more = found.len() >= SHOWN || examined >= JOBS_EXAMINED_MAX;
        if has_more {
            break;
        }
        let current =
            |(job, bad): &(JobId, Option<&'a Run>)| Some((visit.job(*job).filter(|job| bad.is_some() || job.spec.is_enabled)?, *bad));
        let (jobs, bad): (Vec<Job>, Vec<Option<&Run>>) = some.iter().filter_map(current).unzip();
        // One query rules out most jobs that have recovered.
        let last = lookup::last_runs(visit.context, &jobs).await?;
        let mut left = Vec::new();
        for (job, bad) in jobs.iter().zip(bad) {
            let newest = last.newest.get(&job.id);
            let is_recovery = |run: &Run| run.state == RunState::Succeeded && bad.is_none_or(|bad| RunCursor::of(run) > RunCursor::of(bad));
            // An open run hides the end of the one before it, and without the database, the history is incomplete.
            let is_settled = !last.is_from_ledger && newest.is_some_and(|run| run.state.is_final());
            if !newest.filter(|run| !run.is_backfill()).is_some_and(is_recovery) {
                left.push((job.id, is_settled.then(|| [newest, bad].map(|run| run.map(|run| (run.id, run.state))))));
            }
        }
        examined += left.len();
        for jobs in left.chunks(AT_ONCE) {
            found.extend(try_join_all(jobs.iter().map(|(job, key)| remembered(visit, *job, *key))).await?.into_iter().flatten());
        }
    }
    found.sort_by_key(|(run, _)| std::cmp::Reverse(RunCursor::of(run)));
    has_more |= found.len() > SHOWN;
    let (runs, concerns) = found.into_iter().take(SHOWN).unzip();
    Ok(Attention { runs, concerns, has_more })
}

/// Without a key, the job is examined anew.
async fn remembered(visit: &Visit<'_>, job: JobId, key: Option<Key>) -> Result<Found, Problem> {
    if let Some(found) = key.and_then(|key| visit.context.concerns.get(job, &key)) {
        return Ok(found);
    }
    let found = examine(visit, job).await?;
    // The output may arrive later.
    let is_whole =
        found.as_ref().is_none_or(|(run, concern)| !concern.is_retried && (run.output_bytes == 0 || concern.last_line.is_some()));
    if let Some(key) = key.filter(|_| is_whole) {
        visit.context.concerns.put(job, key, found.clone());
    }
    Ok(found)
}

async fn examine(visit: &Visit<'_>, job: JobId) -> Result<Found, Problem> {
    let of_job = |states: &[RunState]| RunFilter { job: Some(job), states: states.to_vec(), ..RunFilter::default() };
    let mut states = [&BAD[..], &[RunState::Succeeded]].concat();
    let (mut runs, mut limit) = (visit.runs(&of_job(&states), RUNS_OF_JOB).await?, RUNS_OF_JOB);
    // A weekend or a backfill must not hide the failure before it.
    if runs.len() == limit as usize && runs.iter().all(|run| is_intended(run) || run.is_backfill()) {
        states.retain(|state| *state != RunState::Skipped);
        (runs, limit) = (visit.runs(&of_job(&states), RUNS_OF_JOB_MAX).await?, RUNS_OF_JOB_MAX);
    }
    let Some((run, mut concern)) = Concern::of(&runs, runs.len() == limit as usize) else { return Ok(None) };
    if concern.is_cut {
        concern.last_success = visit.runs(&of_job(&[RunState::Succeeded]), 1).await?.first().map(|run| run.scheduled_at);
    }
    let same_time = RunFilter { since: Some(run.scheduled_at), until: Some(run.scheduled_at + 1), ..of_job(&[]) };
    let open = visit.context.engine.live_runs(&same_time, None, RUNS_OF_JOB as usize).await;
    concern.is_retried = open.iter().any(|next| next.retry_of == Some(run.id) && !next.state.is_final());
    if run.output_bytes > 0 {
        let mut reader = Reader::new(visit.context.clone(), run.id, run.output_bytes.saturating_sub(TAIL_BYTES));
        if let Ok(Ok(page)) = tokio::time::timeout(TAIL_WAIT, reader.next(Duration::ZERO)).await {
            concern.last_line = last_line(&page.parts.into_iter().flat_map(|part| part.bytes).collect::<Vec<u8>>());
        }
    }
    Ok(Some((run.clone(), concern)))
}
