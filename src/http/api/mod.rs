//! The handlers of the JSON API. The pages call their functions too.
//!
//! - `jobs`, `runs`, `occurrences`, `repairs`, `flows` (with locks), `calendars`, `hooks`, `cluster`, `rights` and `targets` have the
//!   handlers.
//! - `lookup` has the reads that they share. `older_repairs`: the doubts and warnings of a resume, a repeat and a mark.

pub mod calendars;
pub mod cluster;
pub mod flows;
pub mod hooks;
pub mod jobs;
pub mod lookup;
pub mod occurrences;
mod older_repairs;
pub mod repairs;
pub mod rights;
pub mod runs;
pub mod targets;
