//! The cautions about edits since a flow began. A repair runs today's commands along the old edges (PROTOCOL I2).

use std::collections::BTreeSet;

use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Flow, JobFlow, JobId, JobStep, Reason, Run, RunState, Stage, Step, Trigger};

use crate::resume::parts_done;

use super::caution::Caution;
use super::repair::{Repair, has_work_left};

pub(super) fn root_has_become_step<'a>(flow: &'a Flow, today: &JobFlow) -> Option<Caution<'a>> {
    let root = flow.steps.first()?.run.as_ref()?;
    Some(Caution { text: new_parent(root, today)?, start: None })
}

/// For the run of a root or of a single job, if that job has parents today.
///
/// `extract` had the schedule when it failed. An edit has put `download` before it, which no repair of that work runs.
pub fn new_parent(run: &Run, today: &JobFlow) -> Option<String> {
    if !may_be_scheduled_root(run) {
        return None;
    }
    let name = &run.job_name;
    let parent = parents_today(today, run.job_id).next()?.job_name.as_deref().unwrap_or("a hidden job");
    Some(format!(
        "`{name}` follows `{parent}` today. A repair of this work begins with `{name}`, without that step and its values. To run today's \
         flow for this time, backfill its root."
    ))
}

fn may_be_scheduled_root(run: &Run) -> bool {
    let step = run.flow.as_ref().map(|place| place.step);
    match run.trigger {
        // These can begin at any step, so a parent is no sign of an edit.
        Trigger::Manual | Trigger::Timer | Trigger::Hook => false,
        // These always have a flow. If the run lacks it, it was lost with a ledger, and the run may be any step of it.
        Trigger::After | Trigger::Resume | Trigger::Repeat | Trigger::FanOut => step == Some(0),
        Trigger::Schedule | Trigger::CatchUp | Trigger::Backfill | Trigger::Retry | Trigger::MarkDone => matches!(step, None | Some(0)),
    }
}

/// Steps have joined after the root. An edit has added `archive` after `load`, and a resume ends without it.
pub(super) fn new_steps<'a>(flow: &'a Flow, today: &JobFlow) -> Option<Caution<'a>> {
    // A flow of one step may have left out the others on purpose. A lost flow does not know all its steps.
    if flow.steps.len() <= 1 || flow.state == RunState::Lost {
        return None;
    }
    let root = &flow.steps[0];
    let known: BTreeSet<Option<JobId>> = flow.steps.iter().map(|step| step.job_id).collect();
    // A manual flow can begin in the middle, so only those of today's steps count that follow its root.
    let mut follows_root: Vec<bool> = Vec::new();
    let mut new = Vec::new();
    for step in &today.steps {
        let follows = step.job_id == root.job_id || step.after.iter().any(|edge| follows_root.get(edge.step as usize) == Some(&true));
        follows_root.push(follows);
        if follows && !known.contains(&step.job_id) {
            new.extend(&step.job_name);
        }
    }
    if new.is_empty() {
        return None;
    }
    let names = some_of(new.into_iter().map(|name| format!("`{name}`")));
    Some(Caution { text: format!("This flow has its old edges, so only a whole repeat runs the newer steps: {names}."), start: None })
}

/// A step has got a parent that it did not follow. An edit lets `mail` also wait for `check`, but in a resume it doesn't.
pub(super) fn new_edge<'a>(repair: Repair<'a>, today: &JobFlow) -> Option<Caution<'a>> {
    let flow = repair.flow;
    let root = flow.steps.first()?;
    let begins_at_root = today.steps.iter().any(|step| is_same_job(root, step) && step.after.is_empty());
    let is_new_parent_of = |number: usize, parent: &JobStep| {
        // A manual flow that began in the middle never had the edges from other branches.
        let belongs_in_flow = begins_at_root || flow.steps.iter().any(|step| is_same_job(step, parent));
        parent.job_id.is_some() && belongs_in_flow && !repair.with_ancestors(number).any(|step| is_same_job(step, parent))
    };

    for (number, step) in repair.steps_to_run() {
        // A final step waits for all ordinary steps anyway.
        if Stage::of(&step.after).is_final() {
            continue;
        }
        let Some(job) = step.job_id else { continue };
        let Some(parent) = parents_today(today, job).find(|parent| is_new_parent_of(number, parent)) else { continue };
        let Some(step) = &step.job_name else { continue };
        let Some(parent) = &parent.job_name else { continue };
        let text = format!("This flow has its old edges, so only in a whole repeat does `{step}` wait for `{parent}`, and get its values.");
        return Some(Caution { text, start: None });
    }
    None
}

/// A step has moved to another flow, or has got a schedule. If `mail` has its own schedule today, a resume and that both send it.
pub(super) fn moved_step<'a>(repair: Repair<'a>, today: &JobFlow) -> Option<Caution<'a>> {
    let root = repair.flow.steps.first()?.job_id?;
    for (_, step) in repair.steps_to_run() {
        let Some(job) = step.job_id else { continue };
        let was_deleted = step.run.as_ref().is_some_and(|run| run.reason == Some(Reason::Deleted));
        if !are_in_different_flows(today, root, job) || was_deleted {
            continue;
        }
        let text = format!(
            "`{}` has left this flow. Unless it was deleted, a repair that keeps the old edges runs it here, without its new parents. Its \
             new schedule or flow may then run it again. A whole repeat leaves it out.",
            step.job_name.as_ref()?
        );
        return Some(Caution { text, start: None });
    }
    None
}

/// `today` can be the flow of the root or that of the step. If `mail` has left the flow of `extract`, either flow has only one of the two.
/// A flow that has neither says nothing about them.
fn are_in_different_flows(today: &JobFlow, root: JobId, step: JobId) -> bool {
    let is_in_today = |job: JobId| today.steps.iter().any(|member| member.job_id == Some(job));
    is_in_today(root) != is_in_today(step)
}

/// A half done fan-out has become a plain job. 5 of the 8 parts of `load` have succeeded, and its one command now loads all 8.
pub(super) fn ended_fan_out<'a>(flow: &'a Flow, today: &JobFlow) -> Option<Caution<'a>> {
    let is_plain_today = |old: &Step| today.steps.iter().any(|step| step.job_id == old.job_id && step.fan_out.is_none());
    let mut ended = flow.steps.iter().filter(|step| parts_done(step).is_some() && is_plain_today(step));
    let name = ended.find_map(|step| step.job_name.as_ref())?;
    let text = format!("`{name}` no longer fans out. A repair runs it as one command, although some of its parts have succeeded.");
    Some(Caution { text, start: None })
}

/// A step has got a parameter. An edit lets `extract` write `ROWS` for `load`. But `extract` has succeeded before that, and does not
/// run again.
pub(super) fn new_parameters(repair: Repair<'_>) -> Option<Caution<'_>> {
    for (number, step) in repair.flow.steps.iter().enumerate() {
        // After `from`, a step that runs anew can write the value.
        let builds_on_old_values = step.job_id == repair.from || (has_work_left(step) && !repair.runs_anew(number));
        if !builds_on_old_values || step.new_parameters.is_empty() {
            continue;
        }
        let name = step.job_name.as_ref()?;
        let names = some_of(step.new_parameters.iter().map(|name| format!("`{name}`")));
        let text = format!(
            "An edit has added {names} to `{name}`. No earlier step has written a value, so it gets the default, if any. If a step writes \
             it today, begin the repair with that step."
        );
        return Some(Caution { text, start: None });
    }
    None
}

fn parents_today(today: &JobFlow, job: JobId) -> impl Iterator<Item = &JobStep> {
    let edges = today.steps.iter().filter(move |step| step.job_id == Some(job)).flat_map(|step| &step.after);
    edges.filter_map(|edge| today.steps.get(edge.step as usize))
}

/// False for hidden steps, which all have no id.
fn is_same_job(old: &Step, today: &JobStep) -> bool {
    old.job_id.is_some() && old.job_id == today.job_id
}
