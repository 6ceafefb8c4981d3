//! The events of a run in order, with the other attempts of its fire.

use maud::{Markup, html};

use crate::pages::runs::{attempts, turn};
use crate::time::Clock;
use crate::widgets::{icon, look, prose, word};
use chrono_flow_model::runs::ending::{note, span};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{Run, RunState, Trigger, UnixMs};

use super::page::{RunPage, later};

/// The user who did this to the run.
fn who<'a>(page: &RunPage<'a>, action: &str) -> Option<&'a str> {
    page.audit.iter().find(|record| &*record.action == action).map(|record| &*record.actor)
}

pub fn started_by<'a>(page: &RunPage<'a>) -> &'a str {
    match page.run.trigger {
        Trigger::Schedule => "the schedule",
        Trigger::Manual => who(page, "run_job").unwrap_or("somebody"),
        Trigger::Retry => "a retry after a failed attempt",
        Trigger::CatchUp => "the schedule, late (catch-up of a missed run)",
        Trigger::After => "the end of the steps before it",
        Trigger::FanOut => "its fan-out",
        Trigger::Repeat | Trigger::Resume => "a repair",
        Trigger::MarkDone => "a mark by hand",
        Trigger::Backfill => "a backfill",
        Trigger::Timer => "a timer",
        Trigger::Hook => "a hook",
    }
}

/// The steps before the start, in the order of time. The leader usually decides before a run is due, but later for a retry.
fn preparation(run: &Run) -> Vec<(UnixMs, Markup)> {
    let mut steps = Vec::new();
    steps.extend(run.decided_at.map(|at| (at, html! { "Decided" })));
    steps.extend(run.staged_at.zip(run.worker_id.as_ref()).map(|(at, worker)| (at, html! { "Sent to " bdi { (worker) } })));
    steps.extend((run.retry_of.is_none() && !run.is_backfill()).then(|| (run.scheduled_at, html! { "Due" })));
    steps.extend((turn(run) > run.scheduled_at && run.retry_of.is_none()).then(|| (turn(run), html! { "Its turn came" })));
    steps.sort_by_key(|(at, _)| *at);
    steps
}

/// This attempt in detail, and each other one as a single step.
pub fn story(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    let step = |at: UnixMs, what: Markup| html! { li.staged.detail { (icon("staged")) time { (clock.exactly(at)) } b { (what) } } };
    let timeout_ms = page.spec.and_then(|spec| spec.timeout_s).map(secs_to_ms);
    html! {
        ol.story {
            @if run.retry_of.is_some() && !run.is_backfill() { (step(run.scheduled_at, html! { "Due" })) }
            @for other in attempts::earlier(run, page.of_instant) { (other_attempt(other, clock)) }
            @for (at, what) in preparation(run) { (step(at, what)) }
            @if let Some(started) = run.started_at.filter(|_| run.trigger != Trigger::MarkDone) {
                li.running {
                    (icon("running"))
                    time { (clock.exactly(started)) }
                    b { @if run.retry_of.is_some() { "Attempt " (run.attempt) " started" } @else if run.is_backfill() { "Started" } @else { "Started, " (span(started.since(turn(run)))) " late" } }
                }
            }
            (end(page, clock))
            @if let (RunState::Running, Some(started), Some(ms)) = (run.state, run.started_at, timeout_ms) {
                li.queued.later {
                    (icon("queued"))
                    time { (clock.when(started + ms)) }
                    b { "Time limit" }
                    p { "If it is still running then, it is stopped." }
                }
            }
            @for other in later(page) { (other_attempt(other, clock)) }
        }
    }
}

/// The end of this attempt, or its present state.
fn end(page: &RunPage, clock: &Clock) -> Markup {
    let (run, note) = (page.run, note(page.run));
    html! {
        li class=(look(run)) {
            (icon(look(run)))
            time { @if let Some(finished) = run.finished_at { (clock.exactly(finished)) } }
            b {
                (word(run.state))
                @match (run.started_at, run.finished_at) {
                    (Some(started), Some(finished)) => { " after " (span(finished.since(started))) }
                    (Some(started), None) if run.state == RunState::Running => { " for " (span(clock.now().since(started))) }
                    _ => {}
                }
            }
            @if let (RunState::Cancelled, Some(who)) = (run.state, who(page, "cancel_run")) { p { "By " bdi { (who) } } }
            @if !note.is_empty() { p { (prose(&note)) } }
            @if run.state == RunState::Queued || run.state.is_final() && run.state != RunState::Succeeded { p { a href={ "/ui/why?job=" (run.job_id) "&at=" (run.scheduled_at) } { "Why?" } } }
        }
    }
}

fn other_attempt(run: &Run, clock: &Clock) -> Markup {
    let note = note(run);
    html! {
        li class=(run.state.name()) {
            (icon(run.state.name()))
            time { @if let Some(at) = run.finished_at.or(run.started_at) { (clock.exactly(at)) } }
            b { (attempts::result(run)) }
            @if let (Some(started), Some(finished)) = (run.started_at, run.finished_at) {
                p { "After " (span(finished.since(started))) @if let Some(worker) = &run.worker_id { ", on " bdi { (worker) } } }
            }
            @if !note.is_empty() { p { (prose(&note)) } }
        }
    }
}
