//! `/ui/runs/{run}`: the history of a run, and a part of its output.

use std::sync::Arc;
use std::time::Duration;

use crate::api::lookup::{self, history};
use crate::api::runs::output::Reader;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::query::{Query, not_allowed};
use crate::message::reply::Answer;
use crate::message::request::Request;
use chrono_flow_api::manual_runs::{flow_still_open, still_waiting};
use chrono_flow_interface::OccurrenceQuery;
use chrono_flow_model::{
    BackfillRequest, DeadlineState, Flow, Occurrence, OccurrenceResult, Only, Overlap, Run, RunId, RunState, Trigger, limits,
};
use chrono_flow_store::{RunFilter, RunSelection};
use chrono_flow_ui::pages::run::{Excerpt, day};
use chrono_flow_ui::{self as ui, Goal, Place, RunPage, Search, Sheet};

use super::visit::Visit;

/// How many open runs of a job are searched for the one that a run waits for.
const OPEN_RUNS_MAX: usize = 100;
/// This many runs of one job and instant are searched for the other attempts.
const ATTEMPTS_MAX: u32 = 500;
/// The end of a failing output has up to this size, and the page waits this long for it.
const END_BYTES: u64 = 8 * 1024;
const END_WAIT: Duration = Duration::from_secs(2);

/// The query selects the lines to show: from the place `at`, around a `line`, `before` a line, or the next one with the text `find`,
/// `after` a line.
pub const PARAMETERS: &[&str] = &["at", "line", "before", "find", "after"];

/// `GET /ui/runs/{run}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let mut visit = Visit::of(&context, &request.headers);
    let id = request.run_id()?;
    let (from, goal) = wanted(&request.query)?;
    let run = history::run(&context.store, &context.engine, id).await?.ok_or_else(Problem::no_such_run)?;
    let spec = lookup::version(&context, run.job_id, run.job_revision).await.unwrap_or_default();
    let job = visit.job(run.job_id);
    if let Some(job) = &job {
        visit = visit.about(&job.spec);
    }
    if let Some(spec) = &spec {
        visit.offer_zone(&spec.time_zone);
    }
    let output = match visit.refresh_key(&request).is_some() || run.has_parts() {
        // A periodic refresh does not use the output, so it must not repeat a search in it.
        true => Ok(Search::new(from, Goal::Here).finish(false)),
        false => sheet(&context, id, from, &goal).await.map_err(|problem| problem.detail),
    };
    let find = request.query.one("find")?.unwrap_or_default();
    // Without the database, the page does not show who started the run.
    let audit = context.store.audit_of_run(id).await.unwrap_or_default();
    let (earlier, output) = (waits_for(&context, &run).await, output.as_ref().map_err(String::as_str));
    let (spec, job, of_instant) = (spec.as_ref(), job.as_ref(), &of_instant(&context, &run).await);
    let occurrences = &context.engine.for_occurrences().occurrences_with(id).await.unwrap_or_default();
    let flow = if run.flow.is_some() { context.engine.for_flows().flow(id).await.map_err(|error| error.to_string()) } else { Ok(None) };
    let flow = flow.as_ref().map(Option::as_ref).map_err(String::as_str);
    let moved = job
        .zip(run.moved_from)
        .and_then(|(job, from)| context.engine.for_calendars().agenda(job, None)?.marks().moves_from.get(&from).cloned());
    let move_cause = moved.as_ref().map(|moved| moved.cause.as_str());
    // A row for several fires leads to the preview, which finds the missing ones.
    let only = if run.skipped_count > Some(1) { Only::All } else { Only::Missing };
    let gap = BackfillRequest { from: run.scheduled_at, until: run.scheduled_at + 1, only, parallel_max: 1, dry_run: true };
    let is_open_to_backfill = run.state == RunState::Skipped && context.engine.for_calendars().would_backfill(run.job_id, gap).await;
    let unmet = occurrences.iter().filter(|it| !it.verdict().is_success() && occurrences[0].result != OccurrenceResult::Failed);
    let deadlines = unmet.filter_map(|it| context.engine.for_notifications().deadline(it.job_id));
    let page = RunPage {
        overdue: deadlines.filter(|it| it.state == DeadlineState::Overdue).collect(),
        run: &run,
        spec,
        job,
        of_instant,
        audit: &audit,
        waits_for: earlier.as_ref(),
        still_waiting: beside_manual(&context, &run).await,
        output,
        move_cause,
        is_open_to_backfill,
        find,
        flow,
        occurrences,
        excerpt: excerpt(&context, &run, flow.ok().flatten(), occurrences).await,
    };
    let main = ui::run(&page, &visit.clock);
    visit.show("runs", &format!("{} for {}", run.job_name, day(&page, &visit.clock)), &main)
}

async fn beside_manual(context: &Context, run: &Run) -> Option<String> {
    if run.trigger != Trigger::Manual || run.state == RunState::Skipped || run.state.is_failure() {
        return None;
    }
    let filter = RunFilter { job: Some(run.job_id), states: vec![RunState::Queued], since: None, until: Some(run.scheduled_at) };
    let limit = limits::PAGE_ROWS_MAX as usize;
    let waiting = still_waiting(run.scheduled_at, &context.engine.scan_live(&RunSelection::of(filter), None, limit).await.runs);
    if waiting.is_some() || run.flow.is_none() && context.engine.job(run.job_id)?.spec.after.is_empty() {
        return waiting;
    }
    let (results, until) = (vec![OccurrenceResult::Open], Some(run.scheduled_at));
    let open = context
        .engine
        .for_occurrences()
        .occurrences(OccurrenceQuery { results, until, limit, ..OccurrenceQuery::without_timers(run.job_id) })
        .await;
    let older = open.ok()?.occurrences.into_iter().find(|it| !it.is_manual && it.flow_id.is_some())?;
    Some(flow_still_open(older.due_at, older.run_id))
}

/// A step that has succeeded shows only its own output. A root stands for its flow.
async fn excerpt(context: &Arc<Context>, run: &Run, flow: Option<&Flow>, occurrences: &[Occurrence]) -> Option<Excerpt> {
    let steps = flow.map_or(&[][..], |flow| &flow.steps);
    let has_failed = |state: Option<RunState>| state.is_some_and(RunState::is_failure);
    let is_affected = !run.is_part() && occurrences.iter().any(|it| it.job_id == run.job_id && it.result.is_undone());
    let mut candidates = std::iter::once(run).chain(steps.iter().filter(|_| is_affected).filter_map(|step| step.run.as_ref()));
    let failed = candidates.find_map(|whole| {
        let step = steps.iter().find(|step| step.run.as_ref().is_some_and(|it| it.id == whole.id));
        let part = step.and_then(|step| step.parts.iter().find(|part| has_failed(part.state))?.run_id);
        part.or((whole.state.is_failure() && !whole.has_parts()).then_some(whole.id))
    });
    // The output of a step stands below its flow, far from the cell of the grid that has led here.
    let id = failed.or((steps.len() > 1 && run.state.is_final() && run.output_bytes > 0).then_some(run.id))?;
    let run = if id == run.id { run.clone() } else { history::run(&context.store, &context.engine, id).await.ok()?? };
    let mut from = Place::START;
    from.offset = run.output_bytes.saturating_sub(END_BYTES);
    let end = tokio::time::timeout(END_WAIT, sheet(context, id, from, &Goal::Before(u64::MAX))).await;
    Some(Excerpt { run, end: end.ok().and_then(Result::ok) })
}

/// The runs among which the other attempts are. The page works without them.
async fn of_instant(context: &Context, run: &Run) -> Vec<Run> {
    if run.retry_of.is_none() && (run.state == RunState::Succeeded && run.flow.is_none() || !run.state.is_final()) {
        return Vec::new();
    }
    let filter = RunFilter { job: Some(run.job_id), states: Vec::new(), since: Some(run.scheduled_at), until: Some(run.scheduled_at + 1) };
    // Many timers can have one instant.
    let selection = RunSelection { key: run.key.clone(), ..RunSelection::of(filter) };
    history::select(&context.store, &context.engine, &selection, None, ATTEMPTS_MAX).await.map(|page| page.runs).unwrap_or_default()
}

/// The open run before this one, if `overlap` lets this one wait for it.
async fn waits_for(context: &Context, run: &Run) -> Option<Run> {
    let spec = context.engine.job(run.job_id)?.spec;
    // A run at the gate has the cause of its wait in `waits_for`.
    let is_gated = run.is_backfill() || run.flow.is_some() || !spec.locks.is_empty() || !spec.needs.is_empty();
    if run.state != RunState::Queued || run.attempt > 1 || spec.overlap == Overlap::Allow || is_gated {
        return None;
    }
    let states = RunState::ALL.into_iter().filter(|state| !state.is_final()).collect();
    let open = RunFilter { job: Some(run.job_id), states, since: None, until: Some(run.scheduled_at + 1) };
    context.engine.live_runs(&open, None, OPEN_RUNS_MAX).await.into_iter().find(|other| other.id != run.id)
}

fn wanted(query: &Query) -> Result<(Place, Goal), Problem> {
    let from = query.value("at", "a place from a link of this page")?.unwrap_or(Place::START);
    let line = |name: &str| query.value::<u64>(name, "the number of a line");
    let goal = match (query.one("find")?.filter(|text| !text.is_empty()), query.one("before")?) {
        (Some(text), _) => Goal::Text { text: text.to_owned(), after: line("after")?.unwrap_or(0) },
        (None, Some("end")) => Goal::Before(u64::MAX),
        (None, Some(typed)) => Goal::Before(typed.parse().map_err(|_| not_allowed("before", typed, "the number of a line, end"))?),
        (None, None) => line("line")?.map_or(Goal::Here, Goal::Line),
    };
    Ok((from, goal))
}

/// Reads the output until the requested lines are found. Only one page is in memory at a time.
async fn sheet(context: &Arc<Context>, run: RunId, from: Place, goal: &Goal) -> Result<Sheet, Problem> {
    let mut search = Search::new(from, goal.clone());
    let mut reader = Reader::new(context.clone(), run, from.offset);
    loop {
        let page = reader.next(Duration::ZERO).await?;
        page.parts.iter().for_each(|part| search.push(part));
        if !page.is_complete && !page.parts.is_empty() && !search.is_done() {
            tokio::task::yield_now().await;
        } else if let (Goal::Text { text, .. }, true) = (goal, search.must_begin_anew()) {
            // After the last match, continues with the first one.
            search = Search::new(Place::START, Goal::Text { text: text.clone(), after: 0 });
            reader = Reader::new(context.clone(), run, 0);
        } else {
            return Ok(search.finish(page.is_complete));
        }
    }
}
