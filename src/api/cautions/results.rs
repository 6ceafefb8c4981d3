//! The cautions about results that a repair keeps, although they don't fit its new ones.

use chrono_flow_model::{Flow, On, RunState, Step};

use crate::resume::parts_done;

use super::caution::Caution;
use super::repair::{Repair, has_work_left};

/// A fan-out is half done, although a step before it is not done (PROTOCOL I5).
///
/// `load` follows `extract` with `on: done`. `extract` has failed, and 5 of the 8 parts of `load` have succeeded all the same. In the
/// repair, `extract` writes values that those 5 never got.
pub(super) fn mixed_values(repair: Repair<'_>) -> Option<Caution<'_>> {
    for (number, fan_out) in repair.flow.steps.iter().enumerate() {
        if parts_done(fan_out).is_none() || repair.runs_anew(number) {
            continue;
        }
        let Some(writer) = repair.with_ancestors(number).find(|step| step.job_id != fan_out.job_id && has_work_left(step)) else {
            continue;
        };
        let Some(writer) = writer.job_name.as_deref() else { continue };
        let Some(fan_out) = fan_out.job_name.as_deref() else { continue };
        let text =
            format!("In a repair, `{writer}` may write other values than the good parts of `{fan_out}` have had. Those don't run again.");
        return Some(Caution { text, start: Some(writer) });
    }
    None
}

/// A step after a roll-back or a fallback has work left, and the repair also mends the failure that has led to it.
///
/// `extract` has failed, its fallback `use-cache` has succeeded, and `load-cache` after that has failed. The repair runs both failed
/// steps. So `load-cache` runs even if `extract` succeeds, when no cache is needed.
pub(super) fn step_after_fallback(repair: Repair<'_>) -> Option<Caution<'_>> {
    let flow = repair.flow;
    // For each step so far: if it has succeeded on the branch for a failure, the number of the step that had failed.
    let mut branch_of: Vec<Option<usize>> = Vec::new();
    for step in &flow.steps {
        let inherited = parents(step, On::Success).find_map(|parent| branch_of.get(parent).copied().flatten());
        if let Some(failed) = inherited
            && has_work_left(step)
            && !repair.runs_anew(failed)
        {
            let step = step.job_name.as_deref()?;
            let failed = flow.steps[failed].job_name.as_deref()?;
            let text = format!(
                "`{step}` follows a step for the failure of `{failed}`. A repair runs it even if `{failed}` is then done, and without the \
                 values of that step."
            );
            return Some(Caution { text, start: Some(failed) });
        }
        let has_succeeded = step.state == Some(RunState::Succeeded);
        branch_of.push(if has_succeeded { handled_failure(flow, step).or(inherited) } else { None });
    }
    None
}

/// The parent for whose failure this step has run.
fn handled_failure(flow: &Flow, step: &Step) -> Option<usize> {
    parents(step, On::Failure).find(|parent| flow.steps.get(*parent).and_then(|parent| parent.state).is_some_and(RunState::is_failure))
}

fn parents(step: &Step, on: On) -> impl Iterator<Item = usize> {
    step.after.iter().filter(move |edge| edge.on == on).map(|edge| edge.step as usize)
}
