//! The policies of folders (PROTOCOL L). Every assignment passes `may_assign`, whatever has opened its run.
//!
//! A run has a place in the `runs_max` of its folders as long as it is assigned (L2).

use std::sync::Arc;

use crate::command::Unfit;
use crate::maps::Shares;
use crate::open_run::OpenRun;
use crate::packed::Definition;
use crate::state::Ledger;
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Policy, WorkerId, level};

/// The limits that folders set for their jobs and runs.
#[derive(Clone, Copy)]
pub struct Policies<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn policies(&self) -> Policies<'_> {
        Policies { ledger: self }
    }
}

impl<'a> Policies<'a> {
    /// The number of jobs in and below a folder that has a policy.
    pub fn jobs_in(self, folder: &str) -> u64 {
        self.ledger.teams.jobs.get(folder).copied().unwrap_or(0)
    }

    pub(crate) fn has_reserves(self) -> bool {
        self.ledger.level() >= level::TEAMS
    }

    /// Whether a limit on the number of objects leaves room for one with this name, beside those that exist.
    pub fn has_room_for<'b>(self, name: &str, limit: usize, existing: impl Iterator<Item = &'b str>) -> bool {
        let existing = Vec::from_iter(existing);
        existing.len() < limit || self.has_reserves() && Shares::of(limit, existing).admits(name)
    }

    /// Refuses only what a change adds. So a job that is beyond a new limit can still be edited and paused (PROTOCOL B5).
    pub(crate) fn check_policies(self, id: JobId, definition: &Definition) -> Result<(), Unfit> {
        let old = self.ledger.jobs.get(&id);
        for (folder, policy) in self.policies_of(&definition.name) {
            let folder_bytes = folder.len() as u32;
            if let Some(max) = policy.jobs_max
                && self.jobs_in(folder) >= u64::from(max)
                && old.is_none_or(|old| !lies_in(old.head().name, folder))
            {
                return Err(Unfit::FolderFull { folder_bytes, max });
            }
            if let Some(max) = policy.priority_max
                && let Ok(spec) = definition.text.read()
                && spec.priority > max
                && spec.priority > old.map_or(0, |old| old.unpack().spec.priority)
            {
                return Err(Unfit::PriorityTooHigh { folder_bytes, max });
            }
        }
        Ok(())
    }

    /// All policies, by folder.
    pub fn iter(self) -> impl Iterator<Item = (&'a str, &'a Policy)> {
        self.ledger.teams.policies.iter().map(|(folder, policy)| (&**folder, &**policy))
    }

    /// The policies that cover a job with this name, the innermost first.
    pub fn policies_of(self, job: &'a str) -> impl Iterator<Item = (&'a str, &'a Policy)> {
        let folders = (!self.ledger.teams.policies.is_empty()).then(|| folders_of(job)).into_iter().flatten();
        folders.filter_map(|folder| Some((folder, &**self.ledger.teams.policies.get(folder)?)))
    }

    pub fn priority_max(self, job: &str) -> Option<i32> {
        self.policies_of(job).filter_map(|(_, policy)| policy.priority_max).min()
    }

    /// The priority that counts. A job may be older than the policy of its folder.
    pub fn priority_of(self, job: JobId) -> i32 {
        let own = self.ledger.ties(job).map_or(0, |ties| ties.priority);
        let limit = || self.priority_max(self.ledger.jobs.get(&job)?.head().name);
        if own > 0 { limit().map_or(own, |max| own.min(max)) } else { own }
    }

    /// Whether the policies let this worker have the run now (PROTOCOL L1, L2).
    pub(crate) fn may_assign(self, run: &OpenRun, worker: &WorkerId) -> bool {
        let is_allowed = || self.ledger.jobs.get(&run.job).is_none_or(|job| self.ledger.workers().allows_worker(job.head().name, worker));
        self.ledger.teams.policies.is_empty() || is_allowed() && self.run_limits(run.job).all(|(folder, max)| self.runs_in(folder) < max)
    }

    /// Whether a run has an assignment that the policies would no longer allow.
    pub fn is_against_policy(self, run: &OpenRun) -> bool {
        let is_crowded = self.run_limits(run.job).any(|(folder, max)| self.runs_in(folder) > max);
        run.assigned.is_some() && is_crowded || self.is_at_forbidden_worker(run)
    }

    /// By the name of the revision that the worker has, and by the current one.
    pub fn is_at_forbidden_worker(self, run: &OpenRun) -> bool {
        let mut revisions = [run.job(self.ledger), self.ledger.jobs.get(&run.job)].into_iter().flatten();
        self.ledger.worker_of(run).is_some_and(|worker| revisions.any(|job| !self.ledger.workers().allows_worker(job.head().name, worker)))
    }

    /// The folders of a job that have `runs_max`, with that limit.
    pub fn run_limits(self, job: JobId) -> impl Iterator<Item = (&'a str, u32)> {
        let job = if self.ledger.teams.runs.is_empty() { None } else { self.ledger.jobs.get(&job) };
        let policies = job.into_iter().flat_map(move |job| self.policies_of(job.head().name));
        policies.filter_map(|(folder, policy)| Some((folder, policy.runs_max?)))
    }

    pub fn has_run_limit(self, job: JobId) -> bool {
        !self.ledger.teams.runs.is_empty() && self.run_limits(job).next().is_some()
    }

    /// The number of assigned runs of a folder. Without `runs_max`, this reads all open runs.
    pub fn runs_in(self, folder: &str) -> u32 {
        self.ledger.teams.runs.get(folder).map_or_else(|| self.assigned_in(folder).count(), |runs| runs.len()) as u32
    }

    /// The runs that count for the `runs_max` of a folder.
    pub fn holders_of_places(self, folder: &str) -> impl Iterator<Item = &'a Arc<OpenRun>> {
        self.ledger.teams.runs.get(folder).into_iter().flatten().filter_map(|run| self.ledger.open.get(run))
    }

    pub(crate) fn assigned_in(self, folder: &str) -> impl Iterator<Item = &'a Arc<OpenRun>> {
        self.ledger.open.values().filter(move |run| counted_as(run).is_some_and(|name| lies_in(name, folder)))
    }
}

/// The name of the revision that the worker has. So renaming or deleting a job frees no place.
pub(crate) fn counted_as(run: &OpenRun) -> Option<&str> {
    let is_free = mutation::is(Mutation::PartsAreFree) && run.trigger == chrono_flow_model::Trigger::FanOut;
    run.assigned.as_ref().filter(|_| !is_free).map(|assigned| assigned.job.head().name)
}
