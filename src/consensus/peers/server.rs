//! The service for other controllers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use serde_bytes::ByteBuf;
use tarpc::context::Context;
use tarpc::server::Serve as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::{MemberRole, Status};
use chrono_flow_model::NodeId;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::Peer;
use chrono_flow_rpc::link::Io;
use chrono_flow_rpc::served::Served;
use chrono_flow_rpc::services::peer::{CallerState, MembersWish, PEER_CALL_BYTES_MAX, PeerState, Proposed, Pulse, SnapshotChunk};
use chrono_flow_rpc::services::wire::Refusal;

use super::node::Node;
use super::receipts::{Receipts, SMALL_CALL_BYTES};
use super::snapshots::Assembly;

/// Maximum number of concurrent calls on one connection.
const CALLS_MAX: usize = 256;
/// Maximum number of concurrent incoming snapshots. Only a leader sends them, but a connection may outlive its sender for a while.
const TRANSFERS_MAX: usize = 4;
/// If the next chunk takes longer, the transfer has failed.
const TRANSFER_IDLE: Duration = Duration::from_secs(30);

/// Requests of other controllers to the engine.
#[async_trait]
pub trait PeerRequests: Send + Sync + 'static {
    /// Proposes encoded commands as leader.
    async fn propose(&self, commands: Vec<u8>) -> Result<Proposed, Refusal>;
    async fn change_members(&self, change: MembersWish) -> Result<(), Refusal>;
    fn pulse(&self) -> Pulse;
}

/// Serves peers from the start of the process. Until `open` is called, it answers that the directory is empty. Clones share the server.
#[derive(Clone)]
pub struct PeerServer {
    open: Arc<OnceLock<Open>>,
    transfers: Arc<Semaphore>,
}

struct Open {
    node: Arc<dyn Node>,
    requests: Arc<dyn PeerRequests>,
}

impl Default for PeerServer {
    fn default() -> PeerServer {
        PeerServer { open: Arc::default(), transfers: Arc::new(Semaphore::new(TRANSFERS_MAX)) }
    }
}

impl PeerServer {
    /// The node is running, so the server can pass on frames and requests. Only the first call counts.
    pub fn open(&self, node: Arc<dyn Node>, requests: Arc<dyn PeerRequests>) {
        let _ = self.open.set(Open { node, requests });
    }

    /// Serves one connection of either kind until it closes.
    pub async fn serve(&self, io: impl Io) {
        let may_wait = Arc::new(AtomicBool::new(false));
        let io = Receipts::new(io, may_wait.clone());
        let service = PeerService { server: self.clone(), transfer: Mutex::default(), may_wait };
        let mut calls = Served::new(io, PEER_CALL_BYTES_MAX, CALLS_MAX);
        loop {
            let next = calls.next(|context, call| {
                service.may_wait.store(false, Ordering::Relaxed);
                (&service).serve().serve(context, call)
            });
            let is_open =
                if service.is_receiving() { tokio::time::timeout(TRANSFER_IDLE, next).await.unwrap_or(false) } else { next.await };
            if !is_open {
                return;
            }
        }
    }

    fn opened(&self) -> Result<&Open, Refusal> {
        self.open.get().ok_or_else(|| Refusal::Busy { what: "this controller has not started its ledger yet".into() })
    }
}

/// The service for one connection.
struct PeerService {
    server: PeerServer,
    transfer: Mutex<Transfer>,
    may_wait: Arc<AtomicBool>,
}

#[derive(Default)]
struct Transfer {
    assembly: Assembly,
    place: Option<OwnedSemaphorePermit>,
}

impl PeerService {
    fn is_receiving(&self) -> bool {
        // After a panic under this lock, the next chunk ends the transfer.
        self.transfer.locked().place.is_some()
    }

    fn take_chunk(&self, chunk: SnapshotChunk) -> Result<(), Refusal> {
        let open = self.server.opened()?;
        let mut transfer = self.transfer.locked();
        if transfer.place.is_none() {
            let place = self.server.transfers.clone().try_acquire_owned();
            transfer.place = Some(place.map_err(|_| Refusal::Busy { what: "other snapshots are coming in".into() })?);
        }
        let whole = transfer.assembly.add(chunk);
        if transfer.assembly.is_empty() {
            transfer.place = None;
        }
        let is_taken = whole?.is_none_or(|frame| open.node.receive(frame));
        if is_taken { Ok(()) } else { Err(Refusal::Busy { what: "the node's inbox is full".into() }) }
    }
}

impl Peer for &PeerService {
    async fn frames(self, _: Context, frames: Vec<ByteBuf>) {
        // Before the founding, no node knows this one as a member. Frames are dropped, which Raft allows.
        let Some(open) = self.server.open.get() else { return };
        self.may_wait.store(frames.iter().map(|frame| frame.len()).sum::<usize>() < SMALL_CALL_BYTES, Ordering::Relaxed);
        for frame in frames {
            open.node.receive(frame.into_vec());
        }
    }

    async fn snapshot(self, _: Context, chunk: SnapshotChunk) -> Result<(), Refusal> {
        self.take_chunk(chunk)
    }

    async fn standing(self, _: Context, asker: NodeId) -> PeerState {
        let Some(open) = self.server.open.get() else { return PeerState::Empty };
        // A node that does not know its members can't answer yet. The caller gets no answer and retries.
        let mut status = open.node.status();
        let known = status.wait_for(|status| !status.members.is_empty()).await.ok().map(|status| caller_state(&status, asker));
        match known {
            Some(asker) => PeerState::Founded { cluster: open.node.cluster(), asker },
            // The node has stopped.
            None => std::future::pending().await,
        }
    }

    async fn propose(self, _: Context, commands: ByteBuf) -> Result<Proposed, Refusal> {
        self.server.opened()?.requests.propose(commands.into_vec()).await
    }

    async fn change_members(self, _: Context, change: MembersWish) -> Result<(), Refusal> {
        self.server.opened()?.requests.change_members(change).await
    }

    async fn pulse(self, _: Context) -> Pulse {
        let nothing_yet = || Pulse::new(chrono_flow_platform::os::clock::wall_now(), 0);
        self.server.open.get().map_or_else(nothing_yet, |open| open.requests.pulse())
    }
}

/// The caller as this member knows it (PROTOCOL G1). A voter that was never heard must be a founder, because every other member was a
/// learner first.
fn caller_state(status: &Status, asker: NodeId) -> CallerState {
    match status.members.iter().find(|member| member.id == asker) {
        Some(member) => match (member.store, member.role) {
            (Some(store), _) => CallerState::Known { store },
            (None, MemberRole::Voter) => CallerState::Founder,
            (None, MemberRole::Learner) => CallerState::Newcomer,
        },
        None => CallerState::Newcomer,
    }
}
