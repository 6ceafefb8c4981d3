//! The limits that a change must keep: those of the policies of its folders, and its folder's share of those of the cluster.

use std::collections::HashMap;

use crate::command::Unfit;
use crate::maps::Shares;
use crate::packed::Definition;
use crate::state::Ledger;
use chrono_flow_model::JobId;
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::level::TEAMS;
use chrono_flow_model::settings::POLICY;

impl Ledger {
    /// The number of jobs in and below a folder that has a policy.
    #[doc(hidden)]
    pub fn jobs_in(&self, folder: &str) -> u64 {
        self.teams.jobs.get(folder).copied().unwrap_or(0)
    }

    pub(crate) fn has_reserves(&self) -> bool {
        self.level() >= TEAMS
    }

    /// Whether a limit on the number of objects leaves room for one with this name, beside those that exist.
    #[doc(hidden)]
    pub fn has_room_for<'a>(&self, name: &str, limit: usize, existing: impl Iterator<Item = &'a str>) -> bool {
        let existing = Vec::from_iter(existing);
        existing.len() < limit || self.has_reserves() && Shares::of(limit, existing).admits(name)
    }

    /// Refuses only what a change adds. So a job that is beyond a new limit can still be edited and paused (PROTOCOL B5).
    pub(crate) fn check_policies(&self, id: JobId, definition: &Definition) -> Result<(), Unfit> {
        let old = self.jobs.get(&id);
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

    pub(crate) fn count_job(&mut self, name: &str, change: i64) {
        if self.teams.jobs.is_empty() {
            return;
        }
        for folder in folders_of(name) {
            if let Some(count) = self.teams.jobs.get_mut(folder) {
                *count = count.saturating_add_signed(change);
            }
        }
    }

    /// Counts the jobs of all folders with a policy, after a snapshot or an import.
    pub(crate) fn count_jobs(&mut self) {
        let mut counts: HashMap<&str, u64> = self.settings_of(POLICY.name).map(|(folder, _)| (folder, 0)).collect();
        if !counts.is_empty() {
            for folder in self.jobs.values().flat_map(|job| folders_of(job.head().name)) {
                counts.entry(folder).and_modify(|count| *count += 1);
            }
        }
        self.teams.jobs = counts.into_iter().collect();
    }

    /// Begins or ends the count of one folder. Reads every job, but parses none.
    pub(crate) fn count_jobs_of(&mut self, folder: &str) {
        if self.setting(POLICY.name, folder).is_none() {
            self.teams.jobs.remove(folder);
        } else if !self.teams.jobs.contains_key(folder) {
            let count = self.jobs.values().filter(|job| lies_in(job.head().name, folder)).count();
            self.teams.jobs.insert(folder.into(), count as u64);
        }
    }
}
