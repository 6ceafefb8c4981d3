//! Compares a job before and after an edit, and warns of the other things that the edit breaks. Pure.
//!
//! The ledger may have either version, so a preview and the response to the change agree.

use std::sync::Arc;

use crate::query::flow::ancestors;
use chrono_flow_api::warnings::settings::{hook_broken, target_broken};
use chrono_flow_ledger::{Group, Ledger, Member};
use chrono_flow_model::hooks::StoredHook;
use chrono_flow_model::settings::HOOK;
use chrono_flow_model::{Code, Job, JobId, JobSpec, RunId, Values, Warning};

/// `new` is None for a deletion.
pub fn warnings(ledger: &Ledger, old: &Job, new: Option<&JobSpec>) -> Vec<Warning> {
    let mut found = Vec::from_iter(new.and_then(|new| dropped_value(ledger, old, new).or_else(|| renamed_in_flow(ledger, old, new))));
    found.extend(new.and_then(|new| changed_default(ledger, old, new)));
    let new_name = new.map(|new| &*new.name);
    if new_name != Some(&old.spec.name) {
        let targets = ledger.targets().filter(|(_, target)| target.job.as_deref() == Some(&old.spec.name));
        // The editor may not see a target that is limited to some folders.
        found.extend(targets.map(|(name, target)| target_broken(target.folders.is_empty().then_some(name), &old.spec.name)));
        found.extend(new.and_then(|new| lost_notify(ledger, &old.spec, new)));
        found.extend(ledger.settings_of(HOOK.name).filter_map(|(hook, _)| broken_hook(ledger, hook, old, new_name)));
    }
    found.retain(|warning| new.is_none_or(|new| !warning.is_among(&new.ignore_warnings)));
    found
}

/// A retry, a waiting run and a later step all get the new revision.
fn dropped_value(ledger: &Ledger, old: &Job, new: &JobSpec) -> Option<Warning> {
    old.spec.parameters.iter().filter(|(name, _)| !new.parameters.contains_key(*name)).find_map(|(name, default)| {
        let is_given = |values: &Values| values.get(name).is_some_and(|value| Some(value) != default.as_ref());
        let (run, _) = open_values(ledger, old.id).find(|(_, values)| is_given(values))?;
        let text = format!("Open runs were given a value for `{name}`. Their retries, and those that have not started, run without it.");
        let remedy = format!("Declare the parameter until they have ended, or cancel each, as in `chrono-flow run cancel {run}`.");
        Some(Code::ValueDropped.warn(text, remedy).at("parameters"))
    })
}

/// The earlier steps of an open flow write their values under the old names.
fn renamed_in_flow(ledger: &Ledger, old: &Job, new: &JobSpec) -> Option<Warning> {
    let (before, after) = (&old.spec.parameters, &new.parameters);
    let name = after.keys().chain(before.keys()).find(|name| before.contains_key(*name) != after.contains_key(*name))?;
    let is_half_way = |flow: &Group| {
        flow.members.iter().any(|step| step.job == old.id && step.end.is_none())
            && ancestors(flow, old.id).iter().any(|step| step.run.is_some())
    };
    let (_, flow) = ledger.open_flows().find(|(_, flow)| is_half_way(flow))?;
    let fate = if after.contains_key(name) { "may get no value from them for" } else { "no longer gets their value for" };
    let text = format!(
        "The flow for {} is open, and its earlier steps began before this edit. If this step starts later, it {fate} `{name}`.",
        flow.scheduled_at
    );
    let remedy = "Make this change after that flow. If it is too late, check what the step got, and use `repair --again` on the step that writes it.";
    Some(Code::ValueDropped.warn(text, remedy).at("parameters"))
}

/// Work that has begun would go on with another value.
fn changed_default(ledger: &Ledger, old: &Job, new: &JobSpec) -> Option<Warning> {
    let is_changed =
        |(name, default): &(&String, &Option<String>)| default.is_some() && new.parameters.get(*name).is_some_and(|it| it != *default);
    let (name, _) = old.spec.parameters.iter().find(is_changed)?;
    let has_work_left = |step: &&Arc<Member>| step.job == old.id && !step.has_succeeded();
    let of_flow = ledger.flows().all_flows().find_map(|flow| flow.members.iter().find(has_work_left).map(|_| flow.scheduled_at));
    let due = of_flow
        .or_else(|| ledger.open_runs_of(old.id).find(|run| run.assigned.is_none() && run.attempt > 1).map(|run| run.scheduled_at))?;
    let text =
        format!("The work for {due} has begun with the old default of `{name}`. Its retries, open steps and resumes get the new one.");
    let remedy = "Let that work end first. If it has failed, `chrono-flow repair` keeps the old default.";
    Some(Code::DefaultChanged.warn(text, remedy).at("parameters"))
}

/// The values of the runs of a job that have not ended, and of the flows that have yet to reach it.
fn open_values(ledger: &Ledger, job: JobId) -> impl Iterator<Item = (RunId, &Values)> {
    let own = ledger.open_runs_of(job).map(|run| run.id).chain(ledger.waiting_of(job).map(|run| run.id));
    let is_ahead = move |flow: &Group| flow.members.iter().any(|step| step.job == job && step.end.is_none());
    let of_flows = ledger.open_flows().filter(move |(_, flow)| is_ahead(flow)).filter_map(|(id, flow)| {
        let open = flow.members.iter().find_map(|step| step.run.filter(|_| step.end.is_none())).unwrap_or(id);
        // A flow takes over the values when its root ends.
        Some((open, &**flow.parameters.as_ref().or_else(|| ledger.parameters(open))?))
    });
    own.filter_map(|run| Some((run, &**ledger.parameters(run)?))).chain(of_flows)
}

fn lost_notify(ledger: &Ledger, old: &JobSpec, new: &JobSpec) -> Option<Warning> {
    // Only the name counts: whoever turns `notify` off needs no warning.
    let unmoved = JobSpec { name: old.name.clone(), ..new.clone() };
    let is_lost = ledger.notifications().rule_of_spec(&unmoved).is_some() && ledger.notifications().rule_of_spec(new).is_none();
    let text = "Nobody is told any more if this job fails: the `notify` or the targets of its old folder don't cover its new name.";
    is_lost.then(|| Code::NotifyLost.warn(text, "Set `notify.to` in the job, or in its new folder.").at("name"))
}

fn broken_hook(ledger: &Ledger, hook: &str, old: &Job, new_name: Option<&str>) -> Option<Warning> {
    let stored: StoredHook = ledger.value(HOOK, hook)?;
    let job_if_named = |own: Option<&str>| {
        let name_of = |id| if id == old.id { own } else { ledger.packed_job(id).map(|job| job.head().name) };
        let other = |name: &str| ledger.job_named(name).map(|job| job.head().id).filter(|id| *id != old.id);
        stored.job(hook, name_of, |name| if own == Some(name) { Some(old.id) } else { other(name) })
    };
    (job_if_named(Some(&old.spec.name)) == Some(old.id) && job_if_named(new_name).is_none()).then(|| hook_broken(hook).at("name"))
}
