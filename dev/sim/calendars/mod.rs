//! Histories with calendars, skips and backfills (PROTOCOL J). They begin shortly before the turn of the year in the zone of their jobs.
//!
//! - `users` makes and changes them. `days` says where a calendar puts one fire.
//! - `oracle` follows the ledger, and keeps its own account: of the `fires` of each job, of `backfills`, and of the `coverage` of time.
//! - `checks` runs after the faults.

mod backfills;
mod checks;
mod coverage;
mod days;
mod fires;
mod oracle;
mod users;

use crate::checks::Outcome;
use crate::shrink::Storm;
use crate::suite::live_in;

pub use coverage::LAST_SUCCESS;
pub use days::START_MS;
pub use oracle::{Counts, Oracle};
pub use users::{any, change_days, is_dated};

/// A short history, for the deliberate bugs.
pub fn live(seed: u64) -> Outcome {
    live_in(seed, &Storm { ms: 45_000, calendars_every: 1, ..Storm::with(None) })
}

/// In this history, the leader's clock jumps an hour ahead just before it releases an instant.
#[test]
fn a_backfill_does_not_wait_for_the_time_of_a_wrong_clock() {
    assert!(live_in(3103, &Storm { calendars_every: 1, ..Storm::with(None) }).calendars.backfilled > 0);
}
