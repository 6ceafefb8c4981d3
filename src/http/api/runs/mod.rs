//! Runs.
//!
//! - `crud`: starts, lists, reads and cancels runs. `output`: what they print. `fates`: counts them by their results.
//! - `selection`: the filters in a query. `search`: finds a text in the output of many runs.

mod crud;
pub mod fates;
pub mod output;
pub mod search;
pub mod selection;

pub use crud::{cancel, list, list_of_job, read, run_now};
