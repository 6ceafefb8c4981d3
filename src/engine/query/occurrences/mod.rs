//! Occurrences, as far as the ledger knows them.
//!
//! - `live`: their runs that the database lacks. `repair`: the plan for a repeat or a mark.
//! - `gaps`: the fires of which a lost ledger has left no record. `deadlines`: the days and states of `notify.finish_by`.

pub mod deadlines;
pub mod gaps;
pub mod live;
pub mod repair;
