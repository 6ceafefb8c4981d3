//! The state behind the gate: the holders of locks, the beginnings of waits, and the successes that `needs` asks for (PROTOCOL I6, I8).

use std::sync::Arc;

use uuid::Uuid;

use crate::packed::PackedJob;
use crate::ties::Ties;
use chrono_flow_model::{JobId, RunId, UnixMs};

use super::state::FlowState;

impl FlowState {
    /// The assigned runs whose revisions have this lock.
    pub(crate) fn holders(&self, lock: &str) -> impl Iterator<Item = RunId> + use<'_> {
        let range = (Box::<str>::from(lock), RunId(Uuid::nil()))..=(lock.into(), RunId(Uuid::max()));
        self.holders.range(range).map(|(_, run)| *run)
    }

    /// `job` is the revision that the worker of the run has.
    pub(crate) fn hold_locks(&mut self, run: RunId, job: &PackedJob) {
        for lock in locks_of(job) {
            self.holders.insert((lock, run));
        }
    }

    pub(crate) fn free_locks(&mut self, run: RunId, job: &PackedJob) {
        // Each end of a run comes here, and most clusters have no locks.
        if self.holders.is_empty() {
            return;
        }
        for lock in locks_of(job) {
            self.holders.remove(&(lock, run));
        }
    }

    /// The start of a run's wait at the gate. `start_at` is its earliest start.
    pub(crate) fn waits_since(&self, run: RunId, start_at: UnixMs) -> UnixMs {
        if let Some(since) = self.waited_since.get(&run) {
            return *since;
        }
        self.membership(run).map_or(start_at, |membership| membership.released_at.max(start_at))
    }

    /// Remembers the wait of a run that is being admitted.
    pub(crate) fn keep_place_in_line(&mut self, run: RunId, start_at: UnixMs) {
        self.waited_since.insert(run, self.waits_since(run, start_at));
    }

    pub(crate) fn forget_wait(&mut self, run: RunId) {
        self.waited_since.remove(&run);
    }

    /// A wait that began by a clock that was ahead would not reach `wait_max_s` until then.
    pub(crate) fn begin_waits_by(&mut self, latest: UnixMs) {
        self.waited_since = self.waited_since.iter().map(|(run, since)| (*run, latest.min(*since))).collect();
        for (run, mut seat) in self.seats.clone().into_iter().filter(|(_, seat)| seat.membership.released_at > latest) {
            Arc::make_mut(&mut seat).membership.released_at = latest;
            self.seats.insert(run, seat);
        }
    }

    /// Notes that a run gets its later steps when it is launched.
    pub(crate) fn want_flow(&mut self, run: RunId) {
        self.wanted.insert(run);
    }

    pub(crate) fn wants_flow(&self, run: RunId) -> bool {
        self.wanted.contains(&run)
    }

    /// Forgets that note, and returns whether there was one.
    pub(crate) fn take_wanted(&mut self, run: RunId) -> bool {
        self.wanted.remove(&run).is_some()
    }

    pub(crate) fn last_success(&self, job: JobId) -> Option<UnixMs> {
        self.successes.get(&job).copied()
    }

    pub(crate) fn note_success(&mut self, job: JobId, at: UnixMs) {
        let newest = self.successes.entry(job).or_insert(at);
        *newest = at.max(*newest);
    }

    /// A success by a clock that was ahead would meet `needs` until then.
    pub(crate) fn end_successes_by(&mut self, latest: UnixMs) {
        self.successes = self.successes.iter().map(|(job, end)| (*job, latest.min(*end))).collect();
    }

    pub(crate) fn forget_success(&mut self, job: JobId) {
        self.successes.remove(&job);
    }

    /// All runs that this part has a fact about.
    pub(crate) fn runs(&self) -> impl Iterator<Item = RunId> {
        let holders = self.holders.iter().map(|(_, run)| run);
        self.seats.keys().chain(&self.wanted).chain(self.waited_since.keys()).chain(holders).copied()
    }
}

fn locks_of(job: &PackedJob) -> Vec<Box<str>> {
    Ties::of(job).map(|ties| ties.locks).unwrap_or_default()
}
