//! Occurrences, as far as the ledger knows them.
//!
//! - `live`: their runs that the database lacks. `repair`: the plan for a repeat or a mark.

pub mod live;
pub mod repair;
