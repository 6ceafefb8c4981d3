//! `/ui/`: what has failed, what runs now, and what runs next.
//!
//! - `attention` finds the jobs that need it.

mod attention;

use std::collections::BTreeMap;
use std::sync::Arc;

use maud::Markup;

use crate::api::lookup::history;
use crate::api::runs::fates;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_interface::FailedFlows;
use chrono_flow_model::fates::start_of;
use chrono_flow_model::time::HOUR_MS;
use chrono_flow_model::{JobId, Occurrence, Permit, Reason, Run, RunState, Scope};
use chrono_flow_store::{JobFilter, RunFilter};
use chrono_flow_ui::pages::occurrences::{as_state, recount};
use chrono_flow_ui::pages::overview::{EARLIER_SHOWN, deadlines, render, runner};
use chrono_flow_ui::pages::runs::attempts;
use chrono_flow_ui::{self as ui, Overview, last_day};

use super::jobs::health;
use super::visit::Visit;

const TROUBLE_LOOKED_AT: u32 = 500;
const MARKS_SHOWN: usize = 100;
const RUNNING_SHOWN: usize = 50;
const COMING_SHOWN: usize = 8;
const OWN_JOBS_SHOWN: u32 = 20;
const OWN_RUNS_SHOWN: u32 = 10;

/// `GET /ui`
pub async fn without_slash(_: Arc<Context>, _: Request) -> Answer {
    Ok(reply::redirect("/ui/"))
}

/// `GET /ui/`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    if !context.caller.rights.over_any().has(Permit::Inspect) {
        return visit.show("", "Your jobs", &own_jobs(&visit).await?);
    }
    visit.show("", "Overview", &context.refreshes.share(visit.refresh_key(&request), content(&visit)).await?)
}

async fn own_jobs(visit: &Visit<'_>) -> Result<Markup, Problem> {
    let mut page = visit.context.engine.jobs(&JobFilter::default(), None, OWN_JOBS_SHOWN).await?;
    page.jobs.sort_by(|one, other| one.spec.name.cmp(&other.spec.name));
    let runs = visit.runs(&RunFilter { until: Some(visit.now() + 1), ..RunFilter::default() }, OWN_RUNS_SHOWN).await?;
    // A root that has succeeded must not pass for its flow. Without the database, the runs stand alone.
    let flows = BTreeMap::from_iter(runs.iter().filter_map(|run| Some((run.flow.as_ref()?.id, (run.job_id, run.scheduled_at)))));
    let families = visit.context.engine.for_occurrences().families_at(&Vec::from_iter(flows.into_values())).await.unwrap_or_default();
    let is_from_ledger = history::page(&visit.context.store, &visit.context.engine, &RunFilter::default(), None, 1).await?.is_from_ledger;
    let has_more = page.total > page.jobs.len() as u64;
    Ok(runner::own_jobs(&runner::OwnJobs { jobs: &page.jobs, has_more, newest: &runs, families: &families, is_from_ledger }, &visit.clock))
}

async fn content(visit: &Visit<'_>) -> Result<Markup, Problem> {
    let engine = &visit.context.engine;
    let jobs = engine.jobs(&JobFilter::default(), None, 1).await?;
    let (mut attention, marks, days, flows) = futures::try_join!(
        attention::find(visit),
        marks(visit),
        visit.known_last_days(&[Scope::All]),
        health::undone_flows(visit, EARLIER_SHOWN, |_| true)
    )?;
    attention.add_earlier(flows.iter().map(|flow| &flow.root).filter(|root| visit.job(root.job_id).is_some()).cloned());
    let has_counts = days.is_some();
    let mut day = days.and_then(|mut days| days.pop()).unwrap_or_else(|| ui::Day { from: last_day(visit.now()).0, steps: Vec::new() });
    let flows = Vec::from_iter(flows.into_iter().filter(|flow| flow.looks_done).map(|flow| flow.root));
    flows.iter().for_each(|flow| recount(&mut day.steps, flow));
    let running = RunFilter { states: vec![RunState::Running], ..RunFilter::default() };
    let running = engine.live_runs(&running, None, RUNNING_SHOWN).await;
    let running_jobs: Vec<JobId> = running.iter().map(|run| run.job_id).collect();
    let usual_ms = match running_jobs.as_slice() {
        [] => Vec::new(),
        jobs => visit.context.store.usual_ms(jobs, JobId(0), RUNNING_SHOWN as u32).await.unwrap_or_default(),
    };
    let next = engine.coming(None, visit.now(), COMING_SHOWN).await?;
    let plan = engine.known_plan(visit.now());
    let page = Overview {
        has_jobs: jobs.total > 0,
        trouble: &attention.runs,
        concerns: &attention.concerns,
        has_more_trouble: attention.has_more,
        earlier: &attention.earlier,
        deadlines: &engine.for_notifications().deadlines(None, deadlines::READ_MAX).await?,
        running: &running,
        backfills: &Vec::from_iter(engine.for_calendars().backfills(None).into_iter().filter(|backfill| backfill.ended_at.is_none())),
        plan: plan.as_deref(),
        usual_ms: &usual_ms,
        day: &day,
        marks: &marks,
        unexplained: unexplained(visit.context).await,
        failed_flows: failed(&flows),
        next: &next,
        cluster: &engine.for_cluster().cluster(),
        workers: &engine.for_workers().workers(),
    };
    Ok(render(&page, has_counts, &visit.clock))
}

fn failed(flows: &[Occurrence]) -> Option<FailedFlows> {
    let ends = flows.iter().filter(|flow| as_state(flow).is_failure()).map(|flow| (flow.finished_at.unwrap_or(flow.due_at), flow.run_id));
    Some(FailedFlows { count: ends.clone().count() as i64, newest: ends.max()? })
}

/// Whether a run without success gets no mark.
fn is_calm(run: &Run) -> bool {
    run.reason == Some(Reason::Upstream) || ui::is_intended(run) || run.is_backfill()
}

/// The newest runs of the last day that did not succeed. Flows and calendars skip runs all the time, which must not hide older failures.
async fn bad_runs(visit: &Visit<'_>) -> Result<Vec<Run>, Problem> {
    let mut filter = RunFilter { states: health::bad_states(), since: Some(visit.now() - 24 * HOUR_MS), ..RunFilter::default() };
    let mut runs = visit.runs(&filter, MARKS_SHOWN as u32).await?;
    if runs.len() == MARKS_SHOWN && runs.iter().filter(|run| is_calm(run) || run.retry_of.is_some()).count() > MARKS_SHOWN / 2 {
        runs = visit.runs(&filter, TROUBLE_LOOKED_AT).await?;
    }
    if runs.len() >= TROUBLE_LOOKED_AT as usize && runs.iter().any(is_calm) {
        filter.states.retain(|state| *state != RunState::Skipped);
        let mut older = visit.runs(&filter, TROUBLE_LOOKED_AT).await?;
        older.retain(|run| runs.iter().all(|known| known.id != run.id));
        runs.extend(older);
    }
    Ok(runs)
}

/// The newest runs without success, for the chart. A run with several attempts has one mark, or none if it has recovered.
async fn marks(visit: &Visit<'_>) -> Result<Vec<Run>, Problem> {
    let recent = bad_runs(visit).await?;
    let last_attempts = recent.iter().filter(|run| !recent.iter().any(|later| later.retry_of == Some(run.id)));
    let mut marks: Vec<Run> = last_attempts.filter(|run| !is_calm(run)).take(MARKS_SHOWN).cloned().collect();
    let retries = history::retries(&visit.context.store, &visit.context.engine, &marks, false).await;
    marks.retain(|run| !attempts::later(run, retries.iter()).any(|later| later.state == RunState::Succeeded));
    Ok(marks)
}

/// Counts the runs that were due in the last 24 hours and have no record.
async fn unexplained(context: &Context) -> usize {
    let (first, end) = last_day(context.now_to_show());
    context.store.unexplained(start_of(first), start_of(end), fates::UNEXPLAINED_MAX).await.map_or(0, |runs| runs.len())
}
