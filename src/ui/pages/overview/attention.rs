//! “Needs attention”: the jobs in trouble.

use maud::{Markup, html};

use crate::pages::occurrences::result;
use crate::time::Clock;
use crate::widgets::{name, number, prose};
use chrono_flow_model::{Run, RunId, UnixMs, Verdict};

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
}

pub fn row(run: &Run, concern: &Concern, clock: &Clock) -> Markup {
    html! {
        tr {
            td { (result(concern.verdict.unwrap_or_else(|| Verdict::of_run(run)))) }
            td.say {
                (name(run.job_id, &run.job_name))
                p {
                    (prose(&concern.text)) @if concern.is_retried { " A repair has begun." } " "
                    span.muted {
                        "Due " (clock.with_day(run.scheduled_at)) " (" (clock.distance(run.scheduled_at)) ")."
                        @if let Some(since) = concern.since.filter(|_| concern.count > 1) {
                            " " (number(concern.count as i64)) " times are not done, since " (clock.when(since)) "."
                        }
                    }
                }
                @if let Some(line) = &concern.last_line {
                    @let start: String = line.chars().take(LINE_CHARS_SHOWN).collect();
                    p.last { span.hidden { "Last line of output: " } samp { bdi { (start) } @if start.len() < line.len() { "…" } } }
                }
            }
            td.end {
                @if let Some(id) = concern.culprit { a href={ "/ui/runs/" (id) } { @if concern.last_line.is_some() { "Show the output" } @else { "Show the run" } } }
            }
        }
    }
}
