//! Faults in several steps. Each leads to a situation in which only one rule of the protocol prevents the failure. They occur only if a
//! test asks for them.

use chrono_flow_interface::JobChange;
use chrono_flow_ledger::{Change, Command, decode_entry};
use chrono_flow_model::{JobId, JobRecord, JobSpec, NodeId, Overlap};
use chrono_flow_rpc::services::peer::MembersWish;
use chrono_flow_store::{ChangeRecord, Step};

use crate::controller::Seen;
use crate::disk::Loss;
use crate::faults::Trouble;
use crate::mending::Mend;
use crate::network::{Place, Weather};
use crate::sim::Sim;
use crate::users::{LONG, QUICK};

/// Larger than a heartbeat with a read, and smaller than an append with an entry.
const SMALL_FRAME_BYTES: usize = 80;

/// The entry that a leader has just applied when it is disconnected. Its peers don't know yet that it is committed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Moment {
    /// A new revision of this job.
    Edit(JobId),
    /// A run that a worker has declined is free again.
    Refusal,
}

impl Moment {
    fn is_in(self, seen: &Seen) -> bool {
        let Seen::Applied { entry, .. } = seen else { return false };
        decode_entry(entry).unwrap_or_default().iter().any(|command| match (self, command) {
            (Moment::Edit(id), Command::Write(write)) => matches!(write.change, Change::Replace { job, .. } if job == id),
            (Moment::Refusal, Command::Unstarted { .. }) => true,
            _ => false,
        })
    }
}

impl Sim {
    /// A job that fires every second. None if it does not exist yet, but it will soon.
    fn quick_job(&mut self, start_deadline_s: u32) -> Option<(JobId, JobSpec)> {
        let leader = self.leader()?;
        let name = format!("{QUICK}{start_deadline_s}");
        let mut spec = JobSpec::new(&name, "* * * * * *", "200 0 0");
        (spec.overlap, spec.start_deadline_s, spec.lost_after_s) = (Overlap::Allow, start_deadline_s, 20);
        match self.job_named(&name) {
            Some(job) if job.spec == spec => return Some((job.id, spec)),
            Some(job) => self.change(leader, JobChange::Replace { id: job.id, expected: None, spec }),
            None => self.change(leader, JobChange::Create(spec)),
        }
        None
    }

    pub fn write_job(&mut self, id: JobId, spec: JobSpec) {
        if let Some(leader) = self.leader() {
            self.change(leader, JobChange::Replace { id, expected: None, spec });
        }
    }

    /// Prevents other faults for this time.
    fn alone_for(&mut self, ms: u64) {
        self.troubles_at_ms = self.now_ms + ms;
    }

    fn part(&mut self, one: NodeId, other: NodeId, until_ms: u64) {
        self.cut(Place::Controller(one), Place::Controller(other), until_ms);
        self.cut(Place::Controller(other), Place::Controller(one), until_ms);
    }

    fn others(&self, than: NodeId) -> Vec<NodeId> {
        self.controllers.keys().copied().filter(|id| *id != than).collect()
    }

    /// A worker's request for a session is delayed until it has a session from another leader (PROTOCOL C1).
    pub fn delay_an_opening(&mut self) {
        let Some(leader) = self.leader() else { return };
        let index = self.some_worker();
        let way = (Place::Worker(index), Place::Controller(leader));
        self.alone_for(27_000);
        self.cut(way.0, way.1, self.now_ms + 23_000);
        self.network.keeps.insert(way);
        self.workers[index].die();
        self.worker_is_down(index, self.now_ms + 300);
        self.mend_at(self.now_ms + 4_000, Mend::Leader(leader));
        self.mend_at(self.now_ms + 20_500, Mend::LeadsAgain(leader));
    }

    /// A worker has answered a revoke, but the leader loses this answer. The next leader must get the same answer (PROTOCOL E1).
    pub fn cut_leader_at_an_edit(&mut self) {
        if self.cuts_leader_at.is_some() {
            return;
        }
        let Some((id, spec)) = self.quick_job(30) else { return };
        self.cuts_leader_at = Some(Moment::Edit(id));
        self.write_job(id, JobSpec { is_enabled: false, ..spec });
    }

    /// Workers decline runs for a moment. When the leader has freed these runs, another one takes over, and has not applied that yet
    /// (PROTOCOL B1).
    pub fn cut_leader_at_a_refusal(&mut self) {
        if self.quick_job(30).is_none() || self.cuts_leader_at.is_some() {
            return;
        }
        self.cuts_leader_at = Some(Moment::Refusal);
        for index in 0..self.workers.len() {
            self.workers[index].is_spool_full = true;
            self.mend_at(self.now_ms + 2_500, Mend::Spool(index));
        }
    }

    pub fn cut_leader_at_its_moment(&mut self, id: NodeId, seen: &[Seen]) {
        let Some(moment) = self.cuts_leader_at.filter(|moment| seen.iter().any(|seen| moment.is_in(seen))) else { return };
        if self.leader() != Some(id) {
            return;
        }
        self.cuts_leader_at = None;
        self.trace("cut at its moment", id, 0);
        let until_ms = self.now_ms + 4_000 + self.random.below(4_000);
        for other in self.others(id) {
            self.part(id, other, until_ms);
        }
        if moment == Moment::Refusal {
            for index in 0..self.workers.len() {
                self.mend_at(self.now_ms + 200, Mend::Spool(index));
            }
        }
    }

    /// Only small frames arrive. The leader stays in office, but its proposals are lost (PROTOCOL B2).
    pub fn lose_large_frames(&mut self) {
        if self.quick_job(1).is_none() {
            return;
        }
        self.network.frame_bytes_max = SMALL_FRAME_BYTES;
        self.alone_for(36_000);
        self.users.next_ms = self.now_ms + 36_000; // A change of a job would also invalidate decisions.
        // New fires become due at this time.
        for ms in (31_000..36_000).step_by(150) {
            self.mend_at(self.now_ms + ms, Mend::Toggle);
        }
        let until_ms = self.now_ms + 31_500 + self.random.below(2_500);
        self.mend_at(until_ms, Mend::LargeFrames);
    }

    /// Like `LeaderSleeps`, for almost the length of a lease. The leader continues before its last grant ends, and could send another one
    /// (PROTOCOL C3).
    pub fn leader_wakes_late(&mut self) {
        let Some(leader) = self.leader() else { return };
        let holds = |index: &usize| self.workers[*index].guardian.processes.values().any(|process| process.launch.origin.job_name == LONG);
        let is_heard = |index: &usize| !self.network.is_blocked(Place::Worker(*index), Place::Controller(leader));
        let Some(index) = (0..self.workers.len()).filter(holds).find(is_heard) else { return };
        let asleep_ms = 12_500 + self.random.below(1_300);
        self.alone_for(30_000);
        let until_ms = self.now_ms + asleep_ms + 20_000;
        self.controllers.get_mut(&leader).expect("a known node").paused_until_ms = self.now_ms + asleep_ms;
        for id in self.others(leader) {
            self.cut(Place::Worker(index), Place::Controller(id), until_ms);
            self.cut(Place::Controller(id), Place::Worker(index), until_ms);
        }
    }

    /// A job is paused and resumed a moment later. Runs that were taken back must not start.
    pub fn edit_and_back(&mut self) {
        let Some((id, spec)) = self.quick_job(30) else { return };
        self.write_job(id, JobSpec { is_enabled: false, ..spec.clone() });
        let at_ms = self.now_ms + 300 + self.random.below(600);
        self.mend_at(at_ms, Mend::Job(id, Box::new(spec)));
    }

    /// The leader's write of a lost run is delayed. In the meantime, another leader takes over, the worker returns, and the true outcome is
    /// recorded (PROTOCOL F1).
    pub fn recorder_stalls(&mut self) {
        self.alone_for(45_000);
        let (index, stalls_ms) = (self.some_worker(), 12_000 + self.random.below(8_000));
        self.store.lock().unwrap().stalls_ms = Some(stalls_ms);
        for id in self.controllers.keys().copied().collect::<Vec<_>>() {
            self.cut(Place::Worker(index), Place::Controller(id), self.now_ms + 60_000);
        }
    }

    /// The delayed write has begun.
    pub fn recorder_has_stalled(&mut self) {
        let Some(leader) = self.store.lock().unwrap().stalled.take() else { return };
        self.mend_at(self.now_ms + 500, Mend::Leader(leader));
        for index in 0..self.workers.len() {
            for id in self.controllers.keys().copied().collect::<Vec<_>>() {
                self.mend_at(self.now_ms + 2_000, Mend::Unblock(Place::Worker(index), Place::Controller(id)));
            }
        }
    }

    /// Jobs are paused and resumed permanently, also between the parts of a decision (PROTOCOL B2, B3).
    pub fn toggle_much(&mut self) {
        for ms in (0..4_000).step_by(7) {
            self.mend_at(self.now_ms + ms, Mend::Toggle);
        }
    }

    // ---- the ledger and its database

    /// All controllers lose their disks. The cluster founds a new ledger from the database (PROTOCOL A5, C7), which may lack the last
    /// changes.
    pub fn lose_ledger(&mut self) {
        let Some(leader) = self.leader().filter(|_| self.witness.ledger.has_begun()) else { return };
        self.alone_for(12_000);
        let is_store_away = self.random.chance(40);
        if is_store_away {
            self.store.lock().unwrap().is_down = true;
            for number in 0..3 {
                let spec = JobSpec::new(&format!("lost {}.{number}", self.now_ms), "*/10 * * * * *", "30 0 0");
                self.change(leader, JobChange::Create(spec));
            }
            self.mend_at(self.now_ms + 1_600, Mend::Store);
        }
        self.mend_at(self.now_ms + if is_store_away { 1_500 } else { 1 }, Mend::FoundAnew);
    }

    pub fn found_anew(&mut self) {
        self.trace("found anew", 0, 0);
        for id in self.controllers.keys().copied().collect::<Vec<_>>() {
            self.crash(id, Loss::Everything, self.now_ms + 20);
            self.controllers[&id].disk.wipe();
        }
        // Sometimes the cause is a power cut, which hits workers too.
        for index in 0..self.workers.len() {
            if self.now_ms.is_multiple_of(3) && self.workers[index].agent.is_some() {
                self.workers[index].power_off();
                self.worker_is_down(index, self.now_ms + 300);
            }
        }
        self.compared.clear();
        (self.has_removed, self.wiped) = (false, None);
        // One of them may continue without its disk, and write to the database.
        let old = self.witness.ledger.clone();
        let rows: Vec<ChangeRecord> =
            old.changes().map(|(index, job)| ChangeRecord { ledger_index: index, job: JobRecord::clone(job) }).collect();
        let step = Step { ledger: old.number(), from: 0, to: old.applied() };
        self.mend_at(self.now_ms + 8_000, Mend::OldLedgerWrites(step, rows));
        let recorded = self.store.lock().unwrap().kept.rows.keys().copied().collect();
        self.witness.found_anew(&recorded);
        self.forget_answers();
    }

    /// A backup of the database is restored, or it loses commits (PROTOCOL F6).
    pub fn restore_store(&mut self) {
        let backup = self.store.lock().unwrap().kept.clone();
        let at_ms = self.later(8_000);
        self.mend_at(at_ms, Mend::Restored(Box::new(backup)));
        if self.focus == Some(Trouble::RestoresStore) {
            // This change is lost with the restore, unless the recorder notices it.
            self.toggle();
        }
    }

    /// All clocks jump forward together, and are right again some seconds later. No comparison can notice this (PROTOCOL H4).
    pub fn set_all_clocks(&mut self) {
        // Late enough that its effects remain when everything is repaired.
        if self.is_a_clock_off() || self.witness.were_clocks_wrong || self.now_ms < 55_000 {
            return;
        }
        let ahead_ms = self.random.pick(&[60_000, 100_000]);
        self.jump_all_clocks(ahead_ms);
    }

    /// All clocks are ahead for a while, and an admin lifts the wait. Early enough that the true time reaches the instants that have run
    /// (PROTOCOL H5).
    pub fn forgive_clocks(&mut self) {
        if self.is_a_clock_off() || self.witness.were_clocks_wrong || self.now_ms < 10_000 {
            return;
        }
        let ahead_ms = self.random.pick(&[30_000, 45_000, 7_200_000]);
        let at_ms = self.jump_all_clocks(ahead_ms) + self.random.below(5_000);
        (0..30).for_each(|second| self.mend_at(at_ms + second * 1_000, Mend::Forgive));
    }

    /// Returns when the clocks are set back.
    fn jump_all_clocks(&mut self, ahead_ms: i64) -> u64 {
        self.alone_for(20_000);
        (self.had_clock_trouble, self.witness.were_clocks_wrong) = (true, true);
        let at_ms = self.now_ms + 12_000 + self.random.below(5_000);
        for id in self.controllers.keys().copied().collect::<Vec<_>>() {
            let controller = self.controllers.get_mut(&id).expect("a known node");
            controller.is_clock_excused = true;
            controller.clock.jump(ahead_ms);
            self.mend_at(at_ms, Mend::Clock(Place::Controller(id)));
        }
        for index in 0..self.workers.len() {
            self.workers[index].clock.jump(ahead_ms);
            self.mend_at(at_ms, Mend::Clock(Place::Worker(index)));
        }
        at_ms
    }

    /// A controller gets a new disk while another one lacks entries that both had. Together they must not count as a majority (PROTOCOL
    /// G1). Once in a history, and only if the members don't change.
    pub fn wipe_controller(&mut self) {
        let Some(leader) = self.leader().filter(|_| self.controllers.len() == 3 && self.wiped.is_none()) else { return };
        let mut others = self.others(leader);
        if self.random.chance(50) {
            others.reverse();
        }
        let [wiped, last] = others[..] else { return };
        let is_up = |id: &NodeId| self.controllers[id].life.is_some() && self.controllers[id].paused_until_ms <= self.now_ms;
        if !others.iter().all(is_up) {
            return;
        }
        self.wiped = Some(wiped);
        self.alone_for(11_000);
        for other in [leader, wiped] {
            self.part(last, other, self.now_ms + 1_500);
        }
        self.mend_at(self.now_ms + 1_500, Mend::Wipe([wiped, last, leader]));
    }

    pub fn wipe(&mut self, wiped: NodeId, last: NodeId, leader: NodeId) {
        self.crash(wiped, Loss::Everything, self.now_ms + 100);
        self.controllers[&wiped].disk.wipe();
        if self.is_calm {
            return;
        }
        let until_ms = self.now_ms + 8_000;
        for other in [wiped, last] {
            self.part(leader, other, until_ms);
        }
    }

    /// Removes the member with the new disk, as an operator should do.
    pub async fn remove_wiped(&mut self) {
        let Some(wiped) = self.wiped else { return };
        for _ in 0..20 {
            let Some(leader) = self.leader().filter(|_| self.members().contains(&wiped)) else { break };
            self.wish(leader, MembersWish::Remove { id: wiped });
            self.run_until(self.now_ms + 500).await;
        }
        check!(WipedMemberRemoved, !self.members().contains(&wiped), "the wiped member {wiped} could not be removed");
    }

    /// A controller restarts with a changed clock.
    pub fn start_by_another_time(&mut self) {
        if self.is_a_clock_off() {
            return;
        }
        let (id, loss, restarts_at_ms) = (self.some_node(), self.loss(), self.later(2_000));
        self.crash(id, loss, restarts_at_ms);
        let jump_ms = self.random.pick(&[-3_600_000, -3_000, 3_000, 3_600_000]);
        self.controllers.get_mut(&id).expect("a known node").clock.jump(jump_ms);
        self.had_clock_trouble = true;
        let at_ms = restarts_at_ms + 10_000;
        self.mend_at(at_ms, Mend::Clock(Place::Controller(id)));
    }

    /// A controller's clock changes while the answers of its peers are delayed.
    pub fn set_clock_while_asking(&mut self) {
        if self.is_a_clock_off() {
            return;
        }
        self.network.weather = Weather { drop_percent: 0, duplicate_percent: 0, delay_ms_min: 0, delay_ms_max: 400 };
        self.had_clock_trouble = true;
        let (id, now_ms, ms) = (self.some_node(), self.now_ms, self.random.pick(&[-3_600_000, -3_000, 3_000, 3_600_000]));
        self.mend_at(now_ms + 1_500, Mend::SetsClock(id, ms));
        self.mend_at(now_ms + 3_000, Mend::Weather);
        self.mend_at(now_ms + 6_000, Mend::Clock(Place::Controller(id)));
    }
}
