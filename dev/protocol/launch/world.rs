//! The state: a ledger, the current leader, a network, a complete worker, and a second worker that never fails. Also the observations for
//! the promises, which no part of the protocol reads.

use super::rules::{Scope, Tick};

/// The terms of the first and the second leader.
pub const TERMS: [u8; 2] = [1, 2];

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    pub now: Tick,
    pub weather: Weather,
    pub left: Left,
    pub ledger: Ledger,
    /// The current leader's proposals that are not applied, in order. The next election discards them.
    pub proposals: Vec<Proposal>,
    pub leader: Leader,
    /// All messages that were ever sent, in order. Each may arrive at any later time, repeatedly, or never.
    pub sent: Vec<Message>,
    pub worker: Worker,
    pub elsewhere: Elsewhere,
    pub seen: Seen,
}

/// Whether faults can still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Weather {
    Stormy,
    Calm,
    /// There are no more faults, but the worker's process was down, and stays down.
    CalmWithoutWorker,
}

/// How often each event can still happen. Limits the number of states.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Left {
    pub crashes: u8,
    pub grants: u8,
    pub changes_of_rate: u8,
}

/// The replicated state after the last applied entry. Only the current leader can add entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ledger {
    /// The term of the current leader.
    pub term: u8,
    pub fate: Fate,
    /// The job was paused, so the run is taken back unless it has started.
    pub recalled: bool,
    /// The worker's latest session, and whether it is open.
    pub session: u8,
    pub session_open: bool,
    /// Whether the outcome of the first attempt is known.
    pub outcome_known: bool,
    pub succeeded: bool,
}

/// The fate of the fire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Fate {
    Undecided,
    Given {
        to: Place,
        epoch: u8,
        attempt: u8,
    },
    /// This attempt has surely not started at its last place, so another worker can get it.
    Free {
        epoch: u8,
        attempt: u8,
    },
    Skipped,
    Closed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    /// This session of the worker.
    Worker(u8),
    /// The second worker.
    Elsewhere,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Proposal {
    Decide(Place),
    Close { killed: bool },
}

/// The leader's memory: the latest possible time of the worker's last grant, from any leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Leader {
    pub granted_at: Tick,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    // To the worker.
    Stage {
        term: u8,
        session: u8,
        epoch: u8,
    },
    Revoke {
        term: u8,
        session: u8,
        epoch: u8,
    },
    /// Answers the heartbeat that the worker sent when its own clock showed `sent_at`.
    Grant {
        term: u8,
        session: u8,
        sent_at: Tick,
    },
    /// The end of the run is recorded.
    Recorded,
    /// Answers `Open { process, previous, .. }`.
    Opened {
        process: u8,
        previous: u8,
        session: u8,
    },
    // To the leader.
    /// The run has not started under this epoch, and never will.
    NotStarted {
        epoch: u8,
    },
    /// Asks for the session after `previous`, with the knowledge of the journal about the run. Equal requests are one message that is sent
    /// repeatedly.
    Open {
        process: u8,
        previous: u8,
        run: Known,
    },
}

/// The knowledge of a worker's journal about the run when it asks for a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Known {
    /// The run has not started, and never will.
    NotStarted,
    /// The run has started. The worker has it or its result.
    Started,
    /// Unknown, because records may be missing.
    Nothing,
}

/// The agent's memory, the guardian's process, and the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Worker {
    /// Whether the agent's process is running, and its number.
    pub up: bool,
    pub process: u8,
    /// How far its clock is ahead of the leaders'.
    pub clock_ahead: Tick,
    /// The session in the agent's memory. Without one, it must ask for one, or waits for the answer.
    pub session: Option<Session>,
    pub has_asked: bool,
    /// The newest session that it knows. After a crash it may know only an older one, and gets the newest when it asks.
    pub newest: u8,
    /// The epoch of the waiting run.
    pub held: Option<u8>,
    /// The guardian: whether the command is running, and the start of its lease. Only a new grant changes the lease, not a new session.
    pub alive: bool,
    pub leased_from: Tick,
    pub journal: Journal,
    pub spool: Spool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Session {
    pub id: u8,
    /// Permit and lease count from here, by the worker's clock.
    pub granted_at: Option<Tick>,
    pub term_seen: u8,
    /// The run was given back up to this epoch.
    pub tombstone: u8,
    /// Whether the run was started in this session.
    pub started: bool,
}

/// Written but not synced. It survives the process, but a reboot may remove its last records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Journal {
    pub accepted: Option<u8>,
    pub starting: bool,
    /// It comes from before a reboot.
    pub has_gap: bool,
}

/// The result of the first attempt, as long as it is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Spool {
    Empty,
    Ended,
    /// Killed by the guardian or after a restart. It may have run or not.
    Killed,
    Deleted,
}

/// The second worker. It always has a permit, keeps all rules, and reports its runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Elsewhere {
    Idle,
    Running { attempt: u8 },
    Done,
}

/// The facts that the promises are about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Seen {
    /// How often the first attempt has started, on any worker.
    pub starts: u8,
    /// The worker has reported that the run has not started up to this epoch.
    pub not_started_said: u8,
    pub started_after_saying_so: bool,
    pub started_after_permit: bool,
    pub repeated_after_success: bool,
    pub lower_term_obeyed: bool,
}

impl Session {
    pub fn new(id: u8) -> Session {
        Session { id, granted_at: None, term_seen: 0, tombstone: 0, started: false }
    }
}

impl Worker {
    /// The journal says that the run has started or may have started.
    pub fn has_started(&self) -> bool {
        self.alive || self.journal.starting || self.spool != Spool::Empty
    }
}

impl World {
    /// At the beginning, the worker has a permit, and nothing is decided.
    pub fn new(scope: &Scope, clock_ahead: Tick) -> World {
        let session = Session { granted_at: Some(clock_ahead), ..Session::new(1) };
        World {
            now: 0,
            weather: Weather::Stormy,
            left: Left { crashes: scope.crashes, grants: scope.grants, changes_of_rate: scope.skew.into() },
            ledger: Ledger {
                term: TERMS[0],
                fate: Fate::Undecided,
                recalled: false,
                session: 1,
                session_open: true,
                outcome_known: false,
                succeeded: false,
            },
            proposals: Vec::new(),
            leader: Leader { granted_at: 0 },
            sent: Vec::new(),
            worker: Worker {
                up: true,
                process: 1,
                clock_ahead,
                session: Some(session),
                has_asked: false,
                newest: 1,
                held: None,
                alive: false,
                leased_from: clock_ahead,
                journal: Journal { accepted: None, starting: false, has_gap: false },
                spool: Spool::Empty,
            },
            elsewhere: Elsewhere::Idle,
            seen: Seen::default(),
        }
    }

    pub fn is_stormy(&self) -> bool {
        self.weather == Weather::Stormy
    }

    pub fn send(&mut self, message: Message) {
        if let Err(place) = self.sent.binary_search(&message) {
            self.sent.insert(place, message);
        }
    }

    /// The time on the worker's clock.
    pub fn worker_clock(&self) -> Tick {
        self.now + self.worker.clock_ahead
    }

    /// Whether the ledger has closed the run's session.
    pub fn is_over(&self, session: u8) -> bool {
        session < self.ledger.session || !self.ledger.session_open
    }
}
