//! Occurrences as marks, notices and rows, and in the counts of runs.

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{icon, key, mark, number, parameters, prose};
use chrono_flow_api::grid::folds;
use chrono_flow_model::fates::step_of;
use chrono_flow_model::occurrences::occurrence::redone_warning;
use chrono_flow_model::runs::ending::{note, span};
use chrono_flow_model::text::capital;
use chrono_flow_model::{Cause, Concern, Date, Fates, Occurrence, OccurrenceResult, Run, RunState, UnixMs, Verdict};

pub const ROWS_MAX: usize = 20;

/// The class and the icon of a result.
pub fn look(result: OccurrenceResult) -> &'static str {
    match result {
        OccurrenceResult::Open => "running",
        OccurrenceResult::Done => "succeeded",
        OccurrenceResult::Failed => "failed",
        OccurrenceResult::Incomplete | OccurrenceResult::Missed => "skipped",
        OccurrenceResult::Excused => "intended",
        OccurrenceResult::Unknown => "lost",
    }
}

pub fn look_of(verdict: Verdict) -> &'static str {
    if verdict.is_idle() { "intended" } else { look(verdict.result) }
}

pub fn word(verdict: Verdict) -> String {
    capital(match verdict.cause {
        Some(Cause::MarkedDone) => "marked as done",
        Some(Cause::NotNeeded) => "not needed",
        Some(Cause::Idle) => "idle",
        _ => verdict.result.name(),
    })
}

pub fn result(verdict: Verdict) -> Markup {
    mark(look_of(verdict), &word(verdict))
}

/// The state that stands for an occurrence among runs: in counts, charts and filters.
pub fn as_state(occurrence: &Occurrence) -> RunState {
    match occurrence.result {
        OccurrenceResult::Open => RunState::Running,
        OccurrenceResult::Done => RunState::Succeeded,
        OccurrenceResult::Incomplete if occurrence.verdict().concern() != Concern::Failure => RunState::Cancelled,
        OccurrenceResult::Failed | OccurrenceResult::Incomplete => RunState::Failed,
        OccurrenceResult::Missed | OccurrenceResult::Excused | OccurrenceResult::Unknown => RunState::Skipped,
    }
}

/// The counts know only the command of a root. This replaces its success by the result of its flow.
pub fn recount(counted: &mut [(i32, Fates)], flow: &Occurrence) {
    let Some((_, fates)) = counted.iter_mut().find(|(step, _)| *step == step_of(flow.due_at) && !flow.is_manual) else { return };
    if fates.succeeded > 0 {
        fates.succeeded -= 1;
        fates.count(as_state(flow), false, 1);
    } else {
        fates.recovered = (fates.recovered - 1).max(0);
    }
}

fn took(occurrence: &Occurrence) -> Option<String> {
    Some(span(occurrence.finished_at?.since(occurrence.started_at?)))
}

/// The due time by the reader's clock, and the day that the commands get, if that is another.
pub fn due(occurrence: &Occurrence, clock: &Clock) -> String {
    due_on(occurrence.due_at, occurrence.date, clock)
}

pub fn due_on(due_at: UnixMs, date: Option<Date>, clock: &Clock) -> String {
    let other = date.filter(|date| *date != clock.date(due_at));
    clock.with_day(due_at) + &other.map_or(String::new(), |date| format!(" (job's day {date})"))
}

/// The due time, and the duration of all the work.
pub fn day(occurrence: &Occurrence, clock: &Clock) -> Markup {
    html! { span.muted { time { (clock.with_day(occurrence.due_at)) } @if let Some(took) = took(occurrence) { " · " (took) } } }
}

/// `shown` is the run of the page, which needs no link.
pub fn notice(occurrence: &Occurrence, shown: Option<&Run>, clock: &Clock) -> Markup {
    let step = occurrence.step.as_ref().and_then(|step| step.run_id);
    let run = step.unwrap_or(occurrence.run_id);
    let is_in_flow = |run: &Run| run.job_id != occurrence.job_id && run.flow.as_ref().map(|place| place.id) == occurrence.flow_id;
    let verb = match occurrence.result {
        OccurrenceResult::Failed => " has ",
        OccurrenceResult::Missed => " was ",
        _ => " is ",
    };
    html! {
        div class={ "notice " (look_of(occurrence.verdict())) } data-result=(occurrence.result.name()) {
            (icon(look_of(occurrence.verdict())))
            p {
                b { "The work for " (due(occurrence, clock)) (verb) (occurrence.result.name()) }
                @if let Some(took) = took(occurrence) { ", after " (took) } ". "
                @if occurrence.step.is_some() || occurrence.may_be_repaired || occurrence.cause.is_some_and(|cause| cause != Cause::Failed) { (prose(&occurrence.text)) " " }
                @if occurrence.is_partial { "It ran without the other steps of its flow. " }
                @if shown.is_none_or(|shown| shown.id != run && (step.is_some() || !is_in_flow(shown))) {
                    a href={ "/ui/runs/" (run) } { @if step.is_some() { "Show that step" } @else { "Show the run that counts" } }
                }
            }
        }
        @if let Some(later) = occurrence.redone_by { div.notice.skipped { (icon("warning")) p { (prose(&redone_warning(later))) } } }
    }
}

/// `runs` add details, such as an exit code.
pub fn table(occurrences: &[Occurrence], runs: &[Run], clock: &Clock) -> Markup {
    html! {
        table.rows.occurrences {
            thead { tr { th { "Due, " (clock.zone_words()) } th { "Result" } th.num { "Took" } th.say { span.hidden { "Note" } } } }
            tbody {
                @for same in occurrences.chunk_by(folds).take(ROWS_MAX) {
                    @let it = &same[0];
                    @let run = runs.iter().find(|run| run.id == it.run_id && it.step.is_none() && it.cause != Some(Cause::NotNeeded));
                    @let note = run.filter(|run| run.skipped_count.is_none()).map(note).filter(|note| !note.is_empty());
                    tr {
                        td { a.name href={ "/ui/runs/" (it.run_id) } { time { (clock.with_day(it.due_at)) } } }
                        td {
                            (result(it.verdict()))
                            @if it.is_repaired { span.muted { " · repair" } } @else if it.is_manual && it.key.is_none() { span.muted { " · manual" } }
                        }
                        td.num { (took(it).unwrap_or_default()) }
                        td.say {
                            @if let [_, .., oldest] = same { (number(same.len() as i64)) " times since " (clock.when(oldest.due_at)) ". " }
                            @if let Some(first) = it.first_due_at { (number(it.count as i64)) " times since " (clock.when(first)) ". " }
                            @if let Some(date) = it.date.filter(|date| *date != clock.date(it.due_at)) { "For the day " (date.to_string()) ". " }
                            @if let Some(from) = it.moved_from { "Moved from " (clock.when(from)) ". " }
                            @if let Some(note) = note { (prose(&note)) " " } @else if it.cause.is_some() { (prose(&it.text)) " " }
                            (key(it.key.as_deref())) (parameters(&it.parameters))
                        }
                    }
                }
            }
        }
    }
}
