//! Paces wide work: a start that makes many runs, by its steps and parts (PROTOCOL M6). Pure.
//!
//! Slots pace only the runs that start. If a root or a part fails, all others are skipped at once, and each is a row that waits in memory
//! for the database.

use std::collections::BTreeMap;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::JobId;
use chrono_flow_model::jobs::folder::top_of;

/// Up to this many runs for each start, the slots of workers are pace enough.
const NARROW_RUNS_MAX: u64 = 10;
/// The runs of a job's wide work that may be open.
const OPEN_RUNS_MAX: u64 = 30_000;
/// The pace of a top folder. After a rest, it may begin with the runs of `HEAD_START_MS`.
const RUNS_PER_MS: u64 = 10;
const HEAD_START_MS: i64 = 2_000;
/// This many looks at a step cost about as much as one run.
const LOOKS_PER_RUN: u64 = 200;
/// Even the widest work may fill this part of the limit of unrecorded runs. A busy folder always has some.
const UNRECORDED_PART: u64 = 50;

/// The size of one start of a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Width {
    /// Without retries.
    runs: u64,
    later_steps: u64,
}

impl Width {
    /// With the later steps, as for a timer or a backfill.
    pub fn of_flow(ledger: &Ledger, root: JobId) -> Width {
        let later = ledger.later_steps(root);
        let later_steps = later.len() as u64;
        Width { runs: later.into_iter().chain([root]).map(|step| Width::of_job(ledger, step).runs).sum(), later_steps }
    }

    pub fn of_job(ledger: &Ledger, job: JobId) -> Width {
        let fan_out = ledger.ties(job).and_then(|ties| ties.fan_out);
        let parts = fan_out.map_or(0, |fan_out| fan_out.shards.map_or_else(|| ledger.sessions().count() as u64, u64::from));
        Width { runs: 1 + parts, later_steps: 0 }
    }

    /// The length of its turn. The end of a step can cost a look at all the others, so a long flow counts for more than its runs.
    fn turn_ms(self) -> i64 {
        (self.runs + self.later_steps.pow(2) / LOOKS_PER_RUN).div_ceil(RUNS_PER_MS) as i64
    }

    pub fn is_wide(self) -> bool {
        self.runs > NARROW_RUNS_MAX
    }

    /// How many such starts of one job may be open.
    pub fn open_max(self) -> u64 {
        if self.is_wide() { (OPEN_RUNS_MAX / self.runs).max(1) } else { u64::MAX }
    }

    /// The wider the work, the earlier it waits for the rows of its top folder. So it leaves the rest of the limit to the fires of other
    /// jobs (PROTOCOL B10).
    pub fn waits_for_database(self, ledger: &Ledger, job: JobId, unrecorded_max: u64) -> bool {
        self.is_wide() && ledger.unrecorded_beside(job) > unrecorded_max / self.runs.min(UNRECORDED_PART)
    }
}

/// The turns of wide starts in each top folder. Times are milliseconds of any one clock.
#[derive(Default)]
pub struct FolderTurns {
    booked_until: BTreeMap<Box<str>, i64>,
    asked_at: i64,
}

impl FolderTurns {
    /// Takes the next turn for the job with this name, and returns its time.
    pub fn book(&mut self, job: &str, width: Width, now: i64) -> i64 {
        let turn = self.next(job, now);
        self.booked_until.retain(|_, until| *until > now);
        *self.booked_until.entry(top_of(job).into()).or_insert(now) += width.turn_ms();
        turn
    }

    /// Takes a turn only if it has come. Work that is not wide needs none.
    pub fn take(&mut self, job: &str, width: Width, now: i64) -> bool {
        !width.is_wide() || self.next(job, now) == now && self.book(job, width, now) == now
    }

    fn next(&mut self, job: &str, now: i64) -> i64 {
        // The clock was set back, so the bookings are too far ahead.
        if now < std::mem::replace(&mut self.asked_at, now) {
            self.booked_until.clear();
        }
        self.booked_until.get(top_of(job)).map_or(now, |until| now.max(until - HEAD_START_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTS: Width = Width { runs: 10_000, later_steps: 0 };

    #[test]
    fn the_jobs_of_a_top_folder_share_their_pace_and_delay_no_other_folder() {
        let mut turns = FolderTurns::default();
        let booked = ["a/x", "a/eu/y", "a/x", "a/z", "a/x", "b/x"].map(|job| turns.book(job, PARTS, 0));
        assert_eq!(booked, [0, 0, 0, 1_000, 2_000, 0]);
        assert_eq!(turns.book("a/x", PARTS, 60_000), 60_000);
        assert_eq!(turns.booked_until.len(), 1);
        assert!(turns.take("a/x", PARTS, 0), "after the clock was set back");
    }
}
