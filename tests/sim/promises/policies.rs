//! Random policies for the folder of the workload, and the check of each assignment against them (PROTOCOL L1, L2).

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
    let policy = |ledger: &Ledger| ledger.value(POLICY, FOLDER.trim_end_matches('/')).unwrap_or_default();
    let is_of_folder = |run: &OpenRun| run.assigned.as_ref().is_some_and(|it| it.job.head().name.starts_with(FOLDER));
    // A lost ledger has assigned the adopted runs.
    let assigned = Vec::from_iter(after.open_runs().filter(|run| is_of_folder(run) && !after.is_adopted(run.id)));
    for run in assigned.iter().filter(|run| before.open_run(run.id).is_none_or(|old| old.epoch != run.epoch)) {
        let worker = after.worker_of(run).expect("an assigned run has a worker");
        let is_allowed =
            |ledger: &Ledger| policy(ledger).workers.into_iter().all(|(name, value)| granted(ledger, worker, &name) == Some(value));
        check!(PolicyHolds, is_allowed(before) || is_allowed(after), "{worker} has got run {} against {:?}", run.id, policy(after));
        let has_room = |ledger: &Ledger| policy(ledger).runs_max.is_none_or(|max| assigned.len() <= max as usize);
        check!(PolicyHolds, has_room(before) || has_room(after), "{} runs are assigned against {:?}", assigned.len(), policy(after));
    }
}

fn granted(ledger: &Ledger, worker: &WorkerId, label: &str) -> Option<String> {
    match label {
        "worker" => Some(worker.0.clone()),
        _ => ledger.label_overrides(worker).remove(label).unwrap_or_else(|| ledger.invited_worker(worker)?.limits.labels.remove(label)),
    }
}
