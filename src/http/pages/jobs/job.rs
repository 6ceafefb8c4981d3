//! `/ui/jobs/{id}`: a job, with tabs for its runs, its definition and its changes.

use std::sync::Arc;

use maud::Markup;
use serde_json::{Map, Value};

use crate::api::jobs::schedules;
use crate::api::lookup;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use crate::message::reply::Answer;
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{Event, Job, JobSpec};
use chrono_flow_store::RunFilter;
use chrono_flow_ui::pages::job::{Period, Ties, View, as_yaml, is_root};
use chrono_flow_ui::pages::occurrences::ROWS_MAX;
use chrono_flow_ui::{self as ui, JobPage, Tab};

use super::{grid, history, skips, timers};

const RUNS_SHOWN: u32 = 20;
const NEXT_RUNS_SHOWN: u32 = 5;
/// The time for which the page shows a backfill after its end.
const ENDED_BACKFILL_MS: i64 = HOUR_MS;
const CHANGES_SHOWN: usize = 50;

/// `GET /ui/jobs/{id}` and its tabs.
pub async fn runs(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Runs).await
}

pub async fn definition(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Definition).await
}

pub async fn changes(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Changes).await
}

pub async fn timers(context: Arc<Context>, request: Request) -> Answer {
    job_tab(&context, request, Tab::Timers).await
}

async fn job_tab(context: &Arc<Context>, request: Request, tab: Tab) -> Answer {
    let (job, _) = lookup::load(context, request.job_id()?).await?;
    let visit = Visit::of(context, &request.headers).about(&job.spec);
    let days = request.query.one("days")?;
    let period = days.map(|days| Period::of_days(days).ok_or_else(|| not_allowed("days", days, "1, 7 or 30"))).transpose()?;
    let until = request.query.instant("until", &visit.clock.present())?;
    let view = View { until, is_selecting: request.query.boolean("select")? == Some(true) };
    let content = content(&visit, &job, tab, period, view, &request.query);
    visit.show("jobs", &job.spec.name, &context.refreshes.share(visit.refresh_key(&request), content).await?)
}

/// Without a `period`, a root shows its grid.
async fn content(visit: &Visit<'_>, job: &Job, tab: Tab, period: Option<Period>, view: View, query: &Query) -> Result<Markup, Problem> {
    let context = visit.context;
    let ties = ties(visit, job);
    let has_grid = tab == Tab::Runs && period.is_none() && is_root(&ties.flow, job);
    let grid = async { if has_grid { grid::read(visit, job, &ties.flow, view).await.map(Some) } else { Ok(None) } };
    let charts = async {
        if tab != Tab::Runs || has_grid {
            return Ok(Default::default());
        }
        let of_job = RunFilter { job: Some(job.id), ..RunFilter::default() };
        let newest = grid::newest(visit, job, None, ROWS_MAX, ties.flow.steps.len());
        futures::try_join!(visit.runs(&of_job, RUNS_SHOWN), history::read(visit, job, period.unwrap_or_default()), newest)
    };
    let last_run =
        async { if has_grid { Ok(None) } else { Ok(lookup::last_runs(context, std::slice::from_ref(job)).await?.newest.remove(&job.id)) } };
    let (grid, (runs, history, newest), last) = futures::try_join!(grid, charts, last_run)?;
    let occurrence = match grid.as_ref().and_then(|page| grid::last_if_all_is_well(context, page)) {
        None => context.engine.for_occurrences().last_occurrences(&[job.id]).await?.pop(),
        known => known,
    };
    let is_due_done = occurrence.as_ref().is_none_or(|it| !it.is_manual && it.verdict().is_success());
    let undone_due = if is_due_done { None } else { grid::undone_due(context, job).await };
    let is_empty = tab == Tab::Runs && grid.as_ref().map_or(runs.is_empty(), |page| page.grid.columns.is_empty());
    let ahead = schedules::of_job(context, job, NEXT_RUNS_SHOWN);
    let mut backfills = context.engine.for_calendars().backfills(Some(job.id));
    backfills.retain(|backfill| backfill.ended_at.is_none_or(|at| visit.now().since(at) < ENDED_BACKFILL_MS));
    let shown = if has_grid { ties.flow.steps.iter().filter_map(|step| step.job_id).collect() } else { vec![job.id] };
    let page = JobPage {
        deadlines: shown.into_iter().filter_map(|job| context.engine.for_notifications().deadline(job)).collect(),
        job,
        backfills,
        exceptions: [skips::by_calendar(&ahead), skips::requested(context, job)].concat(),
        in_words: ahead.in_words,
        next: ahead.next,
        clock_changes: ahead.clock_changes.into_iter().map(|change| change.in_words).collect(),
        paused_by: context.engine.paused_by(&job.spec.name),
        runs: &runs,
        deleted_up_to: if is_empty { context.store.deleted_up_to(job.id).await } else { None },
        occurrence,
        undone_due,
        occurrences: &newest.occurrences,
        last,
        workers: context.engine.for_workers().ready_workers(&job.spec),
        rule: context.engine.notification_rule(job.id),
        history,
        ties,
        grid,
        warnings: ahead.warnings.details,
        timers: context.engine.for_timers().timer_queue(job.id),
        undone_timers: context.engine.for_timers().undone_timers(job.id),
    };
    Ok(match tab {
        Tab::Runs => ui::job(&page, &visit.clock),
        Tab::Timers => ui::pages::job::timers(&page, &timers::list(visit, job.id, query)?, &visit.clock),
        Tab::Definition => ui::definition(&page, &as_yaml(&job.spec), &visit.clock),
        Tab::Changes => ui::changes(&page, &lookup::revisions(context, job.id, CHANGES_SHOWN as u32).await?, &visit.clock),
    })
}

fn ties(visit: &Visit<'_>, job: &Job) -> Ties {
    let (engine, spec) = (&visit.context.engine, &job.spec);
    let names = spec.after.iter().map(|edge| &edge.job).chain(spec.needs.iter().map(|need| &need.job));
    let linked = names.filter_map(|name| Some((name.clone(), engine.job_named(name)?.id))).collect();
    let flow = engine.for_flows().job_flow(job.id);
    let reports = |root| engine.notification_rule(root).is_some_and(|rule| rule.on.contains(&Event::Failure));
    let root = flow.steps.iter().find(|step| step.after.is_empty() && step.deleted_parents.is_empty());
    let reporting_root = root.filter(|root| !spec.after.is_empty() && root.job_id.is_none_or(reports)).cloned();
    let hooks = engine.for_hooks().hooks_of(job.id).into_iter().filter(|hook| hook.job_id.is_some()).map(|hook| hook.name).collect();
    Ties {
        flow,
        hooks,
        reporting_root,
        linked,
        deleted: engine.for_flows().deleted_links(job.id),
        is_flow_forbidden: engine.for_flows().starts_only(job.id),
    }
}

/// The fields that differ from their defaults.
pub fn written(spec: &JobSpec) -> Result<Map<String, Value>, Problem> {
    let (spec, default) = (serde_json::to_value(spec), serde_json::to_value(JobSpec::default()));
    let (Ok(Value::Object(mut spec)), Ok(default)) = (spec, default) else { return Err(Problem::internal("a job is not a JSON object")) };
    spec.retain(|name, value| name == "time_zone" || default.get(name.as_str()) != Some(value));
    Ok(spec)
}
