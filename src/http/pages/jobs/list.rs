//! `/ui/jobs`: finds jobs by the filters of the page.

use std::collections::BTreeSet;
use std::sync::Arc;

use maud::Markup;

use crate::engine::api::JobList;
use crate::http::api::{jobs, lookup};
use crate::http::context::Context;
use crate::http::message::problem::Problem;
use crate::http::message::query::{Query, folder_path, not_allowed};
use crate::http::message::reply::Answer;
use crate::http::message::request::Request;
use crate::http::pages::visit::Visit;
use crate::model::{JobId, RunState, Scope};
use crate::store::{JobFilter, RunFilter, StoreError};
use crate::ui::{self, JobRow, JobsPage};
use crate::views::jobs::{after_pause, in_words, next_fires};

/// How many jobs a page shows.
const JOBS_SHOWN: u32 = 25;
/// How many jobs are read at once.
const JOBS_AT_ONCE: u32 = 500;
/// One page checks the last runs of at most this many jobs.
const LOOKED_AT_MAX: usize = 5_000;
/// If the ledger has this many runs with a state, the state is common.
const LIVE_RUNS_MAX: usize = 2_000;
/// How many searches one page makes to find out which commas belong to a label.
const LABEL_SEARCHES_MAX: usize = 10;

/// `GET /ui/jobs`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    visit.show("jobs", "Jobs", &context.refreshes.share(visit.refresh_key(&request), content(&visit, &request.query)).await?)
}

async fn content(visit: &Visit<'_>, query: &Query) -> Result<Markup, Problem> {
    let context = visit.context;
    let given = |name: &str| query.one(name).map(|text| text.unwrap_or_default().trim().to_owned());
    let (folder, name, label) = (given("folder")?, given("name")?, given("label")?);
    let (last, paused) = (given("last")?, given("paused")?);
    let folder = if folder.is_empty() { folder } else { context.engine.folder_meant(&folder_path(&folder, "folder")?).await };
    let optional = |text: &String| (!text.is_empty()).then(|| text.clone());
    let filter = JobFilter {
        name: optional(&name),
        is_enabled: (!paused.is_empty()).then(|| paused == "no"),
        labels: labels(context, &label).await?,
        folder: optional(&folder),
        within: None,
    };
    let after = query.one("cursor")?.map(jobs::read_cursor).transpose()?;
    let (page, next) = find(context, &filter, query, after, JOBS_SHOWN).await?;
    let scopes: Vec<Scope> = page.jobs.iter().map(|job| Scope::Job(job.id)).collect();
    let mut newest = lookup::last_runs(context, &page.jobs).await?.newest;
    let mut rows = Vec::new();
    for (job, day) in page.jobs.iter().zip(visit.last_days(&scopes).await?) {
        let paused_by = context.engine.paused_by(&job.spec.name);
        let next = next_fires(job, after_pause(visit.now(), paused_by.as_ref()), 1).first().copied();
        let is_paused = !job.spec.is_enabled || paused_by.is_some();
        rows.push(JobRow { job, in_words: in_words(&job.spec), next, is_paused, last: newest.remove(&job.id), day });
    }
    let next = next.map(|after| query.with_cursor(&format!("j{after}")));
    let all = context.engine.folders().await?;
    Ok(ui::jobs(
        &JobsPage {
            folders: &all,
            folder: &folder,
            name: &name,
            label: &label,
            last: &last,
            paused: &paused,
            rows,
            total: page.total,
            next,
        },
        &visit.clock,
    ))
}

/// The labels in the text of the filter. A comma separates labels, but a value can have one too. So the longest label that a job has wins.
async fn labels(context: &Context, text: &str) -> Result<Vec<(String, Option<String>)>, Problem> {
    let (mut labels, mut rest, mut searches_left) = (Vec::new(), text, LABEL_SEARCHES_MAX);
    while !rest.is_empty() {
        let ends: Vec<usize> = rest.match_indices(',').map(|(at, _)| at).chain([rest.len()]).collect();
        let mut end = ends[0];
        for longer in ends[1..].iter().rev().take(searches_left) {
            searches_left -= 1;
            let filter = JobFilter { labels: vec![JobFilter::label(rest[..*longer].trim())], ..JobFilter::default() };
            if context.engine.jobs(&filter, None, 1).await?.total > 0 {
                end = *longer;
                break;
            }
        }
        labels.extend(Some(rest[..end].trim()).filter(|label| !label.is_empty()).map(JobFilter::label));
        rest = rest.get(end + 1..).unwrap_or_default();
    }
    Ok(labels)
}

/// A page of matching jobs, and the job after which the next page begins. The filter by last run checks possible jobs one after the other.
/// If that takes too many, the page ends early, even if it is empty.
async fn find(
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
            let last = lookup::last_runs(context, some).await?.newest;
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
