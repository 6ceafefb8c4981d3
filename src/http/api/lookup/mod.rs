//! Reads that several handlers need. Most of them combine the ledger, which has the newest data, with the database.
//!
//! - `jobs`: jobs, their revisions and their last runs. `history`: runs. `names`: the stored spelling of names.
//! - `warnings`: the likely mistakes in jobs and grants.

pub mod history;
mod jobs;
mod names;
pub mod warnings;

pub use jobs::{LastRuns, absent, last_runs, load, page_of_revisions, revisions, version};
pub use names::{folder, path_value};
