//! Sends the leader's orders to workers: stage, revoke and cancel.
//!
//! - `link`: the task and the connection for one session. `delivery`: the calls for one batch of orders.
//! - `secrets` adds the stored secrets of each run.

pub mod delivery;
pub mod link;
mod secrets;
