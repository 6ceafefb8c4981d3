//! Prints a flow as a tree. A step stands below its parent. A join stands at the left margin, after all its parents.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::Api;
use crate::cli::Format;
use crate::commands::runs::advice::advise;
use crate::commands::runs::describe::{reasons, took};
use crate::commands::runs::member::{Flow, Part, Step, state_name};
use crate::failure::Failure;
use crate::screen::{Screen, listed, or_empty};
use crate::times;
use chrono_flow_api::views::open::Open;
use chrono_flow_documents::fields::after_in_words;
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Cause, On, Reason, RunState, Verdict};

/// A deeper step starts at the left margin again.
const DEPTH_MAX: usize = 8;
/// In a larger flow, one line stands for a series of steps that need no attention.
const UNFOLDED_STEPS_MAX: usize = 40;
/// The most undone parts of a step that get a line.
const PARTS_MAX: usize = 5;
/// The most steps of the slowest path that are named.
const PATH_STEPS_MAX: usize = 8;

/// The place of a step in the tree.
struct Line {
    step: usize,
    /// The text in front of its name, and in front of the lines below it.
    branch: String,
    below: String,
}

fn layout(steps: &[Step]) -> Vec<Line> {
    let mut children = vec![Vec::new(); steps.len()];
    for (number, step) in steps.iter().enumerate().filter(|(number, step)| step.after.len() == 1 && step.after[0].step < *number) {
        children[step.after[0].step].push(number);
    }
    let (mut lines, mut is_placed) = (Vec::new(), vec![false; steps.len()]);
    for first in 0..steps.len() {
        let mut next = Vec::from_iter((!is_placed[first]).then(|| (first, 0, String::new(), String::new())));
        while let Some((step, depth, branch, indent)) = next.pop() {
            is_placed[step] = true;
            let children = if depth < DEPTH_MAX { &children[step][..] } else { &[] };
            for (from_end, child) in children.iter().rev().enumerate() {
                // A chain does not move to the right.
                let (deeper, own, more) = match from_end {
                    _ if children.len() == 1 => (0, "↳ ", ""),
                    0 => (1, "└─ ", "   "),
                    _ => (1, "├─ ", "│  "),
                };
                next.push((*child, depth + deeper, format!("{indent}{own}"), format!("{indent}{more}")));
            }
            lines.push(Line { step, branch, below: indent + if children.is_empty() { "    " } else { "│   " } });
        }
    }
    lines
}

/// The parents of a step, unless the tree says it all.
fn after(steps: &[Step], line: &Line, is_folded: bool) -> String {
    match &steps[line.step].after[..] {
        [] => String::new(),
        [only] if only.on == On::Success.name() && !line.branch.is_empty() && !is_folded => String::new(),
        edges => after_in_words(edges.iter().filter_map(|edge| Some((steps.get(edge.step)?.name(), &*edge.on)))),
    }
}

fn details<const N: usize>(texts: [String; N]) -> String {
    texts.into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join("; ")
}

pub fn show_jobs(screen: &Screen, steps: &[Step]) -> Result<(), Failure> {
    if screen.format == Format::Name {
        return steps.iter().filter_map(|step| step.job_name.as_ref()).try_for_each(|name| screen.line(name));
    }
    let row = |line: &Line| {
        let step = &steps[line.step];
        let parts = step.fan_out.map(|fan_out| fan_out.shards.map_or("on each worker".to_owned(), |shards| format!("shards: {shards}")));
        let deleted = some_of(step.deleted_parents.iter().map(|name| format!("its parent {name} is deleted")));
        let details = details([after(steps, line, false), or_empty(parts), or_empty(step.is_paused.then_some("paused")), deleted]);
        vec![format!("{}{}", line.branch, step.name()), details]
    };
    screen.table(&["STEP", "DETAILS"], layout(steps).iter().map(row).collect())
}

pub fn show(api: &Api, screen: &Screen, mut flow: Flow) -> Result<(), Failure> {
    for step in flow.steps.iter_mut().filter(|step| flow.state == RunState::Lost && step.state.is_none()) {
        (step.job_name, step.state) = (Some("(not in the history)".to_owned()), Some(Open::Unknown("unknown".into())));
    }
    let (steps, is_wide) = (&flow.steps, screen.format == Format::Wide);
    if screen.format == Format::Name {
        return steps.iter().filter_map(|step| step.run.as_ref()).try_for_each(|member| screen.line(member.run.id));
    }
    let is_folded = !is_wide && steps.len() > UNFOLDED_STEPS_MAX;
    let is_alike = |one: &Step, other: &Step| is_folded && one.state == other.state && is_quiet(one) && is_quiet(other);
    let rows_of = |line: &Line| rows(screen, &steps[line.step], line, after(steps, line, is_folded));
    let mut all = Vec::new();
    for series in layout(steps).chunk_by(|one, other| is_alike(&steps[one.step], &steps[other.step])) {
        match series {
            [first, between @ .., last] if between.len() > 1 => {
                let (name, state) =
                    (format!("{}… {} more", between[0].branch, between.len()), state_name(steps[first.step].state.as_ref()));
                all.extend([rows_of(first), vec![left_out(name, state)], rows_of(last)].concat());
            }
            lines => all.extend(lines.iter().flat_map(rows_of)),
        }
    }
    screen.table(&["STEP", "STATE", "#TOOK", "RUN", "DETAILS"], all)?;
    screen.line("")?;
    let resumes = or_empty((flow.resumes > 0).then_some(flow.resumes));
    screen.details(&[
        ("flow", result(&flow)),
        ("scheduled", screen.when(flow.scheduled_at)),
        ("resumes", resumes),
        ("slowest path", slowest(&flow)),
    ])?;
    screen.flush()?;
    advise(api, &flow);
    Ok(())
}

fn left_out(name: String, state: String) -> Vec<String> {
    vec![name, state, String::new(), String::new(), "-o wide shows them".to_owned()]
}

fn is_quiet(step: &Step) -> bool {
    let reason = step.run.as_ref().and_then(|member| member.run.reason.as_ref());
    matches!(step.state, None | Some(Open::Known(RunState::Succeeded | RunState::Cancelled)))
        || step.run.is_none() && matches!(step.state, Some(Open::Unknown(_)))
        || reason == Some(&Open::Known(Reason::Upstream))
}

/// The row of a step, and those of its parts.
fn rows(screen: &Screen, step: &Step, line: &Line, after: String) -> Vec<Vec<String>> {
    let run = step.run.as_ref().map(|member| &member.run);
    let so_far = run.filter(|run| run.state == RunState::Running).and_then(|run| Some(screen.now.since(run.started_at?)));
    let attempt = step.run.as_ref().filter(|member| member.attempt > 1).map(|member| format!("attempt {}", member.attempt));
    let cause = match &step.parts[..] {
        [] => or_empty(run.map(reasons)),
        parts => format!("parts: {}", counts(parts.iter().map(|part| part.state.as_ref()))),
    };
    let mut rows = vec![vec![
        format!("{}{}", line.branch, step.name()),
        state_name(step.state.as_ref()),
        or_empty(run.and_then(took).or(so_far).map(times::span)),
        or_empty(run.map(|run| run.id)),
        details([after, or_empty(attempt), cause]),
    ]];
    let is_wide = screen.format == Format::Wide;
    let mut parts = step.parts.iter().enumerate().filter(|(_, part)| is_wide || needs_attention(part));
    for (number, part) in parts.by_ref().take(if is_wide { usize::MAX } else { PARTS_MAX }) {
        let took = part.started_at.zip(part.finished_at).map(|(start, end)| times::span(end.since(start)));
        let name = format!("{}{}", line.below, part.name(number));
        rows.push(vec![name, state_name(part.state.as_ref()), or_empty(took), or_empty(part.run_id), or_empty(part.reason.as_ref())]);
    }
    let rest: Vec<_> = parts.map(|(_, part)| state_name(part.state.as_ref())).collect();
    if let more @ 1.. = rest.len() {
        rows.push(left_out(format!("{}… {more} more", line.below), listed(BTreeSet::from_iter(rest))));
    }
    rows
}

fn needs_attention(part: &Part) -> bool {
    let reason = part.reason.as_ref().and_then(Open::known);
    let verdict = part.state.as_ref().and_then(Open::known).map(|state| Verdict::of_try(state, reason, part.started_at.is_some()));
    // A halted part only follows those that failed.
    verdict.is_some_and(|it| it.has_work_left() && it != Verdict::OPEN && !it.is_drained_part() && it.cause != Some(Cause::Halted))
}

/// For example `1 failed, 7 succeeded`.
fn counts<'a>(states: impl Iterator<Item = Option<&'a Open<RunState>>>) -> String {
    let mut counts = BTreeMap::new();
    states.for_each(|state| *counts.entry(state_name(state)).or_insert(0) += 1);
    listed(counts.iter().map(|(state, count)| format!("{count} {state}")))
}

/// For example `failed after 2.000 s (steps: 1 failed, 7 succeeded)`.
pub fn result(flow: &Flow) -> String {
    let start = flow.steps.iter().filter_map(|step| step.run.as_ref()?.run.started_at).min();
    let span = start.zip(flow.finished_at).map(|(start, end)| format!(" after {}", times::span(end.since(start))));
    format!("{}{} (steps: {})", flow.state, or_empty(span), counts(flow.steps.iter().map(|step| step.state.as_ref())))
}

/// Of a long path, it names only the longest steps.
fn slowest(flow: &Flow) -> String {
    let path: Vec<&Step> = flow.slowest_path.iter().filter_map(|step| flow.steps.get(*step)).filter(|_| flow.steps.len() > 1).collect();
    let mut longest: Vec<usize> = (0..path.len()).collect();
    longest.sort_by_key(|place| std::cmp::Reverse(path[*place].run.as_ref().and_then(|member| took(&member.run))));
    longest.truncate(PATH_STEPS_MAX);
    let mut names: Vec<&str> = path.iter().zip(0..).map(|(step, place)| if longest.contains(&place) { step.name() } else { "…" }).collect();
    names.dedup();
    names.join(" → ")
}
