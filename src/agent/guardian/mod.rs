//! The guardian: a small process that starts the worker's commands, watches them and kills them. This module also has the agent's client.
//!
//! The guardian is the same executable with a hidden subcommand. It starts first and has one thread. Only the guardian forks, so starting a
//! command stays fast even if the agent is large. It is the subreaper of all its descendants.
//!
//! Guarantees:
//! - **Check and start are one step** (PROTOCOL E3). The guardian checks the permit, `not_after` and revokes, and starts the process, with
//!   nothing in between. Orders have a fixed sequence. A revoke before the spawn prevents it, and a later one does not. The reply says
//!   which.
//! - **The fence.** When the connection to the agent closes (even by kill -9), the guardian kills all its descendants, and then ends. Only
//!   a start that hangs in the kernel may remain, and it never becomes its command. When the session's lease lapses, the guardian ends the
//!   marked runs (PROTOCOL C5). It locks the data directory, and the next guardian starts nothing until it has that lock.
//! - **A start that hangs**, for example in a working directory on a dead network file system, is reported and delays nothing else.
//! - **No additional rights.** Commands can't gain rights (PR_SET_NO_NEW_PRIVS), and can't read this process. If they run as other users,
//!   only the guardian can change the user. It follows only the rules in its arguments, not the agent.
//! - **Two notices for the end of a run:** first its main process has ended, later its process group is gone. Processes that remain in the
//!   group get SIGTERM, and SIGKILL after the grace.
//! - Deadlines use CLOCK_BOOTTIME. Signals from a terminal or a service manager don't affect the guardian. It ends only with its
//!   connection.
//!
//! Not here: the agent decides when a run starts and how long it may take, reads its output, and keeps the journal. A process that leaves
//! its group (a daemon) does not end with its run. The guardian kills it when it ends itself. If somebody stops or kills the guardian, the
//! fence is gone. A restarted agent then uses [`kill_leftover`].
//!
//! ```text
//! launch, client, connection    in the agent: starts the guardian; the handle; its task (tokio)
//! messages, frames              the connection: length-prefixed postcard over a socket pair, descriptors by SCM_RIGHTS
//! process, ward, runs           in the guardian: its loop; its decisions; its table of runs and timers
//! command, credentials, spawn   prepares a command; changes the user; creates the process
//! signals, fence, proc_table    signals; kills processes; reads /proc
//! cgroup                        limits of a run
//! leftover                      kills the processes of a guardian that was killed
//! ```

mod cgroup;
mod client;
mod command;
mod connection;
mod credentials;
mod fence;
mod frames;
mod launch;
mod leftover;
mod messages;
mod proc_table;
mod process;
mod runs;
mod signals;
mod spawn;
mod ward;

pub use client::{Guardian, Notice, Spawn, SpawnError, Spawned};
pub use launch::{GuardianError, Launch, Launched, Waiting};
pub use leftover::{Leftover, kill_leftover};
pub use messages::{End, Enforced, Hang, Limit};
pub use process::run_process;

/// The hidden subcommand that starts a guardian. Its arguments are the umask of commands and the rules of `--run-as`.
pub const SUBCOMMAND: &str = "guardian";
/// In place of a umask: keeps the current one.
const SAME_UMASK: &str = "-";

/// The name in `ps` and `top`. Linux keeps 15 bytes.
const PROCESS_NAME: &std::ffi::CStr = c"chrono-guardian";

/// The file that a guardian locks in its data directory. It contains the process id, for people.
const LOCK_FILE: &str = "guardian.lock";
