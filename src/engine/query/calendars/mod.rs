//! Answers about calendars and backfills.
//!
//! - `edits`: the effects of a new revision on single runs. `backfill`: the instants of a backfill, and its progress.
//! - `warnings`: those in the preview of a backfill.

pub mod backfill;
pub mod edits;
pub mod warnings;
