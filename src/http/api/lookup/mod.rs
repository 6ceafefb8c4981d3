//! Reads that several handlers need. Most of them combine the ledger, which has the newest data, with the database.
//!
//! - `jobs`: jobs, their revisions and their last runs. `history`: runs.

pub mod history;
mod jobs;

pub use jobs::{absent, last_runs, load, revisions};
