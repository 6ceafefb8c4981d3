//! The messages that the ledger keeps until they are delivered or given up. So they survive the death of a controller.
//!
//! - `message`: one of them. `outbox`: all of them. `cluster`: the troubles of the cluster that were reported.

mod cluster;
mod message;
mod outbox;

pub(crate) use cluster::ClusterAlarms;
pub(crate) use message::ALL;
pub use message::{About, Message};
pub(crate) use outbox::{Details, News, Outbox, Sender};
