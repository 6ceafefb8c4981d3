//! Finds what a repair that keeps work would do against the expectation of its user, so that the client, the pages and "Why?" give the
//! same warnings. Pure.

use std::collections::BTreeSet;
use std::fmt::Display;

use chrono_flow_model::text::shell::flag;
use chrono_flow_model::{Flow, JobFlow, JobId, On, RunState, Step, Verdict};

use crate::documents::fields::some_of;
use crate::resume::parts_done;

pub struct Caution<'a> {
    pub text: String,
    /// A repeat from this step avoids it.
    pub start: Option<&'a str>,
}

impl<'a> Caution<'a> {
    /// `from` is the step from which the repair runs everything anew.
    pub fn all(flow: &'a Flow, today: &JobFlow, from: Option<JobId>) -> Vec<Caution<'a>> {
        let mut all = Caution::of_results(flow, from);
        all.extend(new_steps(flow, today).into_iter().chain(without_fan_out(flow, today)));
        all
    }

    /// Those that no edit has caused.
    pub fn of_results(flow: &'a Flow, from: Option<JobId>) -> Vec<Caution<'a>> {
        let is_anew = |step: usize| from.is_some() && with_ancestors(flow, step).any(|step| step.job_id == from);
        mixed_values(flow, is_anew).into_iter().chain(without_cause(flow, is_anew)).collect()
    }

    pub fn advice(&self, run: impl Display) -> String {
        match self.start {
            Some(step) => format!("{} To avoid that: `chrono-flow run repeat {run} {}`.", self.text, flag("--from", step)),
            None => self.text.clone(),
        }
    }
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

fn without_fan_out<'a>(flow: &'a Flow, today: &JobFlow) -> Option<Caution<'a>> {
    let is_plain = |step: &&Step| today.steps.iter().any(|it| it.job_id == step.job_id && it.fan_out.is_none());
    let name = flow.steps.iter().filter(|step| parts_done(step).is_some()).filter(is_plain).find_map(|step| step.job_name.as_ref())?;
    let text = format!("`{name}` no longer fans out. A repair runs it as one command, although some of its parts have succeeded.");
    Some(Caution { text, start: None })
}
