//! The decisions of the main loop: whether this node may decide (PROTOCOL B1), what goes into the next entry, and which orders go to which
//! worker. It gets events and clock readings, and returns a list of things to do. The main loop does them, and so does the simulation.
//! `workers` has the part about workers, `size` the limit of all jobs, and `gather` the pause between entries.

mod gather;
mod size;
mod workers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono_flow_consensus::{Applied, Member, MemberRole, ProposeError, Status};
use chrono_flow_engine::clock::Reading;
use chrono_flow_engine::core::{Core, Settings, WORKERS_COME_MS};
use chrono_flow_engine::placement::Fleet;
use chrono_flow_engine::query::recorded::{IMPORTING, ON_HOLD};
use chrono_flow_engine::{fires, leases, zone_rules};
use chrono_flow_interface::EngineError;
use chrono_flow_ledger::{
    CalendarCommand, Change, Command, Effect, FlowCommand, Ledger, OccurrenceCommand, Reply, Skip, TimerCommand, encode_entry,
};
use chrono_flow_model::failpoint;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{ClusterId, NodeId, Reason, SessionId, UnixMs};
use chrono_flow_platform::os::clock::until_beat_ms;
use chrono_flow_rpc::services::wire::{RevokeAck, StageAck, StageResult};

use super::orders::delivery::{LinkEvent, OrderBatch};
use super::state::machine::Update;
use super::state::queue::{Callers, NextEntry, PROPOSALS_WAITING_MAX, Queue, Request};
use super::volatile::VolatileState;

use gather::Gather;

/// The longest pause between two turns, and the same without runs.
const HOUSEKEEPING_MS: i64 = 500;
const IDLE_MS: i64 = 1_000;
/// The same while runs may wait for the first heartbeats after a takeover.
const UNHEARD_LOOK_MS: i64 = 50;
/// A leader with a bad clock hands over. If nobody takes over, it tries again after this time.
const HAND_OVER_AGAIN_MS: i64 = 2_000;
/// The pause after a failed proposal.
const PROPOSE_AGAIN_MS: i64 = 20;
/// How often to forget runs that are no longer open. A run can end in the ledger before its start is reported here.
const SWEEP_EVERY_MS: i64 = 60_000;
/// The maximum number of runs that wait for a worker. Beyond that, manual runs of their jobs are refused.
const UNASSIGNED_MAX: usize = 10_000;
/// Maximum size of unrecorded changes. They are part of each snapshot of the ledger.
pub const CHANGES_BYTES_MAX: u64 = 256 * 1024 * 1024;

pub struct Turns {
    cluster: ClusterId,
    settings: Settings,
    core: Core,
    ledger: Ledger,
    status: Status,
    volatile: Arc<VolatileState>,
    queue: Queue,
    /// The callers of the proposal in flight.
    in_flight: Option<Callers>,
    not_before_boot_ms: i64,
    gather: Gather,
    /// The term in which this node has the licence.
    licence: Option<u64>,
    /// The time zone data of this leader is not compared with that of the last one yet.
    is_new_to_zones: bool,
    /// At the last look, the limit of unrecorded runs was reached.
    is_full: bool,
    /// The time of the last plan.
    planned_at: UnixMs,
    /// When this node last asked another one to lead because of its bad clock.
    handed_over_at_boot_ms: Option<i64>,
    handed_over_to: Option<NodeId>,
    swept_at_boot_ms: i64,
    /// The next look for runs that a worker has not given back, or can't start in time.
    ask_back_at_boot_ms: i64,
    /// The last view of the workers. It is valid only after `view_fleet`.
    fleet: Fleet,
    viewed_until_boot_ms: i64,
    /// The sessions of workers that a user has drained.
    drained: BTreeSet<SessionId>,
    lacking_since_boot_ms: Option<i64>,
    /// Sessions with a batch of orders in flight, and since when.
    busy: BTreeMap<SessionId, Reading>,
    /// Sessions whose last batch failed.
    failing: BTreeSet<SessionId>,
}

/// The things to do after a turn, in this order.
#[derive(Default)]
pub struct Todo {
    /// Ask this voter to lead.
    pub hand_over: Option<NodeId>,
    /// Propose this entry. The caller passes the result to `landed`.
    pub entry: Option<Vec<u8>>,
    /// Close all links to workers. Their orders come from a licence that has ended.
    pub must_relink: bool,
    /// Send these batches, one for each session. The caller passes the results to `link_event`.
    pub orders: Vec<OrderBatch>,
}

impl Turns {
    pub fn new(
        cluster: ClusterId,
        settings: Settings,
        ledger: Ledger,
        status: Status,
        volatile: Arc<VolatileState>,
        now: Reading,
    ) -> Turns {
        let mut turns = Turns {
            core: Core::new(settings, &ledger),
            cluster,
            settings,
            ledger,
            status,
            volatile,
            queue: Queue::default(),
            in_flight: None,
            not_before_boot_ms: now.boot_ms,
            gather: Gather::default(),
            licence: None,
            is_new_to_zones: true,
            is_full: false,
            planned_at: UnixMs::MIN,
            handed_over_at_boot_ms: None,
            handed_over_to: None,
            swept_at_boot_ms: now.boot_ms,
            ask_back_at_boot_ms: now.boot_ms,
            fleet: Fleet::default(),
            viewed_until_boot_ms: i64::MIN,
            drained: BTreeSet::new(),
            lacking_since_boot_ms: None,
            busy: BTreeMap::new(),
            failing: BTreeSet::new(),
        };
        turns.follow_workers(&Ledger::default(), now);
        turns
    }

    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// How long to wait until the next turn if nothing happens.
    pub fn wake_in_ms(&self, now: Reading) -> i64 {
        let times = self.core.wake_times(&self.ledger, self.planned_at);
        // Work that was due at the last plan waits for an event, such as a free worker. It needs no timer.
        let until = times.filter(|at| *at > self.planned_at && self.licence.is_some() && self.in_flight.is_none()).min();
        let has_runs = self.licence.is_some() && (self.ledger.open_runs_len() > 0 || self.ledger.waiting().next().is_some());
        let longest = match self.ask_back_at_boot_ms - now.boot_ms {
            _ if has_runs && self.core.unassigned_len() > 0 && !self.fleet.unheard.is_empty() => UNHEARD_LOOK_MS,
            ms @ 0..HOUSEKEEPING_MS if has_runs => ms.max(1),
            _ if has_runs || self.queue.len() > 0 || !self.volatile.clocks.is_good() => HOUSEKEEPING_MS,
            _ => until_beat_ms(now.boot_ms, IDLE_MS),
        };
        let gathered_in_ms = self.gather.left_ms(now.boot_ms).filter(|_| self.queue.len() > 0 && self.in_flight.is_none());
        let longest = gathered_in_ms.map_or(longest, |ms| ms.clamp(1, longest));
        let ms = until.map_or(longest, |at| at.since(now.wall).clamp(1, longest));
        ms.max(self.not_before_boot_ms - now.boot_ms)
    }

    // ---- events

    /// Handles new entries, or a new status of the node.
    pub fn changed(&mut self, update: Update, now: Reading) {
        let waited_until = self.ledger.waits_until(now.wall);
        if let Some(until) = update.ledger.waits_until(now.wall).filter(|until| Some(*until) > waited_until) {
            log::warn!(
                "the clock was ahead and is now set back. Existing jobs start no runs until {until}. New jobs run as usual. To lift the \
                 wait: chrono-flow cluster forgive-clock"
            );
        }
        let before = std::mem::replace(&mut self.ledger, update.ledger);
        self.status = update.status;
        if update.must_rebuild {
            self.core.rebuild(&self.ledger);
            self.volatile.runs.sweep(&self.ledger);
        } else {
            self.warn_of_lost_workers(&update.effects);
            self.volatile.timeline.note_decisions(&update.effects);
            let runs = update.effects.iter().filter_map(|effect| if let Effect::Run(id) = effect { Some(*id) } else { None });
            self.volatile.runs.ended(runs, &self.ledger);
            match self.licence {
                Some(_) => self.core.absorb(&self.ledger, &update.effects),
                None => self.core.absorb_fires(&self.ledger, &update.effects),
            }
        }
        self.follow_workers(&before, now);
        self.set_other_voters();
    }

    /// Sets the voters whose clocks count. A node that is still starting does not know them.
    fn set_other_voters(&self) {
        if !self.status.members.is_empty() {
            let others = self.status.members.iter().filter(|member| member.role == MemberRole::Voter && member.id != self.status.node_id);
            self.volatile.clocks.set_other_voters(others.map(|member| member.id));
        }
    }

    /// Handles the result of the proposal. The caller must call `changed` first, with what was applied.
    pub fn landed(&mut self, result: Result<Applied<Vec<Reply>>, ProposeError>, now: Reading) {
        let Some(callers) = self.in_flight.take() else { return };
        match result {
            Ok(applied) => {
                failpoint!("before-stage");
                if applied.outcome.contains(&Reply::Refused) {
                    self.core.forget_plans(&self.ledger);
                }
                callers.answer(applied.index, applied.term, applied.outcome);
            }
            Err(error) => {
                log::warn!("a proposal failed: {error}");
                self.core.forget_plans(&self.ledger);
                callers.refuse(&EngineError::NoLeader(error.to_string()));
                self.not_before_boot_ms = now.boot_ms + PROPOSE_AGAIN_MS;
            }
        }
    }

    /// Whether there is room for another request.
    pub fn has_room(&self) -> bool {
        self.queue.len() < PROPOSALS_WAITING_MAX
    }

    pub fn request(&mut self, request: Request) {
        match request.commands.iter().find_map(|command| self.refuses(command)) {
            Some(error) => drop(request.answer.send(Err(error))),
            None => {
                self.gather.note(&self.ledger, &request.commands);
                self.queue.push(request);
            }
        }
    }

    fn refuses(&self, command: &Command) -> Option<EngineError> {
        match command {
            Command::Trigger { .. } if self.ledger.on_hold_since().is_some() => Some(EngineError::Conflict(ON_HOLD.into())),
            Command::Trigger { job, .. } if self.licence.is_some() && self.core.unassigned_len() >= UNASSIGNED_MAX => {
                let is_among_them = self.ledger.open_runs_of(*job).any(|run| run.assigned.is_none());
                is_among_them.then(|| EngineError::Busy(format!("{UNASSIGNED_MAX} runs are already waiting for a worker")))
            }
            // The import would undo a deletion.
            Command::Put { .. } if self.volatile.database.has_settings_for(&self.ledger) => Some(EngineError::NoLeader(IMPORTING.into())),
            _ => None,
        }
    }

    /// Handles the result of a batch of orders.
    pub fn link_event(&mut self, event: LinkEvent) {
        let sent_at = self.busy.remove(&event.session).map(|sent| sent.wall);
        if mutation::is(Mutation::SilenceIsProof) {
            self.take_silence_as_proof(&event);
        }
        self.core.staging.failed(&event.failed);
        self.core.staging.touch(event.session);
        if event.failed.is_empty() {
            self.failing.remove(&event.session);
        } else {
            self.failing.insert(event.session);
        }
        for StageAck { run, epoch, result } in event.staged {
            match result {
                StageResult::Accepted => self.volatile.timeline.note_staged(run, epoch, sent_at),
                StageResult::Revoked => self.core.not_started(run, epoch),
                StageResult::Declined(why) => {
                    // One refusal covers the whole batch. The next heartbeat says whether the worker takes runs again.
                    if self.volatile.workers.declined(event.session, &why) {
                        log::warn!("worker session {} gets no runs: {why}", event.session);
                    }
                    self.core.not_started(run, epoch);
                }
            }
        }
        for RevokeAck { run, epoch, .. } in event.revoked.into_iter().filter(|ack| ack.not_started) {
            self.core.not_started(run, epoch);
        }
    }

    /// Puts back orders that could not be sent.
    pub fn unsent(&mut self, orders: &chrono_flow_engine::staging::Orders) {
        self.core.staging.failed(orders);
    }

    /// Refuses all waiting requests because the node stops.
    pub fn stop(&mut self) {
        self.queue.refuse_all(&EngineError::NoLeader("this node is stopping".into()));
    }

    // ---- a turn

    pub fn turn(&mut self, now: Reading) -> Todo {
        self.check_clock(now);
        let mut todo = Todo { hand_over: self.successor(now), ..Todo::default() };
        todo.must_relink = self.check_licence(now);
        self.log_limit();
        if now.boot_ms - self.swept_at_boot_ms >= SWEEP_EVERY_MS || self.volatile.timeline.is_mostly_old(&self.ledger) {
            self.swept_at_boot_ms = now.boot_ms;
            self.volatile.runs.sweep(&self.ledger);
            self.volatile.timeline.sweep(&self.ledger);
        }
        if self.licence.is_some() {
            if now.boot_ms >= self.not_before_boot_ms {
                todo.entry = self.entry(now);
            }
            todo.orders = self.orders(now);
        } else {
            self.refuse();
        }
        todo
    }

    fn check_clock(&mut self, now: Reading) {
        let (jump_ms, news) = self.volatile.clocks.observe(now);
        if let Some(jump_ms) = jump_ms {
            log::warn!("the clock of this machine jumped by {jump_ms} ms. Scheduling waits until the clock is steady (now {})", now.wall);
        }
        match news {
            Some(Some(trouble)) if self.volatile.clocks.is_outvoted() => log::error!("{trouble}. This controller starts no runs"),
            Some(None) => log::info!("the clock is correct"),
            _ => {}
        }
    }

    /// The node that should lead because this one has a bad clock. This node keeps replicating (PROTOCOL H1). The voters are asked in turn,
    /// so that two with bad clocks can't keep the leadership between them.
    fn successor(&mut self, now: Reading) -> Option<NodeId> {
        let is_recent = self.handed_over_at_boot_ms.is_some_and(|at| now.boot_ms - at < HAND_OVER_AGAIN_MS);
        if !self.status.first_own_applied || is_recent || !self.volatile.clocks.is_outvoted() {
            return None;
        }
        let is_other = |member: &&Member| member.role == MemberRole::Voter && member.reachable && member.id != self.status.node_id;
        let last = self.handed_over_to.unwrap_or(self.status.node_id);
        let next = self.status.members.iter().filter(is_other).map(|member| member.id).min_by_key(|id| (*id <= last, *id))?;
        (self.handed_over_at_boot_ms, self.handed_over_to) = (Some(now.boot_ms), Some(next));
        log::warn!("the clock of this leader differs from the majority, so another controller takes over");
        Some(next)
    }

    /// A leader has the licence once it has applied an entry of its own term (PROTOCOL B1), unless a newer ledger has claimed the database
    /// (F1). Returns whether the licence has changed.
    ///
    /// B1 also demands a good clock. `fill` and `orders` check that, because a leader with a bad clock must still pause and delete (B5).
    fn check_licence(&mut self, now: Reading) -> bool {
        // The licence can be lost and regained between two turns, so the term is compared, too.
        let licence = (self.status.first_own_applied && !self.volatile.database.is_shut_out()).then_some(self.status.term);
        let is_other = licence != self.licence;
        if is_other {
            self.is_new_to_zones = true;
            self.core.take_over(&self.ledger);
            self.busy.clear();
            self.failing.clear();
            self.volatile.workers.lead(now.boot_ms);
            self.volatile.runs.forget_outputs();
            self.ledger.open_runs().for_each(|run| self.volatile.timeline.note_staged(run.id, run.epoch, None));
        }
        self.licence = licence;
        is_other
    }

    /// Logs when the limit of unrecorded runs is reached, and when there is room again (PROTOCOL B10).
    fn log_limit(&mut self) {
        let is_full = self.core.is_full(&self.ledger);
        if std::mem::replace(&mut self.is_full, is_full) != is_full {
            if is_full {
                let held = self.ledger.unrecorded_len();
                log::error!(
                    "{held} ended runs wait for the database, which is the limit. Nothing new starts until it is back. Due runs start late, and none is lost"
                );
            } else {
                log::info!("the database has caught up; runs start again");
            }
        }
    }

    fn refuse(&mut self) {
        let leader =
            self.status.leader.map_or_else(|| "there is no leader".to_owned(), |leader| format!("controller {leader} is the leader"));
        self.queue.refuse_all(&EngineError::NoLeader(leader));
    }

    /// The next entry. None if a proposal is in flight or there is nothing to propose.
    fn entry(&mut self, now: Reading) -> Option<Vec<u8>> {
        if self.in_flight.is_some() {
            return None;
        }
        self.planned_at = now.wall;
        let mut entry = self.fill(now);
        if entry.commands.is_empty() {
            return None;
        }
        self.complete(&mut entry.commands, now);
        if mutation::is(Mutation::StagesProposals) {
            self.stage_unapplied(&entry.commands);
        }
        self.in_flight = Some(entry.callers);
        self.gather.begin(&self.ledger, entry.changes, self.queue.len(), now.boot_ms);
        Some(encode_entry(&entry.commands))
    }

    /// The commands of the next entry: first a decision, then the callers' commands, then other commands of the core. Changes that could
    /// fire need the decision in front of them (PROTOCOL B3). The decision comes first, so many requests can't delay it.
    fn fill(&mut self, now: Reading) -> NextEntry {
        let mut entry = NextEntry::default();
        if self.ledger.cluster().is_none() {
            entry.commands.push(Command::Found { cluster: self.cluster, number: now.wall.0.max(1) as u64 });
            return entry;
        }
        let is_gathering = self.gather.holds(&self.queue, now.boot_ms);
        let check_size = |turns: &mut Turns| size::refuse_excess(&mut turns.queue, &turns.ledger, turns.settings.jobs_bytes_max);
        if !is_gathering {
            check_size(self);
        }
        if !self.volatile.clocks.is_good() {
            // Late fires, retries and lost workers depend on the clock, too. While it is not good, only the callers' commands go into the
            // entry.
            let wrong = || EngineError::NoLeader("the clock of the leader is wrong".into());
            self.queue.refuse_changes(&wrong());
            // The caller's clock may be ahead, too. The run would wait until then, and block its job.
            let begins_run = |command: &Command| {
                matches!(
                    command,
                    Command::Trigger { .. }
                        | Command::Flow(FlowCommand::Resume { .. })
                        | Command::Occurrence(OccurrenceCommand::Repair(_) | OccurrenceCommand::QueueRepair(_))
                )
            };
            self.queue.refuse_if(|commands| commands.iter().any(begins_run), wrong);
            self.queue.fill(&mut entry, false);
            return entry;
        }
        if self.is_new_to_zones && self.ledger.has_begun() && self.ledger.half().is_none() {
            entry.commands = zone_rules::change_over(&self.ledger, now.wall);
            self.is_new_to_zones = !entry.commands.is_empty();
            if self.is_new_to_zones {
                return entry;
            }
        }
        if self.core.needs_fleet(&self.ledger, now.wall, self.queue.has_changes()) {
            self.view_fleet(now);
        }
        let plan = self.core.plan(&self.ledger, now.wall, &mut self.fleet, self.queue.has_changes());
        if let Some(error) = self.refuses_changes(plan.takes_changes) {
            self.queue.refuse_changes(&error);
        }
        entry.commands.extend(plan.first);
        let mut lost = self.volatile.workers.plan_lost(&self.ledger, &self.core.staging, now, self.settings.skew_ms_max);
        let has_plans = !entry.commands.is_empty() || !plan.others.is_empty() || !lost.is_empty();
        if has_plans && is_gathering {
            check_size(self);
        }
        if has_plans || !is_gathering {
            self.queue.fill(&mut entry, plan.takes_changes);
        }
        leases::spare_returned(&mut lost, &entry.commands);
        entry.commands.extend(plan.others.into_iter().chain(lost));
        entry
    }

    /// The reason why jobs can't be created or edited now, apart from waiting for a decision. They can still be paused and deleted
    /// (PROTOCOL B5, B10).
    fn refuses_changes(&self, takes_changes: bool) -> Option<EngineError> {
        let only = "until it is back, jobs can only be paused or deleted";
        if !self.ledger.has_begun() {
            Some(EngineError::NoLeader("the leader is still reading the jobs from the database".into()))
        } else if self.core.is_full(&self.ledger) && !takes_changes {
            Some(EngineError::Busy(format!("{} ended runs wait for the database; {only}", self.ledger.unrecorded_len())))
        } else if self.ledger.changes_bytes() > CHANGES_BYTES_MAX {
            let mib = self.ledger.changes_bytes() >> 20;
            Some(EngineError::Busy(format!("{mib} MiB of changes wait for the database; {only}")))
        } else {
            None
        }
    }

    /// Sets the fields that only the leader knows: the worker of a manual run, the time of a change, and the instant that the watermark
    /// must have reached.
    fn complete(&mut self, commands: &mut [Command], now: Reading) {
        if commands.iter().any(|command| matches!(command, Command::Trigger { .. })) {
            self.view_fleet(now);
        }
        let beyond = self.core.beyond(now.wall);
        for command in commands {
            match command {
                Command::Trigger { at, job, session, .. } => {
                    *at = now.wall;
                    let job = self.ledger.job(*job);
                    *session = job.and_then(|job| self.fleet.choose_for(&self.ledger, &job, false));
                }
                Command::Write(write) => {
                    (write.at, write.beyond) = (now.wall, beyond);
                    write.missed = self.missed(&write.change, now);
                }
                Command::Calendar(CalendarCommand::Write { beyond: own, .. }) if !mutation::is(Mutation::CalendarChangesAtOnce) => {
                    *own = beyond
                }
                Command::Resume { after: after @ None } if self.volatile.clocks.is_good() => {
                    *after = Some(self.settings.staged_up_to(now.wall) + WORKERS_COME_MS)
                }
                Command::Flow(FlowCommand::Resume { at, .. }) => *at = now.wall,
                Command::Occurrence(OccurrenceCommand::Repair(repair)) => repair.at = now.wall,
                Command::Occurrence(OccurrenceCommand::QueueRepair(queued)) => queued.repair.at = now.wall,
                Command::Timer(TimerCommand::Change(change)) if self.volatile.clocks.is_good() => change.at = now.wall,
                Command::ForgiveClock(forgive) => forgive.times = self.volatile.clocks.is_good().then_some((now.wall, beyond)),
                _ => {}
            }
        }
    }

    /// Due fires without a decision of a job that is being paused or deleted (PROTOCOL B5).
    fn missed(&self, change: &Change, now: Reading) -> Option<Skip> {
        let id = match change {
            Change::Delete { job, .. } | Change::ForceDelete { job, .. } | Change::Replace { job, .. } => *job,
            Change::PutByName { definition, .. } => self.ledger.job_named(&definition.name)?.head().id,
            Change::Create(_) => return None,
        };
        let decided_up_to = self.ledger.decided_up_to(id);
        if change.may_fire() || decided_up_to >= now.wall || !self.volatile.clocks.is_good() {
            return None;
        }
        let job = self.ledger.job(id).filter(|job| job.spec.is_enabled)?;
        let (first, last, count) = fires::agenda(&self.ledger, &job).unmoved(decided_up_to, now.wall).range(decided_up_to, now.wall)?;
        let reason = if self.ledger.unknown_until().is_some() { Reason::Unknown } else { Reason::Missed };
        Some(Skip { job: id, from: first, to: last, count, reason })
    }
}

// ---- deliberate bugs, which only the simulation turns on

impl Turns {
    /// Breaks PROTOCOL D1: moves the runs whose `stage` got no answer.
    fn take_silence_as_proof(&mut self, event: &LinkEvent) {
        for run in event.failed.stage.iter().filter_map(|id| self.ledger.open_run(*id)) {
            self.core.not_started(run.id, run.epoch);
        }
    }

    /// Breaks PROTOCOL B2: treats a proposal as applied, so that its runs are staged.
    fn stage_unapplied(&mut self, commands: &[Command]) {
        let mut effects = Vec::new();
        self.ledger.apply(self.ledger.applied() + 1, commands.to_vec(), &mut effects);
        self.core.absorb(&self.ledger, &effects);
    }
}

#[cfg(test)]
mod tests;
