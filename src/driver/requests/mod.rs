//! Serves the calls of the API and of workers.
//!
//! - `jobs`, `runs`, `timers`, `occurrences`, `flows`, `calendars`, `workers`, `rights`, `notifications`, `clock` and `cluster`
//!   implement `interface`.
//! - `job_changes` writes the changes of jobs. `old_defaults` finds the parameters that such changes have altered since a run.
//! - `worker_service`: heartbeats and sessions of workers. `reports`: the starts and ends of their runs.
//! - `reads` makes a read current, `forward` brings a write to the leader, and `audit` adds its record. `settings` writes a setting.

pub mod audit;
mod calendars;
mod clock;
mod cluster;
mod flows;
pub mod forward;
mod job_changes;
mod jobs;
pub mod notifications;
mod occurrences;
mod old_defaults;
pub mod reads;
mod reports;
mod rights;
mod runs;
mod settings;
pub mod timers;
pub mod worker_service;
mod workers;
