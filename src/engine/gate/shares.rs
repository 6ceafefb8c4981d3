//! The places within the `runs_max` of folders during one plan (PROTOCOL L2).

use std::collections::BTreeMap;

use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::UnixMs;

use super::gaps::holds_up_fire;

/// The places that this plan has given away, by folder.
#[derive(Default)]
pub struct Shares<'a>(BTreeMap<&'a str, u32>);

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
        ledger.policies().run_limits(run.job).find_map(|(folder, runs_max)| {
            let leaves_quarter = ledger.kind_of(run).goes_last() && !holds_up_fire(ledger, run, now);
            let usable = if leaves_quarter { (runs_max - runs_max.div_ceil(4)).max(1) } else { runs_max };
            let taken = ledger.policies().runs_in(folder) + self.0.get(folder).unwrap_or(&0);
            (taken >= usable).then_some(Full { folder, runs_max, usable })
        })
    }

    pub fn take(&mut self, ledger: &'a Ledger, run: &OpenRun) {
        ledger.policies().run_limits(run.job).for_each(|(folder, _)| *self.0.entry(folder).or_default() += 1);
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
        if let Some(worker) =
            ledger.policies().holders_of_places(folder).find(|run| ledger.is_unreachable(run)).and_then(|run| ledger.worker_of(run))
        {
            text += &format!(" (the silent worker {worker} holds places until it returns, an admin forgets it, or `lost_after_s` ends)");
        }
        text
    }
}
