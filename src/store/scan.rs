//! Finds runs by conditions that no index has, such as the folder, the worker, and the rights of the caller. Pure.
//!
//! An index for each would slow down every write. So a scan reads indexed lists, newest first, and checks each run. It can stop after any
//! read, and then returns the position from which the next scan goes on.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use uuid::Uuid;

use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_model::runs::size;
use chrono_flow_model::text::alike::same;
use chrono_flow_model::{JobId, Run, RunCursor, RunFilter, RunId, Trigger};

/// This many lists are read at once.
const AT_ONCE: usize = 4;
/// The first read of a list has its share of the limit, within these bounds. It is small, because each row may have 64 KiB of parameters.
const READ_ROWS_MIN: usize = 8;
const FIRST_READ_ROWS_MAX: usize = 128;
/// Each further read doubles, up to this many rows, or about this many bytes.
const READ_ROWS_MAX: usize = 512;
const READ_BYTES_MAX: usize = PAGE_BYTES_MAX / AT_ONCE;

#[derive(Clone, PartialEq, Debug, Default)]
pub struct RunSelection {
    /// The conditions that have an index.
    pub filter: RunFilter,
    /// Only runs of the jobs that are now in this folder or below, as for rights.
    pub folder: Option<String>,
    /// The name that the job had at the time of the run. It finds the runs of deleted jobs.
    pub job_name: Option<String>,
    pub worker: Option<String>,
    pub trigger: Option<Trigger>,
    pub backfill: Option<RunId>,
    /// The key of a timer or a delivery. The database has an index for it, but the ledger has none.
    pub key: Option<String>,
}

impl RunSelection {
    pub fn of(filter: RunFilter) -> RunSelection {
        RunSelection { filter, ..RunSelection::default() }
    }

    /// Whether an index has all conditions.
    pub fn is_indexed(&self) -> bool {
        *self == RunSelection::of(self.filter.clone())
    }

    /// Checks the conditions without an index, apart from the folder. Only the ledger knows the folder of a job.
    pub fn accepts(&self, run: &Run) -> bool {
        self.trigger.is_none_or(|trigger| trigger == run.trigger)
            && self.backfill.is_none_or(|id| run.backfill_id == Some(id))
            && (self.key.is_none() || self.key == run.key)
            && self.job_name.as_ref().is_none_or(|name| same(&run.job_name, name))
            && self.worker.as_ref().is_none_or(|worker| run.worker_id.as_ref().is_some_and(|id| same(&id.0, worker)))
    }
}

/// All matching runs from the beginning of a scan down to `end`, newest first.
#[derive(PartialEq, Debug, Default)]
pub struct Scanned {
    pub runs: Vec<Run>,
    /// None if no run is left below.
    pub end: Option<RunCursor>,
    pub rows_read: usize,
}

/// The next read of a list: that of one job, or that of the whole filter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Read {
    pub after: RunCursor,
    pub job: Option<JobId>,
    /// At least 2. The last row only shows that the list goes on.
    pub rows: usize,
}

/// Merges lists until it has found `limit` runs, or a page of bytes.
pub struct Scan {
    top: RunCursor,
    limit: usize,
    /// The limit falls when the runs fill a page by their bytes.
    ends_at_bytes: bool,
    found: Vec<Run>,
    /// The lists that have not ended. The first one lags most.
    reads: BinaryHeap<Read>,
    rows_read: usize,
}

impl Scan {
    pub fn new(filter: &RunFilter, after: Option<RunCursor>, limit: usize, lists: &[Option<JobId>]) -> Scan {
        let (top, limit) = (RunCursor::top(filter.until, after), limit.max(1));
        let rows = limit.div_ceil(lists.len().max(1)).clamp(limit.min(READ_ROWS_MIN), FIRST_READ_ROWS_MAX) + 1;
        let reads = lists.iter().map(|job| Read { after: top, job: *job, rows }).collect();
        Scan { top, limit, ends_at_bytes: true, found: Vec::new(), reads, rows_read: 0 }
    }

    /// For runs that are in memory anyway.
    pub fn of_any_size(self) -> Scan {
        Scan { ends_at_bytes: false, ..self }
    }

    pub fn rows_read(&self) -> usize {
        self.rows_read
    }

    /// Whether each list was read once. Before that, the next scan would begin at the same position.
    pub fn may_stop(&self) -> bool {
        self.reads.peek().is_none_or(|read| read.after < self.top)
    }

    /// The reads that are needed now. Give each one back by `take`. Empty if the scan is complete.
    pub fn reads(&mut self) -> Vec<Read> {
        let last = self.found.get(self.limit - 1).map(RunCursor::of);
        let next = || self.reads.peek().is_some_and(|read| Some(read.after) > last).then(|| self.reads.pop()).flatten();
        std::iter::from_fn(next).take(AT_ONCE).collect()
    }

    /// Takes the result of a read.
    pub fn take(&mut self, read: Read, mut runs: Vec<Run>, is_wanted: impl FnMut(&Run) -> bool) {
        self.rows_read += runs.len();
        if let ([.., last, unread], true) = (&runs[..], runs.len() >= read.rows) {
            let after = between(RunCursor::of(unread), RunCursor::of(last));
            let largest = runs.iter().map(size::of_run).max().unwrap_or_default();
            let fitting = READ_BYTES_MAX / largest.max(1);
            self.reads.push(Read { after, rows: (2 * read.rows).min(fitting).clamp(2, READ_ROWS_MAX), ..read });
            runs.pop();
        }
        self.found.extend(runs.into_iter().filter(is_wanted));
        self.found.sort_by_key(|run| Reverse(RunCursor::of(run)));
        if self.ends_at_bytes {
            self.limit = self.limit.min(rows_of_page(&self.found).unwrap_or(usize::MAX));
        }
        // One more run shows that there is a next page.
        self.found.truncate(self.limit + 1);
    }

    pub fn finish(self) -> Scanned {
        let (mut runs, mut end) = (self.found, self.reads.peek().map(|read| read.after));
        runs.retain(|run| Some(RunCursor::of(run)) >= end);
        if runs.len() + usize::from(end.is_some()) > self.limit {
            runs.truncate(self.limit);
            end = runs.last().map(RunCursor::of);
        }
        Scanned { runs, end, rows_read: self.rows_read }
    }
}

/// The number of the first runs that fill a page by their bytes. None if all together don't.
pub fn rows_of_page(runs: &[Run]) -> Option<usize> {
    let mut bytes = 0;
    for (index, run) in runs.iter().enumerate() {
        bytes += size::of_run(run);
        if bytes >= PAGE_BYTES_MAX {
            return Some(index + 1);
        }
    }
    None
}

/// A position above `low`, and at most `high`. It has as little of the id as possible, because the caller may not see this run.
fn between(low: RunCursor, high: RunCursor) -> RunCursor {
    let rounded = |bits: u32| RunCursor { id: RunId(Uuid::from_u128(high.id.0.as_u128() >> bits << bits)), ..high };
    (1..u128::BITS).rev().map(rounded).find(|position| *position > low).unwrap_or(high)
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_model::{RunState, UnixMs};

    /// Job 1 has most runs, and five runs share each instant.
    fn history() -> Vec<Run> {
        let run = |number: i64| {
            let (at, job) = (UnixMs(number / 5), JobId(if number % 3 == 0 { number % 7 } else { 1 }));
            let trigger = if number % 41 == 0 { Trigger::Manual } else { Trigger::Schedule };
            Run::blank(RunId::at(at, number as u128 * 7_919 + 1), job, trigger, at, RunState::Failed)
        };
        let mut runs: Vec<Run> = (0..400).map(run).collect();
        runs.sort_by_key(|run| Reverse(RunCursor::of(run)));
        runs
    }

    fn scan(all: &[Run], selection: &RunSelection, lists: &[Option<JobId>], after: Option<RunCursor>, limits: (usize, usize)) -> Scanned {
        let mut scan = Scan::new(&selection.filter, after, limits.0, lists);
        while !scan.may_stop() || scan.rows_read() < limits.1 {
            let reads = scan.reads();
            if reads.is_empty() {
                break;
            }
            for read in reads {
                let listed = all.iter().filter(|run| read.job.is_none_or(|job| job == run.job_id) && RunCursor::of(run) < read.after);
                scan.take(read, listed.take(read.rows).cloned().collect(), |run| selection.accepts(run));
            }
        }
        scan.finish()
    }

    #[test]
    fn scans_that_stop_anywhere_add_up_to_the_whole_list() {
        let all = history();
        for trigger in [None, Some(Trigger::Manual), Some(Trigger::Retry)] {
            let selection = RunSelection { trigger, ..RunSelection::default() };
            let expected: Vec<Run> = all.iter().filter(|run| selection.accepts(run)).cloned().collect();
            for lists in [vec![None], (0..9).map(|job| Some(JobId(job))).collect()] {
                for limits in [(1, 0), (3, 10), (7, 60), (7, 9_999), (400, 0), (999, 9_999)] {
                    let (mut found, mut after) = (Vec::new(), None);
                    loop {
                        let scanned = scan(&all, &selection, &lists, after, limits);
                        assert!(scanned.runs.len() <= limits.0 && (after.is_none() || scanned.end < after), "each scan gets further");
                        found.extend(scanned.runs);
                        after = scanned.end;
                        if after.is_none() {
                            break;
                        }
                    }
                    assert!(found == expected, "{trigger:?}, {} lists, {limits:?}", lists.len());
                }
            }
        }
    }

    #[test]
    fn a_scan_of_large_rows_ends_at_a_page_of_bytes() {
        let mut all = history();
        for run in &mut all {
            run.parameters.insert("P".into(), "x".repeat(60_000));
        }
        let (mut found, mut after) = (Vec::new(), None);
        while found.is_empty() || after.is_some() {
            let scanned = scan(&all, &RunSelection::default(), &[None], after, (10_000, 9_999));
            assert!(scanned.runs.len() <= 140 && scanned.rows_read < 200, "{} of {}", scanned.runs.len(), scanned.rows_read);
            found.extend(scanned.runs);
            after = scanned.end;
        }
        assert!(found == all);
    }

    #[test]
    fn an_indexed_list_needs_one_read_and_knows_its_end() {
        let all = history();
        let page = |limit| scan(&all, &RunSelection::default(), &[None], None, (limit, 9_999));
        assert_eq!((page(10).rows_read, page(10).end), (11, Some(RunCursor::of(&all[9]))));
        assert_eq!((page(399).end.is_some(), page(400).end), (true, None));
    }
}
