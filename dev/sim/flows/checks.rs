//! The checks that need more than the ledger: the commands that share a lock, and the end of all flows.

use chrono_flow_agent::runs::Launch;
use chrono_flow_engine::gate::wait_of;
use chrono_flow_interface::JobChange;
use chrono_flow_model::{JobId, JobSpec, Reason, Run};

use crate::sim::Sim;

use super::gate::holds;
use super::users::{is_tied, loosest};

/// A chain of steps with long queues, retries and closed locks takes minutes.
const END_MS_MAX: u64 = 1_800_000;

impl Sim {
    /// Counts the commands that share a lock with one that has just started on the worker `index`.
    pub fn check_locks(&self, index: usize, launch: &Launch) {
        let witness = &self.witness;
        // `lost_after_s` and `worker forget` free locks without proof of the end. A new ledger does not know the holders.
        let counts = |it: &Launch| {
            // The worker of a container gives it up by itself, and names no reason.
            let is_unproven = |row: &Run| row.error.as_deref().is_some_and(|error| error.contains("No proof of its end"));
            let row = witness.history.rows.get(&it.run).map(|(_, row)| row);
            let is_lost = row.is_some_and(|row| row.reason == Some(Reason::WorkerLost) || is_unproven(row));
            (!is_lost || it.ends_with_lease) && !witness.is_forgotten(it.run) && !witness.earlier.contains(&it.run)
        };
        for name in &launch.spec.locks {
            let (lock, here, mut holders) = (loosest(name), &self.workers[index].name, Vec::new());
            for worker in &self.workers {
                let sure = worker.commands().filter(|(it, is_excused)| !is_excused || witness.ledger.open_run(it.run).is_some());
                holders.extend(sure.map(|(it, _)| it).filter(|it| holds(&it.spec, &worker.name, name, lock, here) && counts(it)));
            }
            check!(LockExcludes, holders.len() <= lock.max as usize, "these commands have `{name}` at once: {holders:#?}");
        }
    }

    /// Stops all schedules. The open flows must then end by themselves.
    pub async fn let_flows_end(&mut self) {
        let until_ms = self.now_ms + END_MS_MAX;
        while self.witness.ledger.open_flows().next().is_some() {
            let ledger = self.witness.ledger.clone();
            let waits = || Vec::from_iter(ledger.open_runs().map(|run| (run, wait_of(&ledger, run.id, self.now()))));
            check!(FlowGoesOn, self.now_ms < until_ms, "a flow never ends: {:?}", (waits(), ledger.open_flows().next()));
            if let Some(leader) = self.leader() {
                self.drain(leader, false);
                for job in ledger.jobs_after(JobId(0)).map(|job| job.unpack()).filter(|job| job.spec.schedule.is_some()) {
                    let change = match is_tied(&job.spec.name) {
                        true => JobChange::Replace { id: job.id, expected: None, spec: JobSpec { is_enabled: false, ..job.spec } },
                        false => JobChange::Delete { id: job.id, expected: None },
                    };
                    if job.spec.is_enabled {
                        self.change(leader, change);
                    }
                }
            }
            self.run_until(self.now_ms + 2_000).await;
        }
    }

    /// Every flow has ended, and the database has each attempt of each member with its place.
    pub fn check_members(&self) {
        let Some(oracle) = &self.witness.oracle else { return };
        let open = oracle.flows.values().find(|flow| flow.is_open());
        check!(FlowGoesOn, open.is_none(), "a flow never ends: {open:#?}");
        let store = self.store.lock().unwrap();
        for (run, place) in oracle.members.iter().filter(|(run, _)| !store.undone.contains(run)) {
            let stored = store.kept.rows.get(run).and_then(|(_, row)| row.flow.as_ref()).map(|place| (place.id, place.part));
            check_eq!(HistoryRecorded, stored, Some(*place), "the place of run {run}");
        }
    }
}
