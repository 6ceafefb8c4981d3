//! `runs_max`: a run has a place in its folders as long as it is assigned (PROTOCOL L2).

use std::sync::Arc;

use crate::state::{Ledger, OpenRun};
use chrono_flow_model::JobId;
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::testing::mutation::{self, Mutation};

impl Ledger {
    /// The folders of a job that have `runs_max`, with that limit.
    #[doc(hidden)]
    pub fn run_limits(&self, job: JobId) -> impl Iterator<Item = (&str, u32)> {
        let job = if self.teams.runs.is_empty() { None } else { self.jobs.get(&job) };
        let policies = job.into_iter().flat_map(|job| self.policies_of(job.head().name));
        policies.filter_map(|(folder, policy)| Some((folder, policy.runs_max?)))
    }

    #[doc(hidden)]
    pub fn has_run_limit(&self, job: JobId) -> bool {
        !self.teams.runs.is_empty() && self.run_limits(job).next().is_some()
    }

    /// The number of assigned runs of a folder. Without `runs_max`, this reads all open runs.
    #[doc(hidden)]
    pub fn runs_in(&self, folder: &str) -> u32 {
        self.teams.runs.get(folder).map_or_else(|| self.assigned_in(folder).count(), |runs| runs.len()) as u32
    }

    /// The runs that count for the `runs_max` of a folder.
    #[doc(hidden)]
    pub fn holders_of_places(&self, folder: &str) -> impl Iterator<Item = &Arc<OpenRun>> {
        self.teams.runs.get(folder).into_iter().flatten().filter_map(|run| self.open.get(run))
    }

    fn assigned_in(&self, folder: &str) -> impl Iterator<Item = &Arc<OpenRun>> {
        self.open.values().filter(move |run| counted_as(run).is_some_and(|name| lies_in(name, folder)))
    }

    pub(super) fn index_places(&mut self, folder: &str) {
        match self.teams.policies.get(folder).and_then(|policy| policy.runs_max) {
            Some(_) => self.teams.runs.insert(folder.into(), self.assigned_in(folder).map(|run| run.id).collect()),
            None => self.teams.runs.remove(folder),
        };
    }

    /// Counts a run that has just been assigned.
    pub(crate) fn take_place(&mut self, run: &OpenRun) {
        if !self.teams.runs.is_empty()
            && let Some(name) = counted_as(run)
        {
            self.teams.take_place(name, run.id);
        }
    }

    /// Stops counting a run, before its assignment ends.
    pub(crate) fn free_place(&mut self, run: &OpenRun) {
        if !self.teams.runs.is_empty()
            && let Some(name) = counted_as(run)
        {
            self.teams.free_place(name, run.id);
        }
    }
}

/// The name of the revision that the worker has. So renaming or deleting a job frees no place.
fn counted_as(run: &OpenRun) -> Option<&str> {
    let is_free = mutation::is(Mutation::PartsAreFree) && run.trigger == chrono_flow_model::Trigger::FanOut;
    run.assigned.as_ref().filter(|_| !is_free).map(|assigned| assigned.job.head().name)
}
