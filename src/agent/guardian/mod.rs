//! The guardian: a small process that starts the worker's commands, watches them and kills them. This module also has the agent's client.
//!
//! The guardian is the same executable with a hidden subcommand. It starts first and stays small, so starting a command is fast even if
//! the agent is large. Each run has a keeper: a child of the guardian, below which all processes of the run stay.
//!
//! Guarantees:
//! - **Check and start are one step** (PROTOCOL E3). The guardian checks the permit, `not_after` and revokes, and starts the process, with
//!   nothing in between. Orders have a fixed sequence. A revoke before the spawn prevents it, and a later one does not. The reply says
//!   which.
//! - **The fence.** When the connection to the agent closes (even by kill -9), the guardian kills all its descendants, and then ends. Only
//!   processes that can't be killed remain. If the guardian itself is killed, the keepers do the same. When the session's lease lapses,
//!   the guardian ends the marked runs (PROTOCOL C5). It locks the data directory, and the next guardian starts nothing without that lock.
//! - **Kept runs** (PROTOCOL E6). With `--keep-runs-s`, the fence waits so long for the next agent. The guardian gives up the lock, and
//!   starts nothing more.
//! - **A start that hangs**, for example in a working directory on a dead network file system, is reported and delays nothing else.
//! - **Rights.** Commands can't read this process, and gain rights only if [`Setuid`] allows it. If they run as other users, only the
//!   guardian can change the user. It follows only the rules in its arguments, not the agent.
//! - **Two notices for the end of a run:** first its main process has ended, later all its processes are gone (`runs`).
//! - Deadlines use CLOCK_BOOTTIME. Signals from a terminal or a service manager don't end the guardian or its runs. It ends only
//!   after its connection.
//!
//! Not here: the agent decides when a run starts and how long it may take, reads its output, and keeps the journal. If somebody kills the
//! guardian together with its keepers, the fence is gone. A restarted agent then uses [`kill_leftover`].
//!
//! ```text
//! client                 in the agent: starts the guardian, and sends it orders
//! messages, frames       the connection: length-prefixed postcard over a socket pair, descriptors by SCM_RIGHTS
//! process, signals       in the guardian: its loop, and its signals
//! supervisor, runs       its decisions; which processes a run has, and when it is over
//! kept, retired          its notes for the next agent; its loop after the end of its own agent
//! handover               the frozen messages between it and later agents
//! spawning               creates the processes of a run, with their user and their limits
//! requests               the processes that HTTP requests share
//! descendants            finds and kills processes
//! ```

mod client;
mod descendants;
mod frames;
mod handover;
mod kept;
mod messages;
mod process;
mod requests;
mod retired;
mod runs;
mod signals;
mod spawning;
mod supervisor;

pub(super) use client::handle::Keep;
pub use client::handle::{Guardian, Notice, Spawn, SpawnError, Spawned};
pub use client::launch::{GuardianError, Launch, Launched, Waiting};
pub(super) use client::predecessors::{Inherited, Predecessors};
pub(super) use descendants::leftover::Leftovers;
pub use descendants::leftover::{Leftover, kill_leftover};
pub use descendants::proc_table::Named;
pub use descendants::proc_table::has_name;
pub(super) use handover::KeptOrder;
pub use messages::{End, Enforced, Hang, Limit};
pub use process::run_process;
pub use requests::run_sender;
pub(super) use spawning::scripts::script_name;

use super::users::RunAs;

/// Whether programs such as `sudo` and `sendmail` give commands more rights than their user has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Setuid {
    Allowed,
    /// PR_SET_NO_NEW_PRIVS in prctl(2).
    Off,
}

impl Setuid {
    /// The default: allowed as under cron, unless rules keep the users of jobs apart.
    pub fn unless_run_as(run_as: &[RunAs]) -> Setuid {
        if run_as.is_empty() { Setuid::Allowed } else { Setuid::Off }
    }

    fn argument(self) -> &'static str {
        match self {
            Setuid::Allowed => "allow-setuid",
            Setuid::Off => "no-new-privileges",
        }
    }
}

/// The hidden subcommand that starts a guardian. Its arguments are the umask of commands, [`Setuid`], and the rules of `--run-as`.
pub const SUBCOMMAND: &str = "guardian";
/// The hidden subcommand that starts a process for HTTP requests.
pub const SENDER_SUBCOMMAND: &str = "http-requests";
/// In place of all arguments: the process is a keeper whose guardian was killed.
const SWEEP: &str = "sweep";
/// In place of a umask: keeps the current one.
const SAME_UMASK: &str = "-";

/// The name in `ps` and `top`. Linux keeps 15 bytes.
const PROCESS_NAME: &std::ffi::CStr = c"chrono-guardian";
/// The parent of a server under our systemd units.
pub const SUPERVISOR_NAME: &std::ffi::CStr = c"chrono-super";
const KEEPER_NAME: &std::ffi::CStr = c"chrono-keeper";

/// The file that a guardian locks in its data directory. It contains the process id, for people. When the guardian ends, it adds
/// the processes that it could not kill.
const LOCK_FILE: &str = "guardian.lock";
