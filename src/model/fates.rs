//! Counts of scheduled runs: how many were due, and how they ended.

use std::ops::AddAssign;

use schemars::JsonSchema;
use serde::Serialize;

use super::jobs::folder::folders_of;
use super::{JobId, RunState, UnixMs};

/// The length of a step: five minutes.
pub const STEP_MS: i64 = 300_000;

/// The step that contains an instant. Steps are numbered from 1970.
pub fn step_of(at: UnixMs) -> i32 {
    at.0.div_euclid(STEP_MS).clamp(i64::from(i32::MIN), i64::from(i32::MAX)) as i32
}

/// The first instant of a step.
pub fn start_of(step: i32) -> UnixMs {
    UnixMs(i64::from(step) * STEP_MS)
}

/// The number of scheduled runs by result. A run with retries counts once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
pub struct Fates {
    /// How many runs were due, by the schedules at that time.
    pub due: i64,
    /// How many succeeded.
    pub succeeded: i64,
    /// How many failed.
    pub failed: i64,
    /// How many were stopped after `timeout_s`.
    pub timed_out: i64,
    /// How many were cancelled.
    pub cancelled: i64,
    /// How many were skipped.
    pub skipped: i64,
    /// How many were lost.
    pub lost: i64,
    /// How many succeeded only after a retry.
    pub recovered: i64,
}

impl Fates {
    /// The number of runs that have ended or were skipped.
    pub fn recorded(&self) -> i64 {
        self.succeeded + self.failed + self.timed_out + self.cancelled + self.skipped + self.lost
    }

    /// The counts after all retries: if a later attempt has succeeded, the run counts as successful.
    pub fn after_retries(mut self) -> Fates {
        for place in [&mut self.failed, &mut self.timed_out, &mut self.lost] {
            let recovered = self.recovered.min(*place);
            (*place, self.recovered, self.succeeded) = (*place - recovered, self.recovered - recovered, self.succeeded + recovered);
        }
        self
    }

    /// The counter for a first attempt with this state. None while it is open.
    fn of_state(&mut self, state: RunState) -> Option<&mut i64> {
        match state {
            RunState::Succeeded => Some(&mut self.succeeded),
            RunState::Failed => Some(&mut self.failed),
            RunState::TimedOut => Some(&mut self.timed_out),
            RunState::Cancelled => Some(&mut self.cancelled),
            RunState::Skipped => Some(&mut self.skipped),
            RunState::Lost => Some(&mut self.lost),
            RunState::Queued | RunState::Staged | RunState::Running | RunState::Unreachable => None,
        }
    }

    /// Adds `count` attempts with this end. A negative number subtracts them.
    pub fn count(&mut self, state: RunState, is_retry: bool, count: i64) {
        let place = match is_retry {
            false => self.of_state(state),
            true => (state == RunState::Succeeded).then_some(&mut self.recovered),
        };
        if let Some(place) = place {
            *place += count;
        }
    }
}

impl AddAssign for Fates {
    fn add_assign(&mut self, other: Fates) {
        self.due += other.due;
        self.succeeded += other.succeeded;
        self.failed += other.failed;
        self.timed_out += other.timed_out;
        self.cancelled += other.cancelled;
        self.skipped += other.skipped;
        self.lost += other.lost;
        self.recovered += other.recovered;
    }
}

/// The runs that are counted together.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Scope {
    All,
    /// A folder with all its subfolders, by path.
    Folder(String),
    Job(JobId),
}

impl Scope {
    /// The name of the scope in the database. It is unique, because only the names of folders have a slash.
    pub fn key(&self) -> String {
        match self {
            Scope::All => "/".to_owned(),
            Scope::Folder(path) => format!("{path}/"),
            Scope::Job(id) => id.to_string(),
        }
    }

    /// All scopes that include the runs of a job.
    pub fn of_job(id: JobId, name: &str) -> impl Iterator<Item = Scope> + '_ {
        [Scope::All, Scope::Job(id)].into_iter().chain(folders_of(name).map(|folder| Scope::Folder(folder.to_owned())))
    }
}

/// A run that was due, but is missing in the history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
pub struct Unexplained {
    /// The job.
    pub job_id: JobId,
    /// The name of the job at that time.
    pub job_name: String,
    /// When the run was due.
    pub at: UnixMs,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_instant_lies_in_one_step() {
        for (ms, step) in [(0, 0), (STEP_MS - 1, 0), (STEP_MS, 1), (-1, -1), (i64::MAX, i32::MAX), (i64::MIN, i32::MIN)] {
            assert_eq!(step_of(UnixMs(ms)), step, "{ms}");
        }
        assert_eq!(step_of(start_of(5_966_667)), 5_966_667);
    }

    #[test]
    fn a_run_with_several_attempts_counts_once() {
        for state in RunState::ALL {
            let mut fates = Fates::default();
            fates.count(state, false, 3);
            assert_eq!(fates.recorded(), if state.is_final() { 3 } else { 0 }, "{state:?}");
            fates.count(state, true, 1);
            assert_eq!((fates.recovered, fates.recorded() % 3), (i64::from(state == RunState::Succeeded), 0), "{state:?}");
            fates.count(state, false, -3);
            assert_eq!(fates.recorded(), 0);
        }
    }

    #[test]
    fn a_run_that_succeeds_later_has_succeeded() {
        let fates = Fates { due: 9, succeeded: 2, failed: 3, timed_out: 1, lost: 1, skipped: 2, recovered: 4, cancelled: 0 };
        let settled = fates.after_retries();
        assert_eq!((settled.succeeded, settled.failed, settled.timed_out, settled.lost, settled.recovered), (6, 0, 0, 1, 0));
        assert_eq!(settled.recorded(), fates.recorded());
    }

    #[test]
    fn a_run_counts_for_its_job_its_folders_and_all() {
        let keys: Vec<String> = Scope::of_job(JobId(7), "a/b/c").map(|scope| scope.key()).collect();
        assert_eq!(keys, ["/", "7", "a/b/", "a/"]);
        assert_eq!(Scope::of_job(JobId(7), "plain").count(), 2);
    }
}
