//! Watches the cluster, and tells people about it.
//!
//! - `pulse`: asks the other controllers for their state and time. `troubles`: collects what is wrong, with `broken_ties` and
//!   `calendars`.
//! - `measures`: the values for `/metrics`. `refusals`: notes why workers are refused, and `notes` other facts of this controller.
//! - `stuck`: hands over if the main loop stands still.
//! - `late_runs` and `trouble_alerts` create notifications, `deliveries` keeps track of them, and `notifications` sends one.
//! - `job_targets` starts the job of a `job` target for a message.

mod broken_ties;
mod calendars;
mod deliveries;
mod job_targets;
pub mod late_runs;
pub mod measures;
mod notes;
pub mod notifications;
pub mod pulse;
mod refusals;
mod stuck;
pub mod trouble_alerts;
pub mod troubles;
