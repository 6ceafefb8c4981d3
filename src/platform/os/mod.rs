//! Services of the operating system that several parts use.
//!
//! - `clock`: the wall clock and BOOTTIME. `shutdown`: the request to stop. `memory`: the allocator.
//! - `privacy`: keeps files and memory from other users. `secrets`: reads the files of `--secrets-dir`.
//! - `files`: reads the files that users name. `new_file`: writes one whole or not at all.
//! - `movable`: a socket that can change its runtime.
//! - `readiness`: lets the runtime watch raw file descriptors. `lock`: takes locks after a panic, too.
//! - `threads`: those for requests. `team_threads`: the share of one team.
//! - `disk`: the room on a disk. `compat`: the variable for the behaviour of release 2.

pub mod clock;
pub mod compat;
#[cfg(target_os = "linux")]
pub mod disk;
pub mod files;
pub mod lock;
#[cfg(target_os = "linux")]
pub mod memory;
pub mod movable;
pub mod new_file;
pub mod privacy;
pub mod readiness;
pub mod secrets;
pub mod shutdown;
pub mod team_threads;
pub mod threads;
