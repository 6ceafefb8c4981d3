//! The page that offers the repair that fits an occurrence: a resume, a choice of the first step, or a repeat.

use maud::{Markup, html};

use crate::pages::flow::is_final;
use crate::pages::occurrences::result;
use crate::time::Clock;
use crate::widgets::{button, icon, listed, plural, prose};
use chrono_flow_api::cautions::{Caution, changed_defaults};
use chrono_flow_api::resume::{half_done, has_lost_parts, parts_done};
use chrono_flow_model::{Cause, Flow, Occurrence, OccurrenceResult, Reason, Run, Step, Verdict};

use super::forms::{RepairPage, doubts};

/// Whether a plain resume would keep work that a step may have undone, or that no longer fits.
pub fn needs_first_step(flow: &Flow) -> bool {
    let has_cautions = !Caution::of_results(flow, None).is_empty() || changed_defaults(flow, None).is_some();
    has_cautions || !final_steps_run(flow).is_empty() || flow.rolled_back_fan_out().is_some()
}

/// Names the work that a repair from a chosen step can do twice.
pub fn done_parts(flow: &Flow) -> Markup {
    html! {
        @for (step, done) in flow.steps.iter().filter_map(|step| Some((step, parts_done(step)?))) {
            p.muted { "If you begin with " bdi { (name_of(step)) } " or earlier, its parts that have succeeded (" (done) ") run again." }
        }
    }
}

fn lost_parts(flow: &Flow) -> Markup {
    html! {
        @for step in flow.steps.iter().filter(|step| has_lost_parts(step)) {
            div.notice.skipped {
                (icon("warning"))
                p { "Parts of " b { bdi { (name_of(step)) } } " were lost, and may be done. Every repair runs them again, so check them first." }
            }
        }
    }
}

fn cautions(page: &RepairPage, flow: &Flow) -> Markup {
    // If the user chooses the first step, any step can run.
    let from = flow.steps.first().and_then(|root| root.job_id).filter(|_| needs_first_step(flow));
    html! {
        @if let Some(text) = changed_defaults(flow, from) { div.notice.skipped { (icon("warning")) p { (prose(&text)) } } }
        @for caution in Caution::all(flow, page.flow, None) {
            div.notice.skipped {
                (icon("warning"))
                p { (prose(&caution.text)) @if let Some(step) = caution.start { " To avoid that, begin with " b { bdi { (step) } } "." } }
            }
        }
        @if !Caution::of_edges(flow, page.flow, None).is_empty() {
            p { "For today's edges, " a href={ "/ui/runs/" (page.run.id) "/repeat" } { "repeat the whole flow" } "." }
        }
    }
}

fn name_of(step: &Step) -> &str {
    step.job_name.as_deref().unwrap_or("a hidden step")
}

fn final_steps_run(flow: &Flow) -> Vec<String> {
    let has_run = |step: &Step| match &step.run {
        Some(run) => Verdict::of_run(run).result.has_run(),
        None => step.state.is_some_and(|state| Verdict::of_try(state, None, false).result.has_run()),
    };
    let steps = flow.steps.iter().filter(|step| is_final(&step.after) && has_run(step));
    steps.map(|step| name_of(step).to_owned()).collect()
}

/// `flow` is the one that counts.
pub fn choice(page: &RepairPage, flow: Option<&Flow>, clock: &Clock) -> Markup {
    let run = page.run.id;
    let is_open = page.occurrences.iter().any(|it| it.result == OccurrenceResult::Open);
    let content = match page.occurrences.first() {
        _ if is_open => html! { p { "A repair can begin when this work has ended." } },
        Some(first) if first.verdict().has_work_left() => {
            let culprit = first.step.as_ref().map_or(Some(first.run_id), |step| step.run_id);
            html! {
                (doubts(first))
                @if let Some(flow) = flow { (lost_parts(flow)) (cautions(page, flow)) } @else { (page.warning_of_new_parent()) }
                (main_repair(page, first, flow))
                @if let Some(culprit) = culprit { p { "If somebody did the work by hand, " a href={ "/ui/runs/" (culprit) "/mark-done" } { "mark it as done" } "." } }
            }
        }
        _ => html! { p { "There is nothing to repair. You can " a href={ "/ui/runs/" (run) "/repeat" } { "repeat it" } " anyway." } },
    };
    page.around("Repair", &content, clock)
}

fn main_repair(page: &RepairPage, first: &Occurrence, flow: Option<&Flow>) -> Markup {
    let finals = flow.map(final_steps_run).unwrap_or_default();
    match flow {
        Some(flow) if flow.is_resumable && !needs_first_step(flow) => {
            let left = Vec::from_iter(starts(flow).filter(|run| own_verdict(page, run).has_work_left()).map(|run| run.job_name.clone()));
            html! {
                p {
                    "A resume runs only the work that is left, for the same due time."
                    @if !left.is_empty() { " It begins with " b { bdi { (listed(left.into_iter())) } } "." }
                }
                (button("resume_flow", "run", first.run_id, "primary", &html! { (icon("run")) "Resume the " @if flow.steps.len() > 1 { "flow" } @else { "fan-out" } }))
            }
        }
        Some(flow) if flow.steps.len() > 1 && first.cause != Some(Cause::NoRecord) => html! {
            @if !finals.is_empty() {
                p {
                    (plural(finals.len(), "The final step ", "The final steps ")) b { bdi { (listed(finals.iter().cloned())) } }
                    " ran, and may have undone earlier steps. Begin with the first step whose work is gone."
                }
            }
            @if let Some(step) = flow.rolled_back_fan_out() {
                p {
                    "A step with " code { "on: failure" } " ran, and may have undone the parts of "
                    b { bdi { (name_of(step)) } } " that have succeeded. Begin with that step to run all parts again."
                }
            }
            (first_step(page, flow))
            (rest(first, flow))
        },
        _ => html! {
            p { "All its work runs for the same due time, with the same parameters, and with the current version of each job." }
            (page.button("repeat", first.run_id, "primary", &html! { (icon("run")) "Run it for this time" }))
            @if let Some(flow) = flow { (rest(first, flow)) }
        },
    }
}

/// Offers to keep the parts that have succeeded, or the old defaults.
fn rest(first: &Occurrence, flow: &Flow) -> Markup {
    let has_old_defaults = changed_defaults(flow, None).is_some();
    html! {
        @if first.result != OccurrenceResult::Unknown && (half_done(flow).is_some() || has_old_defaults) {
            @if let Some(step) = half_done(flow) {
                p { "Some parts of " b { bdi { (name_of(step)) } } " have succeeded. If their work is still there, keep it." }
            }
            @if has_old_defaults { p { "To keep the old defaults, run only what is left." } }
            (button("repeat_rest", "run", first.run_id, "", &html! { (icon("run")) "Run only what is left" }))
        }
    }
}

/// The runs of the steps from which a repair can begin.
fn starts(flow: &Flow) -> impl Iterator<Item = &Run> {
    let has_failed = |step: &Step| step.state.is_some_and(|state| state.is_failure());
    let steps = flow.steps.iter().filter(move |step| !is_final(&step.after) || has_failed(step));
    steps.filter_map(|step| step.run.as_ref()).filter(|run| run.reason != Some(Reason::Upstream))
}

/// The verdict on a step, without the steps after it.
fn own_verdict(page: &RepairPage, run: &Run) -> Verdict {
    let step = page.occurrences.iter().flat_map(|it| &it.steps).find(|step| step.job_id == run.job_id);
    step.map_or_else(|| Verdict::of_run(run), |step| step.verdict())
}

fn first_step(page: &RepairPage, flow: &Flow) -> Markup {
    let (action, verb) = if flow.is_resumable { ("resume_from", "Resume") } else { ("repeat_from", "Repeat") };
    html! {
        form method="post" action="/ui/do" {
            (page.seen())
            fieldset.first-step {
                legend { "Begin with" }
                p.muted { "This step runs again, and all after it." @if flow.is_resumable { " So does all other work that is left." } }
                (done_parts(flow))
                @for run in starts(flow) {
                    label { input type="radio" name="run" value=(run.id) required; bdi { (run.job_name) } (result(own_verdict(page, run))) }
                }
            }
            button.primary name="do" value=(action) { (icon("run")) (verb) " from this step" }
        }
    }
}
