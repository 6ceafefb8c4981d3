//! Chrono-Flow runs commands and HTTP requests on a schedule, on one machine or on many. Each job runs when it is due, or the history says
//! why it did not.
//!
//! This package is the program, and the only public library. It joins the crates in the other folders of `src`, which ARCHITECTURE.md
//! lists. Its own modules:
//!
//! - `main` is the executable. `program` runs the command or the role in the arguments.
//! - `cli`: the command line. `variables`: the environment. `config`: the settings of the roles.
//! - `node` starts a role from its parts. `restore` fills an empty place from a backup. `upgrade` opens the data of release 1.
//! - `released`: the public names. `build` is the build script.
//!
//! **The library is frozen.** The names that releases have stay, and it gets no new ones. Our own tests and benches use the inner crates.
//! A method of a public type with `#[doc(hidden)]` is no part of the library.
//!
//! On other systems than Linux, it is only the client.

#![cfg_attr(not(target_os = "linux"), allow(dead_code, unused_imports, reason = "the help still has the flags of the server"))]

pub mod cli;
#[cfg(target_os = "linux")]
pub mod config;
#[cfg(target_os = "linux")]
mod node;
mod program;
#[cfg(target_os = "linux")]
mod released;
#[cfg(target_os = "linux")]
mod restore;
#[cfg(target_os = "linux")]
mod upgrade;
mod variables;

#[cfg(target_os = "linux")]
#[doc(hidden)]
pub use chrono_flow_platform::os::memory::Allocator;
#[doc(hidden)]
pub use program::main;
#[cfg(target_os = "linux")]
pub use released::paths::*;
