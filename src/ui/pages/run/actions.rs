//! The buttons of a run: one main action, and the others in a menu.

use maud::{Markup, html};

use crate::pages::backfills;
use crate::pages::occurrences::due;
use crate::pages::repair::{done_parts, needs_first_step};
use crate::time::Clock;
use crate::widgets::{button, icon, prose};
use chrono_flow_api::cautions::{Caution, changed_defaults};
use chrono_flow_api::resume::has_lost_parts;
use chrono_flow_model::{Flow, Job, Occurrence, OccurrenceResult, Only, Run, RunState, Trigger};

use super::page::RunPage;

/// The repair that does the work that is left, and as little else as possible.
#[derive(Clone, Copy, PartialEq)]
enum Main {
    Resume,
    /// The user must choose the first step or check lost work, or another flow counts by now.
    Choose,
    Repeat,
    Backfill,
}

fn main_repair(page: &RunPage) -> Option<Main> {
    let first = page.occurrences.first();
    let has_work_left = first.is_some_and(|it| it.result.is_undone() || it.result == OccurrenceResult::Unknown);
    match page.step().map(|(flow, ..)| flow) {
        Some(flow) if flow.is_resumable => {
            let counts = first.is_none_or(|it| it.flow_id == Some(flow.id));
            let has_lost_work = flow.steps.iter().any(|step| step.state == Some(RunState::Lost) || has_lost_parts(step));
            let needs_care = needs_first_step(flow) || has_lost_work || !Caution::all(flow, page.today, None).is_empty();
            Some(if counts && !needs_care { Main::Resume } else { Main::Choose })
        }
        _ if page.job.is_none() => None,
        Some(flow) if has_work_left && flow.steps.len() > 1 => Some(Main::Choose),
        _ if page.is_open_to_backfill => Some(Main::Backfill),
        _ => repairable(page).filter(|_| has_work_left).map(|_| Main::Repeat),
    }
}

/// The warnings for a resume from the step of this run.
fn cautions(page: &RunPage, flow: &Flow) -> Vec<String> {
    let from = Some(page.run.job_id);
    Caution::all(flow, page.today, from).into_iter().map(|it| it.text).chain(changed_defaults(flow, from)).collect()
}

/// The occurrence of the run, if it is one time, and all its flow has ended.
fn repairable<'a>(page: &RunPage<'a>) -> Option<&'a Occurrence> {
    let has_ended = page.occurrences.iter().all(|it| it.result != OccurrenceResult::Open);
    page.occurrence().filter(|_| has_ended && page.run.skipped_count.is_none())
}

pub fn actions(page: &RunPage, clock: &Clock) -> Markup {
    let run = page.run;
    let main = main_repair(page);
    let flow = page.step().map(|(flow, ..)| flow).filter(|flow| flow.steps.len() > 1);
    let link = |path: &str, label: &str| html! { a.button.primary data-needs="operator" href={ "/ui/runs/" (run.id) (path) } { (icon("run")) (label) } };
    // Such a run has no due time that a new one would miss.
    let is_again_main = main.is_none() && run.trigger == Trigger::Manual && run.flow.is_none();
    html! {
        div.actions {
            @if !run.state.is_final() { (button("cancel", "run", run.id, "", &html! { @if run.has_parts() { "Cancel all parts" } @else { "Cancel the run" } })) }
            @match main {
                Some(Main::Resume) => { (button("resume_flow", "run", run.id, "primary", &html! { (icon("run")) @if flow.is_some() { "Resume the flow" } @else { "Resume the fan-out" } })) }
                Some(Main::Choose) => { (link("/repair", "Repair the flow…")) }
                Some(Main::Repeat) => { (link("/repeat", "Repeat for this time…")) }
                Some(Main::Backfill) => { (backfills::offer(run.job_id, run.skipped_from.unwrap_or(run.scheduled_at), run.scheduled_at.plus_secs(1), Only::Missing)) }
                None => {}
            }
            @if let Some(job) = page.job {
                @if is_again_main { (again(run, job)) }
                @if !is_again_main || repairable(page).is_some() {
                    details.menu.others.again data-needs="operator" {
                        summary.button { "More" }
                        div {
                            @if let Some(flow) = flow.filter(|flow| flow.is_resumable) {
                                (done_parts(flow))
                                @for text in cautions(page, flow) { p { (icon("warning")) " " (prose(&text)) } }
                                (button("resume_from", "run", run.id, "", &html! { "Resume from this step" }))
                            }
                            (other_repairs(page, main, clock))
                            @if !is_again_main { (new_runs(page, job, clock)) }
                        }
                    }
                }
            }
        }
    }
}

fn other_repairs(page: &RunPage, main: Option<Main>, clock: &Clock) -> Markup {
    let run = page.run;
    let Some(own) = repairable(page) else { return html! {} };
    html! {
        @if main != Some(Main::Repeat) { a href={ "/ui/runs/" (run.id) "/repeat" } { "Repeat for " (due(own, clock)) "…" } }
        @if (own.verdict().has_work_left() || own.verdict().is_idle()) && own.step.is_none() && !run.is_part() { a href={ "/ui/runs/" (run.id) "/mark-done" } { "Mark as done…" } }
    }
}

fn new_runs(page: &RunPage, job: &Job, clock: &Clock) -> Markup {
    let run = page.run;
    html! {
        @if !run.is_backfill() {
            p.muted { "Run again for now. That does not do the work for " (clock.with_day(run.scheduled_at)) "." }
            (again(run, job))
        } @else if let Some(root) = page.step().map_or(Some(job.id), |(flow, ..)| flow.steps[0].job_id) {
            (backfills::offer(root, run.scheduled_at, run.scheduled_at.plus_secs(1), Only::All))
        }
    }
}

/// The buttons for a new manual run.
fn again(run: &Run, job: &Job) -> Markup {
    let step = run.flow.as_ref().filter(|place| place.steps > 1).map(|place| place.step);
    let label = match (job.spec.fan_out, step) {
        (None, None) => "Run the job again",
        (None, Some(_)) => "Run only this job again",
        (Some(_), None) => "Run all parts again",
        (Some(_), Some(_)) => "Run only this job again, all parts",
    };
    html! {
        @if step == Some(0) { (button("again_flow", "run", run.id, "", &html! { (icon("run")) "Run the flow again" })) }
        (button("again", "run", run.id, "", &html! { (icon("run")) (label) }))
        // A runner can't cancel a run that a slip of the finger has started.
        a.button data-needs="runner" data-unless="operator" href={ "/ui/jobs/" (job.id) "/run?from=" (run.id) } { "Start a new run…" }
        @if !job.spec.parameters.is_empty() {
            a.button data-needs="operator" href={ "/ui/jobs/" (job.id) "/run?from=" (run.id) } { "Run again with other parameters…" }
        }
    }
}
