//! The pages about jobs.
//!
//! - `list`: all jobs. `job`: one job. `edit`: its form. `folder`: the notifications of a folder. `offers`: the lists in both forms.
//! - `history`: reads the runs of a job for its charts. `grid`: reads its occurrences. `start`: runs it with parameters.
//! - `backfill`: runs it for past times. `skips`: finds its runs that are skipped or moved on purpose.
//! - `health`: finds the jobs and flows with work left. `repair`: runs that work, or marks it as done.
//! - `timers`: its later runs.
//! - `buttons`: actions on jobs, runs and folders. `confirm`: asks before them, and reports failures.

pub mod backfill;
pub mod buttons;
pub mod confirm;
pub mod edit;
pub mod folder;
mod grid;
pub mod health;
mod history;
pub mod job;
pub mod list;
mod offers;
pub mod repair;
mod skips;
pub mod start;
pub mod timers;
