//! The places within the `runs_max` of folders during one plan (PROTOCOL L2).

use std::collections::BTreeMap;

use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::{JobId, UnixMs};

use super::gaps::holds_up_fire;

#[derive(Default)]
pub struct Shares<'a> {
    /// The places that this plan has given away, by folder.
    given: BTreeMap<&'a str, u32>,
    /// The answers of `is_closed` since the last of them.
    closed: BTreeMap<JobId, bool>,
}

/// A folder without a place for a run.
pub struct Full<'a> {
    folder: &'a str,
    runs_max: u32,
    /// The part of the limit that this run may use.
    usable: u32,
}

impl<'a> Shares<'a> {
    pub fn full(&self, ledger: &'a Ledger, run: &OpenRun, now: UnixMs) -> Option<Full<'a>> {
        // Only its parts need places.
        if ledger.fan_out_of(run).is_some() {
            return None;
        }
        ledger.run_limits(run.job).find_map(|(folder, runs_max)| {
            let leaves_quarter = ledger.backfill_of(run.id).is_some() && !holds_up_fire(ledger, run, now);
            let usable = if leaves_quarter { (runs_max - runs_max.div_ceil(4)).max(1) } else { runs_max };
            let taken = ledger.runs_in(folder) + self.given.get(folder).unwrap_or(&0);
            (taken >= usable).then_some(Full { folder, runs_max, usable })
        })
    }

    /// Whether no run of this job can get a place.
    pub fn is_closed(&mut self, ledger: &Ledger, job: JobId) -> bool {
        let is_full = |(folder, runs_max): (&str, u32)| ledger.runs_in(folder) + self.given.get(folder).unwrap_or(&0) >= runs_max;
        *self.closed.entry(job).or_insert_with(|| ledger.run_limits(job).any(is_full))
    }

    pub fn take(&mut self, ledger: &'a Ledger, run: &OpenRun) {
        for (folder, _) in ledger.run_limits(run.job) {
            *self.given.entry(folder).or_default() += 1;
            self.closed.clear();
        }
    }
}

impl Full<'_> {
    /// The thing that the run waits for.
    pub fn text(&self, ledger: &Ledger) -> String {
        let Full { folder, runs_max, usable } = self;
        let mut text = format!("a place in the folder `{folder}`, whose policy has `runs_max: {runs_max}`");
        if usable < runs_max {
            text += &format!(" (a backfill uses at most {usable})");
        }
        if let Some(worker) = ledger.holders_of_places(folder).find(|run| ledger.is_unreachable(run)).and_then(|run| ledger.worker_of(run))
        {
            text += &format!(" (the silent worker {worker} holds places until it returns, an admin forgets it, or `lost_after_s` ends)");
        }
        text
    }
}
