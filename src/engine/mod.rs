//! The engine decides which runs are launched, when, and on which worker, and follows them until they are recorded.
//!
//! - `core` plans one turn, with `timers` (the next fires), `policy` (their fates), `placement` (the worker of a run) and `staging` (the
//!   orders for it). `gate` admits runs that wait for locks or other jobs.
//! - `leases`: what a silent worker can still do. `clock`: whether the wall clock is good. `steady`: a time that is safe for deleting.
//! - `notify_queue`: the messages to send next. `query`: answers about the ledger.
//! - `driver` carries all this out. The parts above do no IO: they get the ledger, the workers and the time, and return values.
//! - `api` is the interface for the HTTP server.

pub mod api;
pub mod clock;
pub mod core;
pub mod driver;
pub(crate) mod gate;
pub mod leases;
pub(crate) mod notify_queue;
pub mod placement;
pub mod policy;
pub(crate) mod query;
pub mod staging;
pub mod steady;
pub mod timers;

released_paths!(engine);
