//! Passes incoming connections on: those of workers to the engine, those of peers to the consensus node and the engine.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use tokio_util::task::AbortOnDropHandle;

use chrono_flow_consensus::Handle;
use chrono_flow_consensus::peers::{CallError, PeerCalls, PeerRequests, PeerServer};
use chrono_flow_driver::{EngineHandle, Peers};
use chrono_flow_ledger::Reply;
use chrono_flow_model::NodeId;
use chrono_flow_rpc::auth::credentials::{Caller, Credentials};
use chrono_flow_rpc::auth::handshake::Service;
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_rpc::link::Connection;
use chrono_flow_rpc::services::peer::{MembersWish, Proposed, Pulse};
use chrono_flow_rpc::services::wire::Refusal;

use super::workers::WorkerGate;

/// Longer than any timeout that the engine sets for its calls.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
const PULSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Accepts connections from the start of the process. Until the engine exists, workers are refused, and retry.
pub struct Gate {
    /// The runtime for the connections of peers.
    pub thread: tokio::runtime::Handle,
    peers: PeerServer,
    workers: OnceLock<WorkerGate>,
}

impl Gate {
    pub fn start() -> io::Result<Gate> {
        Ok(Gate { thread: chrono_flow_consensus::peers::thread::start()?, peers: PeerServer::default(), workers: OnceLock::new() })
    }

    /// Passes connections on from now on.
    pub fn open(&self, node: Handle<Vec<Reply>>, workers: WorkerGate) {
        self.peers.open(Arc::new(node), Arc::new(ForPeers(workers.engine.clone())));
        let _ = self.workers.set(workers);
    }

    /// Serves one connection until it closes.
    pub async fn serve(self: Arc<Gate>, caller: Caller, stream: Connection) {
        match (caller.hello.service, self.workers.get()) {
            (Service::Peer, _) => {
                drop(AbortOnDropHandle::new(self.thread.clone().spawn(async move { self.peers.serve(stream).await })).await)
            }
            (Service::PeerSnapshots, _) => self.peers.serve(stream).await,
            (_, Some(workers)) => workers.clone().serve(caller, stream).await,
            (_, None) => {}
        }
    }
}

/// Requests from peers to this engine.
struct ForPeers(EngineHandle);

#[async_trait]
impl PeerRequests for ForPeers {
    async fn propose(&self, commands: Vec<u8>) -> Result<Proposed, Refusal> {
        self.0.propose_for_peer(&commands).await
    }
    async fn change_members(&self, change: MembersWish) -> Result<(), Refusal> {
        self.0.change_members_for_peer(change).await
    }
    fn pulse(&self) -> Pulse {
        self.0.pulse()
    }
}

/// Requests from this engine to its peers.
pub struct ToPeers {
    pub calls: PeerCalls,
    pub credentials: Arc<Credentials>,
    /// The secret at the start. It counts if the certificates come from a company's authority.
    pub secret: Option<Arc<ClusterSecret>>,
}

fn answer<T>(result: Result<T, CallError>) -> io::Result<Result<T, Refusal>> {
    match result {
        Ok(answer) => Ok(Ok(answer)),
        Err(CallError::Refused { refusal, .. }) => Ok(Err(refusal)),
        Err(error) => Err(io::Error::other(error)),
    }
}

#[async_trait]
impl Peers for ToPeers {
    async fn propose(&self, to: NodeId, commands: Vec<u8>) -> io::Result<Result<Proposed, Refusal>> {
        answer(self.calls.propose(to, CALL_TIMEOUT, commands).await)
    }
    async fn change_members(&self, to: NodeId, wish: MembersWish) -> io::Result<Result<(), Refusal>> {
        answer(self.calls.change_members(to, CALL_TIMEOUT, wish).await)
    }
    async fn pulse(&self, of: NodeId) -> io::Result<Pulse> {
        self.calls.pulse(of, PULSE_TIMEOUT).await.map_err(io::Error::other)
    }
    fn authority(&self) -> Option<[u8; 32]> {
        self.credentials.authority()
    }
    fn secret(&self) -> Option<Arc<ClusterSecret>> {
        self.credentials.secret().or_else(|| self.secret.clone())
    }
}
