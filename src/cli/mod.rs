//! The command line. Every flag is also an environment variable: `CHRONO_FLOW_` and its name.
//!
//! - `commands`: the parsers of the program. `flags`: the flags of a server.
//! - `client`: the client commands, with `restore`. `mistakes` suggests the right command for an unknown one.
//! - `settings` decides which flags a role accepts. clap can't do that, because values from the environment would also affect client
//!   commands.
//! - `container_flags` and `container_settings`: the same for containers.

pub mod client;
mod commands;
mod container_flags;
#[cfg(target_os = "linux")]
mod container_settings;
mod flags;
mod mistakes;
mod restore;
#[cfg(target_os = "linux")]
mod settings;

pub use commands::{CaCli, CaCommand, Cli, CliCommand, Healthcheck, HealthcheckCli, HealthcheckCommand, MigrateCli, MigrateCommand};
pub(crate) use commands::{RecoverCli, RecoverCommand, SupervisorCli, SupervisorCommand};
pub use flags::{DatabaseFlags, Flags};
pub(crate) use mistakes::mistake;
