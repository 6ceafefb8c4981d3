//! Reads occurrences from the ledger and the database (PROTOCOL K).
//!
//! - `reader` collects all runs of an occurrence. `list` makes pages of them.
//! - The leader gives the ledger what only the history knows: `needs` the occurrences that runs wait for, and `recall` earlier troubles.

pub mod list;
pub mod needs;
pub mod reader;
pub mod recall;
