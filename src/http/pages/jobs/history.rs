//! Reads the runs of one job for the charts of its page. The counts always cover the whole period. Of many runs, it reads only a sample.

use futures::future::try_join_all;

use crate::message::problem::Problem;
use crate::pages::visit::Visit;
use chrono_flow_interface::OccurrenceQuery;
use chrono_flow_model::fates::{STEP_MS, start_of, step_of};
use chrono_flow_model::occurrences::history::is_repair;
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{Job, JobId, Run, RunState, Scope, UnixMs};
use chrono_flow_store::{RunFilter, StoreError};
use chrono_flow_ui::is_intended;
use chrono_flow_ui::pages::job::{History, Period, Sample};

use super::skips;

/// A period with this many runs gets a sample. A week of runs every five minutes has fewer.
const RUNS_MAX: u32 = 2_100;
/// The page of a root reads its newest flows up to about this many steps, and at least this many flows.
const STEPS_MAX: usize = 4_000;
const FLOWS_MIN: usize = 8;
/// With a sample: how many runs without success are read for marks.
const PROBLEMS_MAX: u32 = 150;
/// A sample divides the period into this many parts at most, and reads this many runs of each.
const PARTS_MAX: i64 = 30;
const RUNS_OF_PART: u32 = 20;
const PARTS_MS: [i64; 8] = [STEP_MS, 3 * STEP_MS, HOUR_MS, 2 * HOUR_MS, 3 * HOUR_MS, 6 * HOUR_MS, 12 * HOUR_MS, 24 * HOUR_MS];
/// This many parts are read at the same time.
const AT_ONCE: usize = 4;
/// This many unexplained runs of all jobs are searched for those of this one.
const UNEXPLAINED_MAX: u32 = 1_000;

pub async fn read(visit: &Visit<'_>, job: &Job, period: Period) -> Result<History, Problem> {
    let mut history = with_backfills(visit, job, period).await?;
    let has_repairs = history.runs.iter().any(is_repair);
    history.runs.retain(|run| !run.is_backfill());
    history.sample.iter_mut().for_each(|sample| sample.runs.retain(|run| !run.is_backfill()));
    history.intended = skips::intended(visit.context, job, history.counted.as_deref().unwrap_or_default());
    // Where there are rows, they know better: the job may have changed since.
    let from = period.bounds(&visit.clock).0;
    let steps = |run: &Run| step_of(run.skipped_from.unwrap_or(run.scheduled_at).max(from))..=step_of(run.scheduled_at);
    history.intended.extend(history.runs.iter().filter(|run| is_intended(run)).flat_map(steps));
    for step in history.runs.iter().filter(|run| run.state == RunState::Skipped && !is_intended(run)).flat_map(steps) {
        history.intended.remove(&step);
    }
    let engine = &visit.context.engine;
    let steps = engine.for_flows().job_flow(job.id).steps.len();
    if (steps > 1 || has_repairs) && job.spec.after.is_empty() {
        let limit = (STEPS_MAX / steps.max(1)).max(FLOWS_MIN);
        let flows = OccurrenceQuery { job: Some(job.id), since: Some(from), limit, ..OccurrenceQuery::default() };
        let occurrences = engine.for_occurrences().occurrences(flows).await?.occurrences;
        history.add_flows(&occurrences);
        history.add_repairs(&occurrences);
        history.flows_since.take_if(|_| steps <= 1);
    }
    Ok(history)
}

async fn with_backfills(visit: &Visit<'_>, job: &Job, period: Period) -> Result<History, Problem> {
    // A step has no counts to go with a sample, and that of a fan-out would read too many parts.
    let (job, takes_sample) = (job.id, job.spec.after.is_empty() && job.spec.fan_out.is_none());
    let (store, scopes, (from, to)) = (&visit.context.store, [Scope::Job(job)], period.bounds(&visit.clock));
    let mut history = History { period, ..History::default() };
    match futures::try_join!(store.fates(&scopes, step_of(from), step_of(to)), store.unexplained(from, to, UNEXPLAINED_MAX)) {
        Ok((counted, unexplained)) => {
            history.counted = Some(counted.into_iter().map(|(_, step, fates)| (step, fates)).collect());
            history.unexplained = unexplained.iter().filter(|run| run.job_id == job).count();
            history.has_more_unexplained = unexplained.len() == UNEXPLAINED_MAX as usize;
        }
        Err(StoreError::Unavailable(_)) => {}
        Err(error) => return Err(error.into()),
    }
    let counted = || history.counted.iter().flatten();
    let first = counted().next().map(|(step, _)| start_of(*step));
    let filter = RunFilter { job: Some(job), since: Some(from), ..RunFilter::default() };
    if !takes_sample || counted().map(|(_, fates)| fates.recorded() - fates.skipped).sum::<i64>() < i64::from(RUNS_MAX) {
        let (runs, is_cut) = visit.whole_runs(&filter, RUNS_MAX).await?;
        if !takes_sample || runs.len() < RUNS_MAX as usize {
            return Ok(History { runs, is_cut, ..history });
        }
    }
    let states = RunState::ALL.into_iter().filter(|state| !matches!(state, RunState::Succeeded | RunState::Queued | RunState::Staged));
    history.runs = visit.runs(&RunFilter { states: states.collect(), ..filter }, PROBLEMS_MAX).await?;
    history.sample = Some(sample(visit, job, first.unwrap_or(from), to).await?);
    Ok(history)
}

/// The last runs of each part of a span of time.
async fn sample(visit: &Visit<'_>, job: JobId, from: UnixMs, to: UnixMs) -> Result<Sample, Problem> {
    let part_ms = PARTS_MS.into_iter().find(|part_ms| part_ms * PARTS_MAX >= to.since(from)).unwrap_or(24 * HOUR_MS);
    let part = |until: UnixMs| {
        let states = vec![RunState::Succeeded, RunState::Failed, RunState::TimedOut];
        RunFilter { job: Some(job), states, since: Some(from.max(until - part_ms)), until: Some(until) }
    };
    let ends = (0..).map(|ago| to - ago * part_ms).take_while(|until| *until > from);
    let parts: Vec<RunFilter> = ends.map(part).collect();
    let mut runs = Vec::new();
    for some in parts.chunks(AT_ONCE) {
        let asked: Vec<_> = some.iter().map(|filter| visit.runs(filter, RUNS_OF_PART)).collect();
        runs.extend(try_join_all(asked).await?.into_iter().flatten());
    }
    Ok(Sample { runs, each: RUNS_OF_PART, part_ms })
}
