//! Imports timers of systemd with their services, from unit files and their drop-ins, or from the output of `systemctl cat`.
//!
//! - `timers` converts them, with `calendar` for the schedule and `exec_start` for the command.
//! - `unit_file` and `syntax` read the files.

mod calendar;
mod exec_start;
mod syntax;
mod timers;
mod unit_file;

pub use timers::{read, service_of, with_template};
