//! The policies of folders (PROTOCOL L). Every assignment passes `may_assign`, whatever has opened its run.
//!
//! - `workers`: where the jobs of a folder may run. `places`: how many of its runs may be at workers.
//! - `limits`: the jobs that a folder may get, and its reserves.
//! - `grants`: the end of grants on jobs, and of the tokens of owners.

mod grants;
mod limits;
mod places;
mod workers;

use std::sync::Arc;

use crate::state::{Ledger, OpenRun};
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::settings::{ACCOUNTS, INVITED_WORKER, POLICY, WORKER_LABELS};
use chrono_flow_model::{JobId, Policy, WorkerId};

impl Ledger {
    /// All policies, by folder.
    #[doc(hidden)]
    pub fn policies(&self) -> impl Iterator<Item = (&str, &Policy)> {
        self.teams.policies.iter().map(|(folder, policy)| (&**folder, &**policy))
    }

    /// The policies that cover a job with this name, the innermost first.
    #[doc(hidden)]
    pub fn policies_of<'a>(&'a self, job: &'a str) -> impl Iterator<Item = (&'a str, &'a Policy)> {
        let folders = (!self.teams.policies.is_empty()).then(|| folders_of(job)).into_iter().flatten();
        folders.filter_map(|folder| Some((folder, &**self.teams.policies.get(folder)?)))
    }

    #[doc(hidden)]
    pub fn priority_max(&self, job: &str) -> Option<i32> {
        self.policies_of(job).filter_map(|(_, policy)| policy.priority_max).min()
    }

    /// The priority that counts. A job may be older than the policy of its folder.
    #[doc(hidden)]
    pub fn priority_of(&self, job: JobId) -> i32 {
        let own = self.ties(job).map_or(0, |ties| ties.priority);
        let limit = || self.priority_max(self.jobs.get(&job)?.head().name);
        if own > 0 { limit().map_or(own, |max| own.min(max)) } else { own }
    }

    /// Whether the policies let this worker have the run now (PROTOCOL L1, L2).
    pub(super) fn may_assign(&self, run: &OpenRun, worker: &WorkerId) -> bool {
        let is_allowed = || self.jobs.get(&run.job).is_none_or(|job| self.allows_worker(job.head().name, worker));
        self.teams.policies.is_empty() || is_allowed() && self.run_limits(run.job).all(|(folder, max)| self.runs_in(folder) < max)
    }

    /// Whether a run has an assignment that the policies would no longer allow.
    #[doc(hidden)]
    pub fn is_against_policy(&self, run: &OpenRun) -> bool {
        let is_crowded = self.run_limits(run.job).any(|(folder, max)| self.runs_in(folder) > max);
        run.assigned.is_some() && is_crowded || self.is_at_forbidden_worker(run)
    }

    /// By the name of the revision that the worker has, and by the current one.
    #[doc(hidden)]
    pub fn is_at_forbidden_worker(&self, run: &OpenRun) -> bool {
        let mut revisions = [run.job(self), self.jobs.get(&run.job)].into_iter().flatten();
        self.worker_of(run).is_some_and(|worker| revisions.any(|job| !self.allows_worker(job.head().name, worker)))
    }

    /// Updates the indexes after a setting was stored or deleted.
    pub(super) fn index_teams(&mut self, kind: &str, key: &str) {
        if kind == POLICY.name {
            self.teams.policies.remove(key);
            self.teams.policies.extend(self.value(POLICY, key).map(|policy| (Box::<str>::from(key), Arc::new(policy))));
            self.index_places(key);
        } else if kind == INVITED_WORKER.name || kind == WORKER_LABELS.name {
            self.index_grants(WorkerId(key.split_once('/').map_or(key, |(worker, _)| worker).to_owned()));
        } else if kind == ACCOUNTS.name
            && let Ok(data_dir) = key.parse::<uuid::Uuid>()
        {
            self.teams.accounts.remove(&data_dir);
            self.teams.accounts.extend(self.value(ACCOUNTS, key).map(|accounts| (data_dir, Arc::new(accounts))));
        }
    }
}
