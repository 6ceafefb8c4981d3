//! The gate: the line of members of groups, and of runs with `locks`, `needs`, `fan_out` or a `runs_max` (PROTOCOL I6 to I8, L2). Pure.
//!
//! - `line` chooses the runs that get a worker, and those that have waited too long. `apply` checks each choice again.
//! - `rules` decides about one run. `limits` says how long it may wait, and `parallel` how many parts may run.
//! - `places` counts the use of locks during one plan. `words` tells people who waits for whom.
//! - `gaps`: the time and the slots that backfills may use. `shares`: the places within `runs_max`.

mod gaps;
mod limits;
mod line;
mod parallel;
mod places;
mod rules;
mod shares;
mod words;

pub(super) use gaps::Coming;
pub(super) use limits::has_deadline;
pub(super) use line::Gate;
pub(super) use parallel::is_behind_parts;
pub(super) use rules::Leader;
pub use words::{clause, lock_infos, wait_for_upgrade, wait_of};
