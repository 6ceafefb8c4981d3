//! A flow on the page of a job, and on those of its runs.
//!
//! - `picture`: boxes and arrows. `layout` places them, and `bands` wraps them.
//! - `time_line`: the waits and durations of the steps. `grid`: the parts of a fan-out.

mod bands;
mod grid;
mod layout;
mod picture;
mod time_line;

use maud::{Markup, html};

use crate::time::Clock;
use crate::widgets::{button, icon, mark, name_at, number, plural, state, word};
use chrono_flow_api::views::runs::FailedFlows;
use chrono_flow_model::runs::ending::span;
use chrono_flow_model::{FanOut, Flow, JobFlow, JobId, JobStep, Run, RunState, Step, Trigger, UnixMs, Verdict};

use picture::{HIDDEN, Node, STEPS_DRAWN, parents, picture};
use time_line::{IDLE, NOT_NEEDED, PENDING, time_line, times};

pub use grid::grid;
pub use picture::{after, condition, is_final, labels, role};

/// A flow that is too large for its picture names this many failed steps above it.
const FAILURES_NAMED: usize = 10;

/// Empty for a job without edges.
pub fn of_job(flow: &JobFlow, job: JobId) -> Markup {
    let Some(own) = flow.steps.iter().position(|step| step.job_id == Some(job)).filter(|_| flow.steps.len() > 1) else { return html! {} };
    let nodes: Vec<Node> = flow.steps.iter().map(node_of_job).collect();
    html! {
        section.flow aria-labelledby="flow" {
            header { h2 #flow { "Flow " span { (number(nodes.len() as i64)) " steps" } } }
            (picture(&nodes, own, &[]))
            @if nodes.len() > STEPS_DRAWN { details.fold { summary { "All steps" } (list(&nodes, own)) } } @else { (list(&nodes, own)) }
        }
    }
}

/// A notice about the failed flows of the last `period`.
pub fn failures(flows: Option<FailedFlows>, period: &str, clock: &Clock) -> Markup {
    let Some(FailedFlows { count, newest: (ended_at, run) }) = flows else { return html! {} };
    html! {
        div.notice.failed {
            (icon("failed"))
            p {
                b { (number(count)) (plural(count, " flow", " flows")) " failed in a later step" } " in the last " (period) ". "
                a href={ "/ui/runs/" (run) } { "Show the newest" } " (" (clock.distance(ended_at)) ")"
            }
        }
    }
}

/// A phone has this in place of the picture. For a run, it has the time line.
fn list(nodes: &[Node], own: usize) -> Markup {
    html! {
        ol.step-list {
            @for (at, node) in nodes.iter().enumerate() {
                li aria-current=[(at == own).then_some("true")] {
                    (link(node)) " " span.muted { (node.words) }
                    @if !node.after.is_empty() { p.muted { (parents(nodes, node)) } }
                }
            }
        }
    }
}

fn link(node: &Node) -> Markup {
    node.link.as_ref().zip(node.name).map_or_else(|| html! { (HIDDEN) }, |(link, name)| name_at(link, name))
}

fn node_of_job(step: &JobStep) -> Node<'_> {
    let (mark, words) = match step.fan_out {
        _ if step.job_id.is_none() => ("more", "In another folder".to_owned()),
        _ if !step.deleted_parents.is_empty() => ("skipped", "A parent is deleted".to_owned()),
        _ if step.is_paused => ("paused", "Paused".to_owned()),
        Some(fan_out) => ("fan_out", spread(fan_out)),
        None if step.after.is_empty() => ("run", "Starts the flow".to_owned()),
        None => ("arrow", String::new()),
    };
    Node { name: step.job_name.as_deref(), link: step.job_id.map(|id| format!("/ui/jobs/{id}")), after: &step.after, mark, words }
}

/// Such as `8 shards`.
pub fn spread(fan_out: FanOut) -> String {
    fan_out.shards.map_or("On each worker".to_owned(), |count| format!("{} {}", number(count.into()), plural(count, "shard", "shards")))
}

/// The flow of `run`, which belongs to the step `own`. Empty for a fan-out without edges.
pub fn of_run(flow: &Flow, run: &Run, own: usize, now: UnixMs) -> Markup {
    if flow.steps.len() < 2 {
        return html! {};
    }
    let verdicts = verdicts(flow);
    // These were skipped only because a failure did not happen, or because there was nothing to do.
    let unneeded = Vec::from_iter(verdicts.iter().map(|verdict| matches!(*verdict, Verdict::NOT_NEEDED | Verdict::AFTER_IDLE)));
    let nodes: Vec<Node> = flow.steps.iter().zip(&unneeded).map(|(step, is_unneeded)| node_of_run(step, *is_unneeded, flow, now)).collect();
    let failed = flow.steps.iter().zip(&nodes).filter(|(step, _)| step.state.is_some_and(RunState::is_failure));
    html! {
        section.flow aria-labelledby="flow" {
            header {
                h2 #flow { "Flow" }
                @if flow.state == RunState::Lost { (mark("lost", "The history lacks some steps")) }
                @else if flow.state == RunState::Succeeded && Verdict::of_flow(&verdicts).is_idle() { (mark("intended", IDLE)) }
                @else { (state(flow.state)) }
                @if flow.resumes > 0 { span.muted { "after " (flow.resumes) (plural(flow.resumes, " repair", " repairs")) } }
                @if !flow.state.is_final() { div.actions { (button("cancel_flow", "run", run.id, "", &html! { "Cancel the flow" })) } }
            }
            @if nodes.len() > STEPS_DRAWN {
                p.counts { (grid::counts(flow.steps.iter().map(|step| step.state))) }
                p.counts { @for (_, node) in failed.take(FAILURES_NAMED) { span { (mark(node.mark, &node.words)) " " (link(node)) } } }
            }
            (picture(&nodes, own, &flow.slowest_path))
            (time_line(flow, &nodes, own, now))
        }
    }
}

fn verdicts(flow: &Flow) -> Vec<Verdict> {
    let own = |step: &Step| match (&step.run, step.state) {
        (Some(run), _) => Verdict::of_run(run),
        (None, state) => state.map_or(Verdict::OPEN, |state| Verdict::of_try(state, None, state != RunState::Skipped)),
    };
    Verdict::of_steps(flow.steps.iter().map(|step| (own(step), &step.after[..])))
}

fn node_of_run<'a>(step: &'a Step, is_unneeded: bool, flow: &Flow, now: UnixMs) -> Node<'a> {
    let good = step.parts.iter().filter(|part| part.state == Some(RunState::Succeeded)).count();
    let ran = times(step, now).filter(|_| step.run.as_ref().is_some_and(|run| run.started_at.is_some()));
    let words = match (step.state.map(word), ran) {
        _ if is_unneeded => NOT_NEEDED.to_owned(),
        _ if step.run.as_ref().is_some_and(|run| run.trigger == Trigger::MarkDone) => "Marked as done".to_owned(),
        _ if step.run.as_ref().is_some_and(Run::is_idle) => IDLE.to_owned(),
        (None, _) if flow.state.is_final() => "Not in the history".to_owned(),
        (None, _) => PENDING.to_owned(),
        (Some(word), _) if good > 0 && good == step.parts.len() => format!("{word} · all {good}"),
        (Some(word), _) if !step.parts.is_empty() => format!("{word} · {good}/{} OK", step.parts.len()),
        (Some(word), Some([_, start, end])) => format!("{word} · {}", span(end - start)),
        (Some(word), None) => word.to_owned(),
    };
    let link = step.run.as_ref().map(|run| format!("/ui/runs/{}", run.id)).or(step.job_id.map(|id| format!("/ui/jobs/{id}")));
    let mark = if words == IDLE { "intended" } else { grid::mark_of(step.state.filter(|_| !is_unneeded)) };
    Node { name: step.job_name.as_deref(), link, after: &step.after, mark, words }
}
