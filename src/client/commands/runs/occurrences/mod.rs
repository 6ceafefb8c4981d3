//! Occurrences: the work of a job for one due time.
//!
//! - `history`: `job history`. `grid`: its output for a root. `repeat`: `run repeat` and `run mark-done`.
//! - `timers`: `timer repeat` and `timer dismiss`.

mod grid;
pub mod history;
pub mod repeat;
pub mod timers;
