//! Communication between controllers: Raft frames and snapshots over TCP, requests to the leader, and the check at the founding.
//!
//! ```text
//!  consensus ──PeerQueues──► PeerLinks ──frames, in order──► (Service::Peer)          PeerServer ──Node::receive──► consensus
//!                                └──snapshots, in chunks──► (Service::PeerSnapshots)      └──PeerRequests──► engine
//!  engine ──PeerCalls──propose, change_members, pulse──────► (Service::Peer)
//! ```
//!
//! - `links` sends frames, and `snapshots` carries snapshots. `calls` sends requests. `server` receives all of them.
//! - `receipts` collects the answers to frames. `thread` keeps this traffic apart from other work.
//! - `node`: what they need from consensus. `founding`: the check of an empty directory.
//!
//! Guarantees:
//! - The frames of one connection reach the node in the order in which they were sent. Frames that are lost with a connection are reported,
//!   but not repeated.
//! - A snapshot delays no heartbeat, because it has its own connection. The sender always learns whether it has arrived.
//! - A controller with an empty directory asks its peers about its role before it votes (PROTOCOL G1).
//!
//! `rpc` checks the identity of callers. All controllers trust each other.

mod calls;
pub mod founding;
mod links;
mod node;
mod receipts;
mod server;
mod snapshots;
pub mod thread;

pub use calls::{CallError, PeerCalls};
pub use links::PeerLinks;
pub use node::Node;
pub use server::{PeerRequests, PeerServer};

use std::collections::BTreeMap;

use tarpc::client::NewClient;

use chrono_flow_model::NodeId;
use chrono_flow_rpc::PeerClient;
use chrono_flow_rpc::codec::transport_of;
use chrono_flow_rpc::link::Connection;
use chrono_flow_rpc::services::peer::PEER_CALL_BYTES_MAX;

/// Controllers with their addresses.
pub type Addresses = BTreeMap<NodeId, String>;

/// A client for a connection, and the future that drives it. The future ends with the connection.
fn client(connection: Connection) -> (PeerClient, impl Future<Output = String> + Send + 'static) {
    let NewClient { client, dispatch } = PeerClient::new(tarpc::client::Config::default(), transport_of(connection, PEER_CALL_BYTES_MAX));
    let ended = async move { dispatch.await.map_or_else(|error| error.to_string(), |()| "the other side has closed it".to_owned()) };
    (client, ended)
}

/// The current members without this controller. If there are none yet, the configured ones.
fn peers_of(own: NodeId, members: &Addresses, configured: &Addresses) -> Addresses {
    let known = if members.is_empty() { configured } else { members };
    known.iter().filter(|(id, _)| **id != own).map(|(id, address)| (*id, address.clone())).collect()
}
