//! Runs.
//!
//! - `crud`: starts, lists, reads and cancels runs. `output`: what they print. `fates`: counts them by their results.

mod crud;
pub mod fates;
pub mod output;

pub use crud::{cancel, list, list_of_job, read, run_now};
