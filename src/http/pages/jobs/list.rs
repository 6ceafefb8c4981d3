//! `/ui/jobs`: finds jobs by the filters of the page.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use futures::TryFutureExt as _;
use maud::Markup;

use crate::api::jobs::sorting;
use crate::api::lookup;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, folder_path, not_allowed};
use crate::message::reply::Answer;
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_api::views::jobs::{after_pause, in_words, next_fires};
use chrono_flow_engine::query::policies::job_in;
use chrono_flow_interface::{SortedJobs, Sorting};
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::jobs::order::{SortBy, SortPosition};
use chrono_flow_model::{DeadlineState, Job, JobId, RunState, Scope};
use chrono_flow_store::{JobFilter, RunFilter, StoreError};
use chrono_flow_ui::pages::occurrences::{as_state, recount};
use chrono_flow_ui::{self as ui, JobRow, JobsPage};

use super::health;

/// How many jobs a page shows.
const JOBS_SHOWN: u32 = 50;
const RESULTS_SHOWN: usize = 10;
/// How many jobs are read at once.
const JOBS_AT_ONCE: usize = 500;
/// One page checks the last runs of at most this many jobs.
const LOOKED_AT_MAX: usize = 5_000;
/// If the ledger has this many runs with a state, or the database this many jobs, the state is common.
const LIVE_RUNS_MAX: usize = 2_000;
const FAILING_MAX: usize = 10_000;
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
    let mut asked = sorting::read(query, filter, visit.now(), JOBS_SHOWN)?;
    asked.is_of_flows = match &*given("kind")? {
        "" => false,
        "flows" => true,
        other => return Err(not_allowed("kind", other, "flows")),
    };
    // A step has a change and an age of its own. And the engine does not know the last runs, so it can't say whether a root matches.
    asked.folds_steps = matches!(asked.order.by, SortBy::Name | SortBy::NextRun) && matches!(&*last, "" | "bad");
    let mut failing = Vec::from_iter(health::jobs_in_trouble(visit).await?.into_iter().map(|(job, _)| job));
    let deadlines = context.engine.for_notifications().deadlines(None, FAILING_MAX).await?;
    failing.extend(deadlines.iter().filter(|it| it.state == DeadlineState::Overdue).map(|it| it.job_id));
    let (page, next) = find(context, asked.clone(), &last, &failing).await?;
    let steps_of = |root: &Job| page.steps.get(&root.id).into_iter().flatten().filter_map(|step| visit.job(*step));
    let jobs = Vec::from_iter(page.jobs.iter().flat_map(|job| std::iter::once(job.clone()).chain(steps_of(job))));
    let mut rows: Vec<JobRow> = Vec::new();
    for row in read_rows(visit, &jobs).await? {
        match rows.last_mut().filter(|root| page.steps.get(&root.job.id).is_some_and(|steps| steps.contains(&row.job.id))) {
            Some(root) => root.steps.push(row),
            None => rows.push(row),
        }
    }
    let next = next.map(|after| query.with_cursor(&sorting::cursor(&asked, &after)));
    let failing = context.engine.job_names(&failing);
    let failing: BTreeSet<&str> = failing.iter().flat_map(|name| folders_of(name)).collect();
    let all = context.engine.folders().await?;
    Ok(ui::jobs(
        &JobsPage {
            folders: &all,
            failing,
            order: asked.order,
            is_first: asked.after.is_none(),
            folder: &folder,
            policies: context.engine.policies(Some(&job_in(&folder))),
            name: &name,
            label: &label,
            last: &last,
            paused: &paused,
            is_of_flows: asked.is_of_flows,
            rows,
            total: page.total,
            next,
        },
        &visit.clock,
    ))
}

async fn read_rows<'a>(visit: &Visit<'_>, jobs: &'a [Job]) -> Result<Vec<JobRow<'a>>, Problem> {
    let context = visit.context;
    let ids = Vec::from_iter(jobs.iter().map(|job| job.id));
    let scopes = Vec::from_iter(ids.iter().copied().map(Scope::Job));
    let guard = context.engine.for_occurrences();
    let (mut last_runs, days, flows, occurrences, mut recent) = futures::try_join!(
        lookup::last_runs(context, jobs),
        visit.last_days(&scopes),
        health::undone_flows(visit, 0, |root| ids.contains(&root)),
        guard.last_occurrences(&ids).err_into(),
        guard.recent_occurrences(&ids, RESULTS_SHOWN).err_into(),
    )?;
    let mut rows = Vec::new();
    for (job, mut day) in jobs.iter().zip(days) {
        flows.iter().filter(|flow| flow.root.job_id == job.id && flow.looks_done).for_each(|flow| recount(&mut day.steps, &flow.root));
        let paused_by = context.engine.paused_by(&job.spec.name);
        let next =
            next_fires(job, context.engine.for_calendars().agenda(job, None), visit.now(), after_pause(visit.now(), paused_by.as_ref()), 1)
                .first()
                .copied();
        let is_paused = !job.spec.is_enabled || paused_by.is_some();
        let has_deleted_link = !context.engine.for_flows().deleted_links(job.id).is_empty();
        rows.push(JobRow {
            job,
            in_words: in_words(&job.spec),
            next,
            is_paused,
            has_deleted_link,
            last: last_runs.newest.remove(&job.id),
            occurrence: occurrences.iter().find(|it| it.job_id == job.id).cloned(),
            intended: super::skips::intended(context, job, &day.steps),
            day,
            recent: recent.extract_if(.., |it| it.job_id == job.id).collect(),
            overdue: context.engine.for_notifications().deadline(job.id).filter(|it| it.state == DeadlineState::Overdue),
            steps: Vec::new(),
        });
    }
    Ok(rows)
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

/// A page of matching jobs, and the position after which the next page begins. The filter by the `last` run checks possible jobs one after
/// the other. If that takes too many, the page ends early, even if it is empty.
async fn find(context: &Context, mut asked: Sorting, last: &str, failing: &[JobId]) -> Result<(SortedJobs, Option<SortPosition>), Problem> {
    let states = match last {
        "" | "bad" => {
            asked.among = (last == "bad").then(|| failing.iter().copied().collect());
            let page = context.engine.sorted_jobs(asked).await?;
            let next = page.places.last().filter(|_| page.has_more).cloned();
            return Ok((page, next));
        }
        name => vec![RunState::from_name(name).ok_or_else(|| not_allowed("last", name, "a state"))?],
    };
    let (limit, mut found, mut seen) = (asked.limit, SortedJobs::default(), 0);
    asked.among = candidates(context, &states).await?;
    asked.among.iter_mut().for_each(|among| among.extend(failing));
    // Most candidates match.
    asked.limit = if asked.among.is_some() { 2 * (limit + 1) } else { JOBS_AT_ONCE };
    while seen < LOOKED_AT_MAX {
        let page = context.engine.sorted_jobs(asked.clone()).await?;
        for (some, places) in page.jobs.chunks(limit + 1).zip(page.places.chunks(limit + 1)) {
            let last = last_states(context, some).await?;
            for (job, place) in some.iter().zip(places) {
                if last.get(&job.id).is_some_and(|state| states.contains(state)) {
                    if found.jobs.len() == limit {
                        return Ok((found, asked.after));
                    }
                    found.total += 1;
                    found.jobs.push(job.clone());
                }
                asked.after = Some(place.clone());
            }
        }
        if !page.has_more {
            return Ok((found, None));
        }
        (seen, asked.limit) = (seen + page.jobs.len(), JOBS_AT_ONCE);
    }
    Ok((found, asked.after))
}

/// The state of each job's last run. A success counts only if all the work is done.
async fn last_states(context: &Context, jobs: &[Job]) -> Result<HashMap<JobId, RunState>, Problem> {
    let mut states = HashMap::from_iter(lookup::last_runs(context, jobs).await?.newest.into_iter().map(|(job, run)| (job, run.state)));
    let succeeded = Vec::from_iter(states.iter().filter(|(_, state)| **state == RunState::Succeeded).map(|(job, _)| *job));
    states.extend(context.engine.for_occurrences().last_occurrences(&succeeded).await?.iter().map(|it| (it.job_id, as_state(it))));
    Ok(states)
}

/// The jobs whose last run may have one of these states. None if the states are so common that any job can have them.
async fn candidates(context: &Context, states: &[RunState]) -> Result<Option<HashSet<JobId>>, Problem> {
    if states.contains(&RunState::Succeeded) {
        return Ok(None);
    }
    // Reads the ledger first. A run that is recorded in between is then in the database.
    let live = context.engine.live_runs(&RunFilter { states: states.to_vec(), ..RunFilter::default() }, None, LIVE_RUNS_MAX).await;
    let recorded = failing_jobs(context, states).await?;
    let is_rare = live.len() < LIVE_RUNS_MAX && recorded.len() < FAILING_MAX;
    Ok(is_rare.then(|| live.iter().map(|run| run.job_id).chain(recorded).collect()))
}

/// The jobs that have had one of these states since their last success, up to about `FAILING_MAX`. None while the database is down.
async fn failing_jobs(context: &Context, states: &[RunState]) -> Result<Vec<JobId>, Problem> {
    let mut jobs = Vec::new();
    while jobs.len() < FAILING_MAX {
        match context.store.failing_jobs(states, jobs.last().copied().unwrap_or(JobId(i64::MIN)), FAILING_MAX as u32).await {
            Ok(more) if !more.is_empty() => jobs.extend(more),
            Ok(_) | Err(StoreError::Unavailable(_)) => break,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(jobs)
}
