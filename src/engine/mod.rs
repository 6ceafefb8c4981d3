//! The engine decides which runs are launched, when, and on which worker, and follows them until they are recorded.
//!
//! - `core`, `timers`, `policy`, `placement`, `staging`, `leases`, `clock`, `search`, `due`, `upcoming`, `plan`, `desk` and `verdict` are
//!   pure. They get the ledger, the state of the workers and the time, and return commands, orders, or data to show.
//! - `driver` carries them out.
//! - `api` is the interface for the HTTP server.

pub mod api;
pub mod clock;
pub mod core;
pub mod driver;
pub mod leases;
pub(crate) mod notify_queue;
pub mod placement;
pub mod policy;
pub(crate) mod query;
pub mod staging;
pub mod steady;
pub mod timers;

released_paths!(engine);
