//! The commands, in one file for each noun.
//!
//! - `jobs`, `folders`, `locks`, `calendars`, `runs`, `schedules`. `find_job` finds the job that the user means.
//! - `cluster`, `workers` with `drain`, `targets`. `service` installs the program on this machine.
//! - `tokens`, `access`, `audit`, `secrets`, `hooks`.

pub mod access;
pub mod audit;
pub mod calendars;
pub mod cluster;
mod drain;
mod find_job;
pub mod folders;
pub mod hooks;
pub mod jobs;
pub mod locks;
pub mod runs;
pub mod schedules;
pub mod secrets;
pub mod service;
pub mod targets;
pub mod tokens;
pub mod workers;
