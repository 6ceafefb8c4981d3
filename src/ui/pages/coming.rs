//! The next runs of a job, among those that are skipped or move.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{mark, number, prose};
use chrono_flow_model::{JobId, UnixMs};

/// A list has this many skips and moves by the calendar.
const EXCEPTIONS_SHOWN: usize = 10;

/// Runs that don't happen at the time of their schedule.
#[derive(Clone)]
pub struct Exception {
    pub at: UnixMs,
    pub count: u64,
    pub is_moved: bool,
    /// Somebody has asked for the skip, and can take it back.
    pub is_requested: bool,
    pub cause: String,
}

/// With a job, it has the buttons that skip a run and undo that.
pub fn list(next: &[UnixMs], exceptions: &[Exception], job: Option<JobId>, clock: &Clock) -> Markup {
    let (requested, others): (Vec<_>, Vec<_>) = exceptions.iter().partition(|it| it.is_requested);
    let shown = others.iter().take(EXCEPTIONS_SHOWN).chain(&requested);
    let mut rows: Vec<_> = next.iter().map(|at| (*at, None)).chain(shown.map(|it| (it.at, Some(it)))).collect();
    rows.sort_by_key(|(at, _)| *at);
    html! {
        ol.coming.next[job.is_none()] {
            @for (at, exception) in rows {
                li.muted[exception.is_some()] data-key=(at) {
                    time { (clock.with_seconds(at)) }
                    @if let Some(it) = exception {
                        @if it.is_moved { (mark("arrow", "Moves")) } @else { (mark("intended", "Skipped")) }
                        p { @if it.count > 1 { (number(it.count as i64)) " runs: " } bdi { (prose(&it.cause)) } }
                    } @else {
                        span.muted { (clock.distance(at)) }
                    }
                    @if let Some(job) = job.filter(|_| exception.is_none_or(|it| it.is_requested)) {
                        @let (action, word) = if exception.is_some() { ("undo_skip", "Undo") } else { ("skip", "Skip") };
                        form method="post" action="/ui/do" {
                            input type="hidden" name="job" value=(job);
                            input type="hidden" name="at" value=(at);
                            button name="do" value=(action) { (word) span.hidden { " " (clock.when(at)) } }
                        }
                    }
                }
            }
        }
        @if let Some(first) = others.get(EXCEPTIONS_SHOWN) { p.muted { "Skips and moves from " (clock.when(first.at)) " on are not listed." } }
    }
}

/// For the page of a job. A refresh leaves it open or folded.
pub fn fold(next: &[UnixMs], exceptions: &[Exception], job: JobId, clock: &Clock) -> Markup {
    html! {
        @if !next.is_empty() || !exceptions.is_empty() {
            details.fold #coming open[exceptions.iter().any(|it| it.is_requested)] {
                summary {
                    "Coming runs "
                    span data-live="exceptions" {
                        @for (is_moved, word) in [(true, " moved. "), (false, " skipped. ")] {
                            @let count: u64 = exceptions.iter().filter(|it| it.is_moved == is_moved).map(|it| it.count).sum();
                            @if count > 0 { (number(count as i64)) (word) }
                        }
                        span data-needs="operator" { "Skip one…" }
                    }
                }
                div data-live="coming" { (list(next, exceptions, Some(job), clock)) }
            }
        }
    }
}
