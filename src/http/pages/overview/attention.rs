//! Finds the jobs that need attention: those with a run that went wrong, and no success since.

use std::collections::HashSet;
use std::time::Duration;

use futures::future::try_join_all;

use crate::http::api::lookup;
use crate::http::api::runs::output::Reader;
use crate::http::message::problem::Problem;
use crate::http::pages::visit::Visit;
use crate::model::runs::output::last_line;
use crate::model::{Job, JobId, Run, RunState};
use crate::store::{RunCursor, RunFilter};
use crate::ui::pages::overview::attention::{BAD, Concern, went_wrong};

const SHOWN: usize = 20;
/// This many jobs are examined at once, because each needs connections to the database.
const AT_ONCE: usize = 4;
const JOBS_EXAMINED_MAX: usize = 3 * SHOWN;
/// The newest runs of a job, in which its last success is sought first.
const RUNS_OF_JOB: u32 = 30;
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
pub async fn find(visit: &Visit<'_>, recent: &[Run]) -> Result<Attention, Problem> {
    let states = [RunState::Failed, RunState::TimedOut, RunState::Lost];
    let earlier = visit.context.store.failing_jobs(&states, JobId(0), JOBS_EXAMINED_MAX as u32).await.unwrap_or_default();
    let earlier = earlier.into_iter().filter_map(|id| visit.job(id)).filter(|job| job.spec.is_enabled).map(|job| (job, None));
    let mut seen = HashSet::new();
    let recent = recent.iter().filter(|run| went_wrong(run) && seen.insert(run.job_id));
    let mut suspects: Vec<(Job, Option<&Run>)> = recent.filter_map(|run| Some((visit.job(run.job_id)?, Some(run)))).collect();
    suspects.extend(earlier.filter(|(job, _)| !seen.contains(&job.id)));

    let (mut found, mut examined, mut has_more) = (Vec::new(), 0, false);
    for some in suspects.chunks(SHOWN) {
        has_more = found.len() >= SHOWN || examined >= JOBS_EXAMINED_MAX;
        if has_more {
            break;
        }
        // One query rules out most jobs that have recovered.
        let jobs: Vec<Job> = some.iter().map(|(job, _)| job.clone()).collect();
        let last = lookup::last_runs(visit.context, &jobs).await?.newest;
        let has_recovered = |job: &Job, bad: Option<&Run>| {
            last.get(&job.id)
                .is_some_and(|last| last.state == RunState::Succeeded && bad.is_none_or(|bad| RunCursor::of(last) > RunCursor::of(bad)))
        };
        let left: Vec<JobId> = some.iter().filter(|(job, bad)| !has_recovered(job, *bad)).map(|(job, _)| job.id).collect();
        examined += left.len();
        for jobs in left.chunks(AT_ONCE) {
            found.extend(try_join_all(jobs.iter().map(|job| examine(visit, *job))).await?.into_iter().flatten());
        }
    }
    found.sort_by_key(|(run, _)| std::cmp::Reverse(RunCursor::of(run)));
    has_more |= found.len() > SHOWN;
    let (runs, concerns) = found.into_iter().take(SHOWN).unzip();
    Ok(Attention { runs, concerns, has_more })
}

async fn examine(visit: &Visit<'_>, job: JobId) -> Result<Option<(Run, Concern)>, Problem> {
    let of_job = |states: &[RunState]| RunFilter { job: Some(job), states: states.to_vec(), ..RunFilter::default() };
    let runs = visit.runs(&of_job(&[&BAD[..], &[RunState::Succeeded]].concat()), RUNS_OF_JOB).await?;
    let Some((run, mut concern)) = Concern::of(&runs, runs.len() == RUNS_OF_JOB as usize) else { return Ok(None) };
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
