//! “Needs attention”: the work that is not done.

use maud::{Markup, html};

use crate::pages::occurrences::result;
use crate::time::Clock;
use crate::widgets::{name, number, prose};
use chrono_flow_model::{Deadline, Occurrence, Run, RunId, UnixMs, Verdict};

const LINE_CHARS_SHOWN: usize = 200;

/// The trouble of one job.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Concern {
    /// That of its newest occurrence with work left, and the same in words.
    pub verdict: Option<Verdict>,
    pub text: String,
    /// The number of due times that are not done, and the first of them.
    pub count: u64,
    pub since: Option<UnixMs>,
    /// A repair of that occurrence is open.
    pub is_retried: bool,
    /// The run with the cause, if the history has it, and the reader may see it.
    pub culprit: Option<RunId>,
    pub last_line: Option<String>,
    pub may_repair: bool,
}

pub fn row(run: &Run, concern: &Concern, clock: &Clock) -> Markup {
    html! {
        tr {
            td { (result(concern.verdict.unwrap_or_else(|| Verdict::of_run(run)))) }
            td.say {
                (name(run.job_id, &run.job_name)) " " (due(run.scheduled_at, clock))
                p {
                    (prose(&concern.text)) @if concern.is_retried { " A repair has begun." }
                    @if let Some(since) = concern.since.filter(|_| concern.count > 1) {
                        " " a href={ "/ui/jobs/" (run.job_id) } { (number(concern.count as i64)) " times are not done, since " (clock.when(since)) } "."
                    }
                }
                @if let Some(line) = &concern.last_line {
                    @let start: String = line.chars().take(LINE_CHARS_SHOWN).collect();
                    p.last { span.hidden { "Last line of output: " } samp { bdi { (start) } @if start.len() < line.len() { "…" } } }
                }
            }
            td.end {
                @if let Some(id) = concern.culprit { a href={ "/ui/runs/" (id) } { @if concern.last_line.is_some() { "Show the output" } @else { "Show the run" } } }
                @if let Some(id) = concern.culprit.filter(|_| concern.may_repair && !concern.is_retried) { (repair(id, &run.job_name)) }
            }
        }
    }
}

pub fn overdue_row(deadline: &Deadline) -> Markup {
    html! {
        tr {
            td { (super::deadlines::state(deadline)) }
            td.say { (name(deadline.job_id, &deadline.job_name)) p { (prose(&deadline.text)) } }
            td.end { a href={ "/ui/jobs/" (deadline.job_id) } { "Show the job" } }
        }
    }
}

pub fn earlier_row(work: &Occurrence, clock: &Clock) -> Markup {
    let culprit = work.step.as_ref().and_then(|step| step.run_id).unwrap_or(work.run_id);
    html! {
        tr data-key=(work.run_id) {
            td { (result(work.verdict())) }
            td.say { (name(work.job_id, &work.job_name)) " " (due(work.due_at, clock)) p { (prose(&work.text)) } }
            td.end { a href={ "/ui/runs/" (culprit) } { "Show the run" } (repair(culprit, &work.job_name)) }
        }
    }
}

fn due(at: UnixMs, clock: &Clock) -> Markup {
    html! { span.muted { "Due " (clock.with_day(at)) " (" (clock.distance(at)) ")" } }
}

fn repair(run: RunId, job: &str) -> Markup {
    html! { a.button data-needs="operator" href={ "/ui/runs/" (run) "/repair" } { "Repair…" span.hidden { " " (job) } } }
}
