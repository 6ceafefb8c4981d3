//! The table of a worker's runs. It decides which run starts, which is stopped, and what is reported. Pure: it gets events with their time,
//! and returns actions.
//!
//! Invariants:
//! - A run starts at most once under one epoch, in the order of `turns`, and only with a free slot, an open session, a permit and
//!   no drain (PROTOCOL C2, C5). The journal has `Starting` before the spawn.
//! - A revoked run never starts in this session. The journal has its tombstone before the acknowledgement (D1, E1).
//! - A slot is free again when the run's processes are gone. A run has ended when they and its output have ended. The reporter repeats its
//!   report until it is acknowledged. The run stays in the table until the database has it (E4).
//! - A process that can't be killed uses no slot. It keeps its run open until `lost_after_s` has passed, or the worker stops (`remains`).
//! - A working directory that does not respond uses one slot, no matter how many runs need it (`queue`).
//! - An HTTP request that waits for its server uses no slot (`requests`, `slots`).
//! - When the lease lapses, runs that have not started are dropped first. Running ones move to the next session (C1).
//! - The table has at most `Limits::held_max` runs. Further stages are declined.
//!
//! The main loop carries out `take_actions` after every call, and writes all journal records first.
//!
//! - `events`: the types of events, actions and journal records.
//! - The table handles `orders` of the leader, its `sessions`, and the `progress` of runs.
//! - `kept`: runs that have outlived the last process of the worker. `flows`: values, and ends that others wait for.
//! - `containers`: runs in a container or a Pod.
//! - `queue`: runs that wait. `remains`: processes that keep a run open. `tombstones`: runs that have left the table.

mod containers;
mod events;
mod flows;
mod kept;
mod orders;
mod progress;
mod queue;
mod remains;
mod requests;
mod sessions;
mod slots;
#[cfg(test)]
mod tests;
mod tombstones;
mod turns;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono_flow_model::secrets::{SecretSource, SourceKind};
use chrono_flow_model::{ClusterId, Epoch, OutputPart, RunId, SessionId, UnixMs, Usage, Values};
use chrono_flow_rpc::services::wire::{HeldPhase, HeldRun};

pub use containers::{ContainerEnd, ContainerEvent, ContainerStage, KeptContainer};
pub use events::{Action, Captured, Ended, Ending, Exit, Granted, Hang, Launch, Limit, Now, Record, SpawnFailure, Token};
pub use kept::{KeptEvent, KeptJob};
use queue::Queue;
use remains::Remains;
pub(crate) use requests::{SILENCE_SIGNAL, shares_process};
pub use sessions::Claims;
use tombstones::{Grave, Tombstones};

/// How long to wait for the end of the output after the run's processes are gone. A daemon may still hold the pipes.
pub const LINGER_US: i64 = 500_000;

/// The limits of a worker.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of concurrent commands.
    pub slots: u32,
    /// Maximum number of runs in the table, including those that have ended and are not recorded.
    pub held_max: usize,
}

/// The number of runs in each state, for heartbeats and status.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// Runs that use a slot.
    pub running: u32,
    /// Accepted but not started.
    pub waiting: u32,
    /// Starting or running.
    pub live: u32,
    /// Ended, but not acknowledged.
    pub unreported: u32,
    /// Ended and acknowledged, but with output that the database does not have.
    pub unrecorded: u32,
    /// All runs in the table.
    pub held: u32,
}

pub struct Runs {
    limits: Limits,
    cluster: Option<ClusterId>,
    /// The newest ledger that this worker knows (PROTOCOL C7).
    ledger: u64,
    /// The table has runs of an earlier ledger, and the newest one has not taken them over yet.
    holds_foreign_runs: bool,
    session: Option<SessionId>,
    /// The last closed session of this data directory.
    previous: Option<SessionId>,
    /// A later session, whose opening was not answered (PROTOCOL C1). Nothing has happened in it.
    missed: Option<SessionId>,
    /// The highest term in a grant, and the newest connection with orders of that term.
    term: u64,
    connection: u64,
    permit_end_us: i64,
    lease_end_us: i64,
    recorded_up_to: u64,
    /// Runs that the journal does not mention have not started in this session or the last one (PROTOCOL E1).
    journal_is_whole: bool,
    drain: Drain,
    /// Commands outlive this worker by this time.
    keep_ms: u64,
    /// Kept runs and unstarted containers that the ledger may have closed. The next session settles that.
    unconfirmed: BTreeSet<RunId>,
    /// The reason why stages are declined.
    trouble: Option<Arc<str>>,

    held: BTreeMap<RunId, Held>,
    queue: Queue,
    tokens: BTreeMap<Token, RunId>,
    /// Starts that were given up, but whose processes still hang in the kernel. Each uses a slot.
    given_up: BTreeMap<Token, Arc<Launch>>,
    deadlines: BTreeSet<(i64, Token, Deadline)>,
    /// Acknowledged runs, by the index at which they were closed.
    closed: BTreeSet<(u64, RunId)>,
    tombstones: Tombstones,
    slots_taken: u32,
    /// The number of requests that wait without a slot, and its limit.
    spared: u32,
    spared_max: u32,
    unreported: u32,
    next_token: Token,
    next_arrival: u64,
    actions: Vec<Action>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Drain {
    No,
    /// Nothing starts. At this BOOTTIME, running commands are stopped, with at most this grace.
    Until {
        stop_at_us: i64,
        grace_max_ms: u64,
    },
    /// Running commands have been told to stop.
    Stopped {
        grace_max_ms: u64,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Deadline {
    TimeOut,
    Linger,
    /// The wait for processes that can't be killed is over.
    Abandon,
    /// A request frees its slot.
    Slot,
}

/// The use that a live run makes of a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Slot {
    Taken,
    /// Taken by a request, up to this BOOTTIME.
    Until(i64),
    /// A request waits without one.
    Spared,
    Free,
}

struct Held {
    epoch: Epoch,
    phase: Phase,
}

enum Phase {
    Waiting(Waiting),
    /// Starting or running, or ended with open output.
    Live(Box<Live>),
    Ended {
        ended: Arc<Ended>,
        closed_at: Option<u64>,
    },
}

struct Waiting {
    launch: Arc<Launch>,
    start_at_us: i64,
    arrival: u64,
}

struct Live {
    token: Token,
    waited: Waiting,
    /// An earlier guardian has the processes.
    is_kept: bool,
    /// Also true for a kept request with its own process, because its guardian does not say which it has.
    is_shared_request: bool,
    slot: Slot,
    process: Option<Process>,
    /// Set while the start hangs.
    hang: Option<Hang>,
    /// The time of the timeout. None if there is no limit, before the start (unless that hangs), and when the run is already being stopped.
    time_out_at_us: Option<i64>,
    linger_until_us: Option<i64>,
    /// Set when its session has ended. Up to this time, nobody has stopped it for that.
    leased_until_us: Option<i64>,
    ending: Option<Ending>,
    exit: Option<(Exit, UnixMs)>,
    /// The limit that the run has reached, as an error message.
    exceeded: Option<&'static str>,
    /// An error that outweighs the exit code.
    failure: Option<String>,
    image: Option<String>,
    remains: Remains,
    group_gone: bool,
    usage: Option<Usage>,
    secrets: Vec<SecretSource>,
    is_in_flow: bool,
    written: Option<Result<Values, String>>,
    captured: Option<Captured>,
}

#[derive(Clone, Copy)]
struct Process {
    /// The pid, and the start time in clock ticks. None for a container.
    id: Option<(u32, u64)>,
    at: UnixMs,
}

impl Runs {
    /// An empty table for a data directory with this cluster, ledger and last session.
    pub fn new(limits: Limits, cluster: Option<ClusterId>, ledger: u64, previous: Option<SessionId>) -> Runs {
        Runs {
            limits,
            cluster,
            ledger,
            holds_foreign_runs: false,
            session: None,
            previous,
            missed: None,
            term: 0,
            connection: 0,
            permit_end_us: i64::MIN,
            lease_end_us: i64::MIN,
            recorded_up_to: 0,
            journal_is_whole: true,
            drain: Drain::No,
            keep_ms: 0,
            unconfirmed: BTreeSet::new(),
            trouble: None,
            held: BTreeMap::new(),
            queue: Queue::default(),
            tokens: BTreeMap::new(),
            given_up: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            closed: BTreeSet::new(),
            tombstones: Tombstones::default(),
            slots_taken: 0,
            spared: 0,
            spared_max: 0,
            unreported: 0,
            next_token: 1,
            next_arrival: 0,
            actions: Vec::new(),
        }
    }

    /// The actions to carry out, in order. The main loop must write all `Journal` records before it does anything else.
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    /// The next time for `tick` if nothing happens before (BOOTTIME).
    pub fn next_deadline_us(&self, now: Now) -> Option<i64> {
        // Without a free slot or a permit, a start waits for an event, not for a time.
        let may_start = |at: &i64| self.may_start() && now.boot_us.max(*at) < self.permit_end_us;
        let start = self.queue.next_start_us().filter(may_start);
        let deadline = self.deadlines.first().map(|(at, _, _)| *at);
        let lease = self.session.map(|_| self.lease_end_us);
        let drain = match self.drain {
            Drain::Until { stop_at_us, .. } => Some(stop_at_us),
            Drain::No | Drain::Stopped { .. } => None,
        };
        [start, deadline, lease, drain].into_iter().flatten().min()
    }

    pub fn counts(&self) -> Counts {
        Counts {
            running: self.slots_taken,
            waiting: self.queue.len() as u32,
            live: self.tokens.len() as u32,
            unreported: self.unreported,
            unrecorded: self.closed.len() as u32,
            held: self.held.len() as u32,
        }
    }

    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    pub fn ledger(&self) -> u64 {
        self.ledger
    }

    pub fn session(&self) -> Option<SessionId> {
        self.session
    }

    pub fn is_draining(&self) -> bool {
        self.drain != Drain::No
    }

    /// Declines stages for this reason. None accepts them again.
    pub fn set_trouble(&mut self, trouble: Option<Arc<str>>) {
        self.trouble = trouble;
    }

    /// The reason why stages are declined.
    pub fn trouble(&self) -> Option<Arc<str>> {
        if self.held.len() >= self.limits.held_max {
            return Some(Arc::from(format!("it has {} runs, which is its limit", self.held.len())));
        }
        self.trouble.clone()
    }

    /// The location of a run's output.
    pub fn output_place(&self, run: RunId) -> OutputPlace {
        match self.held.get(&run).map(|held| &held.phase) {
            None => OutputPlace::Unknown,
            Some(Phase::Waiting(_)) => OutputPlace::NotYet,
            Some(Phase::Live(live)) => match &live.captured {
                None => OutputPlace::Live(live.token),
                Some(captured) => OutputPlace::Closed(captured.inline.clone()),
            },
            Some(Phase::Ended { ended, .. }) => OutputPlace::Ended(ended.clone()),
        }
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = RunId> {
        self.queue.runs()
    }

    /// The run that is starting or running under this token.
    pub(crate) fn launch_of(&self, token: Token) -> Option<Arc<Launch>> {
        let Phase::Live(live) = &self.held.get(self.tokens.get(&token)?)?.phase else { return None };
        Some(live.waited.launch.clone())
    }

    /// The processes of running commands: pid and start time, as reported by the guardian.
    pub fn processes(&self) -> impl Iterator<Item = (u32, u64)> {
        let process = |run: &RunId| match &self.held.get(run)?.phase {
            Phase::Live(live) => live.process?.id,
            Phase::Waiting(_) | Phase::Ended { .. } => None,
        };
        self.tokens.values().filter_map(process)
    }

    /// All runs of this session, and the tombstones of revoked ones.
    pub fn list(&self) -> Vec<HeldRun> {
        let held = self.held.iter().map(|(run, held)| {
            let phase = match &held.phase {
                Phase::Waiting(_) => HeldPhase::Waiting,
                Phase::Live(live) => match live.process {
                    Some(process) => HeldPhase::Running { started_at: process.at },
                    None => HeldPhase::Running { started_at: live.waited.launch.origin.scheduled_at },
                },
                Phase::Ended { .. } => HeldPhase::Ended,
            };
            HeldRun { run: *run, epoch: held.epoch, phase }
        });
        held.chain(self.tombstones.revoked().map(|(run, epoch)| HeldRun { run, epoch, phase: HeldPhase::Revoked })).collect()
    }

    /// The journal records that describe a run. Empty if the run is no longer relevant.
    pub fn records_of(&self, run: RunId) -> Vec<Record> {
        let Some(held) = self.held.get(&run) else {
            return match self.tombstones.get(run) {
                Some((epoch, Grave::Revoked)) => vec![Record::Revoked { run, epoch }],
                Some((_, Grave::Finished)) | None => Vec::new(),
            };
        };
        match &held.phase {
            Phase::Waiting(waiting) => vec![accepted(held.epoch, &waiting.launch)],
            Phase::Live(live) => {
                let mut records = vec![accepted(held.epoch, &live.waited.launch), Record::Starting { run }];
                records.extend(live.process.and_then(|process| process.record(run)));
                records.extend(secrets_record(run, &live.secrets));
                records
            }
            Phase::Ended { ended, closed_at } => {
                let mut records: Vec<Record> = ended.records().collect();
                records.extend(closed_at.map(|closed_at| Record::Acknowledged { run, closed_at }));
                records
            }
        }
    }

    fn journal(&mut self, record: Record) {
        self.actions.push(Action::Journal(record));
    }
}

/// The location of a run's output.
#[derive(Clone, PartialEq, Debug)]
pub enum OutputPlace {
    Unknown,
    /// The run has not started yet.
    NotYet,
    Live(Token),
    /// The command has closed its output but continues. Contains all output, or None if that is in the spool.
    Closed(Option<Vec<OutputPart>>),
    Ended(Arc<Ended>),
}

impl Process {
    fn record(self, run: RunId) -> Option<Record> {
        self.id.map(|(pid, start_time_ticks)| Record::Started { run, pid, start_time_ticks, at: self.at })
    }
}

/// None for a run with only files. Release 3 can't read this record, and a worker may go back to it while it gets no stored secrets.
fn secrets_record(run: RunId, sources: &[SecretSource]) -> Option<Record> {
    sources.iter().any(|it| it.source == SourceKind::Stored).then(|| Record::Secrets { run, sources: sources.to_vec() })
}

fn accepted(epoch: Epoch, launch: &Launch) -> Record {
    Record::Accepted { run: launch.run, epoch, origin: launch.origin.clone() }
}

impl Launch {
    /// That on this machine.
    fn working_dir(&self) -> Option<&str> {
        self.spec.working_dir.as_deref().filter(|_| !self.has_container())
    }
}

impl Waiting {
    fn working_dir(&self) -> Option<&str> {
        self.launch.working_dir()
    }

    fn place(&self) -> turns::QueuePosition {
        turns::QueuePosition {
            rank: -i64::from(self.launch.priority()),
            is_shard: self.launch.spec.fan_out.is_some_and(|fan_out| fan_out.shards.is_some()),
            start_at_us: self.start_at_us,
            arrival: self.arrival,
            run: self.launch.run,
            team: turns::Team::of(&self.launch.origin.job_name),
        }
    }
}

impl Ended {
    /// The end of a run that never started.
    fn unstarted(epoch: Epoch, launch: &Launch, outcome: chrono_flow_model::Outcome, is_awaited: bool) -> Ended {
        Ended {
            run: launch.run,
            epoch,
            origin: launch.origin.clone(),
            outcome,
            output: Some(Vec::new()),
            spooled_bytes: 0,
            usage: None,
            image: None,
            secrets: Vec::new(),
            values: Values::new(),
            is_awaited,
            is_blocking: launch.spec.overlap != chrono_flow_model::Overlap::Allow,
        }
    }
}
