//! The end of faults: each at its own time, or all at once.

use chrono_flow_model::{JobId, JobSpec, NodeId};
use chrono_flow_rpc::services::peer::MembersWish;
use chrono_flow_store::{ChangeRecord, Step};

use crate::network::{FAIR, Place};
use crate::sim::{RIVAL, Sim};
use crate::store::Kept;

/// A planned event, usually the end of a fault.
pub enum Mend {
    Unblock(Place, Place),
    Weather,
    Store,
    CutOff(NodeId),
    Disk(NodeId),
    Clock(Place),
    /// A controller's clock changes by this many milliseconds.
    SetsClock(NodeId, i64),
    Spool(usize),
    /// The second process with the same name stops for good.
    Rival,
    /// The process restarts.
    Restart(usize),
    /// Another controller should lead.
    Leader(NodeId),
    /// This controller should lead.
    LeadsAgain(NodeId),
    /// A job gets its old specification back.
    Job(JobId, Box<JobSpec>),
    LargeFrames,
    /// A job is paused or resumed.
    Toggle,
    /// An admin lifts the wait after a wrong clock, if there is one.
    Forgive,
    /// All disks of controllers are lost.
    FoundAnew,
    /// A controller of a lost ledger writes to the database.
    OldLedgerWrites(Step, Vec<ChangeRecord>),
    /// The database gets its old content back.
    Restored(Box<Kept>),
    /// The first gets a new disk. The second lacks entries, and can reach it again. The third leads.
    Wipe([NodeId; 3]),
}

impl Sim {
    pub fn mend_at(&mut self, at_ms: u64, mend: Mend) {
        self.mends.entry(at_ms).or_default().push(mend);
    }

    pub fn mend_due(&mut self) {
        self.recorder_has_stalled();
        while let Some(entry) = self.mends.first_entry().filter(|entry| *entry.key() <= self.now_ms) {
            for mend in entry.remove() {
                self.mend(mend);
            }
        }
    }

    fn mend(&mut self, mend: Mend) {
        let now_ms = self.now_ms;
        match mend {
            Mend::Unblock(from, to) => self.network.unblock(now_ms, from, to),
            Mend::Weather => self.network.weather = FAIR,
            Mend::Store => {
                let cut_off = std::mem::take(&mut self.store.lock().unwrap().cut_off);
                self.store.lock().unwrap().heal();
                self.store.lock().unwrap().cut_off = cut_off;
            }
            Mend::CutOff(id) => drop(self.store.lock().unwrap().cut_off.remove(&id)),
            Mend::Disk(id) => self.controllers[&id].disk.set_broken(None),
            Mend::Clock(Place::Controller(id)) => self.controllers.get_mut(&id).expect("a known node").clock.set_right(now_ms),
            Mend::SetsClock(id, ms) => self.controllers.get_mut(&id).expect("a known node").clock.jump(ms),
            Mend::Clock(Place::Worker(index)) => self.workers[index].clock.set_right(now_ms),
            Mend::Leader(id) => self.wish(id, MembersWish::Transfer { to: None }),
            Mend::Rival => {
                self.workers[RIVAL].die();
                self.workers[RIVAL].restarts_at_ms = None;
                self.network.lives.remove(&Place::Worker(RIVAL));
                self.trace("rival down", RIVAL as u64, 0);
            }
            Mend::LeadsAgain(id) => self.wish(id, MembersWish::Transfer { to: Some(id) }),
            Mend::Job(id, spec) => self.write_job(id, *spec),
            Mend::LargeFrames => self.network.frame_bytes_max = usize::MAX,
            Mend::Toggle => self.toggle(),
            Mend::Forgive => self.forgive(),
            Mend::FoundAnew => self.found_anew(),
            Mend::OldLedgerWrites(step, rows) => drop(self.store.lock().unwrap().kept.record_changes(step, rows)),
            Mend::Restored(backup) => self.store.lock().unwrap().restore(*backup),
            Mend::Wipe([wiped, last, leader]) => self.wipe(wiped, last, leader),
            Mend::Restart(index) => {
                self.workers[index].die();
                self.worker_is_down(index, now_ms + 300);
            }
            Mend::Spool(index) => self.workers[index].is_spool_full = false,
        }
    }

    /// Repairs everything.
    pub fn heal(&mut self) {
        for mend in std::mem::take(&mut self.mends).into_values().flatten() {
            self.mend(mend);
        }
        let now_ms = self.now_ms;
        for (from, to) in self.network.blocked_ways() {
            self.network.unblock(now_ms, from, to);
        }
        self.store.lock().unwrap().heal();
        self.cuts_leader_at = None;
        for controller in self.controllers.values_mut() {
            controller.paused_until_ms = now_ms;
            controller.disk.no_cut();
            controller.disk.set_broken(None);
            controller.restarts_at_ms = controller.restarts_at_ms.map(|_| now_ms);
        }
        for worker in &mut self.workers {
            worker.agent_paused_until_ms = now_ms;
            worker.machine_paused_until_ms = now_ms;
            worker.sleeps_at_next_beat_ms = None;
            worker.dies_after_records = None;
            if worker.is_leaving() {
                worker.die();
            }
            if worker.agent.is_none() && worker.index != RIVAL {
                worker.restarts_at_ms = Some(now_ms);
            }
        }
    }
}
