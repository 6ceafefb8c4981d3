//! The engine decides which runs are launched, when, and on which worker, and follows them until they are recorded.
//!
//! - `core` plans one turn, with `fires` (the next ones), `policy` (their fates), `placement` (the worker of a run) and `staging` (the
//!   orders for it). `gate` admits runs that wait for locks or other jobs. `timers` opens the runs of timers and deliveries.
//! - `wide` paces the starts that make many runs.
//! - `leases`: what a silent worker can still do. `clock`: whether the wall clock is good. `steady`: a time that is safe for deleting.
//! - `absence`: which absent workers are missed. `zone_rules`: the fires that new time zone data would double or lose.
//! - `notify_queue`: the messages to send next. `query`: answers about the ledger.
//!
//! Pure: the parts get the ledger, the workers and the time, and return values. The crate `driver` acts on them.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

pub mod absence;
pub mod clock;
pub mod core;
pub mod fires;
pub mod gate;
pub mod leases;
pub mod notify_queue;
pub mod placement;
pub mod policy;
pub mod query;
pub mod staging;
pub mod steady;
pub mod timers;
pub mod wide;
pub mod zone_rules;
