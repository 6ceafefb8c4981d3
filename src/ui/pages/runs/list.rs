//! A table of runs.

use maud::{Markup, html};

use crate::pages::backfills::runs_link;
use crate::time::Clock;
use crate::widgets::{name, plural, prose, result};
use chrono_flow_model::runs::ending::{note, released_at, span};
use chrono_flow_model::{Run, RunState, UnixMs, Values};

use super::attempts;

/// How much of a parameter a row shows.
const VALUE_CHARS_SHOWN: usize = 40;

/// A table of runs. Has a column for the job if `has_jobs` is true.
pub fn table(runs: &[Run], clock: &Clock, has_jobs: bool) -> Markup {
    with_retries(runs, &[], clock, has_jobs)
}

/// `retries` are later attempts that `runs` may lack.
pub fn with_retries(runs: &[Run], retries: &[Run], clock: &Clock, has_jobs: bool) -> Markup {
    let known: Vec<&Run> = runs.iter().chain(retries).filter(|run| run.retry_of.is_some()).collect();
    html! {
        table.rows {
            thead {
                tr {
                    th { "Due, " (clock.zone_words()) }
                    th { "Result" }
                    @if has_jobs { th { "Job" } }
                    th.num.wide { "Late by" }
                    th.num { "Took" }
                    th.wide { "Worker" }
                    th.say { span.hidden { "Note" } }
                }
            }
            tbody { @for run in runs { (row(run, attempts::later(run, known.iter().copied()).last(), clock, has_jobs)) } }
        }
    }
}

/// `last` is the last attempt after this one.
fn row(run: &Run, last: Option<&Run>, clock: &Clock, has_jobs: bool) -> Markup {
    let said =
        [origin(run, clock), place(run), parameters(&run.parameters), prose(&note(run)), last.map(attempts::result).unwrap_or_default()];
    let said: Vec<Markup> = said.into_iter().filter(|part| !part.0.is_empty()).collect();
    html! {
        tr.recovered[last.is_some_and(|last| last.state == RunState::Succeeded)] {
            td { a.name href={ "/ui/runs/" (run.id) } { time { (clock.when(run.scheduled_at)) } } }
            td { (result(run)) @if run.attempt > 1 { " " span.muted { "· attempt " (run.attempt) } } }
            @if has_jobs { td.full { (name(run.job_id, &run.job_name)) } }
            // Retries and backfills are late on purpose.
            td.num.wide { @if let (Some(started), None, false) = (run.started_at, run.retry_of, run.is_backfill()) { (span(started.since(turn(run)))) } }
            td.num {
                @match (run.started_at, run.finished_at) {
                    (Some(started), Some(finished)) => { (span(finished.since(started))) }
                    (Some(started), None) => { (span(clock.now().since(started))) " so far" }
                    _ => {}
                }
            }
            td.wide { @if let Some(worker) = &run.worker_id { bdi { (worker) } } }
            td.say { @for (index, part) in said.iter().enumerate() { @if index > 0 { " · " } (part) } }
        }
    }
}

fn origin(run: &Run, clock: &Clock) -> Markup {
    html! {
        @if let Some(id) = run.backfill_id { a href=(runs_link(id)) { "backfill" } @if run.moved_from.is_some() { " · " } }
        @if let Some(from) = run.moved_from { "moved from " (clock.when(from)) }
    }
}

/// The instant from which a run is late. A step or a part first waits for its turn.
pub fn turn(run: &Run) -> UnixMs {
    released_at(run).map_or(run.scheduled_at, |at| at.max(run.scheduled_at))
}

/// Tells a fan-out from its parts. Empty for other runs.
pub fn place(run: &Run) -> Markup {
    html! {
        @match run.flow.as_ref().map(|place| (place.part, &place.worker, place.parts)) {
            Some((Some(_), Some(worker), _)) => { "part for " bdi { (worker) } }
            Some((Some(shard), ..)) => { "shard " (shard) }
            Some((.., Some(parts))) if run.error.is_none() => { (parts) (plural(parts, " part", " parts")) }
            _ => {}
        }
    }
}

/// The page of the run has the whole values, and the empty ones.
pub fn parameters(values: &Values) -> Markup {
    html! {
        @for (index, (name, value)) in values.iter().filter(|(_, value)| !value.is_empty()).enumerate() {
            @let start: String = value.chars().take(VALUE_CHARS_SHOWN).collect();
            @if index > 0 { " " }
            code.parameters { (name) "=" bdi { (start) } @if start.len() < value.len() { "…" } }
        }
    }
}

/// A time in a sentence: `today, 14:32:07` or `Wed 16 Sep, 14:32`.
pub fn moment(at: UnixMs, clock: &Clock) -> Markup {
    html! { time { @if (clock.day(0)..clock.day(-1)).contains(&at) { "today, " } (clock.when(at)) } }
}
