//! Chrono-Flow runs commands and HTTP requests on a schedule, on one machine or on many. Each job runs when it is due, or the history says
//! why it did not.
//!
//! This package is the program, and the only public library. It joins the crates in the other folders of `src`, which ARCHITECTURE.md
//! lists. Its own modules:
//!
//! - `main` is the executable. `program` runs the command or the role in the arguments, and `dispatch` a client command.
//! - `cli`: the command line. `variables`: the environment. `config`: the settings of the roles.
//! - `node` starts a role from its parts. `restore` fills an empty place from a backup. `upgrade` opens the data of release 1.
//! - `released`: the public names. `build` is the build script.

pub mod cli;
pub mod config;
mod dispatch;
mod node;
mod program;
mod released;
mod restore;
mod upgrade;
mod variables;

pub use released::paths::*;
#[doc(hidden)]
pub use {chrono_flow_platform::os::memory::Allocator, program::main};
