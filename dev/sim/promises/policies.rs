//! Random policies for the folder of the workload, and the check of assignments and timers against them (PROTOCOL L1, L2, M6).

use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::settings::POLICY;
use chrono_flow_model::{Policy, WorkerId};

use crate::random::Random;
use crate::users::FOLDER;

/// Histories from this seed on have policies.
pub const FROM_SEED: u64 = 300_000;

pub fn policy(random: &mut Random) -> Policy {
    // Each worker gives itself the label `name`. Admins grant it now and then.
    let workers = random.pick(&[None, None, None, Some(("worker", "a")), Some(("name", "a"))]);
    Policy {
        workers: workers.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
        runs_max: random.pick(&[None, Some(1), Some(2), Some(4)]),
        jobs_max: random.pick(&[None, None, Some(6)]),
        timers_max: random.pick(&[None, Some(1)]),
        priority_max: random.pick(&[None, Some(0), Some(5)]),
    }
}

/// Reads only the settings, and none of the ledger's indexes. A policy may have changed on either side of an assignment.
pub fn check_assignments(before: &Ledger, after: &Ledger) {
    let is_of_folder = |run: &OpenRun| run.assigned.as_ref().is_some_and(|it| it.job.head().name.starts_with(FOLDER));
    // A lost ledger has assigned the adopted runs.
    let assigned = Vec::from_iter(after.open_runs().filter(|run| is_of_folder(run) && !after.earlier_ledger().is_adopted(run.id)));
    for run in assigned.iter().filter(|run| before.open_run(run.id).is_none_or(|old| old.epoch != run.epoch)) {
        let worker = after.worker_of(run).expect("an assigned run has a worker");
        let is_allowed =
            |ledger: &Ledger| policy_in(ledger).workers.into_iter().all(|(name, value)| granted(ledger, worker, &name) == Some(value));
        check!(PolicyHolds, is_allowed(before) || is_allowed(after), "{worker} has got run {} against {:?}", run.id, policy_in(after));
        let has_room = |ledger: &Ledger| policy_in(ledger).runs_max.is_none_or(|max| assigned.len() <= max as usize);
        check!(PolicyHolds, has_room(before) || has_room(after), "{} runs are assigned against {:?}", assigned.len(), policy_in(after));
    }
}

/// A folder may have more timers than a new policy allows, but then it gets no further ones.
pub fn check_timers(before: &Ledger, after: &Ledger) {
    let is_of_folder = |job| [before, after].iter().all(|it| it.packed_job(job).is_some_and(|job| job.head().name.starts_with(FOLDER)));
    let [old, new] = [before, after].map(|ledger| ledger.timers().all().filter(|timer| is_of_folder(timer.job)).count());
    let has_room = |ledger: &Ledger| policy_in(ledger).timers_max.is_none_or(|max| new <= old.max(max as usize));
    let is_imported = before.number() != after.number();
    check!(PolicyHolds, has_room(before) || has_room(after) || is_imported, "{new} timers against {:?}", policy_in(after));
}

fn policy_in(ledger: &Ledger) -> Policy {
    ledger.value(POLICY, FOLDER.trim_end_matches('/')).unwrap_or_default()
}

fn granted(ledger: &Ledger, worker: &WorkerId, label: &str) -> Option<String> {
    match label {
        "worker" => Some(worker.0.clone()),
        _ => ledger.label_overrides(worker).remove(label).unwrap_or_else(|| ledger.invited_worker(worker)?.limits.labels.remove(label)),
    }
}
