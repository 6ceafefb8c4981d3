//! Finds the job of a hook, and the reason why the hook can't start it. Both follow from the present jobs, so no change of a job has to
//! update a hook.

use chrono_flow_ledger::Ledger;
use chrono_flow_model::hooks::{Hook, HookInfo, StoredHook, key_path};
use chrono_flow_model::settings::{HOOK, HOOK_KEY};
use chrono_flow_model::trouble::{some_names, trouble};
use chrono_flow_model::{JobId, Misfit, Trouble};

pub const NO_KEY: &str = "the hook has no key that this cluster can read. Give it a new one";

pub fn job_of(ledger: &Ledger, name: &str, stored: &StoredHook) -> Option<JobId> {
    stored.job(name, |id| Some(ledger.packed_job(id)?.head().name), |name| Some(ledger.job_named(name)?.head().id))
}

pub fn check_parameters(ledger: &Ledger, hook: &Hook, job: JobId) -> Result<(), Misfit> {
    let later = if hook.parameters.is_empty() { Vec::new() } else { ledger.later_steps(job) };
    let later = later.into_iter().filter_map(|step| ledger.packed_job(step)).filter(|step| step.may_have_parameters());
    let later = Vec::from_iter(later.map(|step| step.unpack().spec));
    ledger.job(job).map_or(Ok(()), |first| hook.check_parameters(&first.spec, &later))
}

/// The job, or the problem in words.
pub fn job_to_start(ledger: &Ledger, name: &str, stored: &StoredHook) -> Result<JobId, String> {
    let job = job_of(ledger, name, stored).ok_or("the hook's job was deleted, or moved to another folder. Save the hook again")?;
    check_parameters(ledger, &stored.hook, job).map_err(|misfit| format!("the hook no longer fits its job: {misfit}"))?;
    Ok(job)
}

pub fn info(ledger: &Ledger, name: &str) -> Option<HookInfo> {
    let stored = ledger.value(HOOK, name)?;
    let lacks_key = ledger.setting(HOOK_KEY.name, &key_path(name)).is_none();
    let problem = job_to_start(ledger, name, &stored).err().or_else(|| lacks_key.then(|| NO_KEY.to_owned()));
    let job_id = job_of(ledger, name, &stored);
    let job = job_id.and_then(|id| ledger.packed_job(id)).map_or(&*stored.hook.job, |job| job.head().name).to_owned();
    let hook = Hook { job, ..stored.hook };
    Some(HookInfo { name: name.to_owned(), hook, job_id, url: String::new(), key: None, problem, calls: Vec::new() })
}

pub fn names(ledger: &Ledger) -> impl Iterator<Item = &str> {
    ledger.settings_of(HOOK.name).map(|(name, _)| name)
}

pub fn broken(ledger: &Ledger) -> Option<Trouble> {
    let all = names(ledger).filter_map(|name| info(ledger, name));
    let broken = Vec::from_iter(all.filter(|hook| hook.problem.is_some()).map(|hook| hook.name));
    let lead = "some hooks can start nothing";
    (!broken.is_empty()).then(|| {
        trouble("hook_broken", &format!("{lead}: {}", some_names(&broken)))
            .means("They refuse their calls, and a sender may not try again.")
            .concerns(lead, broken)
            .advise_command("Mend or delete them. This shows the problems", "hook list")
    })
}
