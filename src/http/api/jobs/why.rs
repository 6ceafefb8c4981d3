//! `GET /jobs/{id}/explain`: fetches the facts from which `crate::why` explains why a job ran, or did not run.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;

use crate::api::lookup::{self, history};
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::not_allowed;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::why::{self, Facts, Present, Timers};
use chrono_flow_api::parameters::EXPLAIN_AT;
use chrono_flow_api::views::jobs::timers::TimerState;
use chrono_flow_api::views::runs::Explanation;
use chrono_flow_interface::OccurrenceQuery;
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairJob};
use chrono_flow_model::runs::ending;
use chrono_flow_model::time::{DAY_MS, MINUTE_MS};
use chrono_flow_model::{
    AuditRecord, BackfillRequest, DeadlineState, JobId, JobRecord, Occurrence, OccurrenceResult, Only, Overlap, Permit, Reason, Run, RunId,
    RunState, UnixMs,
};
use chrono_flow_store::{RunFilter, RunSelection, StoreError};

/// How many runs around an instant are read.
const RUNS_MAX: u32 = 1_000;
const REVISIONS_MAX: u32 = 1_000;
const TIMERS_MAX: usize = 200;
/// The answer for a root checks this many steps, and has this many of their warnings.
const STEPS_MAX: usize = 50;
const STEP_WARNINGS_MAX: usize = 5;
/// How far back to search for the run that blocked this one.
const LONG_RUN_MS: i64 = 7 * DAY_MS;
/// The answer waits this long for the plan of a repair.
const PLAN_WAIT: Duration = Duration::from_secs(2);

/// `GET /jobs/{id}/explain?at=`
pub async fn explain(context: Arc<Context>, request: Request) -> Answer {
    let id = request.job_id()?;
    let at = request
        .query
        .instant(EXPLAIN_AT, &context.present())?
        .ok_or_else(|| not_allowed(EXPLAIN_AT, "", "a time, such as 2026-01-31T12:00:00Z"))?;
    let is_current = context.engine.for_cluster().catch_up().await;
    let explanation = of(&context, id, at).await?.ok_or_else(|| lookup::absent(is_current))?;
    let mut response = reply::json(StatusCode::OK, &explanation)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// None if the job has never existed.
pub async fn of(context: &Context, id: JobId, at: UnixMs) -> Result<Option<Explanation>, Problem> {
    let Some(mut facts) = read(context, id, at, None).await? else { return Ok(None) };
    // The question is about a timer only if the schedule and people have asked for nothing at that time.
    let keyed = occurrences_of_timers(context, id, at).await;
    let chosen = keyed.first().filter(|_| !facts.has_fire_or_run());
    let key = chosen.and_then(|it| it.key.as_deref());
    if let Some(it) = chosen {
        facts = read(context, id, it.due_at, key).await?.unwrap_or(facts);
    }
    let timers = Timers { has_others: keyed.len() > usize::from(chosen.is_some()), ..read_timers(context, id, at, &facts) };
    let is_step = facts.as_step().is_some() || facts.present.as_ref().is_some_and(|present| !present.job.spec.after.is_empty());
    if is_step && facts.run().is_none() {
        // A step has the instant of its root, which may lie anywhere in the minute.
        let at = chosen.map_or(at, |it| it.due_at);
        let root = read_root(context, id, at, key).await?;
        let of_root = root.as_ref().filter(|(_, root)| root.run().is_some()).map(|(_, root)| root.at);
        let due = first_in_minute(context, id, at).await?.into_iter().chain(of_root).min().or(root.as_ref().map(|(_, root)| root.at));
        facts = read(context, id, due.unwrap_or(at), key).await?.unwrap_or(facts);
        if facts.run().is_none() {
            facts.flow = root.as_ref().and_then(|(_, root)| root.flow.clone());
            facts.occurrences.extend(root.iter().flat_map(|(_, root)| root.occurrences.clone()));
            facts.root = root;
        }
    }
    let at = facts.at;
    if let Some(to) = facts.moved_to() {
        facts = read(context, id, to, None).await?.unwrap_or(facts);
    }
    facts.timers = timers;
    if let Some(run) = why::run_to_repair(&facts).map(|run| run.id) {
        let root = context.engine.for_flows().job_flow(id).steps.first().and_then(|root| root.job_id);
        facts.root_job = root.and_then(|root| context.engine.job(root));
        facts.repair = plan_repair(context, id, run).await;
    }
    facts.needs_operator = !context.caller.rights.over_any().has(Permit::Operate);
    let mut explanation = Explanation { at, ..why::explain(&facts) };
    for other in facts.others_of_day().unwrap_or_default() {
        if let Some(aside) = read(context, id, other, None).await?.and_then(|facts| facts.aside()) {
            explanation.answer += &format!(" {aside}");
            break;
        }
    }
    if let Some(gap) = facts.gap() {
        let request = BackfillRequest { from: gap.from, until: gap.until, only: Only::Missing, parallel_max: 1, dry_run: true };
        explanation.backfill = context.engine.for_calendars().would_backfill(id, request).await.then_some(gap);
    }
    match context.engine.for_notifications().deadline(id).filter(|deadline| deadline.since <= facts.at) {
        Some(deadline) if deadline.state == DeadlineState::Overdue => {
            explanation.answer += &format!(" The job is overdue. {}", deadline.text)
        }
        Some(deadline) if facts.at <= deadline.at.max(facts.now) => explanation.evidence.push(deadline.text),
        _ => {}
    }
    let mut hooks = context.engine.for_hooks().hooks_of(id);
    context.engine.for_hooks().add_calls(&mut hooks).await;
    why::hooks::explain_hooks(&mut explanation, &hooks);
    // The record can't show that a success hides a failure, or that a step will never run.
    let warnings = facts.present.iter().flat_map(|present| lookup::warnings::of_job(context, &present.job));
    explanation.advice.extend(warnings.map(|warning| format!("Warning about the present job: {warning}")));
    if !is_step {
        explanation.advice.extend(warnings_of_steps(context, id));
    }
    Ok(Some(explanation))
}

/// None if the caller may not repair it, or the plan takes too long.
async fn plan_repair(context: &Context, job: JobId, run: RunId) -> Option<OccurrenceRepair> {
    let asked = RepairJob { run: vec![run], dry_run: true, ..RepairJob::default() };
    let engine = context.engine.for_occurrences();
    let planned = tokio::time::timeout(PLAN_WAIT, engine.repairs(job, asked, context.caller.requester(None))).await;
    planned.ok()?.ok()?.occurrences.pop()
}

fn warnings_of_steps(context: &Context, root: JobId) -> Vec<String> {
    let steps = context
        .engine
        .for_flows()
        .job_flow(root)
        .steps
        .into_iter()
        .skip(1)
        .take(STEPS_MAX)
        .filter_map(|step| context.engine.job(step.job_id?));
    let all = steps.flat_map(|step| {
        let warnings = lookup::warnings::of_job(context, &step).into_iter();
        warnings.map(move |warning| format!("Warning about the step `{}`: {warning}", step.spec.name))
    });
    all.take(STEP_WARNINGS_MAX).collect()
}

/// The first instant after the time in question.
fn end_of(at: UnixMs) -> UnixMs {
    at + if at.0 % MINUTE_MS == 0 { MINUTE_MS } else { 1 }
}

/// Some occurrences of timers and deliveries at that time. One that is not done comes first, so that no success hides it.
async fn occurrences_of_timers(context: &Context, job: JobId, at: UnixMs) -> Vec<Occurrence> {
    let mut query = OccurrenceQuery { job: Some(job), since: Some(at), until: Some(end_of(at)), limit: TIMERS_MAX, ..Default::default() };
    let mut found = context.engine.for_occurrences().occurrences(query.clone()).await.unwrap_or_default().occurrences;
    if found.len() == TIMERS_MAX {
        query.results = OccurrenceResult::ALL.into_iter().filter(|result| result.is_undone()).collect();
        found.extend(context.engine.for_occurrences().occurrences(query).await.unwrap_or_default().occurrences);
    }
    found.retain(|it| it.key.is_some());
    found.sort_by_key(|it| (!it.result.is_undone(), it.result != OccurrenceResult::Open, it.result != OccurrenceResult::Done));
    found
}

fn read_timers(context: &Context, job: JobId, at: UnixMs, facts: &Facts) -> Timers {
    let explained = facts.run().map(|run| run.id);
    let (timers, _) = context.engine.for_timers().timers(job, Some((at - 1, u64::MAX)), TIMERS_MAX, facts.now);
    let waiting = timers.into_iter().find(|it| it.at < end_of(at) && it.state != TimerState::Started && it.run_id != explained);
    let health = context.engine.for_occurrences().jobs_in_trouble(Some(job)).pop().map(|(_, health)| health).unwrap_or_default();
    Timers {
        queue: context.engine.for_timers().timer_queue(job),
        waiting,
        has_others: false,
        undone: health.timers(),
        left: health.left().collect(),
    }
}

/// Adds the agenda and the calendar of the instant. A deleted job keeps its moves.
fn read_days(context: &Context, asked: UnixMs, facts: &mut Facts) {
    let Some(job) = facts.records.iter().filter(|record| record.effective_from < facts.at).find_map(why::job_of) else { return };
    if let Some(agenda) = context.engine.for_calendars().agenda(&job, Some(facts.at)) {
        let is_live = job.spec.is_enabled && facts.in_force(facts.at).is_some_and(|record| record.revision == job.revision);
        facts.add_agenda(agenda, if is_live { job.effective_from } else { UnixMs::MAX }, asked);
    }
    let decided_at = facts.days.moved.as_ref().map_or(facts.at, |moved| moved.from.min(moved.to));
    let calendar = job.spec.calendar.and_then(|name| context.engine.for_calendars().calendar(&name, Some(decided_at)));
    facts.days.calendar = calendar.filter(|calendar| calendar.effective_from < decided_at);
}

/// The run of a backfill that holds up the fires of a job (PROTOCOL J5). It may be a later step.
async fn holder(context: &Context, job: JobId) -> Option<Run> {
    context.engine.job(job).filter(|job| job.spec.overlap != Overlap::Allow)?;
    for backfill in context.engine.for_calendars().backfills(Some(job)).into_iter().filter(|backfill| backfill.open > 0) {
        let filter = RunFilter { job: None, since: Some(backfill.from), until: Some(backfill.until), states: Vec::new() };
        let selection = RunSelection { backfill: Some(backfill.id), ..RunSelection::of(filter) };
        let runs = context.engine.scan_live(&selection, None, RUNS_MAX as usize).await.runs;
        if let Some(run) = runs.into_iter().find(|run| !run.state.is_final() && (run.state != RunState::Queued || run.job_id != job)) {
            return Some(run);
        }
    }
    None
}

/// The name of the root of a step, and the facts about it. None if it is deleted, or the caller may not see it.
async fn read_root(context: &Context, step: JobId, at: UnixMs, key: Option<&str>) -> Result<Option<(String, Box<Facts>)>, Problem> {
    let root =
        context.engine.for_flows().job_flow(step).steps.into_iter().find(|step| step.after.is_empty() && step.deleted_parents.is_empty());
    let Some((id, name)) = root.and_then(|root| root.job_id.zip(root.job_name)).filter(|(id, _)| *id != step) else { return Ok(None) };
    let at = first_in_minute(context, id, at).await?.unwrap_or(at);
    Ok(read(context, id, at, key).await?.map(|facts| (name, Box::new(facts))))
}

/// If `at` is a whole minute: the first instant in it for which the job has a run.
async fn first_in_minute(context: &Context, job: JobId, at: UnixMs) -> Result<Option<UnixMs>, Problem> {
    if at.0 % MINUTE_MS != 0 {
        return Ok(None);
    }
    let minute = RunFilter { job: Some(job), since: Some(at), until: Some(at + MINUTE_MS), states: Vec::new() };
    Ok(history::page(&context.store, &context.engine, &minute, None, RUNS_MAX).await?.runs.last().map(|run| run.scheduled_at))
}

/// Adds the occurrences of the instant. While the database is down, they may be missing.
async fn read_occurrences(context: &Context, facts: &mut Facts) {
    // A part that has outlived its fan-out gives the result, and no other part leads to it.
    let part = || facts.runs.iter().filter(|run| run.scheduled_at == facts.at && run.is_part()).min_by_key(|run| !run.is_stray_part());
    if let Some(run) = facts.single_run().or_else(part).map(|run| run.id) {
        facts.occurrences = context.engine.for_occurrences().occurrences_with(run).await.unwrap_or_default();
    }
}

/// Adds the facts about flows. While the database is down, a flow may be missing.
async fn read_flows(context: &Context, id: JobId, facts: &mut Facts) {
    let steps = context.engine.for_flows().job_flow(id).steps;
    let is_own = |number: u32| steps.get(number as usize).is_some_and(|step| step.job_id == Some(id));
    facts.has_later_steps = steps.iter().flat_map(|step| &step.after).any(|edge| is_own(edge.step));
    facts.deleted_links = context.engine.for_flows().deleted_links(id);
    let member = facts.run().or_else(|| facts.runs.iter().find(|run| run.scheduled_at == facts.at && run.is_part() && !run.is_backfill()));
    if let Some(member) = member.filter(|run| run.flow.is_some()).map(|run| run.id) {
        facts.flow = context.engine.for_flows().flow(member).await.ok().flatten();
        // Its parts can push the run of a fan-out off the page.
        let runs = facts.flow.iter().flat_map(|flow| &flow.steps).filter_map(|step| step.run.as_ref());
        let missing = runs.filter(|run| run.job_id == id).find(|run| facts.runs.iter().all(|known| known.id != run.id)).cloned();
        facts.runs.extend(missing);
        let mut parts = facts.flow.iter().flat_map(|flow| &flow.steps).filter(|step| step.job_id == Some(id)).flat_map(|step| &step.parts);
        facts.queued_part = parts.find(|part| part.state == Some(RunState::Queued)).and_then(|part| context.engine.live_run(part.run_id?));
        return;
    }
    let is_blocked = |run: &Run| run.state == RunState::Queued || matches!(run.reason, Some(Reason::Overlap | Reason::QueueFull));
    let earlier = facts.runs.iter().find(|run| !run.is_backfill() && run.flow.as_ref().is_some_and(|it| it.step == 0 && it.steps > 1));
    if let Some(earlier) = earlier.filter(|_| facts.run().is_some_and(|run| is_blocked(run) && run.error.is_none())).map(|run| run.id) {
        facts.earlier_flow = context.engine.for_flows().flow(earlier).await.ok().flatten();
    }
}

/// Reads only the facts that matter for this instant. Only its runs with this key count, because each timer is work of its own.
async fn read(context: &Context, id: JobId, at: UnixMs, key: Option<&str>) -> Result<Option<Facts>, Problem> {
    let records = lookup::revisions(context, id, REVISIONS_MAX).await?;
    let Some(newest) = records.first() else { return Ok(None) };
    let paused_by = newest.read_spec().and_then(|spec| context.engine.paused_by(&spec.name));
    let policies = newest.read_spec().map(|spec| context.engine.policies(Some(&spec.name))).unwrap_or_default();
    let records = back_to(context, records, at).await?;
    let mut facts = Facts::new(records, at, context.now_to_show(), paused_by);
    facts.policies = policies.into_iter().map(|it| it.policy).collect();
    facts.hold = context.engine.for_cluster().hold();
    read_days(context, at, &mut facts);
    let exact = RunFilter { job: Some(id), since: Some(facts.at), until: Some(facts.last_meant() + 1), states: Vec::new() };
    let before = RunFilter { job: Some(id), since: Some(at - LONG_RUN_MS), until: Some(facts.at), states: RunState::launched() };
    let exact = RunSelection { key: key.map(str::to_owned), ..RunSelection::of(exact) };
    facts.runs = history::select(&context.store, &context.engine, &exact, None, RUNS_MAX).await?.runs;
    facts.runs.retain(|run| run.key.as_deref() == key);
    facts.runs.extend(history::page(&context.store, &context.engine, &before, None, RUNS_MAX).await?.runs);
    if facts.run().is_none() {
        facts.runs.extend(first_skips(context, id, facts.at).await?.into_iter().filter(|run| run.key.is_none()));
    }
    let fires_again = context.engine.job(id).is_some_and(|job| job.effective_from < facts.at);
    let is_forgiven = context.engine.for_cluster().forgiven_after().is_some_and(|after| after < facts.at);
    if let Some(horizon) = history::horizon(&context.engine, facts.now).filter(|_| fires_again && is_forgiven) {
        facts.drop_forgiven(horizon);
    }
    read_occurrences(context, &mut facts).await;
    read_flows(context, id, &mut facts).await;
    if facts.run().is_some_and(|run| run.state == RunState::Queued && run.attempt == 1) {
        facts.held_by = holder(context, id).await;
    }
    if facts.run().is_some_and(ending::is_of_outage) {
        let states = vec![RunState::Succeeded, RunState::Failed, RunState::TimedOut];
        let before = RunFilter { job: None, since: Some(at - LONG_RUN_MS), until: Some(facts.at), states };
        let newest = history::page(&context.store, &context.engine, &before, None, 1).await?.runs.pop();
        facts.last_start = newest.and_then(|run| run.started_at);
    }
    let folders = facts.folders_to_read();
    if !folders.is_empty() {
        facts.folder_changes = folder_changes(context, &folders, facts.at).await?;
    }
    if let (Some(job), Ok(now)) = (context.engine.job(id), context.engine.for_cluster().now()) {
        facts.present = Some(Present { job, now, workers: context.engine.for_workers().workers() });
    }
    Ok(Some(facts))
}

/// Returns no records while the database is down, because the newest ones alone could name the wrong author.
async fn folder_changes(context: &Context, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>, Problem> {
    match context.store.audit_of_folders(folders, at).await {
        Err(StoreError::Unavailable(_)) => Ok(Vec::new()),
        records => Ok(records?),
    }
}

/// Reads older revisions until one was in force at `at`. Drops those that are too new to matter.
async fn back_to(context: &Context, mut records: Vec<JobRecord>, at: UnixMs) -> Result<Vec<JobRecord>, Problem> {
    while let Some(oldest) = records.last().filter(|oldest| oldest.effective_from >= at) {
        let (older, _) = lookup::page_of_revisions(context, oldest.id, Some(oldest.revision), REVISIONS_MAX as usize).await?;
        if older.is_empty() {
            break;
        }
        records.retain(|record| record.effective_from < at + MINUTE_MS);
        records.extend(older);
    }
    Ok(records)
}

/// The first skipped rows from `at` on. A row for several runs has the instant of the last one, so the row for `at` may be much later.
/// The history lists the newest rows first, so this halves the time span until its rows fit on one page.
async fn first_skips(context: &Context, job: JobId, at: UnixMs) -> Result<Vec<Run>, Problem> {
    let mut filter = RunFilter { job: Some(job), since: Some(at), until: None, states: vec![RunState::Skipped] };
    let (mut found, mut empty_until) = (Vec::new(), at);
    loop {
        let page = history::page(&context.store, &context.engine, &filter, None, RUNS_MAX).await?;
        match filter.until {
            Some(until) if page.runs.is_empty() => empty_until = until,
            _ if page.next.is_none() => return Ok(page.runs),
            _ => found = page.runs,
        }
        let unknown_ms = found.last().map_or(0, |oldest| oldest.scheduled_at.since(empty_until));
        if unknown_ms <= 0 {
            return Ok(found);
        }
        filter.until = Some(empty_until + (unknown_ms + 1) / 2);
    }
}
