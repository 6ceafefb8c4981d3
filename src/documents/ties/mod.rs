//! Checks and orders the steps of a plan by `after`, `needs`, `locks` and `calendar`. The server takes one job at a time, and each state in
//! between must be valid.
//!
//! - `jobs`: the ties before and after the plan. `graph`: algorithms for them.
//! - `check` finds documents that would leave an invalid flow. `order` finds a way to the wanted state.
//! - `hooks` checks the jobs of hooks.

mod check;
pub mod graph;
mod hooks;
mod jobs;
mod order;

pub use super::names::{linked_jobs, named_shared};
pub use order::arrange;
