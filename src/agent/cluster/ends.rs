//! The ends of runs to report, oldest first. An end is reported until the leader acknowledges that it has closed the run (PROTOCOL E5).
//! Pure.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::runs::Ended;
use chrono_flow_model::RunId;
use chrono_flow_model::flows::values;
use chrono_flow_rpc::services::wire::{RunEvent, RunReport};

/// Maximum size of output in one report: half a frame.
const REPORT_BATCH_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Maximum size of values and sources of secrets in one report. They go into one entry of the log.
const REPORT_VALUES_BYTES_MAX: usize = 256 * 1024;

/// The queue of ends.
#[derive(Default)]
pub struct Ends(VecDeque<Arc<Ended>>);

impl Ends {
    pub fn push(&mut self, ended: Arc<Ended>) {
        self.0.push_back(ended);
    }

    pub fn has_awaited(&self) -> bool {
        self.0.iter().any(|ended| ended.is_awaited)
    }

    pub(crate) fn may_wait(&self) -> bool {
        !self.0.iter().any(|ended| ended.is_awaited || ended.is_blocking)
    }

    /// Takes the ends for the next report: at most `runs_max`, and fewer if they have much output or many values.
    pub fn take(&mut self, runs_max: usize) -> Vec<Arc<Ended>> {
        let mut batch = Vec::new();
        let (mut bytes, mut values_bytes) = (0, 0);
        while let Some(ended) = self.0.front() {
            bytes += ended.inline_bytes();
            values_bytes += values::size(&ended.values) + ended.secrets.iter().map(|it| size_of_val(it) + it.path.len()).sum::<usize>();
            let is_full = bytes > REPORT_BATCH_BYTES_MAX || values_bytes > REPORT_VALUES_BYTES_MAX;
            if batch.len() == runs_max || (is_full && !batch.is_empty()) {
                break;
            }
            batch.extend(self.0.pop_front());
        }
        batch
    }

    /// Puts back a batch whose report has failed.
    pub fn put_back(&mut self, batch: Vec<Arc<Ended>>) {
        for ended in batch.into_iter().rev() {
            self.0.push_front(ended);
        }
    }

    /// Handles the answer to the report of a batch (see `ReportAck::closed_at`). Puts back the ends that need another report. Returns the
    /// other runs, with the indexes at which they were closed.
    pub fn acknowledged(&mut self, batch: Vec<Arc<Ended>>, closed_at: &[Option<u64>]) -> Vec<(RunId, u64)> {
        let (mut acknowledged, mut missing) = (Vec::new(), Vec::new());
        for (place, ended) in batch.into_iter().enumerate() {
            match closed_at.get(place).copied().flatten() {
                Some(index) => acknowledged.push((ended.run, index)),
                None => missing.push(ended),
            }
        }
        self.put_back(missing);
        acknowledged
    }
}

/// The content of a report about this batch.
pub fn reports(batch: &[Arc<Ended>]) -> Vec<RunReport> {
    let report = |ended: &Arc<Ended>| RunReport {
        run: ended.run,
        epoch: ended.epoch,
        event: RunEvent::Ended { outcome: ended.outcome.clone(), output: ended.output.clone() },
    };
    batch.iter().map(report).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ended_in_tests;
    use chrono_flow_rpc::services::wire::REPORT_BATCH_RUNS_MAX;

    fn ends(count: u128, bytes: usize) -> Ends {
        Ends((0..count).map(|n| ended_in_tests(n, bytes)).collect())
    }

    #[test]
    fn a_report_is_limited_in_runs_and_bytes_and_returned_ends_come_first() {
        let mut many = ends(2500, 10);
        let batch = many.take(REPORT_BATCH_RUNS_MAX);
        assert_eq!(reports(&batch).len(), REPORT_BATCH_RUNS_MAX);
        let first = batch[0].run;
        many.put_back(batch);
        assert_eq!(many.take(REPORT_BATCH_RUNS_MAX)[0].run, first);
        assert_eq!(ends(1000, 16 * 1024).take(REPORT_BATCH_RUNS_MAX).len(), 256);
    }

    #[test]
    fn an_end_without_an_acknowledgement_is_reported_again() {
        let mut ends = ends(4, 0);
        let batch = ends.take(3);
        let runs: Vec<RunId> = batch.iter().map(|ended| ended.run).collect();
        // The last answer is missing.
        assert_eq!(ends.acknowledged(batch, &[None, Some(7)]), [(runs[1], 7)]);
        let again: Vec<RunId> = ends.take(2).iter().map(|ended| ended.run).collect();
        assert_eq!(again, [runs[0], runs[2]]);
        assert!(!ends.0.is_empty());
    }
}
