//! The list at `/ui/jobs`: finds jobs by the filters of the page, and confirms and reports actions on several jobs.

use std::collections::BTreeSet;

use crate::engine::api::JobList;
use crate::model::{JobId, RunState};
use crate::store::{JobFilter, RunFilter};
use crate::ui::{self, Question};

use super::pages::Visit;
use super::problem::Problem;
use super::query::{Query, not_allowed};
use super::router::Answer;
use super::{Context, history, jobs};

/// The batch sizes for reading jobs and their last runs.
const JOBS_AT_ONCE: u32 = 500;
const LAST_RUNS_AT_ONCE: usize = 100;
/// One page checks at most this many jobs.
const LOOKED_AT_MAX: usize = 5_000;
/// A state is rare if the history has at most this many runs with it.
const RARE_RUNS_MAX: u32 = 2_000;
/// How many names a confirmation lists.
const NAMES_SHOWN: usize = 20;
/// How many failures a report lists. This is more than the jobs of one page.
const FAILURES_SHOWN: usize = 100;

/// A page of matching jobs, and the job after which the next page begins. There is no index for the state of the last run, so the jobs are
/// checked one after the other. If that takes too many, the page ends early, even if it is empty.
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
    let rare = jobs_if_rare(context, &states).await?;
    let (mut found, mut seen) = (JobList::default(), 0);
    while seen < LOOKED_AT_MAX {
        let page = match &rare {
            Some(ids) => among(context, ids, filter, after),
            None => context.engine.jobs(filter, after, JOBS_AT_ONCE).await?,
        };
        for some in page.jobs.chunks(LAST_RUNS_AT_ONCE) {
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

/// All jobs that ever had a run with one of these states. None if there are too many such runs.
async fn jobs_if_rare(context: &Context, states: &[RunState]) -> Result<Option<BTreeSet<JobId>>, Problem> {
    // This caller sees only some folders, and the database can't find runs by folder quickly.
    if context.caller.rights.everywhere().is_none() {
        return Ok(None);
    }
    let filter = RunFilter { states: states.to_vec(), ..RunFilter::default() };
    let page = history::page(&*context.store, &*context.engine, &filter, None, RARE_RUNS_MAX).await?;
    Ok(page.next.is_none().then(|| page.runs.iter().map(|run| run.job_id).collect()))
}

/// A page of the matching jobs among these.
fn among(context: &Context, ids: &BTreeSet<JobId>, filter: &JobFilter, after: Option<JobId>) -> JobList {
    let jobs = ids.iter().filter(|id| Some(**id) > after).filter_map(|id| context.engine.job(*id));
    let mut jobs = jobs.filter(|job| filter.accepts(&job.spec.name, job.spec.is_enabled) && filter.accepts_labels(&job.spec));
    JobList { jobs: jobs.by_ref().take(LAST_RUNS_AT_ONCE).collect(), has_more: jobs.next().is_some(), ..JobList::default() }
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
    let given = [("do", action.to_owned()), ("sure", "yes".to_owned()), ("back", back.to_owned())];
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

/// Names the jobs for which an action failed. If it failed for all `total` jobs, returns the first error.
pub fn report(visit: &Visit, failed: &[(JobId, Problem)], total: usize, back: &str) -> Answer {
    if let Some((_, first)) = failed.first().filter(|_| failed.len() == total) {
        return Err(first.clone());
    }
    let name = |id: JobId| visit.job(id).map_or_else(|| format!("Job {id}"), |job| job.spec.name.to_string());
    let reasons: Vec<(String, &str)> =
        failed.iter().take(FAILURES_SHOWN).map(|(id, problem)| (name(*id), problem.detail.as_str())).collect();
    let title = format!("This did not work for {} of {total} jobs", failed.len());
    visit.show("jobs", &title, &ui::partly_done(&title, &reasons, back))
}
