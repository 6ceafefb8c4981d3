//! The policies of folders, with their use and the workers that qualify. Pure.

use std::cell::LazyCell;

pub use chrono_flow_api::views::jobs::folders::{PolicyInfo, Refusal, policy_in_words};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::WorkerInfo;
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::rights::invitation;
use chrono_flow_model::worker::selects;

/// The policies that cover a job with this name, or all, by path.
pub fn policies(ledger: &Ledger, job: Option<&str>, workers: impl FnOnce() -> Vec<WorkerInfo>) -> Vec<PolicyInfo> {
    // Each write of a job asks, and most jobs have no policy.
    let workers = LazyCell::new(workers);
    let found = job.map_or_else(|| Vec::from_iter(ledger.policies().iter()), |name| Vec::from_iter(ledger.policies().policies_of(name)));
    let mut all = Vec::new();
    for (folder, policy) in found {
        let jobs = ledger.policies().jobs_in(folder);
        let timers = ledger.timers().len_in(folder);
        let runs = policy.runs_max.map(|_| ledger.policies().runs_in(folder).into());
        let mut info = PolicyInfo { folder: folder.to_owned(), policy: policy.clone(), jobs, timers, runs, ..PolicyInfo::default() };
        if !info.policy.workers.is_empty() {
            add_workers(ledger, &mut info, &workers);
        }
        all.push(info);
    }
    all.sort_by(|one, other| one.folder.cmp(&other.folder));
    all
}

/// The name of some job in this folder.
pub fn job_in(folder: &str) -> String {
    format!("{folder}/job")
}

fn add_workers(ledger: &Ledger, info: &mut PolicyInfo, workers: &[WorkerInfo]) {
    let job = job_in(&info.folder);
    let covering = Vec::from_iter(ledger.policies().policies_of(&job));
    let is_invited = |it: &WorkerInfo| invitation::allow(&it.folders, &job) || it.folders.iter().any(|own| lies_in(own, &info.folder));
    let allowed = info.workers.insert(Default::default());
    for worker in workers.iter().filter(|worker| worker.is_connected() && is_invited(worker)) {
        if ledger.workers().allows_worker(&job, &worker.id) {
            allowed.insert(worker.id.clone(), worker.labels.clone());
        } else if covering.iter().all(|(_, policy)| selects(&policy.workers, &worker.id, &worker.labels)) {
            info.ungranted_workers.push(worker.id.clone());
        }
    }
}
