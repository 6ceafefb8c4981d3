//! Reads occurrences from the ledger and the database (PROTOCOL K).
//!
//! - `reader` collects all runs of an occurrence. `list` makes pages of them. `redone` finds a run that may have done its work.
//!   `successes` finds the newest one of a job.
//! - The leader gives the ledger what only the history knows: `needs` the occurrences that runs wait for, `recall` earlier troubles,
//!   `lost` the work that was open in a lost ledger, and `gaps` the fires of which that has left no record.
//! - `deadlines` watches the clock for `notify.finish_by`.

pub mod deadlines;
pub mod gaps;
pub mod list;
mod lost;
pub mod needs;
pub mod reader;
pub mod recall;
pub mod redone;
mod successes;
