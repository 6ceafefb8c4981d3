//! Occurrences: the work of a job for one due time.
//!
//! - `history`: `job history`. `grid`: its output for a root. `repair`: `run repeat` and `run mark-done`.

mod grid;
pub mod history;
pub mod repair;
