//! The steps of a flow on one axis of time: each waits, and then runs.

use maud::{Markup, html};

use crate::widgets::{mark, name_at, prose, word};
use chrono_flow_model::runs::ending::{note, span};
use chrono_flow_model::{Flow, RunState, Step, UnixMs};

use super::picture::{HIDDEN, Node, role};

pub const PENDING: &str = "Not its turn yet";
pub const IDLE: &str = "Idle";
pub const NOT_NEEDED: &str = "Not needed";

/// The instants at which the turn of a step came, at which it started, and at which it ended. The present stands for those to come.
pub fn times(step: &Step, now: UnixMs) -> Option<[i64; 3]> {
    let run = step.run.as_ref()?;
    let end = run.finished_at.or((!run.state.is_final()).then_some(now))?;
    // The instants come from the clocks of several machines, and a root is released ahead of its time.
    let start = run.started_at.unwrap_or(end).min(end);
    Some([run.flow.as_ref()?.released_at.max(run.scheduled_at).min(start).0, start.0, end.0])
}

/// The times of each step since the beginning of the flow. The pause before a resume is left out, because it may last for days.
fn bars(flow: &Flow, now: UnixMs) -> Vec<Option<[i64; 3]>> {
    let of = |(at, step): (usize, &Step)| Some((times(step, now)?, step.run.as_ref()?.flow.as_ref()?.resumes, at));
    let mut known: Vec<_> = flow.steps.iter().enumerate().filter_map(of).collect();
    known.sort_unstable();
    let (mut bars, mut round, mut shift, mut end) = (vec![None; flow.steps.len()], None, 0, 0);
    for (times, resumes, at) in known {
        if round < Some(resumes) {
            (round, shift) = (Some(resumes), times[0] - end);
        }
        end = end.max(times[2] - shift);
        bars[at] = Some(times.map(|instant| instant - shift));
    }
    bars
}

pub fn time_line(flow: &Flow, nodes: &[Node], own: usize, now: UnixMs) -> Markup {
    let bars = bars(flow, now);
    let total = bars.iter().flatten().map(|[.., end]| *end).fold(1, i64::max);
    let x = |ms: i64| ms * 996 / total;
    html! {
        div.times tabindex="0" role="group" aria-label="Time line of the flow" {
            table {
                thead { tr { th { "Step" } th { "Result" } th.num.wide { "Waited" } th.num { "Ran" } th { span.hidden { "Time line of " } (span(total)) } } }
                tbody {
                    @for (at, (step, node)) in flow.steps.iter().zip(nodes).enumerate() {
                        @let is_slowest = flow.slowest_path.contains(&(at as u32));
                        @let has_started = step.run.as_ref().is_some_and(|run| run.started_at.is_some());
                        // Nobody knows when a lost run has started.
                        @let bar = bars[at].filter(|_| has_started || step.state != Some(RunState::Lost));
                        tr.slowest[is_slowest] aria-current=[(at == own).then_some("true")] {
                            td.job { @if let (Some(link), Some(name)) = (&node.link, node.name) { (name_at(link, name)) } @else { (HIDDEN) } @if let Some(role) = role(node.after) { " " span.muted { (role) } } }
                            td { (mark(node.mark, step.state.filter(|_| node.words != NOT_NEEDED && node.words != IDLE).map_or(&*node.words, |state| word(state)))) }
                            td.num.wide { @if let Some([turn, start, _]) = bar.filter(|bar| has_started || bar[1] > bar[0]) { (span(start - turn)) } }
                            td.num { @if let Some([_, start, end]) = bar.filter(|_| has_started) { (span(end - start)) } }
                            td {
                                @if is_slowest { span.hidden { "On the slowest path" } }
                                @if let Some(run) = step.run.as_ref().filter(|_| !has_started) { p.muted { (prose(&note(run))) } }
                                @if let Some([turn, start, end]) = bar.filter(|bar| has_started || x(bar[1]) > x(bar[0])) {
                                    svg class=(node.mark) viewBox="0 0 1000 2" preserveAspectRatio="none" aria-hidden="true" {
                                        @if x(start) > x(turn) { path.waits d={ "M" (x(turn)) " 1H" (x(start)) } {} }
                                        @if has_started { path d={ "M" (x(start)) " 1H" (x(end).max(x(start) + 4)) } {} }
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
        p.muted {
            "Dotted lines are waits. Thick bars and arrows are the slowest path."
            @if flow.resumes > 0 { " The time line leaves out the pause before a repair." }
        }
    }
}
