//! The buttons of a run: one main action, and the others in a menu.

use maud::{Markup, html};

use crate::pages::backfills;
use crate::pages::occurrences::due;
use crate::time::Clock;
use crate::widgets::{button, icon};
use chrono_flow_model::{Job, Occurrence, OccurrenceResult, Only, Run, Trigger};

use super::page::RunPage;

#[derive(Clone, Copy, PartialEq)]
enum Main {
    Repair,
    Backfill,
    NewRun,
}

fn main_action(page: &RunPage) -> Option<Main> {
    let run = page.run;
    let is_undone = match page.occurrences.first() {
        Some(root) => root.result.is_undone() || root.result == OccurrenceResult::Unknown,
        None => page.step().is_some_and(|(flow, ..)| flow.is_resumable),
    };
    // The flow of a deleted step can still be repaired.
    let has_job = page.job.is_some() || run.flow.as_ref().is_some_and(|place| place.step > 0);
    if is_undone && has_job {
        return Some(Main::Repair);
    }
    page.job?;
    if page.is_open_to_backfill {
        return Some(Main::Backfill);
    }
    // Such a run has no due time that a new one would miss.
    if run.trigger == Trigger::Manual && run.flow.is_none() { Some(Main::NewRun) } else { None }
}

/// The occurrence of the run, if it is one time, and all its flow has ended.
fn ended<'a>(page: &RunPage<'a>) -> Option<&'a Occurrence> {
    let has_ended = page.occurrences.iter().all(|it| it.result != OccurrenceResult::Open);
    page.occurrence().filter(|_| has_ended && page.run.skipped_count.is_none())
}

pub fn actions(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    let main = main_action(page);
    html! {
        div.actions {
            @if !run.state.is_final() { (button("cancel", "run", run.id, "", &html! { @if run.has_parts() { "Cancel all parts" } @else { "Cancel the run" } })) }
            @match main {
                Some(Main::Repair) => { a.button.primary data-needs="operator" href={ "/ui/runs/" (run.id) "/repair" } { (icon("run")) "Repair…" } }
                Some(Main::Backfill) => { (backfills::offer(run.job_id, run.skipped_from.unwrap_or(run.scheduled_at), run.scheduled_at.plus_secs(1), Only::Missing)) }
                Some(Main::NewRun) => { @if let Some(job) = page.job { (new_run_buttons(run, job)) } }
                None => {}
            }
            @if let Some(job) = page.job {
                // A runner can neither repair, nor cancel a run that a slip of the finger has started.
                @if run.trigger == Trigger::Manual {
                    a.button data-needs="runner" data-unless="operator" href={ "/ui/jobs/" (job.id) "/run?from=" (run.id) } { "Start a new run…" }
                }
                @if main != Some(Main::NewRun) || ended(page).is_some() {
                    details.menu.others.again data-needs="operator" {
                        summary.button { "More" }
                        div {
                            (for_this_time(page, main, clock))
                            @if main != Some(Main::NewRun) { (new_runs(page, job, clock)) }
                        }
                    }
                }
            }
        }
    }
}

fn for_this_time(page: &RunPage, main: Option<Main>, clock: &Clock) -> Markup {
    let run = page.run;
    let Some(own) = ended(page) else { return html! {} };
    let verdict = own.verdict();
    html! {
        @if main != Some(Main::Repair) {
            @if verdict.has_work_left() { a href={ "/ui/runs/" (run.id) "/repair" } { "Run for " (due(own, clock)) "…" } }
            @else { a href={ "/ui/runs/" (run.id) "/repair?again=true" } { "Run again for " (due(own, clock)) "…" } }
        }
        @if (verdict.has_work_left() || verdict.is_idle()) && own.step.is_none() && !run.is_part() { a href={ "/ui/runs/" (run.id) "/mark-done" } { "Mark as done…" } }
    }
}

fn new_runs(page: &RunPage, job: &Job, clock: &Clock) -> Markup {
    let run = page.run;
    html! {
        @if !run.is_backfill() {
            p.muted { "A new run gets the same parameters. It does not do the work for " (clock.with_day(run.scheduled_at)) "." }
            (new_run_buttons(run, job))
        } @else if let Some(root) = page.step().map_or(Some(job.id), |(flow, ..)| flow.steps[0].job_id) {
            (backfills::offer(root, run.scheduled_at, run.scheduled_at.plus_secs(1), Only::All))
        }
    }
}

/// The buttons for a new manual run.
fn new_run_buttons(run: &Run, job: &Job) -> Markup {
    let step = run.flow.as_ref().filter(|place| place.steps > 1).map(|place| place.step);
    let label = match (job.spec.fan_out, step) {
        (None, None) => "Run the job now",
        (None, Some(_)) => "Run only this job now",
        (Some(_), None) => "Run all parts now",
        (Some(_), Some(_)) => "Run only this job now, all parts",
    };
    html! {
        @if step == Some(0) { (button("again_flow", "run", run.id, "", &html! { (icon("run")) "Run the flow now" })) }
        (button("again", "run", run.id, "", &html! { (icon("run")) (label) }))
        @if !job.spec.parameters.is_empty() {
            a.button data-needs="operator" href={ "/ui/jobs/" (job.id) "/run?from=" (run.id) } { "Run now with other parameters…" }
        }
    }
}
