//! `/ui/runs`: the runs of all jobs, with filters and a search in their output.

use std::collections::BTreeMap;
use std::sync::Arc;

use maud::Markup;

use crate::api::lookup::history::{self, Cursor};
use crate::api::runs::search::OutputQuery;
use crate::api::runs::selection;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use crate::message::reply::Answer;
use crate::message::request::Request;
use chrono_flow_model::{ErrorCode, JobId, Run, RunId, RunState};
use chrono_flow_store::{JobFilter, RunCursor, RunSelection};
use chrono_flow_ui::pages::runs::{Choices, Filters, groups};
use chrono_flow_ui::{self as ui, RunsPage};

use super::jobs::health;
use super::visit::Visit;

pub const PARAMETERS: &[&str] = &["show", "text", "job", "folder", "worker", "trigger", "since", "until", "backfill", "key", "cursor"];

/// How many runs a page shows.
const RUNS_SHOWN: u32 = 100;
/// If its runs fold into fewer rows than this, a page reads on, up to the maximum.
const ROWS_MIN: usize = 25;
const FOLDED_RUNS_MAX: usize = 500;
/// The most matching lines on a page, and of one run.
const LINES_SHOWN: usize = 100;
const LINES_OF_RUN_SHOWN: usize = 5;
/// The form offers this many names of jobs.
const JOBS_OFFERED: u32 = 200;
/// A page that has read more rows does not refresh itself.
const LIVE_ROWS_MAX: usize = 5_000;

/// `GET /ui/runs`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (visit, query) = (Visit::of(&context, &request.headers), &request.query);
    let typed = |name: &str| query.one(name).map(Option::unwrap_or_default);
    let word = |name: &str| typed(name).map(str::trim);
    let (show, text, job, folder, worker) = (word("show")?, typed("text")?, typed("job")?, typed("folder")?, typed("worker")?);
    let (trigger, since, until, backfill) = (word("trigger")?, word("since")?, word("until")?, word("backfill")?);
    let filters = Filters { text, job, folder, worker, trigger, since, until, backfill, key: word("key")? };
    match context.refreshes.share(visit.refresh_key(&request), content(&visit, show, filters, query.one("cursor")?)).await {
        Ok(main) => visit.show("runs", "Runs", &main),
        // The form keeps all input.
        Err(problem) if problem.is(ErrorCode::InvalidParameter) => {
            let wrong = Some((problem.members.parameter.as_deref().unwrap_or_default(), problem.detail.as_str()));
            let page = RunsPage { show, filters, choices: choices(&context).await, wrong, ..RunsPage::default() };
            visit.answer(problem.status, "runs", "Runs", &ui::runs(&page, &visit.clock))
        }
        Err(problem) => Err(problem),
    }
}

async fn content(visit: &Visit<'_>, show: &str, filters: Filters<'_>, cursor: Option<&str>) -> Result<Markup, Problem> {
    let context = visit.context;
    // A form also sends its empty fields. The API would refuse them.
    let mut query = Query::parse(&filters.query(show), PARAMETERS)?;
    if let Some(cursor) = cursor {
        query = Query::parse(&query.with_cursor(cursor), PARAMETERS)?;
    }
    let (job, job_shown) = job(context, filters.job).await.unzip();
    let mut selection = selection::read(context, &query, job, &visit.clock.present()).await?;
    selection.filter.states = states(show)?;
    selection.job_name = (job.is_none() && !filters.job.is_empty()).then(|| filters.job.to_owned());
    let page = RunsPage {
        show,
        filters: Filters { job: job_shown.as_deref().unwrap_or(filters.job), ..filters },
        is_job_gone: selection.job_name.is_some(),
        choices: choices(context).await,
        backfill: filters.backfill.parse().ok().and_then(|id| context.engine.for_calendars().backfill(RunId(id)).ok()),
        since: selection.filter.since.filter(|_| !filters.since.is_empty()),
        until: selection.filter.until.filter(|_| !filters.until.is_empty()),
        is_continued: cursor.is_some(),
        ..RunsPage::default()
    };
    if filters.text.is_empty() {
        return list(visit, page, &query, &selection, cursor.map(history::read_cursor).transpose()?).await;
    }
    let findings = OutputQuery::read(&query, selection, LINES_SHOWN, LINES_OF_RUN_SHOWN)?.run(context).await?;
    let next = findings.stop.as_ref().map(|(_, cursor)| query.with_cursor(cursor));
    let runs: Vec<Run> = findings.matches.iter().map(|found| found.run.clone()).collect();
    let retries = &history::retries(&context.store, &context.engine, &runs, findings.is_from_ledger).await;
    let page = RunsPage { findings: Some(&findings), retries, next, is_still: true, is_from_ledger: findings.is_from_ledger, ..page };
    Ok(ui::runs(&page, &visit.clock))
}

async fn list(
    visit: &Visit<'_>,
    page: RunsPage<'_>,
    query: &Query,
    selection: &RunSelection,
    cursor: Option<Cursor>,
) -> Result<Markup, Problem> {
    let Context { store, engine, .. } = &**visit.context;
    let (mut found, mut next) = history::page_at(store, engine, selection, cursor, RUNS_SHOWN).await?;
    // These filters ask for single runs, which a fold would hide.
    let folds_flows = [page.show, page.filters.worker, page.filters.trigger].iter().all(|filter| filter.is_empty());
    let mut families = Vec::new();
    if folds_flows && !found.is_from_ledger {
        next = fill(visit.context, selection, &mut found, next).await?;
        let flows = BTreeMap::from_iter(found.runs.iter().filter_map(|run| Some((run.flow.as_ref()?.id, (run.job_id, run.scheduled_at)))));
        if page.filters.job.is_empty() {
            families = engine.for_occurrences().families_at(&Vec::from_iter(flows.into_values())).await?;
        }
    }
    // A retry stands directly above its failed attempt, unless it is filtered out or on the previous page.
    let has_all = selection.filter.states.is_empty() && selection.is_indexed() && cursor.is_none();
    let retries = if has_all { Vec::new() } else { history::retries(store, engine, &found.runs, found.is_from_ledger).await };
    let page = RunsPage {
        runs: &found.runs,
        retries: &retries,
        families: &families,
        searched_to: found.searched_to,
        next: next.map(|next| query.with_cursor(&next.to_string())),
        is_still: found.rows_read > LIVE_ROWS_MAX,
        is_from_ledger: found.is_from_ledger,
        ..page
    };
    Ok(ui::runs(&page, &visit.clock))
}

/// Reads on until the page has enough rows, and lets it end between two flows. Returns the position of the next page.
async fn fill(
    context: &Context,
    selection: &RunSelection,
    found: &mut history::Page,
    mut next: Option<Cursor>,
) -> Result<Option<Cursor>, Problem> {
    while let Some(Cursor::After(end)) = next.filter(|_| found.searched_to.is_none() && !found.is_from_ledger) {
        // The runs of a flow share their due time, and only the last one can have more runs.
        let (whole, rest) = found.runs.split_at(found.runs.partition_point(|run| run.scheduled_at > end.scheduled_at));
        let kept = if rest.iter().any(|run| run.flow.is_some()) { whole } else { &found.runs };
        if groups::count(kept) >= ROWS_MIN || found.runs.len() >= FOLDED_RUNS_MAX || found.rows_read > LIVE_ROWS_MAX {
            if let Some(last) = kept.last() {
                next = Some(Cursor::After(RunCursor::of(last)));
                found.runs.truncate(kept.len());
            }
            break;
        }
        let more;
        (more, next) = history::page_at(&context.store, &context.engine, selection, next, RUNS_SHOWN).await?;
        found.runs.extend(more.runs);
        found.rows_read += more.rows_read;
        found.searched_to = more.searched_to;
        found.is_from_ledger = more.is_from_ledger;
    }
    Ok(next)
}

fn states(show: &str) -> Result<Vec<RunState>, Problem> {
    Ok(match show {
        "" => Vec::new(),
        "running" => vec![RunState::Running, RunState::Unreachable],
        "failed" => RunState::ALL.into_iter().filter(|state| state.is_failure()).collect(),
        "skipped" => vec![RunState::Skipped],
        "bad" => health::bad_states(),
        _ => return Err(not_allowed("show", show, "running, failed, skipped, bad")),
    })
}

/// The job with this id or name, and the text that stands for it in the form.
async fn job(context: &Context, typed: &str) -> Option<(JobId, String)> {
    let engine = &context.engine;
    let id = match typed.parse().map(JobId).ok().filter(|id| engine.job_existed(*id)) {
        Some(id) => id,
        None => engine.job_named(&engine.job_meant(typed).await)?.id,
    };
    let name = engine.job(id).map(|job| job.spec.name.to_string()).filter(|name| name.parse::<i64>().is_err());
    Some((id, name.unwrap_or_else(|| id.to_string())))
}

/// While the engine starts, the lists are empty.
async fn choices(context: &Context) -> Choices {
    let engine = &context.engine;
    let jobs = engine.jobs(&JobFilter::default(), None, JOBS_OFFERED).await.unwrap_or_default().jobs;
    let mut choices = Choices {
        jobs: jobs.iter().map(|job| job.spec.name.to_string()).collect(),
        folders: engine.folders().await.unwrap_or_default().into_iter().map(|folder| folder.path).collect(),
        workers: engine.for_workers().workers().into_iter().filter(|_| engine.inspects_any()).map(|worker| worker.id.0).collect(),
    };
    choices.jobs.sort_unstable();
    choices.workers.sort_unstable();
    choices
}
