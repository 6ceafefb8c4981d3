//! Shows a doubt. The planner gives each way out as a command, and the page offers the link that does the same.

use maud::{Markup, html};

use crate::widgets::{icon, prose};
use chrono_flow_model::occurrences::advice::Advice;
use chrono_flow_model::occurrences::doubt::Doubt;
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairJob, RepairState};
use chrono_flow_model::text::shell::{flag, operand};
use chrono_flow_model::{JobFlow, JobId, RunId};

use super::address::address;

enum WayOut<'a> {
    MarkDone(RunId),
    RepairFrom(&'a str),
    AgainFrom(JobId, &'a str),
    Force,
}

impl<'a> WayOut<'a> {
    /// None if no page does what the command does.
    fn of(advice: &Advice, flow: &'a JobFlow) -> Option<WayOut<'a>> {
        let mut runs = advice.command.split(' ').filter_map(|word| word.parse().ok()).map(RunId);
        if let Some(run) = runs.find(|run| Advice::mark_done(*run).command == advice.command) {
            return Some(WayOut::MarkDone(run));
        }
        let padded = format!("{} ", advice.command);
        let has = |option: &str| padded.contains(&format!(" {option} "));
        if has("--force") {
            return Some(WayOut::Force);
        }
        for step in &flow.steps {
            let (Some(job), Some(name)) = (step.job_id, &step.job_name) else { continue };
            if has(&flag("--from", name)) {
                return Some(WayOut::RepairFrom(name));
            }
            if has("--again") && has(&format!("repair {}", operand(name))) {
                return Some(WayOut::AgainFrom(job, name));
            }
        }
        None
    }
}

/// `job`, `flow` and `asked` are those of the page. A doubt that `force` has overridden needs no way out.
pub fn doubts(job: JobId, flow: &JobFlow, asked: &RepairJob, it: &OccurrenceRepair) -> Markup {
    let only_this = RepairJob { run: vec![it.run_id], from: asked.from.clone(), again: asked.again, ..RepairJob::default() };
    let link = |advice: &Advice| match WayOut::of(advice, flow) {
        Some(WayOut::MarkDone(run)) => html! { a.button href={ "/ui/runs/" (run) "/mark-done" } { "Mark as done…" } },
        Some(WayOut::RepairFrom(step)) => {
            let from = RepairJob { from: Some(step.to_owned()), ..only_this.clone() };
            html! { a.button href=(address(job, &from)) { span { "Repair from " bdi { (step) } "…" } } }
        }
        Some(WayOut::AgainFrom(first, step)) => {
            html! { a.button href=(address(first, &only_this)) { span { "Run again from " bdi { (step) } "…" } } }
        }
        Some(WayOut::Force) => html! { a.button href=(address(job, &RepairJob { force: true, ..only_this.clone() })) { "Run anyway…" } },
        None => html! { code { (advice.command) } },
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
