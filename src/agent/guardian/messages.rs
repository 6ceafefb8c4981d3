//! The messages between agent and guardian. Both use the same executable, so the format needs no version and can change freely.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::runs::Exit;
pub use crate::runs::Limit;
use chrono_flow_model::{JobSpec, RunId, Usage, Values};
use chrono_flow_platform::os::clock::Moment;

use super::descendants::leftover::Leftover;
use super::handover::KeptOrder;

/// From the agent to the guardian. The guardian follows them in the order in which they arrive.
#[derive(Serialize, Deserialize, Debug)]
pub(super) enum Order<'a> {
    /// The first order: wait for the lock on the file that comes with this frame, and then follow orders. The reply is `Ready`.
    Begin,
    /// Start a process. Its standard output and standard error come with this frame, in this order.
    #[serde(borrow)]
    Spawn(Box<SpawnOrder<'a>>),
    /// Send SIGTERM to the run's processes now, and SIGKILL after the grace.
    Stop {
        token: u64,
        grace_ms: u64,
    },
    /// Send SIGKILL to the run's processes now.
    Kill {
        token: u64,
    },
    /// Never start this token, if that is still possible. Give up a start that hangs.
    Revoke {
        token: u64,
    },
    /// Start nothing after the permit, and end marked runs after the lease (PROTOCOL C5). The last order counts. Each order gets a reply,
    /// which shows that the guardian works.
    SetLease {
        permit_end_boot_ms: u64,
        lease_end_boot_ms: u64,
    },
    /// Kill the processes that remain after a guardian was killed. Allowed only before the first lease.
    KillLeftover {
        pid: u32,
        start_time_ticks: u64,
    },
    /// Kill everything and exit.
    Shutdown,
    /// Outlive the agent for so long. A listening socket for later agents, and a file for the last results, come with this frame.
    Keep {
        keep_ms: u64,
    },
    Kept(KeptOrder),
}

#[derive(Serialize, Deserialize, Debug)]
pub(super) struct SpawnOrder<'a> {
    pub token: u64,
    pub spec: Cow<'a, JobSpec>,
    /// The complete environment.
    #[serde(borrow)]
    pub env: Vec<(&'a str, &'a str)>,
    pub not_after_boot_ms: u64,
    pub kill_on_lease_end: bool,
    pub kill_grace_ms: u64,
    /// For a run that outlives the agent: its id, and its secrets. The reading ends of its pipes follow the other two descriptors.
    pub keep: Option<(RunId, Vec<String>)>,
    /// Add `CHRONO_FLOW_VALUES` to the environment, and read that file at the end.
    pub has_values: bool,
}

/// From the guardian to the agent.
#[derive(Serialize, Deserialize, Debug)]
pub(super) enum Report {
    /// The guardian has the lock, so nothing of an earlier worker process still runs. It now follows orders.
    Ready {
        enforced: Enforced,
    },
    Spawned {
        token: u64,
        pid: u32,
        start_time_ticks: u64,
        at: Moment,
    },
    Refused {
        token: u64,
        refusal: Refusal,
    },
    /// The process exists, but does not get to its command. `Spawned` or `Refused` follows when it succeeds, fails, or is given up.
    Hangs {
        token: u64,
        hang: Hang,
    },
    /// The guardian stops the run, because the lease has ended at this time.
    LeaseOver {
        token: u64,
        lease_end_boot_ms: u64,
    },
    /// `Exited` follows.
    Exceeded {
        token: u64,
        limit: Limit,
    },
    Exited {
        token: u64,
        end: End,
        at: Moment,
        is_last: bool,
    },
    Stopped {
        token: u64,
        processes: String,
    },
    Unkillable {
        token: u64,
        processes: String,
    },
    /// `GroupGone` follows.
    Wrote {
        token: u64,
        written: Result<Values, String>,
    },
    GroupGone {
        token: u64,
        usage: Option<Usage>,
    },
    LeaseSet,
    Leftover(Leftover),
    /// `prevented` is true if the run has not started and never will.
    Revoked {
        token: u64,
        prevented: bool,
    },
}

impl Report {
    /// The token of the process that it is about.
    pub fn token(&self) -> Option<u64> {
        match *self {
            Report::Spawned { token, .. }
            | Report::Refused { token, .. }
            | Report::Hangs { token, .. }
            | Report::LeaseOver { token, .. }
            | Report::Exceeded { token, .. }
            | Report::Exited { token, .. }
            | Report::Stopped { token, .. }
            | Report::Unkillable { token, .. }
            | Report::Wrote { token, .. }
            | Report::GroupGone { token, .. } => Some(token),
            Report::Ready { .. } | Report::LeaseSet | Report::Leftover(_) | Report::Revoked { .. } => None,
        }
    }
}

/// The place where a start hangs.
#[derive(Serialize, Deserialize, Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hang {
    /// True if the working directory does not respond. False if the program can't be loaded.
    pub is_in_working_dir: bool,
    /// The time when the process was created.
    pub since: Moment,
}

/// The limits that the guardian can enforce for a whole run.
#[derive(Serialize, Deserialize, Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Enforced {
    /// If false, the limit applies to each process separately.
    pub memory: bool,
    pub cpu: bool,
    pub processes: bool,
}

/// The reason why a spawn order failed. The command was not started.
#[derive(Serialize, Deserialize, Debug, Clone, PartialEq, Eq)]
pub(super) enum Refusal {
    TooLate,
    PermitOver,
    Revoked,
    /// The start hung, and was stopped or revoked. `GroupGone` follows when the kernel has released its process.
    GivenUp,
    TokenInUse,
    Failed {
        errno: i32,
        text: String,
    },
}

/// How a run's main process ended.
#[derive(Serialize, Deserialize, Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The exit code, 0 to 255. A shell returns 127 if it did not find the command, and 126 if it can't execute it.
    Code(i32),
    /// The signal that killed the process.
    Signal(i32),
}

impl From<End> for Exit {
    fn from(end: End) -> Exit {
        match end {
            End::Code(code) => Exit::Code(code),
            End::Signal(signal) => Exit::Signal(signal),
        }
    }
}
