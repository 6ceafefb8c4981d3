//! "Why?": explains why a job ran, or did not run, at an instant, with the evidence and advice. Pure: facts in, explanation out.
//!
//! - `facts`: the input. `explain`: the answer, and the cases without a run.
//! - `run`: the cases with a run. `pause`: who paused the job or its folder, with `folder_audit` for the history of folders.
//! - `flow`: steps and parts. `days`: calendars, skips and backfills. `occurrence`: the result of all the work, and its repair.
//! - `timers`: timers and deliveries.
//! - `hooks`: the calls that have started nothing.

mod days;
mod explain;
mod facts;
mod flow;
mod folder_audit;
pub mod hooks;
mod occurrence;
mod pause;
mod run;
mod timers;

pub use explain::explain;
pub use facts::{Facts, Present, Timers, job_of};
pub use occurrence::run_to_repair;
