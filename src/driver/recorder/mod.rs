//! The recorder: copies the ledger into the database.
//!
//! - `begin`: claims the database, and imports its settings and jobs into a new ledger. `unsealed` chooses those settings.
//! - `tasks`: the loops that write. `revisions` is the lane of changes, and `history` the lane of runs.
//! - `timers`: the lane of timers, and their import.
//! - `settings`: keeps the sealed settings up to date. `audit`: writes the audit records.
//! - `balance`: compares the runs that were due with the recorded ones. `successes`: looks up past successes for `needs`.
//! - `coverage`: looks them up for `CHRONO_FLOW_LAST_SUCCESS_AT`. `retention`: deletes old history.
//! - `rescue`: writes the ledger of a controller that has lost its majority.

mod audit;
pub(super) mod balance;
pub(super) mod begin;
pub(super) mod coverage;
pub(super) mod history;
pub(super) mod rescue;
pub(super) mod retention;
pub(super) mod revisions;
pub(super) mod settings;
pub(super) mod successes;
pub(super) mod tasks;
pub(super) mod timers;
mod unsealed;
