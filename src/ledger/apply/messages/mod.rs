//! Puts messages into the outbox, in the shape that each kind of target needs. `health` decides which ones are due.
//!
//! - `send`: those about jobs. `cluster`: those about the cluster. `incidents`: the ends of incidents that no recovery would resolve.

mod cluster;
mod incidents;
mod send;

pub(super) use cluster::{change_alarms, tell_cluster};
pub(super) use incidents::{incidents_of, incidents_under, resolve_ended};
pub(super) use send::{pass_check, send, send_notice, send_report};
