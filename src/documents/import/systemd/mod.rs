//! Imports timers of systemd with their services, from unit files and their drop-ins, or from the output of `systemctl cat`.
//!
//! - `timers` makes the jobs, with `calendar` for the schedule, `service` for the service, and `exec_start` for its commands.
//! - `search` finds the files of a unit. `unit_file` reads one, and `syntax` its values. `unit` reports each setting that nobody took.

mod calendar;
mod exec_start;
mod search;
mod service;
mod syntax;
mod timers;
mod unit;
mod unit_file;

#[cfg(test)]
mod tests;

pub use search::Disk;
pub use timers::read;
