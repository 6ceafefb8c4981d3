//! Histories with flows, fan-outs and locks (PROTOCOL I).
//!
//! - `users` makes and changes them. `values` has the text that commands write.
//! - `oracle` follows the runs that the ledger opens and closes, and keeps its own account: of `jobs`, of each `flow`, and of the `gate`.
//! - `checks` looks at running commands, and at the database.

mod checks;
mod flow;
mod gate;
mod jobs;
mod oracle;
mod users;
mod values;

use crate::checks::Outcome;
use crate::faults::Trouble;
use crate::shrink::Storm;
use crate::suite::live_in;

pub use oracle::{Counts, Oracle};
pub use users::is_tied;
pub use values::written;

/// A short history, for the deliberate bugs.
pub fn live(seed: u64) -> Outcome {
    live_in(seed, &Storm { ms: 30_000, flows_every: 1, ..Storm::with(Some(Trouble::IsolatesWorker)) })
}
