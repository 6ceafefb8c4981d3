//! The checks of the simulation: those of workers at each step, and the final ones after all faults.

use chrono_flow_agent::runs::{Ended, Launch};
use chrono_flow_model::{JobId, Reason, Run, Trigger};

use crate::calendars;
use crate::flows::Counts;
use crate::history::plain;
use crate::sim::Sim;
use crate::users::DELETED;

/// Remaining effects of the faults that a rule allows for some time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Aftermath {
    #[default]
    Nothing,
    /// A clock was wrong, and counts as bad for another 10 s (PROTOCOL H2).
    Clocks,
    /// No worker had a session. Requests from before the end of the faults must time out first.
    Sessions,
}

/// The result of a history.
#[derive(Clone, Copy, Debug, Default)]
#[allow(dead_code)] // Everything is printed.
pub struct Outcome {
    pub digest: u32,
    pub fires: u64,
    pub starts: u64,
    pub packets: u64,
    pub simulated_ms: u64,
    /// From the end of the faults until there is a leader.
    pub leader_ms: u64,
    /// From then until the database is up to date.
    pub recorded_ms: u64,
    /// From then until a new job is in the ledger.
    pub taken_ms: u64,
    /// The longest pause of that job, which fires every second.
    pub silence_ms: u64,
    pub aftermath: Aftermath,
    pub counts: Counts,
    pub calendars: calendars::Counts,
}

impl Sim {
    /// A worker has accepted an order from a leader of this ledger and term.
    pub fn obeyed(&mut self, index: usize, leader: (u64, u64)) {
        let highest = self.terms.entry(index).or_default();
        check!(
            NewestLeaderObeyed,
            *highest <= leader,
            "worker {index} obeys a leader of ledger and term {leader:?}, and has heard one of {highest:?}"
        );
        *highest = leader;
    }

    /// After a pause or a deletion with no pending runs, nothing of the job starts (PROTOCOL B5), except manual runs of a paused job.
    pub fn check_is_on(&self, launch: &Launch) {
        let is_cancelled = self.users.answers.lock().unwrap().cancelled.contains(&launch.run);
        check!(NoStartAfterStop, !is_cancelled, "run {} starts, and it was said to be cancelled", launch.run);
        let job = launch.origin.job;
        let off = self.users.answers.lock().unwrap().off.get(&job).copied();
        let error = self.witness.history.rows.get(&launch.run).and_then(|(_, row)| row.error.as_deref());
        let is_off = match off {
            // Only if its run has said so (PROTOCOL E9).
            _ if error.is_some_and(|error| error.contains("or start later, even if its job is paused")) => false,
            // A new ledger can't stop the runs of a lost one that no worker has reported to it (docs/guarantees.md).
            _ if self.witness.earlier.contains(&launch.run) && !self.witness.ledger.has_run(launch.run) => false,
            Some(DELETED) => true,
            Some(revision) => {
                let is_current = self.witness.ledger.packed_job(job).is_some_and(|job| job.head().revision == revision);
                is_current && !launch.origin.is_by_hand
            }
            None => false,
        };
        check!(
            NoStartAfterStop,
            !is_off,
            "run {} of job {job} starts, and it was said that nothing of it will (revision {off:?})",
            launch.run
        );
    }

    /// A pull can outlast its session. A Pod may start late all the same, because it needs no further call (PROTOCOL E8).
    pub fn check_container_start(&self, index: usize, launch: &Launch) {
        let needs_call = launch.spec.container.is_some() && !self.workers[index].containers.backend.has_pods;
        let is_given_up = needs_call && self.witness.history.lost.contains(&launch.run);
        check!(ClosedRunStopped, !is_given_up, "the container of run {} starts after the run was given up", launch.run);
    }

    /// When a session opens, the lease of every other process with the same name must have lapsed on its own clock (PROTOCOL C1).
    pub fn check_rivals(&mut self) {
        for (name, data_dir) in std::mem::take(&mut self.witness.opened) {
            for rival in self.workers.iter().filter(|it| it.name == name && it.data_dir != data_dir && it.agent.is_some()) {
                let is_of_lost_ledger = !self.witness.joined.contains(&rival.data_dir);
                let is_out = rival.guardian.lease_end_ms() < rival.boot_us(self.now_ms) / 1_000;
                check!(
                    OneSessionForEachName,
                    is_out || is_of_lost_ledger || rival.has_left(),
                    "worker {name} has a session, and another one of its name has not lost its own"
                );
            }
        }
    }

    /// The database must have every run that a worker forgets.
    pub fn forgot(&self, ended: &Ended) {
        if ended.spooled_bytes == 0 {
            return;
        }
        let store = self.store.lock().unwrap();
        let is_there = store.kept.rows.contains_key(&ended.run) || store.undone.contains(&ended.run);
        check!(ResultKept, is_there, "run {}: its worker has let go of its output, and the store doesn't have it", ended.run);
    }

    /// The database has exactly the rows that the ledger created, except those that a restored backup has removed.
    pub fn check_history(&self) {
        let store = self.store.lock().unwrap();
        for (id, (index, row)) in self.witness.history.rows.iter().filter(|(id, _)| !store.undone.contains(id)) {
            match store.kept.rows.get(id) {
                None => violated!(HistoryRecorded, "run {id} is not in the store: {row:?}"),
                Some((_, stored)) => {
                    check!(HistoryRecorded, plain(stored) == plain(row), "of index {index} is {row:?}, and the store has {stored:?}")
                }
            }
        }
        check!(EndIsFinal, store.kept.replaced_by_loss.is_empty(), "these are now lost: {:?}", store.kept.replaced_by_loss);
        for (id, (_, run)) in &store.kept.rows {
            let is_known = self.witness.history.rows.contains_key(id) || self.witness.earlier.contains(id);
            // A new ledger writes the row of a lost repair, or of a lost manual fan-out, past its log (PROTOCOL A5).
            let flow_of = |run: &Run| run.flow.as_ref().map(|place| place.id);
            let mut parts = store.kept.rows.values().map(|(_, row)| row).filter(|row| row.is_part() && flow_of(row) == flow_of(run));
            let is_lost = run.trigger == Trigger::Repeat || parts.any(|part| self.witness.earlier.contains(&part.id));
            let is_known = is_known || run.reason == Some(Reason::Unknown) && is_lost;
            check!(HistoryRecorded, is_known, "the store has run {id}, which nobody has heard of");
            check!(HistoryRecorded, run.state.is_final(), "the store has a run that has not ended: {run:?}");
        }
        for run in self.users.answers.lock().unwrap().asked_for.keys() {
            let is_there = store.kept.rows.contains_key(run) || store.undone.contains(run);
            check!(ManualRunHappens, is_there, "run {run} was asked for, the answer was yes, and nothing came of it");
        }
    }

    /// The database has the same jobs as the ledger.
    pub fn check_jobs(&self) {
        let ledger = &self.witness.ledger;
        let of_ledger = ledger.jobs_after(JobId(0)).map(|job| (job.head().id, job.head().revision, job.text()));
        let store = self.store.lock().unwrap();
        let of_store = store.kept.jobs().map(|job| (job.id, job.revision, job.spec.clone().expect("it was not deleted")));
        let (of_ledger, of_store): (Vec<_>, Vec<_>) = (of_ledger.collect(), of_store.collect());
        check_eq!(JobsRecorded, of_ledger, of_store, "the ledger's jobs, and the store's");
    }
}
