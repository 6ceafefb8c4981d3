//! The formats that the server and its clients share.
//!
//! - `views`: the JSON bodies of the API. `parameters`: those of its queries. `backup`: the file of a backup.
//! - `warnings`: finds likely mistakes in jobs and settings. `grid`: arranges the occurrences of a root.
//! - `policy_warnings`: the likely mistakes that only the use of a policy shows.
//! - `old_flow`: the surprises of a resume or a repeat that keeps its flow. `manual_runs`: the work that goes on beside a manual run.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

pub mod backup;
pub mod grid;
pub mod manual_runs;
pub mod old_flow;
pub mod parameters;
pub mod policy_warnings;
pub mod views;
pub mod warnings;
