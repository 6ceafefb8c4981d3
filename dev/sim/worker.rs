//! A simulated worker. It has the agent's run table, its recovery from the journal, and its tasks that call the controllers. Files and
//! processes are simulated.

mod backend;
mod containers;
mod kept;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use anyhow::Result;
use chrono_flow_agent::cluster::calls::Caller;
use chrono_flow_agent::guardian::Leftover;
use chrono_flow_agent::recover::{Past, Remains, recover};
use chrono_flow_agent::runs::{Action, Captured, Ended, Exit, Launch, Limits, Now, OutputPlace, Record, Runs, SpawnFailure, Token};
use chrono_flow_agent::{AgentRequest, PendingReply, SessionRequest};
use chrono_flow_driver::{Call, CallResult};
use chrono_flow_model::{Epoch, NodeId, OutputPart, RunId, Stream, Values, WorkerId};
use chrono_flow_rpc::services::wire;
use uuid::Uuid;

use crate::clocks::NodeClock;
use crate::controller::CLUSTER;
use crate::flows::written;
use crate::guardian::{Guardian, Notice, Order, Process, Started, habit};
use crate::network::{Ask, Message, Packet, PeerAsk, PeerTold, Place};
use crate::promises::requests;
use crate::random::Random;
use crate::worker_tasks::WorkerTasks;

use containers::Containers;
use kept::Retired;

/// The journal is rewritten when it has grown by this many records.
const JOURNAL_RECORDS_MAX: usize = 500;
/// The time that a process needs to end after its drain.
const EXIT_MS_MAX: u64 = 400;
/// Larger than the output in a report.
const SPOOLED_BYTES: u64 = 20_000;

/// Events for the checks.
pub enum Event {
    Started(Started),
    /// The rule of a parameter has refused its value.
    Refused(Arc<Launch>),
    /// The worker's rules have refused a container.
    NotAllowed(Arc<Launch>),
    /// The worker says that this run has not started, and never will.
    NotStarted(RunId, Epoch),
    /// The worker has accepted an order or a grant of this ledger and term.
    Obeyed((u64, u64)),
    /// The worker has deleted the output of a run.
    Forgot(Arc<Ended>),
}

pub struct Worker {
    pub index: usize,
    pub name: WorkerId,
    pub data_dir: Uuid,
    pub slots: u32,
    pub clock: NodeClock,
    /// The speed of its BOOTTIME.
    pub boot_ppm: i64,
    pub journal: Vec<Record>,
    is_of_other_boot: bool,
    pub agent: Option<Agent>,
    pub guardian: Guardian,
    pub retired: Vec<Retired>,
    pub containers: Containers,
    /// `--keep-runs-s` of its next start.
    pub keep_ms: u64,
    /// Processes of a dead guardian, by process id and start time.
    pub leftovers: BTreeMap<(u32, u64), Process>,
    pub agent_paused_until_ms: u64,
    /// The guardian is paused, too.
    pub machine_paused_until_ms: u64,
    pub restarts_at_ms: Option<u64>,
    /// The process dies after this many more records.
    pub dies_after_records: Option<u64>,
    pub arrivals: VecDeque<Packet>,
    pub random: Random,
    pub controllers: Vec<NodeId>,
    pub events: Vec<Event>,
    /// The guardian was paused once. So an attempt that should end with its lease may overlap with the next one.
    pub was_machine_paused: bool,
    pub is_spool_full: bool,
    /// After its next heartbeat to this controller, the worker is paused for this long.
    pub sleeps_at_next_beat_ms: Option<(NodeId, u64)>,
    pub has_fallen_asleep: bool,
}

/// One start of the process.
pub struct Agent {
    /// Unique for each start. Also used as the process id.
    number: u64,
    pub runs: Runs,
    tasks: WorkerTasks,
    /// Connections in the order of their beginnings.
    /// Answers that wait until the journal is written.
    answers: Vec<(Place, Message)>,
    replies: Vec<PendingReply>,
    /// The runs whose output is still open.
    outputs: BTreeMap<Token, Arc<Launch>>,
    values: BTreeMap<Token, Values>,
    /// The length of the journal when it was last rewritten.
    rewritten_len: usize,
}

impl Worker {
    pub fn new(index: usize, data_dir: u128, name: &str, seed: u64, controllers: Vec<NodeId>) -> Worker {
        let mut random = Random(seed);
        Worker {
            index,
            name: WorkerId(name.to_owned()),
            data_dir: Uuid::from_u128(data_dir),
            slots: random.pick(&[48, 64, 200]),
            clock: NodeClock::new(random.below(100) as i64 - 50),
            boot_ppm: random.below(6_000) as i64 - 3_000,
            journal: Vec::new(),
            is_of_other_boot: false,
            agent: None,
            guardian: Guardian::default(),
            retired: Vec::new(),
            containers: Containers::default(),
            keep_ms: 0,
            leftovers: BTreeMap::new(),
            agent_paused_until_ms: 0,
            machine_paused_until_ms: 0,
            restarts_at_ms: Some(0),
            dies_after_records: None,
            arrivals: VecDeque::new(),
            random,
            controllers,
            events: Vec::new(),
            was_machine_paused: false,
            is_spool_full: false,
            sleeps_at_next_beat_ms: None,
            has_fallen_asleep: false,
        }
    }

    pub fn boot_us(&self, now_ms: u64) -> i64 {
        (i128::from(now_ms) * 1_000 * i128::from(1_000_000 + self.boot_ppm) / 1_000_000) as i64
    }

    /// When the BOOTTIME of this machine reaches this value.
    fn when_ms(&self, boot_us: i64) -> u64 {
        let ms = i128::from(boot_us) * 1_000_000 / i128::from(1_000_000 + self.boot_ppm) / 1_000;
        (ms + 1).clamp(0, i128::from(u64::MAX)) as u64
    }

    fn now(&self, now_ms: u64) -> Now {
        Now { boot_us: self.boot_us(now_ms), wall_us: self.clock.wall(now_ms).0 * 1_000 }
    }

    /// The running commands, and whether they may overlap with their next attempt, because the whole machine was paused once, or because
    /// their guardian is gone.
    pub fn commands(&self) -> impl Iterator<Item = (&Launch, bool)> {
        let is_excused = self.was_machine_paused || self.guardian.is_dead;
        let kept = self.retired.iter().flat_map(|retired| retired.guardian.processes.values());
        let held = self.guardian.processes.values().chain(kept).map(move |process| (&*process.launch, is_excused));
        let contained = self.containers.backend.node.processes.values().map(|process| (&*process.launch, false));
        held.chain(contained).chain(self.leftovers.values().map(|process| (&*process.launch, true)))
    }

    // ---- lives

    pub fn start(&mut self, now_ms: u64, number: u64) {
        let now = self.now(now_ms);
        let mut past = Past::of(self.journal.clone());
        let mut before = std::mem::take(&mut self.journal);
        self.journal.extend(past.session_record());
        let mut runs = Runs::new(Limits { slots: self.slots, held_max: 5_000 }, past.cluster, past.ledger, past.session);
        runs.keep_for(self.keep_ms);
        self.guardian.keep_ms = self.keep_ms;
        self.retired.iter_mut().for_each(|retired| retired.hand_over(&mut past, &mut runs, self.keep_ms, now));
        self.containers.take_over(&mut past, &mut runs, now);
        let mut remains = Leftovers(&mut self.leftovers);
        recover(past, self.is_of_other_boot, &mut runs, &mut remains, now).expect("nothing fails");
        let is_known = |record: &Record| match record {
            Record::Started { pid, start_time_ticks, .. } => self.leftovers.contains_key(&(*pid, *start_time_ticks)),
            _ => false,
        };
        check!(
            LeftoversKilled,
            !before.iter().any(is_known),
            "a new life of worker {} leaves something alive that its journal knows of",
            self.name
        );
        let caller = Caller {
            accounts: self.containers.accounts.clone(),
            worker: self.name.clone(),
            data_dir: self.data_dir,
            address: self.index.to_string(),
            labels: [("name".to_owned(), self.name.0.clone())].into(),
            slots: self.slots,
        };
        let tasks = WorkerTasks::start(number, caller, &self.controllers, now);
        let (outputs, values) = Default::default();
        self.agent = Some(Agent { number, runs, tasks, answers: Vec::new(), replies: Vec::new(), outputs, values, rewritten_len: 0 });
        self.act(now_ms);
        if self.agent.is_some() {
            // The relevant records are written again.
            self.is_of_other_boot = false;
        } else {
            before.append(&mut self.journal);
            self.journal = before;
        }
    }

    /// SIGTERM. Runs have this time to finish. A second signal ends the process.
    pub fn ask_to_stop(&mut self, drain_ms: u64) {
        match &mut self.agent {
            Some(agent) if agent.tasks.is_stopping => self.die(),
            Some(agent) => agent.tasks.stop(drain_ms, self.random.below(EXIT_MS_MAX)),
            None => {}
        }
    }

    /// SIGTERM with `--keep-runs-s`.
    pub fn hand_over(&mut self) {
        self.agent.iter_mut().for_each(|agent| agent.tasks.hand_over());
    }

    pub fn is_leaving(&self) -> bool {
        self.agent.as_ref().is_some_and(|agent| agent.tasks.is_stopping)
    }

    /// Whether it has given up its session.
    pub fn has_left(&self) -> bool {
        self.agent.as_ref().is_some_and(|agent| agent.tasks.has_left())
    }

    /// Kills the agent. The guardian then kills or keeps its runs.
    pub fn die(&mut self) {
        if let Some(agent) = self.agent.take().filter(|_| self.guardian.is_dead) {
            let left = std::mem::take(&mut self.guardian.processes).into_iter();
            self.leftovers.extend(left.map(|(token, process)| ((agent.number as u32, token), process)));
        }
        let earlier = std::mem::take(&mut self.retired).into_iter().filter_map(Retired::lose_worker);
        self.retired = earlier.chain(self.guardian.lose_agent().and_then(Retired::of)).collect();
        self.containers.lose_worker();
        self.arrivals.clear();
        self.dies_after_records = None;
    }

    /// Kills the guardian, and its agent with it. Otherwise, the agent stops when it notices.
    pub fn kill_guardian(&mut self, with_agent: bool) {
        self.guardian.die();
        if with_agent {
            self.die();
        }
    }

    /// The agent notices that its guardian is dead. It kills all known processes, and stops.
    fn guardian_lost(&mut self) {
        let Some(agent) = &self.agent else { return };
        for (_, token) in agent.runs.processes() {
            self.guardian.processes.remove(&token);
        }
        self.die();
    }

    /// The data directory is lost, and all proofs with it.
    pub fn wipe(&mut self) {
        self.die();
        self.journal.clear();
        self.containers.notes.clear();
        self.data_dir = Uuid::from_u64_pair(self.random.next(), self.random.next());
    }

    /// The machine loses its power. Unsynced data may be lost.
    pub fn power_off(&mut self) {
        self.die();
        self.leftovers.clear();
        self.retired.clear();
        self.containers.backend.power_off();
        let lost = self.random.below(20) as usize;
        self.journal.truncate(self.journal.len().saturating_sub(lost));
        self.is_of_other_boot = true;
    }

    // ---- time

    pub fn next_due_ms(&self, now_ms: u64) -> Option<u64> {
        let guardian = self.guardian.next_due_ms().map(|boot_ms| self.when_ms(boot_ms * 1_000).max(self.machine_paused_until_ms));
        let paused_until_ms = self.agent_paused_until_ms.max(self.machine_paused_until_ms);
        let agent = self.agent.as_ref().map(|agent| {
            let runs = agent.runs.next_deadline_us(self.now(now_ms)).map(|boot_us| self.when_ms(boot_us));
            let notices = self.guardian.notices.front().map(|(boot_ms, _)| self.when_ms(boot_ms * 1_000));
            [runs, notices].into_iter().flatten().min().map_or(u64::MAX, |due_ms| due_ms.max(paused_until_ms))
        });
        [guardian, agent].into_iter().flatten().min()
    }

    pub fn pump(&mut self, now_ms: u64) -> Vec<(Place, Message)> {
        if now_ms < self.machine_paused_until_ms {
            return Vec::new();
        }
        let boot_ms = self.boot_us(now_ms) / 1_000;
        let mut started = self.guardian.run(boot_ms, &mut self.random);
        started.extend(self.containers.backend.run(self.now(now_ms), &mut self.random));
        self.retired.retain(|retired| !retired.guardian.kept.is_empty());
        self.retired.iter_mut().for_each(|retired| retired.run(boot_ms, &mut self.random));
        self.leftovers.retain(|_, process| !process.has_ended(boot_ms));
        self.events.extend(started.into_iter().map(Event::Started));
        if now_ms < self.agent_paused_until_ms || self.agent.is_none() {
            return Vec::new();
        }
        let now = self.now(now_ms);
        while let Some((_, notice)) = self.guardian.notices.pop_front_if(|(due_ms, _)| *due_ms <= boot_ms) {
            self.notice(now, notice);
        }
        if self.guardian.is_dead {
            self.guardian_lost();
        }
        while let Some(packet) = self.arrivals.pop_front() {
            self.receive(now, packet);
        }
        while self.turn(now_ms) {}
        let mut outgoing = Vec::new();
        if let Some(agent) = &mut self.agent {
            outgoing.append(&mut agent.answers);
            outgoing.append(&mut agent.tasks.calls.lock().unwrap().outgoing);
        }
        for (_, message) in &outgoing {
            if let Message::Ask { ask: Ask::Open(request), .. } = message {
                self.events.extend(request.not_started.iter().map(|of| Event::NotStarted(of.run, of.epoch)));
            }
        }
        let is_beat = |message: &Message| matches!(message, Message::Ask { ask: Ask::Beat(_), .. });
        let beats_to = |id| outgoing.iter().any(|(to, message)| *to == Place::Controller(id) && is_beat(message));
        if let Some((_, ms)) = self.sleeps_at_next_beat_ms.take_if(|(id, _)| beats_to(*id)) {
            self.agent_paused_until_ms = now_ms + ms;
            self.has_fallen_asleep = true;
        }
        outgoing
    }

    /// One turn of the agent's driver. Returns true if the tasks have new requests for it.
    fn turn(&mut self, now_ms: u64) -> bool {
        let now = self.now(now_ms);
        let Some(agent) = &mut self.agent else { return false };
        while let Ok(request) = agent.tasks.requests.try_recv() {
            let AgentRequest::Session(request) = request else {
                self.die();
                return false;
            };
            if let SessionRequest::Opened { granted, .. } = &request {
                self.events.push(Event::Obeyed((granted.ledger, granted.term)));
            }
            agent.replies.extend(request.apply(now, &mut agent.runs));
        }
        self.retired.iter_mut().for_each(|retired| retired.tell(&mut agent.runs, now));
        self.containers.turn(now, &mut agent.runs, &mut self.random, &mut self.events);
        agent.runs.tick(now);
        self.act(now_ms);
        let Some(agent) = &mut self.agent else { return false };
        agent.tasks.publish(&agent.runs);
        agent.replies.drain(..).for_each(|reply| reply());
        agent.tasks.poll(now);
        !agent.tasks.requests.is_empty()
    }

    fn notice(&mut self, now: Now, notice: Notice) {
        let Some(agent) = &mut self.agent else { return };
        match notice {
            Notice::Spawned { token } => agent.runs.spawned(now, token, agent.number as u32, token, now.wall()),
            Notice::Stopping { .. } => unreachable!("it is only noted"),
            Notice::TooLate { token } => agent.runs.spawn_failed(now, token, SpawnFailure::TooLate),
            Notice::Exited { token, exit } => {
                agent.runs.exited(now, token, exit, now.wall());
                let launch = agent.outputs.remove(&token);
                let response = launch.as_deref().and_then(requests::failure).filter(|_| exit == Exit::Code(1));
                agent.runs.captured(token, Captured { error: response.map(|it| it.error("", &[])), ..captured(launch) });
            }
            Notice::GroupGone { token } => {
                agent.runs.wrote(token, Ok(agent.values.remove(&token).unwrap_or_default()));
                agent.runs.group_gone(now, token);
            }
        }
    }

    fn receive(&mut self, now: Now, packet: Packet) {
        let Packet { from, message, .. } = packet;
        let Some(agent) = &mut self.agent else { return };
        match message {
            Message::Order { call, connection, ledger, term, session, order } => {
                let answer = self.obey(now, connection, wire::Order { cluster: CLUSTER, ledger, term, session, body: () }, order);
                if let Some(agent) = &mut self.agent {
                    agent.answers.push((from, Message::Done { call, session, answer }));
                }
            }
            Message::Told { call, told } => {
                agent.tasks.answered(call, told);
                agent.tasks.poll(now);
            }
            Message::PeerAsk { call, ask: PeerAsk::Read(request) } => {
                let page = match agent.runs.output_place(request.run) {
                    OutputPlace::Ended(_) => {
                        let parts = vec![OutputPart { offset: 0, stream: Stream::Stdout, bytes: vec![b'x'; 8] }];
                        Ok(wire::OutputPage { parts, next: SPOOLED_BYTES, is_complete: true })
                    }
                    _ => Err(wire::Refusal::UnknownRun(request.run)),
                };
                agent.answers.push((from, Message::PeerTold { call, told: PeerTold::Page(page) }));
            }
            _ => {}
        }
    }

    fn obey(&mut self, now: Now, connection: u64, order: wire::Order<()>, call: Call) -> CallResult {
        let Some(agent) = &mut self.agent else { return CallResult::Failed };
        if agent.runs.check(&order, connection).is_err() {
            return CallResult::Failed;
        }
        self.events.push(Event::Obeyed((order.ledger, order.term)));
        match call {
            Call::Stage(stages) => {
                stages.iter().for_each(crate::secrets::check_stage);
                let acks = agent.runs.stage(now, stages);
                // A declined run leaves no tombstone. Until the ledger knows it, the run may be staged again and accepted.
                let refused = acks.iter().filter(|ack| ack.result == wire::StageResult::Revoked);
                self.events.extend(refused.map(|ack| Event::NotStarted(ack.run, ack.epoch)));
                CallResult::Staged(acks)
            }
            Call::Revoke(runs) => {
                let acks = agent.runs.revoke(now, &runs);
                let proofs = acks.iter().filter(|ack| ack.not_started);
                self.events.extend(proofs.map(|ack| Event::NotStarted(ack.run, ack.epoch)));
                CallResult::Revoked(acks)
            }
            Call::Cancel(cancels) => {
                agent.runs.cancel(now, &cancels);
                CallResult::Cancelled
            }
        }
    }

    // ---- what the table asks for

    fn act(&mut self, now_ms: u64) {
        loop {
            let Some(agent) = &mut self.agent else { return };
            agent.runs.set_trouble(self.is_spool_full.then(|| Arc::from("the spool is full")));
            let actions = agent.runs.take_actions();
            for action in &actions {
                let Action::Journal(record) = action else { continue };
                if self.dies_after_records == Some(0) {
                    return self.die();
                }
                self.dies_after_records = self.dies_after_records.map(|left| left - 1);
                self.journal.push(record.clone());
            }
            if actions.is_empty() {
                return self.rotate_journal();
            }
            for action in actions {
                self.perform(now_ms, action);
            }
        }
    }

    /// Writes the relevant records of each run again.
    fn rotate_journal(&mut self) {
        let Some(agent) = self.agent.as_mut().filter(|agent| self.journal.len() > agent.rewritten_len + JOURNAL_RECORDS_MAX) else {
            return;
        };
        let named = |record: &Record| match record {
            Record::Accepted { run, .. } | Record::Revoked { run, .. } => Some(*run),
            Record::Ended(ended) => Some(ended.run),
            _ => None,
        };
        let runs: BTreeSet<RunId> = self.journal.iter().filter_map(named).collect();
        self.journal = agent.runs.head_records();
        self.journal.extend(runs.into_iter().flat_map(|run| agent.runs.records_of(run)));
        agent.rewritten_len = self.journal.len();
    }

    fn perform(&mut self, now_ms: u64, action: Action) {
        let now = self.now(now_ms);
        let boot_ms = self.boot_us(now_ms) / 1_000;
        let Some(agent) = &mut self.agent else { return };
        let Some(action) = self.containers.perform(now, action, &mut self.random) else { return };
        match action {
            Action::Journal(_) | Action::SessionOver | Action::Prepare { .. } | Action::Unprepare { .. } => {}
            Action::ReportStarted { run, epoch, at } => agent.tasks.reports.started(run, epoch, at),
            Action::AskForGrant => agent.tasks.context.grant_wish.wish(),
            Action::ReportStuck { launch, epoch, started_at, why } => {
                assert!(launch.spec.container.is_some(), "every process can be killed here");
                agent.tasks.reports.stuck(launch.run, epoch, started_at, why);
            }
            Action::ReportWait { run, epoch, why } => agent.tasks.reports.hangs(run, epoch, why),
            Action::ReportHang { .. } | Action::GiveUp { .. } => unreachable!("no start hangs here"),
            Action::Spawn { token, launch, .. } if let Err(refusal) = launch.spec.declared().check(&Values::new()) => {
                agent.runs.spawn_failed(now, token, SpawnFailure::Failed(refusal.to_string()));
                self.events.push(Event::Refused(launch));
            }
            Action::Spawn { token, launch, not_after_us, .. } => {
                let epoch = agent.runs.records_of(launch.run).iter().find_map(|record| match record {
                    Record::Accepted { epoch, .. } => Some(*epoch),
                    _ => None,
                });
                agent.outputs.insert(token, launch.clone());
                agent.values.insert(token, written(&launch));
                let epoch = epoch.expect("what starts was accepted");
                let order = Order::Spawn { token, launch, epoch, not_after_ms: not_after_us / 1_000 };
                self.guardian.order(boot_ms, &mut self.random, order);
            }
            Action::Stop { token, grace_ms, why } => {
                match self.retired.iter_mut().find_map(|retired| Some((retired.token(token)?, retired))) {
                    Some((token, retired)) => retired.guardian.stop(boot_ms, &mut self.random, token, Some(grace_ms), why),
                    None => self.guardian.order(boot_ms, &mut self.random, Order::Stop { token, grace_ms, why }),
                }
            }
            Action::DiscardOutput { token } => drop(agent.outputs.remove(&token)),
            Action::CloseOutput { token } => agent.runs.captured(token, captured(agent.outputs.remove(&token))),
            Action::ReportEnded(ended) | Action::ReportAgain(ended) => {
                for guardian in self.retired.iter_mut().map(|retired| &mut retired.guardian).chain([&mut self.guardian]) {
                    guardian.kept.retain(|_, kept| kept.launch.run != ended.run);
                }
                agent.tasks.reports.ended(ended);
            }
            Action::Forget(ended) => self.events.push(Event::Forgot(ended)),
            Action::SetLease { permit_end_us, lease_end_us } => {
                let keep_ms = self.guardian.keep_ms;
                for guardian in self.retired.iter_mut().map(|retired| &mut retired.guardian).chain([&mut self.guardian]) {
                    let order = Order::SetLease { permit_end_ms: permit_end_us / 1_000, lease_end_ms: lease_end_us / 1_000 };
                    guardian.order(boot_ms, &mut self.random, order);
                    guardian.keep_ms = keep_ms;
                }
            }
        }
    }
}

fn captured(launch: Option<Arc<Launch>>) -> Captured {
    match launch.map_or(0, |launch| habit(&launch)[2]) {
        0 => Captured { inline: Some(Vec::new()), ..Captured::default() },
        bytes if bytes < SPOOLED_BYTES => {
            let parts = vec![OutputPart { offset: 0, stream: Stream::Stdout, bytes: vec![b'x'; 8] }];
            Captured { bytes, inline: Some(parts), ..Captured::default() }
        }
        bytes => Captured { bytes, inline: None, spooled_bytes: bytes, ..Captured::default() },
    }
}

/// The remaining processes of a dead guardian. There is no remaining output.
struct Leftovers<'a>(&'a mut BTreeMap<(u32, u64), Process>);

impl Remains for Leftovers<'_> {
    fn kill(&mut self, pid: u32, start_time_ticks: u64) -> Leftover {
        self.0.remove(&(pid, start_time_ticks)).map_or(Leftover::Gone, |_| Leftover::Killed)
    }
    fn output(&mut self, _: RunId) -> Captured {
        Captured { inline: Some(Vec::new()), is_truncated: true, ..Captured::default() }
    }
    fn hold(&mut self, _: &Ended) {}
    fn remove_orphans(&mut self, _: &BTreeSet<RunId>) -> Result<usize> {
        Ok(0)
    }
}
