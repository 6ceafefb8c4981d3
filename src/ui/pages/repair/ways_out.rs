//! Shows a doubt. The planner gives each way out as a command, and the page offers the link that does the same.

use maud::{Markup, html};

use crate::widgets::{icon, prose};
use chrono_flow_model::occurrences::advice::{Advice, Effect};
use chrono_flow_model::occurrences::doubt::Doubt;
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairJob, RepairState};
use chrono_flow_model::{JobFlow, JobId};

use super::address::address;

/// `job`, `flow` and `asked` are those of the page. A doubt that `force` has overridden needs no way out.
pub fn doubts(job: JobId, flow: &JobFlow, asked: &RepairJob, it: &OccurrenceRepair) -> Markup {
    let only_this = RepairJob { run: vec![it.run_id], from: asked.from.clone(), again: asked.again, ..RepairJob::default() };
    let link = |advice: &Advice| match &advice.effect {
        Effect::MarkDone { run, all_steps: false } => html! { a.button href={ "/ui/runs/" (run) "/mark-done" } { "Mark as done…" } },
        Effect::MarkDone { run, all_steps: true } => {
            html! { a.button href={ "/ui/runs/" (run) "/mark-done?all_steps=true" } { "Mark all steps as done…" } }
        }
        Effect::RepairFrom(step) => {
            let from = RepairJob { from: Some(step.clone()), ..only_this.clone() };
            html! { a.button href=(address(job, &from)) { span { "Repair from " bdi { (step) } "…" } } }
        }
        Effect::Again(step) => match job_named(flow, step) {
            Some(first) => html! { a.button href=(address(first, &only_this)) { span { "Run again from " bdi { (step) } "…" } } },
            None => html! { code { (advice.command) } },
        },
        Effect::Force => html! { a.button href=(address(job, &RepairJob { force: true, ..only_this.clone() })) { "Run anyway…" } },
        Effect::Other => html! { code { (advice.command) } },
    };
    html! {
        @for Doubt { text, ways_out, .. } in &it.doubts {
            div.notice.skipped {
                (icon("warning"))
                div {
                    p { b { (prose(text)) } }
                    @if it.state == RepairState::InDoubt {
                        @for advice in ways_out { p.actions { span { (prose(&advice.case)) ":" } (link(advice)) } }
                    }
                }
            }
        }
    }
}

fn job_named(flow: &JobFlow, name: &str) -> Option<JobId> {
    flow.steps.iter().find(|step| step.job_name.as_deref() == Some(name))?.job_id
}
