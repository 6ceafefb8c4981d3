//! Counts the jobs of the folders that have a policy.

use std::collections::HashMap;

use crate::state::Ledger;
use chrono_flow_model::jobs::folder::{folders_of, lies_in};
use chrono_flow_model::settings::POLICY;

pub(crate) fn count_job(ledger: &mut Ledger, name: &str, change: i64) {
    if ledger.teams.jobs.is_empty() {
        return;
    }
    for folder in folders_of(name) {
        if let Some(count) = ledger.teams.jobs.get_mut(folder) {
            *count = count.saturating_add_signed(change);
        }
    }
}

/// Counts the jobs of all folders with a policy, after a snapshot or an import.
pub(crate) fn count_jobs(ledger: &mut Ledger) {
    let mut counts: HashMap<&str, u64> = ledger.settings_of(POLICY.name).map(|(folder, _)| (folder, 0)).collect();
    if !counts.is_empty() {
        for folder in ledger.jobs.values().flat_map(|job| folders_of(job.head().name)) {
            counts.entry(folder).and_modify(|count| *count += 1);
        }
    }
    ledger.teams.jobs = counts.into_iter().collect();
}

/// Begins or ends the count of one folder. Reads every job, but parses none.
pub(crate) fn count_jobs_of(ledger: &mut Ledger, folder: &str) {
    if ledger.setting(POLICY.name, folder).is_none() {
        ledger.teams.jobs.remove(folder);
    } else if !ledger.teams.jobs.contains_key(folder) {
        let count = ledger.jobs.values().filter(|job| lies_in(job.head().name, folder)).count();
        ledger.teams.jobs.insert(folder.into(), count as u64);
    }
}
