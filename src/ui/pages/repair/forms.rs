//! The forms that repeat an occurrence, or mark it as done.

use maud::{Markup, html};

use crate::pages::flow::is_final;
use crate::pages::occurrences::{due, notice};
use crate::time::Clock;
use crate::widgets::{icon, input, listed, prose};
use chrono_flow_api::cautions::new_parent;
use chrono_flow_api::resume::lost_steps_warning;
use chrono_flow_model::{Cause, JobFlow, JobStep, Occurrence, OccurrenceResult, Run, RunId};

pub struct RepairPage<'a> {
    pub run: &'a Run,
    /// Those of the root and its steps that the reader may see.
    pub occurrences: &'a [Occurrence],
    /// The flow as it is now. Empty if the run was started without other steps.
    pub flow: &'a JobFlow,
}

impl RepairPage<'_> {
    /// Tells the server which result the reader has seen.
    pub(super) fn seen(&self) -> Markup {
        html! { @if let Some(first) = self.occurrences.first() { input type="hidden" name="seen" value=(version(first)); } }
    }

    pub(super) fn button(&self, action: &str, run: RunId, class: &str, content: &Markup) -> Markup {
        html! {
            form method="post" action="/ui/do" {
                input type="hidden" name="run" value=(run);
                (self.seen())
                button name="do" value=(action) class=(class) { (content) }
            }
        }
    }

    /// All steps after that of the run.
    fn later_steps(&self) -> Vec<&JobStep> {
        let mut reached = Vec::new();
        let mut later = Vec::new();
        for step in &self.flow.steps {
            let follows = step.after.iter().any(|edge| reached.get(edge.step as usize) == Some(&true));
            reached.push(follows || step.job_id == Some(self.run.job_id));
            later.extend(follows.then_some(step));
        }
        later
    }

    /// A repair from the middle builds on the work of earlier steps.
    fn warning_of_final_steps(&self) -> Markup {
        let has_run = |step: &&JobStep| self.occurrences.iter().any(|it| Some(it.job_id) == step.job_id && it.result.has_run());
        let steps = self.flow.steps.iter().filter(|step| is_final(&step.after)).filter(has_run);
        let steps = Vec::from_iter(steps);
        html! {
            @if !steps.is_empty() {
                div.notice.skipped { (icon("warning")) (named("These final steps have run, and may have undone earlier steps", steps)) }
            }
        }
    }

    pub(super) fn warning_of_new_parent(&self) -> Markup {
        html! { @if let Some(text) = new_parent(self.run, self.flow) { div.notice.skipped { (icon("warning")) p { (prose(&text)) } } } }
    }

    fn was_needed(&self, step: &JobStep) -> bool {
        !self.occurrences.iter().any(|it| Some(it.job_id) == step.job_id && it.cause == Some(Cause::NotNeeded))
    }

    pub(super) fn around(&self, title: &str, content: &Markup, clock: &Clock) -> Markup {
        // A repair runs a paused root.
        let paused = self.flow.steps.iter().filter(|step| step.is_paused && !step.after.is_empty()).collect();
        html! {
            main #main.start {
                nav.crumbs aria-label="Folder" { a href={ "/ui/jobs/" (self.run.job_id) } { bdi { (self.run.job_name) } } " /" }
                h1 { (title) " for " (self.occurrences.first().map_or_else(|| clock.with_day(self.run.scheduled_at), |it| due(it, clock))) }
                @if let Some(first) = self.occurrences.first() { (notice(first, None, clock)) }
                (named("These steps are paused, and will not run", paused))
                (content)
                (named("Final steps get a new turn at the end", self.flow.steps.iter().filter(|step| is_final(&step.after)).collect()))
                p { a href={ "/ui/runs/" (self.run.id) } { "Back to the run" } }
            }
        }
    }
}

/// It changes with each repair.
pub fn version(occurrence: &Occurrence) -> String {
    format!("{}.{}", occurrence.run_id, occurrence.finished_at.map_or(0, |at| at.0))
}

/// Warns of work that does not show as done, but may be.
pub(super) fn doubts(root: &Occurrence) -> Markup {
    let unknown = (root.result == OccurrenceResult::Unknown).then(|| "This work may be done. Check it before it runs again.".to_owned());
    html! { @for text in unknown.into_iter().chain(lost_steps_warning(root)) { div.notice.skipped { (icon("warning")) p { (prose(&text)) } } } }
}

fn named(words: &str, steps: Vec<&JobStep>) -> Markup {
    let names = listed(steps.iter().map(|step| step.job_name.as_deref().unwrap_or("a hidden step").to_owned()));
    html! { @if !steps.is_empty() { p { (words) ": " b { bdi { (names) } } "." } } }
}

pub fn repeat(page: &RepairPage, clock: &Clock) -> Markup {
    let place = page.run.flow.as_ref().filter(|place| place.steps > 1);
    let is_step = place.is_some_and(|place| place.step > 0);
    let later = page.later_steps();
    let stale = later.iter().copied().filter(|step| page.was_needed(step) && !is_final(&step.after)).collect();
    let has_values = |step: &&JobStep| page.occurrences.iter().any(|it| Some(it.job_id) == step.job_id && !it.parameters.is_empty());
    let with_values = later.iter().copied().filter(has_values).collect();
    let choice = |action, class, label: &str| page.button(action, page.run.id, class, &html! { (label) });
    let content = html! {
        @if let Some(root) = page.occurrences.first() { (doubts(root)) }
        (page.warning_of_new_parent())
        p { "The work runs again with the same due time and parameters, also where it has succeeded. It uses the current version of each job." }
        @if is_step { (page.warning_of_final_steps()) }
        div.actions {
            @if is_step { (choice("repeat_from", "primary", "Repeat from this step")) }
            (choice("repeat", if is_step { "" } else { "primary" }, if page.flow.steps.len() > 1 { "Repeat the whole flow" } else { "Repeat" }))
            @if place.is_some() && !later.is_empty() { (choice("repeat_only", "", "Repeat only this step")) }
        }
        @if is_step { (named("If you repeat from this step, these can get an old value that no step writes anew", with_values)) }
        @if is_step { p.muted { "A parameter that you have added since can get its default, unless the step that writes it runs again." } }
        @if place.is_some() { (named("If you repeat only this step, these keep their old results, and are stale", stale)) }
    };
    page.around("Repeat", &content, clock)
}

pub fn mark_done(page: &RepairPage, clock: &Clock) -> Markup {
    let has_later_steps = !page.later_steps().is_empty();
    let content = html! {
        p {
            "This records that somebody did the work of " b { bdi { (page.run.job_name) } } " by hand. Its command does not run."
            @if has_later_steps { " The steps that wait for its success then start." }
        }
        (page.warning_of_final_steps())
        form.fields method="post" action="/ui/do" {
            input type="hidden" name="run" value=(page.run.id);
            (input("reason", "Reason", "", "Say how the work was done. The history shows it with your name."))
            @if has_later_steps {
                div.field {
                    label { "Values for later steps" textarea.mono name="values" rows="3" aria-describedby="values-hint" spellcheck="false" {} }
                    small #values-hint { "One " code { "NAME=value" } " on each line, as the command would have written them. A parameter without a value gets its default." }
                }
            }
            p.actions { button.primary name="do" value="mark_done" { "Mark as done" } }
        }
    };
    page.around("Mark as done", &content, clock)
}
