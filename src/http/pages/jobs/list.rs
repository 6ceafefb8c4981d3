//! The list at `/ui/jobs`: finds jobs by the filters of the page, and confirms and reports actions on several jobs.

use std::collections::BTreeSet;

use crate::engine::api::JobList;
use crate::http::Context;
use crate::http::api::jobs;
use crate::http::message::problem::Problem;
use crate::http::message::query::{Query, not_allowed};
use crate::http::pages::Visit;
use crate::http::router::dispatch::Answer;
use crate::model::runs::ending;
use crate::model::{JobId, Run, RunState};
use crate::store::{JobFilter, RunFilter, StoreError};
use crate::ui::{self, Question};

/// How many jobs are read at once.
const JOBS_AT_ONCE: u32 = 500;
/// One page checks the last runs of at most this many jobs.
const LOOKED_AT_MAX: usize = 5_000;
/// If the ledger has this many runs with a state, the state is common.
const LIVE_RUNS_MAX: usize = 2_000;
/// How many names a confirmation lists.
const NAMES_SHOWN: usize = 20;
/// How many failures a report lists. This is more than the jobs of one page.
const FAILURES_SHOWN: usize = 100;

/// A page of matching jobs, and the job after which the next page begins. The filter by last run checks possible jobs one after the other.
/// If that takes too many, the page ends early, even if it is empty.
pub async fn find(
    context: &Context,
    filter: &JobFilter,
    query: &Query,
    mut after: Option<JobId>,
    limit: u32,
) -> Result<(JobList, Option<JobId>), Problem> {
    let states = match query.one("last")?.unwrap_or_default() {
        "" => {
            let page = context.engine.jobs(filter, after, limit).await?;
            let next = page.jobs.last().filter(|_| page.has_more).map(|job| job.id);
            return Ok((page, next));
        }
        "bad" => vec![RunState::Failed, RunState::TimedOut, RunState::Lost, RunState::Unreachable],
        name => vec![RunState::from_name(name).ok_or_else(|| not_allowed("last", name, "a state"))?],
    };
    let live = live_if_rare(context, &states).await;
    let (mut found, mut seen) = (JobList::default(), 0);
    while seen < LOOKED_AT_MAX {
        let page = match &live {
            Some(live) => candidates(context, &states, live, filter, after).await?,
            None => context.engine.jobs(filter, after, JOBS_AT_ONCE).await?,
        };
        for some in page.jobs.chunks(limit as usize + 1) {
            let last = jobs::last_runs(context, some).await?.newest;
            for job in some {
                if last.get(&job.id).is_some_and(|run| states.contains(&run.state)) {
                    if found.jobs.len() == limit as usize {
                        return Ok((found, after));
                    }
                    found.total += 1;
                    found.jobs.push(job.clone());
                }
                after = Some(job.id);
            }
        }
        if !page.has_more {
            return Ok((found, None));
        }
        seen += page.jobs.len();
    }
    Ok((found, after))
}

/// The jobs that have a run with one of these states in the ledger. None if the states are so common that any job can have them.
async fn live_if_rare(context: &Context, states: &[RunState]) -> Option<BTreeSet<JobId>> {
    if states.contains(&RunState::Succeeded) {
        return None;
    }
    let filter = RunFilter { states: states.to_vec(), ..RunFilter::default() };
    let runs = context.engine.live_runs(&filter, None, LIVE_RUNS_MAX).await;
    (runs.len() < LIVE_RUNS_MAX).then(|| runs.iter().map(|run| run.job_id).collect())
}

/// A page of the matching jobs whose last run may have one of these states: those that the database names, and those of `live`.
async fn candidates(
    context: &Context,
    states: &[RunState],
    live: &BTreeSet<JobId>,
    filter: &JobFilter,
    after: Option<JobId>,
) -> Result<JobList, Problem> {
    let mut after = after.unwrap_or(JobId(i64::MIN));
    loop {
        let recorded = match context.store.failing_jobs(states, after, JOBS_AT_ONCE).await {
            Err(StoreError::Unavailable(_)) => Vec::new(),
            recorded => recorded?,
        };
        let last = recorded.last().copied();
        let live = live.iter().copied().filter(|id| *id > after && last.is_none_or(|last| *id <= last));
        let ids: BTreeSet<JobId> = live.chain(recorded).collect();
        let jobs = ids.into_iter().filter_map(|id| context.engine.job(id));
        let jobs: Vec<_> =
            jobs.filter(|job| filter.accepts(&job.spec.name, job.spec.is_enabled) && filter.accepts_labels(&job.spec)).collect();
        match last {
            Some(last) if jobs.is_empty() => after = last,
            _ => return Ok(JobList { jobs, has_more: last.is_some(), ..JobList::default() }),
        }
    }
}

/// Asks for confirmation, with the number of affected jobs.
pub fn ask(visit: &Visit, action: &str, ids: &[JobId], back: &str) -> Answer {
    let (verb, text) = match action {
        "run" => ("Run", "Each job starts once, now."),
        "pause" => ("Pause", "Their schedules start no runs until you resume them. Running commands continue."),
        "resume" => ("Resume", "Their schedules start runs again."),
        "delete" => ("Delete", "They start no more runs. Running commands continue, and the history stays."),
        _ => return Err(Problem::malformed("the action of this form is unknown. Reload the page")),
    };
    let mut names: Vec<String> = ids.iter().filter_map(|id| Some(visit.job(*id)?.spec.name.into())).take(NAMES_SHOWN).collect();
    if ids.len() > names.len() {
        names.push(format!("and {} more", ids.len() - names.len()));
    }
    let what = if ids.len() == 1 { "this job".to_owned() } else { format!("these {} jobs", ids.len()) };
    let given = [("do", action.to_owned()), ("sure", "yes".to_owned()), (ui::BACK, back.to_owned())];
    let question = Question {
        title: &format!("{verb} {what}?"),
        text,
        names: &names,
        action: "/ui/do",
        fields: &ids.iter().map(|id| ("job", id.to_string())).chain(given).collect::<Vec<_>>(),
        yes: &format!("{verb} {what}"),
        no: "Cancel",
        back,
    };
    visit.show("jobs", verb, &ui::confirm(&question))
}

/// Names the jobs for which an action failed, and the `held` runs, which are skipped or wait. If the action failed for all `total` jobs,
/// returns the first error.
pub fn report(visit: &Visit, failed: &[(JobId, Problem)], held: &[Run], total: usize, back: &str) -> Answer {
    if let Some((_, first)) = failed.first().filter(|_| failed.len() == total) {
        return Err(first.clone());
    }
    let name = |id: JobId| visit.job(id).map_or_else(|| format!("Job {id}"), |job| job.spec.name.to_string());
    let why = |run: &Run| match (run.state, &run.error) {
        (RunState::Queued, Some(wait)) => format!("Its run waits: {wait}."),
        _ => ending::sentence(run),
    };
    let all = failed.iter().map(|(id, problem)| (*id, problem.detail.clone())).chain(held.iter().map(|run| (run.job_id, why(run))));
    let all: Vec<(JobId, String)> = all.take(FAILURES_SHOWN).collect();
    let reasons: Vec<(String, &str)> = all.iter().map(|(id, why)| (name(*id), why.as_str())).collect();
    let title = match held {
        [] => format!("This did not work for {} of {total} jobs", failed.len()),
        _ => format!("{} of {total} jobs did not start now", failed.len() + held.len()),
    };
    visit.show("jobs", &title, &ui::partly_done(&title, &reasons, back))
}
