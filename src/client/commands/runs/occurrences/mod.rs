//! Occurrences: the work of a job for one due time.
//!
//! - `history`: `job history`. `repair`: `run repeat` and `run mark-done`.

pub mod history;
pub mod repair;
