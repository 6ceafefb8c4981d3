//! The pages about jobs.
//!
//! - `list`: all jobs. `job`: one job. `edit`: its form.
//! - `history`: reads the runs of a job for its charts. `start`: runs it with parameters.
//! - `buttons`: actions on jobs, runs and folders. `confirm`: asks before them, and reports failures.

pub mod buttons;
pub mod confirm;
pub mod edit;
mod history;
pub mod job;
pub mod list;
pub mod start;
