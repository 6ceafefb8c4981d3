//! The types of the run table: events, actions and journal records.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::secrets::{Handed, SecretSource};
use chrono_flow_model::time::MILLISECOND_US;
use chrono_flow_model::{
    ClusterId, Epoch, JobSpec, Origin, Outcome, OutputPart, Reason, RunId, RunState, SessionId, UnixMs, Usage, Values,
};

/// The current time on both clocks of this machine, in microseconds: BOOTTIME for measuring, wall clock for people.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Now {
    pub boot_us: i64,
    pub wall_us: i64,
}

impl Now {
    /// The wall-clock time in milliseconds.
    pub fn wall(self) -> UnixMs {
        UnixMs(self.wall_us.div_euclid(MILLISECOND_US))
    }
}

/// Identifies a start at the guardian. Never used twice by the same agent process.
pub type Token = u64;

/// Everything that is needed to start a run.
#[derive(Clone, PartialEq)]
pub struct Launch {
    pub run: RunId,
    pub origin: Arc<Origin>,
    /// The job in the revision that runs.
    pub spec: Arc<JobSpec>,
    /// The guardian stops the run when the session's lease lapses, because another worker then gets a new attempt (PROTOCOL C5, D2).
    pub ends_with_lease: bool,
    /// Only in memory (PROTOCOL L4).
    pub secrets: Handed,
}

impl std::fmt::Debug for Launch {
    /// Omits the job, because its environment may have secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Launch").field("run", &self.run).field("origin", &self.origin).finish_non_exhaustive()
    }
}

/// A grant of a leader, converted to BOOTTIME.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Granted {
    pub ledger: u64,
    pub session: SessionId,
    pub term: u64,
    pub permit_end_us: i64,
    pub lease_end_us: i64,
    pub recorded_up_to: u64,
}

/// How a main process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Exit {
    Code(i32),
    Signal(i32),
}

/// A limit that a run has reached.
#[derive(Serialize, Deserialize, Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    Memory,
    Processes,
    /// The memory of the machine, or of the control group of the whole worker.
    WorkerMemory,
}

impl Limit {
    #[doc(hidden)]
    pub fn error(self) -> &'static str {
        match self {
            Limit::Memory => "it exceeded `memory_max_bytes`",
            Limit::Processes => "it exceeded `processes_max`",
            Limit::WorkerMemory => "the worker ran out of memory, so the kernel killed it",
        }
    }
}

/// The reason why a start failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SpawnFailure {
    /// The permit or the deadline had passed at the guardian. The command was not started.
    TooLate,
    /// The start hung and was given up. The command was not started. The slot is free when the process is gone.
    GivenUp,
    /// The system refused, with a message for people.
    Failed(String),
}

/// A start that hangs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Hang {
    /// True if the working directory does not respond. False if the program can't be loaded.
    pub is_in_working_dir: bool,
    pub since: Now,
}

impl Hang {
    /// Describes where the start hangs, and since when.
    pub fn text(&self, spec: &JobSpec) -> String {
        let since = self.since.wall();
        match &spec.working_dir {
            Some(dir) if self.is_in_working_dir => format!("its working directory `{dir}` has not responded since {since}"),
            None if self.is_in_working_dir => format!("the home directory of its user has not responded since {since}"),
            _ => format!("its program has not been loaded since {since}"),
        }
    }
}

/// The stored output of a run, after both pipes are closed.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Captured {
    /// How many bytes the command has written.
    pub bytes: u64,
    /// Not all of them were kept.
    pub is_truncated: bool,
    /// All kept output, if it is small. Otherwise it is in the spool file.
    pub inline: Option<Vec<OutputPart>>,
    /// The size of the spool file.
    pub spooled_bytes: u64,
    /// The reason why output was lost, other than its limit.
    pub error: Option<String>,
}

/// The reason why a running command was stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Ending {
    TimedOut,
    Cancelled(Reason),
    /// The worker is stopping, and the run's time to finish has passed.
    Drained,
    /// The lease has lapsed, and another worker may have started a new attempt (PROTOCOL D2).
    LeaseOver,
    /// The run was kept, but no worker came in time (PROTOCOL E6).
    NotTakenOver,
    /// The run was kept, and the ledger has closed it meanwhile.
    GivenUp,
    /// The run was kept, and somebody has killed its guardian.
    GuardianLost,
    /// The result of its container is gone, or there is no proof of the end (PROTOCOL E9).
    ContainerLost,
}

impl Ending {
    pub(super) fn state_and_reason(self) -> (RunState, Option<Reason>) {
        match self {
            Ending::TimedOut => (RunState::TimedOut, None),
            Ending::Cancelled(reason) => (RunState::Cancelled, Some(reason)),
            Ending::Drained => (RunState::Lost, Some(Reason::Drained)),
            Ending::NotTakenOver | Ending::GuardianLost => (RunState::Lost, Some(Reason::WorkerRestarted)),
            Ending::LeaseOver | Ending::GivenUp => (RunState::Lost, Some(Reason::WorkerLost)),
            Ending::ContainerLost => (RunState::Lost, None),
        }
    }

    /// An explanation, if state and reason of the run are not enough.
    pub(super) fn error(self) -> Option<String> {
        match self {
            Ending::Drained => Some("the worker was stopped while the command was running".to_owned()),
            Ending::NotTakenOver | Ending::GivenUp | Ending::GuardianLost => Some(format!("the command was stopped: {}", self.cause())),
            Ending::TimedOut | Ending::Cancelled(_) | Ending::LeaseOver | Ending::ContainerLost => None,
        }
    }

    pub(crate) fn cause(self) -> &'static str {
        match self {
            Ending::TimedOut => "it has reached `timeout_s`",
            Ending::Cancelled(reason) => reason.name(),
            Ending::Drained => "the worker is stopping",
            Ending::LeaseOver => "the worker has lost its lease",
            Ending::NotTakenOver => "its worker did not return within --keep-runs-s",
            Ending::GivenUp => "the run was given up while its worker was away",
            Ending::GuardianLost => "the guardian process that kept it has died",
            Ending::ContainerLost => "its container is lost",
        }
    }
}

/// A run that has ended: the data for its report, and the data to keep until the database has it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ended {
    pub run: RunId,
    pub epoch: Epoch,
    pub origin: Arc<Origin>,
    pub outcome: Outcome,
    /// All kept output, if it is small. None if it is in the spool.
    pub output: Option<Vec<OutputPart>>,
    /// The size of the spool file. 0 if there is none.
    pub spooled_bytes: u64,
    /// The format of the journal is frozen, so a restart of the worker loses this.
    #[serde(skip)]
    pub usage: Option<Usage>,
    /// The journal has them as `Record::Values`.
    #[serde(skip)]
    pub values: Values,
    /// The journal has them as `Record::Secrets`.
    #[serde(skip)]
    pub secrets: Vec<SecretSource>,
    /// The digest of the image. The journal has it as `Record::Image`.
    #[serde(skip)]
    pub image: Option<String>,
    /// Another run waits for this end, so its report does not wait for further ends.
    #[serde(skip)]
    pub is_awaited: bool,
    /// Until the leader has this end, `overlap` may skip the next run.
    #[serde(skip)]
    pub is_blocking: bool,
}

impl Ended {
    /// Whether the report was complete because there was no output.
    pub fn is_without_output(&self) -> bool {
        self.output.as_ref().is_some_and(Vec::is_empty)
    }

    /// How much output is in memory and in the journal.
    pub fn inline_bytes(&self) -> u64 {
        self.output.iter().flatten().map(|part| part.bytes.len() as u64).sum()
    }
}

/// A record of the journal. The order of the variants is part of the format.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A session was opened, so the proofs about earlier sessions are delivered. Repeated at the beginning of each file.
    Session { cluster: ClusterId, ledger: u64, session: SessionId },
    /// A stage was accepted.
    Accepted { run: RunId, epoch: Epoch, origin: Arc<Origin> },
    /// Written before the start. From now on, the run may have started (PROTOCOL E1).
    Starting { run: RunId },
    /// The process is running. Its start time in clock ticks distinguishes it from a later process with the same pid.
    Started { run: RunId, pid: u32, start_time_ticks: u64, at: UnixMs },
    /// The guardian did not start the run, so it waits again.
    NotStarted { run: RunId },
    /// The run has ended, with its outcome.
    Ended(Arc<Ended>),
    /// The run has not started under this epoch, and never will. Written before the acknowledgement (PROTOCOL E1).
    Revoked { run: RunId, epoch: Epoch },
    /// The leader has closed the run at this index. 0 means that nothing of it needs to be kept.
    Acknowledged { run: RunId, closed_at: u64 },
    /// The database has all runs that were closed up to this index.
    RecordedUpTo { index: u64 },
    /// The machine was rebooted, and earlier records may be missing (PROTOCOL E1). Valid until the next session, even if the process
    /// restarts before that.
    NotWhole,
    /// The values of the run whose `Ended` follows (PROTOCOL I5).
    Values { run: RunId, values: Values },
    /// The places in which the secrets of a run were found.
    Secrets { run: RunId, sources: Vec<SecretSource> },
    /// The digest of the image of the run whose `Ended` precedes it.
    Image { run: RunId, digest: String },
}

/// The actions for the main loop, in this order. It first writes all journal records, and then carries out the others.
#[derive(Clone, PartialEq, Debug)]
pub enum Action {
    Journal(Record),
    Spawn {
        token: Token,
        launch: Arc<Launch>,
        /// From this BOOTTIME on, the guardian refuses the start.
        not_after_us: i64,
        /// The delay between the instant and this request.
        late_us: i64,
    },
    /// Send SIGTERM, and SIGKILL after the grace.
    Stop {
        token: Token,
        grace_ms: u64,
        why: Ending,
    },
    /// The start hangs. It keeps its slot.
    ReportHang {
        token: Token,
        epoch: Epoch,
        hang: Hang,
    },
    /// A process of the run can't be killed.
    ReportStuck {
        launch: Arc<Launch>,
        epoch: Epoch,
        started_at: UnixMs,
        why: String,
    },
    /// Another start hangs in the same directory, so this one must wait.
    GiveUp {
        token: Token,
    },
    /// The run did not start, so its output is not needed.
    DiscardOutput {
        token: Token,
    },
    /// The processes are gone, but something else still holds the pipes. Stop reading, and keep what was read.
    CloseOutput {
        token: Token,
    },
    ReportStarted {
        run: RunId,
        epoch: Epoch,
        at: UnixMs,
    },
    ReportEnded(Arc<Ended>),
    /// The run ended before the restart of the agent.
    ReportAgain(Arc<Ended>),
    /// The database has the run, so its spool file can be deleted.
    Forget(Arc<Ended>),
    /// Send the new permit and lease to the guardian.
    SetLease {
        permit_end_us: i64,
        lease_end_us: i64,
    },
    /// An order has named a new term without a grant. Ask for a grant immediately.
    AskForGrant,
    /// The session is closed. Open a new one.
    SessionOver,
    /// A run with a container is staged. Do all that does not start it.
    Prepare {
        launch: Arc<Launch>,
        epoch: Epoch,
    },
    /// A prepared run will not start.
    Unprepare {
        run: RunId,
    },
    /// The start of a container takes time.
    ReportWait {
        run: RunId,
        epoch: Epoch,
        why: String,
    },
}
