//! The buttons of a job. The main one starts it, or repairs it while its newest due time is not done.

use maud::{Markup, html};

use crate::widgets::{button, icon};
use chrono_flow_model::{Job, Occurrence};

use super::ties::{Ties, has_later_steps, is_root};

pub struct Start {
    pub label: &'static str,
    pub is_flow: bool,
}

/// The main way to start a job, and the other one if it has later steps.
pub fn starts(is_root: bool) -> [Start; 2] {
    match is_root {
        true => [Start { label: "Run the flow", is_flow: true }, Start { label: "Run only this job", is_flow: false }],
        false => [Start { label: "Run now", is_flow: false }, Start { label: "Run with later steps", is_flow: true }],
    }
}

/// `undone` is the newest due time, if it is not done.
pub fn actions(job: &Job, ties: &Ties, undone: Option<&Occurrence>) -> Markup {
    let [main, other] = starts(is_root(&ties.flow, job));
    let (main, other) = if main.is_flow && ties.is_flow_forbidden { (other, main) } else { (main, other) };
    let action = |start: &Start| if start.is_flow { "run_flow" } else { "run" };
    // The form asks for values, and says that a new run is no repair.
    let needs_form = !job.spec.parameters.is_empty() || undone.is_some();
    html! {
        div.actions data-live="actions" {
            @if let Some(it) = undone { a.button.primary data-needs="operator" href={ "/ui/runs/" (it.run_id) "/repair" } { (icon("run")) "Repair…" } }
            @if needs_form {
                a.button.primary[undone.is_none()] data-needs="runner" href={ "/ui/jobs/" (job.id) "/run" } { @if undone.is_none() { (icon("run")) } (main.label) "…" }
            } @else {
                (button(action(&main), "job", job.id, "primary", &html! { (icon("run")) (main.label) }))
            }
            @if job.spec.is_enabled { (button("pause", "job", job.id, "", &html! { (icon("paused")) "Pause" })) }
            @else { (button("resume", "job", job.id, "", &html! { "Resume" })) }
            a.button data-needs="editor" href={ "/ui/jobs/" (job.id) "/edit" } { "Edit" }
            details.menu.others {
                summary.button { "More" }
                div {
                    @if has_later_steps(&ties.flow, job.id) && !ties.is_flow_forbidden && !needs_form { (button(action(&other), "job", job.id, "", &html! { (other.label) })) }
                    a data-needs="operator" href={ "/ui/jobs/" (job.id) "/repair?all=true" } { "Repair all that is not done…" }
                    @if job.spec.schedule.is_some() || job.spec.at.is_some() { a data-needs="viewer" href={ "/ui/jobs/" (job.id) "/backfill" } { "Backfill…" } }
                    a data-needs="editor" href={ "/ui/new?copy=" (job.id) } { "Copy…" }
                    a data-needs="editor" href={ "/ui/export?job=" (job.id) } { "Export" }
                    a href={ "/ui/why?job=" (job.id) } { "Why didn’t it run?" }
                    a.delete data-needs="editor" href={ "/ui/jobs/" (job.id) "/delete" } { "Delete…" }
                }
            }
        }
    }
}
