//! Sends data to the peers. Each peer has a connection for frames and, if needed, one for a snapshot.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use serde_bytes::ByteBuf;
use tokio_util::task::AbortOnDropHandle;

use crate::PeerQueues;
use chrono_flow_model::NodeId;
use chrono_flow_rpc::auth::handshake::Service;
use chrono_flow_rpc::link::{Backoff, Connection, Dial};
use chrono_flow_rpc::services::peer::{FRAMES_BYTES_MAX, PEER_CALL_BYTES_MAX, PeerRequest, PeerResponse};
use chrono_flow_rpc::stub::Direct;
use chrono_flow_rpc::tcp::dial::TcpDial;
use chrono_flow_rpc::{PeerClient, bounded, within};

use super::node::Node;
use super::{Addresses, peers_of, snapshots};

/// Maximum number of calls in flight to one peer.
const CALLS_MAX: usize = 64;
/// Approximate limit of data in flight to one peer.
const BYTES_UNDER_WAY_MAX: usize = 2 * FRAMES_BYTES_MAX;
/// The timeout of a call, after which the connection is closed. Each MiB in flight adds the same time again, for slow networks.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Keeps connections to all current peers. They close when this is dropped.
pub struct PeerLinks {
    _supervisor: AbortOnDropHandle<()>,
}

impl PeerLinks {
    /// Sends the frames in `queues`. `configured` has the addresses until the node knows its members, because a node that is about to be
    /// added must be able to answer.
    pub fn start(own: NodeId, configured: Addresses, queues: PeerQueues, node: Arc<dyn Node>, dial: &TcpDial) -> PeerLinks {
        let ways = Ways { queues, node, frames: dial.to(Service::Peer), snapshots: dial.to(Service::PeerSnapshots) };
        PeerLinks { _supervisor: AbortOnDropHandle::new(tokio::spawn(supervise(own, configured, ways))) }
    }
}

/// State that all links share.
#[derive(Clone)]
struct Ways {
    queues: PeerQueues,
    node: Arc<dyn Node>,
    frames: Arc<dyn Dial>,
    snapshots: Arc<dyn Dial>,
}

/// Keeps one link to each peer, at its current address.
async fn supervise(own: NodeId, configured: Addresses, ways: Ways) {
    let mut members = ways.queues.watch_members();
    let mut links: BTreeMap<NodeId, (String, AbortOnDropHandle<()>)> = BTreeMap::new();
    loop {
        let peers = peers_of(own, &members.borrow_and_update(), &configured);
        links.retain(|id, (address, _)| peers.get(id) == Some(address));
        for (id, address) in peers {
            links.entry(id).or_insert_with(|| {
                let link = PeerLink { peer: id, address: address.clone(), ways: ways.clone() };
                (address, AbortOnDropHandle::new(tokio::spawn(link.run())))
            });
        }
        // The sender lives as long as the queues, which this task holds.
        let _ = members.changed().await;
    }
}

pub(super) struct PeerLink {
    pub peer: NodeId,
    pub address: String,
    ways: Ways,
}

impl PeerLink {
    async fn run(self) {
        tokio::join!(self.carry_frames(), self.carry_snapshots());
    }

    async fn carry_snapshots(&self) {
        let Ways { queues, node, snapshots, .. } = &self.ways;
        let (peer, mut backoff) = (self.peer, Backoff::default());
        loop {
            let Ok(frame) = tokio::task::spawn_blocking(queues.next_snapshot_maker(peer).await).await else { continue };
            let bytes = frame.len();
            match snapshots::send(frame, &**snapshots, &self.address).await {
                Ok(()) => {
                    log::info!("sent a snapshot of {} KiB to node {peer}", bytes / 1024);
                    backoff.reset();
                    node.report_snapshot(peer, true);
                }
                Err(error) => {
                    log::warn!("can't send a snapshot of {} KiB to node {peer} at {}: {error}", bytes / 1024, self.address);
                    // Raft sends another snapshot as soon as it learns of the loss.
                    backoff.wait().await;
                    node.report_snapshot(peer, false);
                }
            }
        }
    }

    async fn carry_frames(&self) {
        let Ways { queues, node, frames, .. } = &self.ways;
        let (peer, address) = (self.peer, &self.address);
        let (mut backoff, mut is_said) = (Backoff::default(), false);
        loop {
            match frames.dial(address).await {
                Ok(connection) => {
                    log::debug!("connected to node {peer} at {address}");
                    let since = Instant::now();
                    let reason = self.converse(connection).await;
                    node.report_unreachable(peer);
                    log::warn!("the connection to controller {peer} at {address} was lost: {reason}");
                    is_said = false;
                    backoff.reset_after(since.elapsed());
                }
                Err(error) => {
                    // Waiting frames are outdated when the peer returns.
                    if queues.discard_frames(peer) {
                        node.report_unreachable(peer);
                    }
                    let level = if std::mem::replace(&mut is_said, true) { log::Level::Debug } else { log::Level::Warn };
                    log::log!(level, "can't reach controller {peer} at {address}, retrying: {error}");
                }
            }
            backoff.wait().await;
        }
    }

    /// Sends frames until the connection fails. Returns the reason.
    async fn converse(&self, connection: Connection) -> String {
        let (stub, ended) = Direct::new(connection, PEER_CALL_BYTES_MAX);
        let mut ended = pin!(ended);
        let mut calls = FuturesUnordered::new();
        let mut bytes_under_way = 0;
        loop {
            let has_room = calls.len() < CALLS_MAX && bytes_under_way < BYTES_UNDER_WAY_MAX;
            tokio::select! {
                reason = &mut ended => return reason.to_string(),
                Some((bytes, result)) = calls.next(), if !calls.is_empty() => {
                    bytes_under_way -= bytes;
                    if let Err(error) = result {
                        return format!("a call failed: {error}");
                    }
                }
                frames = self.ways.queues.next_frames(self.peer, FRAMES_BYTES_MAX), if has_room => {
                    let bytes: usize = frames.iter().map(Vec::len).sum();
                    bytes_under_way += bytes;
                    let mut call = Box::pin(call(stub.clone().into(), frames, bytes, bytes_under_way));
                    // The first poll passes the call to the connection. It must happen here, so that the next batch can't overtake it. The
                    // call can't finish yet, because this task drives the connection, unless that has closed.
                    match futures::poll!(call.as_mut()) {
                        Poll::Pending => calls.push(call),
                        Poll::Ready(_) => return "it has ended".to_owned(),
                    }
                }
            }
        }
    }
}

async fn call(
    client: PeerClient<Direct<Connection, PeerRequest, PeerResponse>>,
    frames: Vec<Vec<u8>>,
    bytes: usize,
    under_way: usize,
) -> (usize, Result<(), tarpc::client::RpcError>) {
    let timeout = CALL_TIMEOUT + CALL_TIMEOUT * (under_way >> 20) as u32;
    (bytes, bounded(timeout, client.frames(within(timeout), frames.into_iter().map(ByteBuf::from).collect())).await)
}
