//! The parts of a fan-out as a grid.

use maud::{Markup, html};

use crate::widgets::{icon, mark, number, plural, word};
use chrono_flow_model::runs::ending::{because, span};
use chrono_flow_model::runs::flow::is_failed_part;
use chrono_flow_model::{Part, Reason, Run, RunState};

use super::time_line::PENDING;

/// With more parts, a map shows all, and only this many of those without success get a cell.
const CELLS_MAX: usize = 200;

pub fn mark_of(state: Option<RunState>) -> &'static str {
    state.map_or("pending", RunState::name)
}

/// The number of steps or parts in each state.
pub fn counts(states: impl Iterator<Item = Option<RunState>> + Clone) -> Markup {
    html! {
        @for state in RunState::ALL.map(Some).into_iter().chain([None]) {
            @let count = states.clone().filter(|own| *own == state).count();
            @if count > 0 { (mark(mark_of(state), &format!("{} {}", number(count as i64), state.map_or("to come", word).to_lowercase()))) " " }
        }
    }
}

/// `run` stands for the whole fan-out.
pub fn grid(parts: &[Part], run: &Run, is_each_worker: bool) -> Markup {
    let mut cells: Vec<(usize, &Part)> = parts.iter().enumerate().collect();
    if parts.len() > CELLS_MAX {
        cells.retain(|(_, part)| !matches!(part.state, None | Some(RunState::Succeeded)) && part.reason != Some(Reason::Halted));
        let has_failed = |part: &Part| part.state.is_some_and(|state| is_failed_part(state, part.reason));
        cells.sort_by_key(|(_, part)| (!has_failed(part), part.started_at.is_none()));
    }
    html! {
        section.flow aria-labelledby="parts" {
            header {
                h2 #parts { (number(parts.len() as i64)) @if is_each_worker { " worker" } @else { " shard" } (plural(parts.len(), "", "s")) }
                (counts(parts.iter().map(|part| part.state)))
                a href={ "/ui/runs?job=" (run.job_id) "&since=" (run.scheduled_at) "&until=" (run.scheduled_at + 1) } { "List all parts" }
            }
            @if parts.len() > CELLS_MAX { (map(parts)) }
            ul.cells.named[is_each_worker] { @for (at, part) in cells.iter().take(CELLS_MAX) { (cell(*at, part, is_each_worker)) } }
            @if cells.len() > CELLS_MAX { p.muted { "The list has " (number((cells.len() - CELLS_MAX) as i64)) " more parts that have not succeeded." } }
        }
    }
}

fn cell(at: usize, part: &Part, is_each_worker: bool) -> Markup {
    let (class, worker) = (mark_of(part.state), part.worker_id.as_ref());
    let took = part.started_at.zip(part.finished_at).map(|(start, end)| span(end.since(start)));
    let words = html! {
        (part.state.map_or(PENDING, word))
        @if let Some(took) = &took { " after " (took) }
        @if let Some(worker) = worker { " on " (worker) }
        @if let Some(reason) = part.reason { ": " (because(reason)) }
    };
    html! {
        li class=(class) {
            a href=[part.run_id.map(|run| format!("/ui/runs/{run}"))] title=(words) {
                (icon(class))
                @if let Some(worker) = worker.filter(|_| is_each_worker) {
                    bdi { (worker) }
                    span.muted {
                        @match part.reason {
                            Some(Reason::NoWorker) => "absent",
                            Some(reason @ (Reason::Drained | Reason::Halted | Reason::Missed)) => (reason.name()),
                            _ => (took.unwrap_or_default()),
                        }
                    }
                } @else { (at) }
                span.hidden { " " (part.state.map_or(PENDING, word)) }
            }
        }
    }
}

/// One path for each state. Neighbours in a row are one line, and its dashes are the parts.
fn map(parts: &[Part]) -> Markup {
    let columns = (3 * parts.len()).isqrt().next_multiple_of(100);
    let path = |state: Option<RunState>| {
        let mut path = String::new();
        for (y, row) in parts.chunks(columns).enumerate() {
            let mut x = 0;
            for same in row.chunk_by(|one, next| one.state == next.state) {
                path.extend((same[0].state == state).then(|| format!("M{x} {y}h{}", same.len())));
                x += same.len();
            }
        }
        Some((state, path)).filter(|(_, path)| !path.is_empty())
    };
    html! {
        svg.map viewBox={ "0 -.5 " (columns) " " (parts.len().div_ceil(columns)) } role="img" aria-label={ "All parts, " (columns) " in each row" } {
            @for (state, path) in RunState::ALL.map(Some).into_iter().chain([None]).filter_map(path) { path class=(mark_of(state)) d=(path) {} }
        }
    }
}
