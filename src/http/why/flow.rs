//! Explains the flow around a run, the parts of a fan-out, and a step that has no run.

use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::runs::flow::{Flow, Part, Step};
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{JobId, JobSpec, On, Reason, Run, RunState, Stage};

use super::facts::Facts;

/// The parents of a step, with the ends that it waits for.
pub fn parents(spec: &JobSpec) -> String {
    some_of(spec.after.iter().map(|edge| match edge.on {
        On::Success => format!("`{}`", edge.job),
        on => format!("`{}` (`on: {}`)", edge.job, on.name()),
    }))
}

/// Adds the state of the parts and of the other steps.
pub fn explain_member(explanation: &mut Explanation, run: &Run, flow: &Flow) {
    if let Some(step) = step_of(flow, run.job_id) {
        explain_parts(explanation, &step.parts);
    }
    if flow.steps.len() > 1 {
        let is_bad = |step: &&Step| step.run.as_ref().is_none_or(|run| run.reason != Some(Reason::Upstream));
        let bad = flow.steps.iter().filter(is_bad).filter_map(|step| {
            // The reason for the skip of a hidden step is unknown.
            let is_unclear = |state| state == RunState::Skipped && step.run.is_none();
            let state = step.state.filter(|state| state.is_final() && *state != RunState::Succeeded && !is_unclear(*state))?;
            Some(format!("{} {}", name(step), state.in_the_past()))
        });
        let bad = Some(some_of(bad)).filter(|bad| !bad.is_empty()).map_or(String::new(), |bad| format!(": {bad}"));
        explanation.evidence.push(format!("Its flow has {} steps, and the state `{}`{bad}.", flow.steps.len(), flow.state.name()));
        let others = flow.steps.iter().filter_map(|step| step.run.as_ref()).filter(|other| other.job_id != run.job_id);
        let mut failed = others.filter(|other| other.state.is_failure() && other.started_at.is_some() && !other.has_parts());
        let output = |other: &Run| format!("To see the output of `{}`: `chrono-flow run logs {}`.", other.job_name, other.id);
        explanation.advice.extend(failed.next().map(output));
    }
    explanation.advice.push(show(run));
}

/// Adds one line for each kind of end, however many parts there are.
fn explain_parts(explanation: &mut Explanation, parts: &[Part]) {
    let mut kinds: Vec<_> = parts.iter().map(kind_of).collect();
    kinds.sort_unstable();
    kinds.dedup();
    for kind @ (words, advice) in kinds {
        let alike = || parts.iter().enumerate().filter(|(_, part)| kind_of(part) == kind);
        let names = alike().map(|(number, part)| part.worker_id.as_ref().map_or(number.to_string(), |it| format!("{number} on {it}")));
        explanation.evidence.push(format!("Parts that {words} ({} of {}): {}.", alike().count(), parts.len(), some_of(names)));
        explanation.advice.extend(advice.map(str::to_owned));
    }
    let failed = parts.iter().find(|part| part.state.is_some_and(RunState::is_failure)).and_then(|part| part.run_id);
    explanation.advice.extend(failed.map(|run| format!("To see the output of a failed part: `chrono-flow run logs {run}`.")));
}

/// The state of a part in words, and the advice for it.
fn kind_of(part: &Part) -> (&'static str, Option<&'static str>) {
    let Some(state) = part.state else { return ("wait for their turn", None) };
    match (state, part.reason) {
        (RunState::Queued, _) => ("are queued", None),
        (RunState::Staged | RunState::Running, _) => ("are starting or running", None),
        (RunState::Unreachable, _) => ("are on a silent worker", Some("To see the silent workers: `chrono-flow worker list`.")),
        (RunState::Succeeded, Some(Reason::RolledBack)) => (
            "succeeded after they were given up",
            Some("A roll-back or a final step may have undone the parts that were given up, so a repair runs them again."),
        ),
        (RunState::Succeeded, _) => ("succeeded", None),
        _ if state.is_failure() => ("failed", None),
        (RunState::Cancelled, _) => ("were cancelled", None),
        (_, Some(Reason::Halted)) => ("were halted after more than `failures_max` failures", None),
        (_, Some(Reason::Drained)) => (
            "were skipped on a drained or forgotten worker, which is no failure",
            Some("To end a drain: `chrono-flow worker drain --undo WORKER`."),
        ),
        (_, Some(Reason::NoWorker | Reason::Missed)) => (
            "found their worker away, busy or too old, which is a failure",
            Some("Start the workers that are away. If one is gone for good: `chrono-flow worker forget WORKER`."),
        ),
        (_, Some(Reason::Lock)) => ("did not get their locks, which is a failure", Some("To see the locks: `chrono-flow lock list`.")),
        (_, Some(Reason::Overlap | Reason::QueueFull | Reason::Superseded)) => ("were skipped because of another run (`overlap`)", None),
        _ => ("were skipped", None),
    }
}

/// Names the earlier flow that kept a root from starting. Returns the cause as a clause.
pub fn explain_open_flow(facts: &Facts, explanation: &mut Explanation) -> Option<String> {
    let is_open = |flow: &&Flow| flow.state == RunState::Running || flow.finished_at.is_some_and(|at| at >= facts.at);
    let flow = facts.earlier_flow.as_ref().filter(is_open)?;
    let root = flow.steps.first()?.run.as_ref()?;
    explanation.evidence.push(match flow.finished_at {
        Some(at) => format!("That flow ended at {at}."),
        None => {
            let has_hidden = flow.steps.iter().any(|step| step.job_id.is_none());
            let who = if has_hidden { ", ask somebody with the role `operator` on all its steps to run" } else { "" };
            explanation.advice.push(format!("If that flow hangs{who}: `chrono-flow run cancel {} --flow`.", root.id));
            let open = flow.steps.iter().filter(|step| step.state.is_some_and(|state| !state.is_final()));
            format!("That flow waits for {}.", some_of(open.map(name)))
        }
    });
    explanation.advice.push(show(root));
    Some(format!("the flow of {}", flow.scheduled_at))
}

/// Explains why a step has no run. `root` has the name of its root, and the explanation for that.
pub fn explain_absent_step(facts: &Facts, explanation: &mut Explanation, job: JobId, spec: &JobSpec, root: Option<(&str, Explanation)>) {
    let Some((root, of_root)) = root else {
        explanation.answer = format!("It runs only after {}, and no flow of that time has reached it.", parents(spec));
        return explanation.advice.push("Ask about the time at which the first job of the flow was due.".to_owned());
    };
    let step = facts.flow.as_ref().and_then(|flow| Some((flow, step_of(flow, job)?)));
    let is_open = |step: &&Step| step.state.is_none_or(|state| !state.is_final());
    explanation.answer = match (&of_root.run, step) {
        (_, Some((flow, step))) if step.state.is_none() => {
            let is_awaited = |(other, number): &(&Step, u32)| {
                step.after.iter().any(|edge| edge.step == *number) || Stage::of(&other.after) < Stage::of(&step.after)
            };
            let open = flow.steps.iter().zip(0..).filter(is_awaited).map(|(other, _)| other).filter(is_open);
            format!("Its turn has not come: it waits for {}.", some_of(open.map(name)))
        }
        (None, _) if facts.at > facts.now => format!("It will run only if its root `{root}` runs at that time."),
        (None, _) => format!("It did not run, because its root `{root}` has no run for that time."),
        (Some(run), _) if run.reason == Some(Reason::Unknown) => of_root.answer.clone(),
        (Some(run), _) if run.flow.is_none() && run.state == RunState::Queued => format!("Its root `{root}` has not started yet."),
        (Some(run), _) if run.flow.is_none() && run.started_at.is_none() && run.state.is_final() => {
            format!("It did not run, because its root `{root}` {}.", run.state.in_the_past())
        }
        (Some(run), _) if run.flow.as_ref().is_none_or(|it| it.steps == 1) && facts.root.as_ref().is_some_and(|it| it.1.is_by_hand()) => {
            explanation.advice.push(format!("To run the whole flow: `chrono-flow job run {} --flow`.", run.job_id));
            format!("It did not run, because somebody started its root `{root}` by hand, without the later steps.")
        }
        _ => match facts.occurrence() {
            Some(own) => format!("The history lacks its run. The result for this time is `{}`. {}", own.result.name(), own.text),
            None => format!("It was not a step after `{root}` when that run was decided, or the history lacks its run."),
        },
    };
    explanation.evidence.extend([of_root.answer].into_iter().chain(of_root.evidence).map(|line| format!("`{root}`: {line}")));
    explanation.advice.extend(of_root.advice.into_iter().map(|line| format!("`{root}`: {line}")));
}

/// Names the jobs in `after` and `needs` that no longer exist.
pub fn explain_deleted_links(explanation: &mut Explanation, names: &[String]) {
    if !names.is_empty() {
        let names = some_of(names.iter().map(|name| format!("`{name}`")));
        explanation.evidence.push(format!("It depends on jobs that are now deleted: {names}."));
        explanation.advice.push("Remove them from `after` and `needs`. Or create them again, and then save this job again.".to_owned());
    }
}

fn step_of(flow: &Flow, job: JobId) -> Option<&Step> {
    flow.steps.iter().find(|step| step.job_id == Some(job))
}

fn show(run: &Run) -> String {
    format!("To see the flow: `chrono-flow flow show {}`.", run.id)
}

fn name(step: &Step) -> String {
    step.job_name.as_ref().map_or("another job".to_owned(), |name| format!("`{name}`"))
}
