//! The rules for the last success (PROTOCOL J6). A run handles the time from its value to its due time. Each value must be the due time
//! of a success, so the spans of the successful runs leave no gap.

use std::collections::BTreeMap;

use chrono_flow_agent::runs::Launch;
use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::{JobId, Run, RunId, UnixMs};

use super::backfills::root_of;

pub const LAST_SUCCESS: &str = "CHRONO_FLOW_LAST_SUCCESS_AT";

#[derive(Default)]
pub struct Coverage {
    /// The runs that get a value.
    runs: BTreeMap<RunId, Scheduled>,
    /// The steps of their flows that have succeeded. False for a success that need not count, such as that of a lost run.
    flows: BTreeMap<RunId, BTreeMap<JobId, bool>>,
    /// The due times of the successes of each root, by their texts.
    successes: BTreeMap<(JobId, String), UnixMs>,
    /// The successes of roots that have lost their flow with a ledger.
    strays: Vec<(JobId, UnixMs)>,
    /// The least value of the next run of each root.
    least: BTreeMap<JobId, UnixMs>,
}

#[derive(Clone, Copy)]
struct Scheduled {
    root: JobId,
    /// A run without a flow stands for itself.
    flow: RunId,
    steps: usize,
    least: Option<UnixMs>,
    ledger: u64,
}

impl Coverage {
    /// The value can go back to what the database has, after a lost ledger or a forgiven clock.
    pub fn reset(&mut self) {
        self.least.clear();
        self.runs.values_mut().for_each(|run| (run.least, run.ledger) = (None, 0));
    }

    pub fn opened(&mut self, run: &OpenRun, ledger: &Ledger) {
        let (root, place) = (root_of(run, ledger), ledger.membership(run.id));
        let (flow, steps) = place.map_or((run.id, 1), |place| (place.id, place.steps as usize));
        let is_scheduled = if run.job == root { !run.is_by_hand } else { self.flows.contains_key(&flow) };
        if is_scheduled && ledger.is_strict(root) {
            self.flows.entry(flow).or_default();
            self.runs.insert(run.id, Scheduled { root, flow, steps, least: self.least.get(&root).copied(), ledger: ledger.number() });
        }
    }

    pub fn succeeded(&mut self, row: &Run, before: &Ledger, after: &Ledger) {
        let Some(&Scheduled { root, flow, steps, ledger, .. }) = self.runs.get(&row.id).filter(|_| !row.is_part()) else { return };
        let has_steps = |ledger: &Ledger| !ledger.later_steps(root).is_empty();
        let is_whole = row.error.is_none() && (steps > 1 || !has_steps(before) && !has_steps(after));
        let done = self.flows.entry(flow).or_default();
        done.entry(row.job_id).or_insert(is_whole && before.open_run(row.id).is_some());
        if done.len() == steps || row.job_id == root && !has_steps(after) {
            self.successes.insert((root, row.scheduled_at.to_string()), row.scheduled_at);
        } else if row.job_id == root && ledger != after.number() {
            self.strays.push((root, row.scheduled_at));
        }
        if done.values().filter(|counts| **counts).count() == steps && ledger == after.number() && after.has_job(root) {
            self.raise(root, row.scheduled_at);
        }
    }

    /// A success without its flow counts in the history once the later steps are gone.
    pub fn looked_up(&mut self, ledger: &Ledger) {
        let alone = self.strays.iter().filter(|(root, _)| ledger.later_steps(*root).is_empty());
        self.successes.extend(alone.map(|(root, due)| ((*root, due.to_string()), *due)));
    }

    fn raise(&mut self, root: JobId, due: UnixMs) {
        self.least.entry(root).and_modify(|least| *least = due.max(*least)).or_insert(due);
    }

    pub fn check_stored(&self, root: JobId, stored: Option<UnixMs>) {
        let (least, is_success) = (self.least.get(&root).copied(), |due: UnixMs| self.successes.contains_key(&(root, due.to_string())));
        check!(TimeIsCovered, stored >= least && stored.is_none_or(is_success), "job {root} has {stored:?} in the store, not {least:?}");
    }

    /// Returns whether the command has a value.
    pub fn started(&mut self, launch: &Launch, ledger: &Ledger) -> bool {
        let text = launch.spec.parameters.get(LAST_SUCCESS).cloned().flatten();
        let Some(run) = self.runs.get(&launch.run).copied() else {
            check_eq!(TimeIsCovered, text, None, "{launch:?} is manual, of a backfill, or can overlap");
            return false;
        };
        let value = text.clone().and_then(|text| self.successes.get(&(run.root, text)).copied());
        check!(TimeIsCovered, value.is_some() == text.is_some(), "{launch:?} begins at {text:?}, and no success ends there");
        check!(TimeIsCovered, value >= run.least || !ledger.has_job(run.root), "{launch:?} goes back from {:?} to {value:?}", run.least);
        value.filter(|_| run.ledger == ledger.number()).into_iter().for_each(|value| self.raise(run.root, value));
        value.is_some()
    }
}
