//! Finds the job of a hook, and the reason why the hook can't start it. Both follow from the present jobs, so no change of a job has to
//! update a hook.

use std::collections::BTreeSet;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::hooks::{Hook, HookInfo, StoredHook, key_path};
use chrono_flow_model::settings::{HOOK, HOOK_KEY};
use chrono_flow_model::trouble::{some_names, trouble};
use chrono_flow_model::{JobId, Misfit, Trouble, TroubleCode};

pub const NO_KEY: &str = "the hook has no key that this cluster can read. Give it a new one";

pub fn job_of(ledger: &Ledger, name: &str, stored: &StoredHook) -> Option<JobId> {
    stored.job(name, |id| Some(ledger.packed_job(id)?.head().name), |name| Some(ledger.job_named(name)?.head().id))
}

pub fn check_parameters(ledger: &Ledger, hook: &Hook, job: JobId) -> Result<(), Misfit> {
    let Some(first) = ledger.job(job) else { return Ok(()) };
    // A flow can have 1,000 steps, so this reads them only until each name is found.
    let mut unknown = Vec::from_iter(hook.parameters.keys().filter(|name| !first.spec.parameters.contains_key(*name)));
    let steps = if unknown.is_empty() { Vec::new() } else { ledger.later_steps(job) };
    let mut later = Vec::new();
    for step in steps.into_iter().filter_map(|step| ledger.packed_job(step)).filter(|step| step.may_have_parameters()) {
        let spec = step.unpack().spec;
        unknown.retain(|name| !spec.parameters.contains_key(*name));
        later.push(spec);
        if unknown.is_empty() {
            break;
        }
    }
    hook.check_parameters(&first.spec, &later)
}

/// The job, or the problem in words. They name no parameter of a job that the reader does not `see`.
pub fn job_to_start(ledger: &Ledger, name: &str, stored: &StoredHook, sees: &dyn Fn(&str) -> bool) -> Result<JobId, String> {
    let job = job_of(ledger, name, stored).ok_or("the hook's job was deleted, or moved to another folder. Save the hook again")?;
    let Err(misfit) = check_parameters(ledger, &stored.hook, job) else { return Ok(job) };
    let is_seen = |id| ledger.packed_job(id).is_some_and(|job| sees(job.head().name));
    let why = match misfit {
        Misfit::Missing { .. } if is_seen(job) => misfit.to_string(),
        Misfit::Missing { .. } => "the job requires a parameter that the hook lacks".to_owned(),
        _ if is_seen(job) && ledger.later_steps(job).into_iter().all(is_seen) => misfit.to_string(),
        _ => "it has a parameter that neither the job nor a later step declares".to_owned(),
    };
    Err(format!("the hook no longer fits its job: {why}"))
}

/// A reader who does not `see` the job gets the name that the hook was saved with.
pub fn info(ledger: &Ledger, name: &str, sees: &dyn Fn(&str) -> bool) -> Option<HookInfo> {
    let stored = ledger.value(HOOK, name)?;
    let lacks_key = ledger.setting(HOOK_KEY.name, &key_path(name)).is_none();
    let problem = job_to_start(ledger, name, &stored, sees).err().or_else(|| lacks_key.then(|| NO_KEY.to_owned()));
    let job_id = job_of(ledger, name, &stored);
    let job = job_id.and_then(|id| ledger.packed_job(id)).map(|job| job.head().name).filter(|job| sees(job));
    let hook = Hook { job: job.unwrap_or(&stored.hook.job).to_owned(), ..stored.hook };
    Some(HookInfo { name: name.to_owned(), hook, job_id, url: String::new(), key: None, problem, calls: Vec::new() })
}

/// The hooks that start a job with one of these names, or would if they lost their own job.
pub fn reaching(ledger: &Ledger, jobs: &[String]) -> BTreeSet<String> {
    let jobs = BTreeSet::from_iter(jobs.iter().map(String::as_str));
    let reaches = |name: &&str| {
        let Some(stored) = ledger.value(HOOK, name) else { return false };
        let own = job_of(ledger, name, &stored).and_then(|id| ledger.packed_job(id)).map(|job| job.head().name);
        own.into_iter().chain(stored.name_of_substitute(name)).any(|job| jobs.contains(job))
    };
    names(ledger).filter(reaches).map(str::to_owned).collect()
}

pub fn names(ledger: &Ledger) -> impl Iterator<Item = &str> {
    ledger.settings_of(HOOK.name).map(|(name, _)| name)
}

pub fn broken(ledger: &Ledger) -> Option<Trouble> {
    let all = names(ledger).filter_map(|name| info(ledger, name, &|_| true));
    let broken = Vec::from_iter(all.filter(|hook| hook.problem.is_some()).map(|hook| hook.name));
    let lead = "some hooks can start nothing";
    (!broken.is_empty()).then(|| {
        trouble(TroubleCode::HookBroken, &format!("{lead}: {}", some_names(&broken)))
            .means("They refuse their calls, and a sender may not try again.")
            .concerns(lead, broken)
            .advise_command("Mend or delete them. This shows the problems", "hook list")
    })
}
