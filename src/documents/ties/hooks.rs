//! Checks that each hook has its job after the plan.

use std::collections::HashSet;

use serde_json::Value;

use crate::kinds::{HOOK, Kind};
use crate::names::There;
use crate::plan::{Action, Changes, Step};
use chrono_flow_api::views::fields::field;
use chrono_flow_model::hooks::Hook;
use chrono_flow_model::text::alike::composed;

const JOB: &str = field!(Hook, job);

/// Removes the steps of hooks whose jobs don't exist.
pub fn refuse_unknown_jobs(plan: &mut Changes, there: &There) {
    if !plan.steps.iter().any(|step| job_of(step).is_some()) {
        return;
    }
    let all = there.keys().map(|(key, name)| (*key, name)).chain(plan.steps.iter().map(|step| (step.kind.key, &step.name)));
    let known: HashSet<String> = all.filter(|(key, _)| *key == Kind::job().key).map(|(_, name)| composed(name)).collect();
    plan.steps.retain(|step| {
        let Some(job) = job_of(step).filter(|job| !known.contains(&composed(job))) else { return true };
        let why = format!("hook `{}`: there is no job `{job}`, and no valid document for it", step.name);
        plan.wrong.extend(step.place.clone().map(|place| (place, why)));
        false
    });
}

/// The errors about pruned jobs whose hooks stay.
pub fn still_started(steps: &[Step], there: &There) -> Vec<String> {
    let pruned = steps.iter().filter(|step| step.kind.is_job() && step.action == Action::Delete);
    let pruned: HashSet<String> = pruned.map(|step| composed(&step.name)).collect();
    let changed: HashSet<&String> = steps.iter().filter(|step| step.kind.key == HOOK).map(|step| &step.name).collect();
    let kept = there.iter().filter(|((key, name), _)| *key == HOOK && !changed.contains(name));
    let kept = kept.filter_map(|((_, name), hook)| Some((name, hook[JOB].as_str()?)));
    let hooks = kept.chain(steps.iter().filter_map(|step| Some((&step.name, job_of(step)?))));
    let orphans = hooks.filter(|(_, job)| pruned.contains(&composed(job)));
    orphans.map(|(hook, job)| format!("the job `{job}` has no document, but the hook `{hook}` starts it")).collect()
}

fn job_of(step: &Step) -> Option<&str> {
    step.fields.get(JOB).and_then(Value::as_str).filter(|_| step.kind.key == HOOK)
}
