//! The deadlines of `notify.finish_by`, each beside the usual end of its work: those of today, and that of one job.

use maud::{Markup, html};

use crate::time::{Clock, rough};
use crate::widgets::{mark, name, prose};
use chrono_flow_model::{Deadline, DeadlineState};

/// The overview reads this many deadlines, and folds all but the first ones.
pub const READ_MAX: usize = 100;
const UNFOLDED_MAX: usize = 6;

/// The section of the overview. It is empty if no work is due for any deadline.
pub fn today(deadlines: &[Deadline], clock: &Clock) -> Markup {
    let mut due = Vec::from_iter(deadlines.iter().filter(|it| it.state != DeadlineState::NotDue));
    due.sort_by_key(|it| (it.state != DeadlineState::Overdue, it.state == DeadlineState::Met));
    let (first, others) = due.split_at(due.len().min(UNFOLDED_MAX));
    html! {
        div data-live="deadlines" {
            @if !due.is_empty() {
                h2 { "Today's deadlines " span { (due.len()) @if deadlines.len() >= READ_MAX { " or more" } } }
                (table(first, clock))
                @if !others.is_empty() { details #more-deadlines { summary { (others.len()) " more" } (table(others, clock)) } }
            }
        }
    }
}

fn table(deadlines: &[&Deadline], clock: &Clock) -> Markup {
    html! {
        table.rows.attention {
            thead.hidden { tr { th { "State" } th { "Job and deadline" } } }
            tbody {
                @for deadline in deadlines {
                    tr {
                        td { (state(deadline)) }
                        td.say { (name(deadline.job_id, &deadline.job_name)) " " (times(deadline, clock)) p.muted { (progress(deadline, clock)) } }
                    }
                }
            }
        }
    }
}

/// The values for the term "Deadline" on the page of a job.
pub fn of_job(deadline: &Deadline, clock: &Clock) -> Markup {
    html! {
        dd { (state(deadline)) " " (times(deadline, clock)) }
        dd.muted { (progress(deadline, clock)) }
        @if deadline.state == DeadlineState::Overdue { dd.muted { "A manual run doesn't count. If one did the work, mark this time as done." } }
    }
}

pub fn state(deadline: &Deadline) -> Markup {
    match deadline.state {
        DeadlineState::Pending => mark("queued", "Pending"),
        DeadlineState::Met => mark("succeeded", "Met"),
        DeadlineState::Overdue => mark("failed", "Overdue"),
        DeadlineState::Late => mark("skipped", "Late"),
        DeadlineState::NotDue => mark("intended", "Not due"),
    }
}

fn times(deadline: &Deadline, clock: &Clock) -> Markup {
    html! {
        span {
            "by " (deadline.finish_by)
            @if let Some(end) = deadline.usual_end { ", usually " (end) }
            @if deadline.time_zone != clock.zone_id() { " (" (deadline.time_zone) ")" }
        }
    }
}

fn progress(deadline: &Deadline, clock: &Clock) -> Markup {
    html! {
        @match (deadline.state, deadline.done_at) {
            (DeadlineState::Met, Some(done)) => { "Done " (rough(deadline.at.since(done))) " early." }
            (DeadlineState::Pending, _) if deadline.at > clock.now() => { (rough(deadline.at.since(clock.now()))) " left." }
            _ => { (prose(&deadline.text)) }
        }
    }
}
