//! Calculates how a batch of rows changes the counts of runs (`model::fates`), the durations of commands and the failing jobs. Pure.

use std::collections::{BTreeMap, HashMap};

use super::RunRecord;
use super::codec::decode_flow;
use chrono_flow_model::{Fates, Membership, RunState, Scope};

/// A row that a newer one has replaced.
pub(super) struct Replaced {
    state: RunState,
    /// A correction may come without these.
    flow: Option<Box<Membership>>,
    is_backfill: bool,
}

impl Replaced {
    pub(super) fn new(state: RunState, flow: Option<String>, is_backfill: bool) -> Replaced {
        Replaced { state, flow: decode_flow(flow).unwrap_or_default(), is_backfill }
    }
}

#[derive(Default)]
pub(super) struct Counts {
    /// By scope and step. The fixed order prevents deadlocks between two writers.
    pub(super) fates: BTreeMap<(String, i32), Fates>,
    /// Total duration and number of the successful commands, by job.
    took: HashMap<i64, (i64, i64)>,
    /// When the newest run without success was due, by job and state.
    pub(super) failures: BTreeMap<(i64, &'static str), i64>,
    /// When the newest successful run was due, by job. It clears the earlier failures.
    pub(super) successes: BTreeMap<i64, i64>,
}

impl Counts {
    /// Counts a written row. Parts count nowhere, and only the root of a flow has a fate (PROTOCOL I1, I3). Of a backfill, only durations
    /// count.
    pub(super) fn add(&mut self, record: &RunRecord, replaced: Option<&Replaced>) {
        let run = &record.run;
        let (before, flow) = (replaced.map(|row| row.state), run.flow.as_ref().or_else(|| replaced?.flow.as_ref()));
        if before == Some(run.state) || run.is_part() || flow.is_some_and(|flow| flow.part.is_some()) {
            return;
        }
        let is_backfill = run.is_backfill() || replaced.is_some_and(|row| row.is_backfill);
        let is_retry = run.retry_of.is_some();
        for (step, count) in record.fires.iter().filter(|_| !is_backfill && flow.is_none_or(|flow| flow.step == 0)) {
            let count = i64::try_from(*count).unwrap_or(i64::MAX);
            for scope in Scope::of_job(run.job_id, record.due_as.as_ref().unwrap_or(&run.job_name)) {
                let fates = self.fates.entry((scope.key(), *step)).or_default();
                fates.count(run.state, is_retry, count);
                before.into_iter().for_each(|before| fates.count(before, is_retry, -count));
            }
        }
        if let (RunState::Succeeded, Some(started), Some(finished)) = (run.state, run.started_at, run.finished_at) {
            let took = self.took.entry(run.job_id.0).or_default();
            *took = (took.0.saturating_add(finished.since(started).max(0)), took.1 + 1);
        }
        let newest = match run.state {
            _ if is_backfill => return,
            RunState::Skipped => return,
            RunState::Succeeded => self.successes.entry(run.job_id.0).or_insert(i64::MIN),
            state => self.failures.entry((run.job_id.0, state.name())).or_insert(i64::MIN),
        };
        // A retry that succeeds also clears the failures of its own instant.
        *newest = (run.scheduled_at + i64::from(is_retry && run.state == RunState::Succeeded)).0.max(*newest);
    }

    /// The average durations: job ids and milliseconds.
    pub(super) fn took(&self) -> (Vec<i64>, Vec<i64>) {
        let mut took: Vec<(i64, i64)> = self.took.iter().map(|(job, (ms, count))| (*job, ms / count)).collect();
        took.sort_unstable();
        took.into_iter().unzip()
    }
}
