//! Finds what a repair that keeps work would do against the expectation of its user, so that the client, the pages and "Why?" give the
//! same warnings. Pure.

use std::collections::BTreeSet;
use std::fmt::Display;

use chrono_flow_model::text::shell::flag;
use chrono_flow_model::{Flow, JobFlow, JobId, JobStep, On, Reason, Run, RunId, RunState, Stage, Step, Trigger, UnixMs, Verdict};

use crate::resume::{has_lost_parts, parts_done};
use chrono_flow_model::text::lists::some_of;

pub struct Caution<'a> {
    pub text: String,
    /// A repeat from this step avoids it.
    pub start: Option<&'a str>,
}

impl<'a> Caution<'a> {
    /// `from` is the step from which the repair runs everything anew.
    pub fn all(flow: &'a Flow, today: &JobFlow, from: Option<JobId>) -> Vec<Caution<'a>> {
        let mut all = Caution::of_results(flow, from);
        all.extend(Caution::of_edges(flow, today, from).into_iter().chain(without_fan_out(flow, today)).chain(new_parameters(flow, from)));
        all
    }

    /// Those for any repair that keeps the edges of the flow.
    pub fn of_edges(flow: &'a Flow, today: &JobFlow, from: Option<JobId>) -> Vec<Caution<'a>> {
        let of_root = flow.steps.first().and_then(|root| new_parent(root.run.as_ref()?, today)).map(|text| Caution { text, start: None });
        [of_root, new_steps(flow, today), new_edge(flow, today, from), moved_step(flow, today, from)].into_iter().flatten().collect()
    }

    /// Those that no edit has caused.
    pub fn of_results(flow: &'a Flow, from: Option<JobId>) -> Vec<Caution<'a>> {
        let is_anew = |step: usize| is_anew(flow, step, from);
        mixed_values(flow, is_anew).into_iter().chain(without_cause(flow, is_anew)).collect()
    }

    pub fn advice(&self, run: impl Display) -> String {
        match self.start {
            Some(step) => format!("{} To avoid that: `chrono-flow run repeat {run} {}`.", self.text, flag("--from", step)),
            None => self.text.clone(),
        }
    }
}

/// For a manual run that is due at `manual_at`. `queued` are runs of its job, of which it replaces none.
pub fn still_waiting(manual_at: UnixMs, queued: &[Run]) -> Option<String> {
    let is_same_work =
        |run: &&Run| run.scheduled_at < manual_at && run.key.is_none() && run.trigger != Trigger::Manual && !run.is_backfill();
    let run = queued.iter().filter(|run| run.state == RunState::Queued && !run.is_part()).find(is_same_work)?;
    let what = if run.trigger == Trigger::Retry { "A retry" } else { "The run" };
    Some(format!("{what} for {} still waits, and runs too. If once is enough: `chrono-flow run cancel {}`.", run.scheduled_at, run.id))
}

/// For a manual run beside an older flow of its job. `run` is a member of that flow.
pub fn flow_still_open(due_at: UnixMs, run: RunId) -> String {
    format!(
        "The flow for {due_at} is still open, so its steps and retries may do the same work. If once is enough: \
         `chrono-flow run cancel --flow {run}`."
    )
}

/// Only for a resume. A repeat keeps the old defaults.
pub fn changed_defaults(flow: &Flow, from: Option<JobId>) -> Option<String> {
    let runs = |number: usize, step: &Step| {
        step.state != Some(RunState::Succeeded) || Stage::of(&step.after).is_final() || is_anew(flow, number, from)
    };
    let steps = flow.steps.iter().enumerate().filter(|(number, step)| runs(*number, step));
    let names =
        some_of(steps.flat_map(|(_, step)| &step.changed_defaults).collect::<BTreeSet<_>>().into_iter().map(|name| format!("`{name}`")));
    (!names.is_empty())
        .then(|| format!("After an edit, a resume gets today's default of {names}, and not the one that this work began with."))
}

/// The same, with the repair that avoids it.
pub fn advice_on_defaults(flow: &Flow, run: impl Display) -> Option<String> {
    let unknown = if flow.steps.iter().any(has_lost_parts) { " --unknown" } else { "" };
    changed_defaults(flow, None).map(|text| format!("{text} To keep the old one: `chrono-flow run repeat {run} --rest{unknown}`."))
}

fn is_anew(flow: &Flow, step: usize, from: Option<JobId>) -> bool {
    from.is_some() && with_ancestors(flow, step).any(|step| step.job_id == from)
}

fn has_work_left(step: &Step) -> bool {
    step.run.as_ref().is_some_and(|run| Verdict::of_run(run).has_work_left())
}

/// In the order of the flow.
fn with_ancestors(flow: &Flow, of: usize) -> impl Iterator<Item = &Step> {
    let mut numbers = BTreeSet::from([of]);
    for (number, step) in flow.steps.iter().enumerate().rev() {
        if numbers.contains(&number) {
            numbers.extend(step.after.iter().map(|edge| edge.step as usize));
        }
    }
    numbers.into_iter().filter_map(|number| flow.steps.get(number))
}

/// A fan-out is half done, although a step before it is not done (PROTOCOL I5).
fn mixed_values(flow: &Flow, is_anew: impl Fn(usize) -> bool) -> Option<Caution<'_>> {
    let mut half_done = flow.steps.iter().enumerate().filter(|(number, step)| parts_done(step).is_some() && !is_anew(*number));
    half_done.find_map(|(number, fan_out)| {
        let writer = with_ancestors(flow, number).find(|step| step.job_id != fan_out.job_id && has_work_left(step))?;
        let (writer, fan_out) = (writer.job_name.as_deref()?, fan_out.job_name.as_deref()?);
        let text =
            format!("In a repair, `{writer}` may write other values than the good parts of `{fan_out}` have had. Those don't run again.");
        Some(Caution { text, start: Some(writer) })
    })
}

/// A step after a roll-back or a fallback has work left. The repair also mends the failure that has led to it.
fn without_cause(flow: &Flow, is_anew: impl Fn(usize) -> bool) -> Option<Caution<'_>> {
    let has_failed = |number: &usize| flow.steps.get(*number).and_then(|step| step.state).is_some_and(RunState::is_failure);
    // For each step that has succeeded, the failed step that it owes its turn to.
    let mut causes: Vec<Option<usize>> = Vec::new();
    for step in &flow.steps {
        let parents = |on: On| step.after.iter().filter(move |edge| edge.on == on).map(|edge| edge.step as usize);
        let inherited = parents(On::Success).find_map(|parent| *causes.get(parent)?);
        if let Some(failed) = inherited.filter(|failed| has_work_left(step) && !is_anew(*failed)) {
            let (step, failed) = (step.job_name.as_deref()?, flow.steps[failed].job_name.as_deref()?);
            let text = format!(
                "`{step}` follows a step for the failure of `{failed}`. A repair runs it even if `{failed}` is then done, and without the \
                 values of that step."
            );
            return Some(Caution { text, start: Some(failed) });
        }
        causes.push(parents(On::Failure).find(has_failed).or(inherited).filter(|_| step.state == Some(RunState::Succeeded)));
    }
    None
}

/// Steps after its root that have joined since the flow began. A lost flow does not know all its steps.
fn new_steps<'a>(flow: &'a Flow, today: &JobFlow) -> Option<Caution<'a>> {
    let root = flow.steps.first().filter(|_| flow.steps.len() > 1 && flow.state != RunState::Lost)?;
    let known = BTreeSet::from_iter(flow.steps.iter().map(|step| step.job_id));
    let mut is_later: Vec<bool> = Vec::new();
    for step in &today.steps {
        is_later.push(step.job_id == root.job_id || step.after.iter().any(|edge| is_later.get(edge.step as usize) == Some(&true)));
    }
    let new = today.steps.iter().zip(is_later).filter(|(step, is_later)| *is_later && !known.contains(&step.job_id));
    let names = some_of(new.filter_map(|(step, _)| Some(format!("`{}`", step.job_name.as_ref()?))));
    let text = format!("This flow has its old edges, so only a whole repeat runs the newer steps: {names}.");
    (!names.is_empty()).then_some(Caution { text, start: None })
}

/// An edit lets a step wait for a job that it did not follow.
fn new_edge<'a>(flow: &'a Flow, today: &JobFlow, from: Option<JobId>) -> Option<Caution<'a>> {
    let is = |step: &Step, other: &JobStep| step.job_id.is_some() && step.job_id == other.job_id;
    // A manual flow can begin in the middle. It then never had the edges from other branches.
    let is_whole = today.steps.iter().any(|it| flow.steps.first().is_some_and(|root| is(root, it)) && it.after.is_empty());
    let is_missing = |number: usize, parent: &JobStep| {
        (is_whole || flow.steps.iter().any(|step| is(step, parent))) && !with_ancestors(flow, number).any(|step| is(step, parent))
    };
    running(flow, from).filter(|(_, step)| !Stage::of(&step.after).is_final()).find_map(|(number, step)| {
        let parent = parents(today, step.job_id?).filter(|it| it.job_id.is_some()).find(|parent| is_missing(number, parent))?;
        let (step, parent) = (step.job_name.as_ref()?, parent.job_name.as_ref()?);
        let text = format!("This flow has its old edges, so only in a whole repeat does `{step}` wait for `{parent}`, and get its values.");
        Some(Caution { text, start: None })
    })
}

/// An edit has moved a step to another flow, or given it a schedule. `today` can be the flow of either.
fn moved_step<'a>(flow: &'a Flow, today: &JobFlow, from: Option<JobId>) -> Option<Caution<'a>> {
    let is_in = |step: &Step| Some(today.steps.iter().any(|it| it.job_id == step.job_id)).filter(|_| step.job_id.is_some());
    let has_root = is_in(flow.steps.first()?)?;
    let is_deleted = |step: &Step| step.run.as_ref().is_some_and(|run| run.reason == Some(Reason::Deleted));
    let (_, step) = running(flow, from).find(|(_, step)| is_in(step) == Some(!has_root) && !is_deleted(step))?;
    let text = format!(
        "`{}` has left this flow. Unless it was deleted, a repair that keeps the old edges runs it here, without its new parents. Its new \
         schedule or flow may then run it again. A whole repeat leaves it out.",
        step.job_name.as_ref()?
    );
    Some(Caution { text, start: None })
}

/// For the run of a root or of a single job, if that job has parents today.
pub fn new_parent(run: &Run, today: &JobFlow) -> Option<String> {
    // A step of a lost flow has no place either.
    let is_of_step = matches!(run.trigger, Trigger::After | Trigger::Resume | Trigger::Repeat | Trigger::FanOut);
    let is_root = run.flow.as_ref().map_or(!is_of_step, |place| place.step == 0);
    let parent = parents(today, run.job_id).next().filter(|_| is_root && run.trigger != Trigger::Manual && !run.trigger.is_timer())?;
    let (name, parent) = (&run.job_name, parent.job_name.as_deref().unwrap_or("a hidden job"));
    Some(format!(
        "`{name}` follows `{parent}` today. A repair of this work begins with `{name}`, without that step and its values. To run today's \
         flow for this time, backfill its root."
    ))
}

fn parents(today: &JobFlow, job: JobId) -> impl Iterator<Item = &JobStep> {
    let edges = today.steps.iter().filter(move |it| it.job_id == Some(job)).flat_map(|it| &it.after);
    edges.filter_map(|edge| today.steps.get(edge.step as usize))
}

/// The steps that a repair runs, with their numbers.
fn running(flow: &Flow, from: Option<JobId>) -> impl Iterator<Item = (usize, &Step)> {
    flow.steps.iter().enumerate().filter(move |(number, step)| has_work_left(step) || is_anew(flow, *number, from))
}

/// The steps before it may write the parameter today, but keep their old values.
fn new_parameters(flow: &Flow, from: Option<JobId>) -> Option<Caution<'_>> {
    let starts_earlier = |number: usize, step: &Step| step.job_id != from && is_anew(flow, number, from);
    let mut steps = flow
        .steps
        .iter()
        .enumerate()
        .filter(|(number, step)| !starts_earlier(*number, step) && (has_work_left(step) || step.job_id == from));
    let (_, step) = steps.find(|(_, step)| !step.new_parameters.is_empty())?;
    let (name, names) = (step.job_name.as_ref()?, some_of(step.new_parameters.iter().map(|name| format!("`{name}`"))));
    let text = format!(
        "An edit has added {names} to `{name}`. No earlier step has written a value, so it gets the default, if any. If a step writes it \
         today, begin the repair with that step."
    );
    Some(Caution { text, start: None })
}

fn without_fan_out<'a>(flow: &'a Flow, today: &JobFlow) -> Option<Caution<'a>> {
    let is_plain = |step: &&Step| today.steps.iter().any(|it| it.job_id == step.job_id && it.fan_out.is_none());
    let name = flow.steps.iter().filter(|step| parts_done(step).is_some()).filter(is_plain).find_map(|step| step.job_name.as_ref())?;
    let text = format!("`{name}` no longer fans out. A repair runs it as one command, although some of its parts have succeeded.");
    Some(Caution { text, start: None })
}
