//! Calls from this controller to its peers. There is one connection to each, opened when it is needed.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_bytes::ByteBuf;
use tarpc::client::RpcError;
use tarpc::context::Context;
use tokio::sync::watch;

use chrono_flow_model::NodeId;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_platform::os::threads::off_requests;
use chrono_flow_rpc::PeerClient;
use chrono_flow_rpc::client::{Connected, Reconnecting};
use chrono_flow_rpc::link::Dial;
use chrono_flow_rpc::services::peer::{MembersWish, Proposed, Pulse};
use chrono_flow_rpc::services::wire::Refusal;

use super::{Addresses, client, peers_of};

/// The reason why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// Not done.
    #[error("this controller knows no controller {0}")]
    Unknown(NodeId),
    /// Not done.
    #[error("can't reach controller {peer}: {error}")]
    Unreachable { peer: NodeId, error: io::Error },
    /// It may have been done.
    #[error("the connection to controller {peer} was lost: {error}")]
    Broken { peer: NodeId, error: RpcError },
    /// Not done, unless the refusal says otherwise.
    #[error("controller {peer} has refused: {refusal}")]
    Refused { peer: NodeId, refusal: Refusal },
}

/// The connections to the peers. Clones share them.
#[derive(Clone)]
pub struct PeerCalls {
    own: NodeId,
    configured: Arc<Addresses>,
    members: watch::Receiver<Addresses>,
    dial: Arc<dyn Dial>,
    clients: Arc<Mutex<Clients>>,
}

/// By peer and address.
type Clients = HashMap<(NodeId, String), Arc<Reconnecting<PeerClient>>>;

impl PeerCalls {
    /// `members` comes from `PeerQueues::watch_members`. `configured` is used until there are any. `dial` must be for `Service::Peer`.
    pub fn new(own: NodeId, configured: Addresses, members: watch::Receiver<Addresses>, dial: Arc<dyn Dial>) -> PeerCalls {
        PeerCalls { own, configured: Arc::new(configured), members, dial, clients: Arc::default() }
    }

    /// Forwards commands to `peer`, the leader.
    pub async fn propose(&self, peer: NodeId, limit: Duration, commands: Vec<u8>) -> Result<Proposed, CallError> {
        let commands = ByteBuf::from(commands);
        let answer = self.call(peer, limit, |client, context| async move { client.propose(context, commands).await }).await?;
        answer.map_err(|refusal| CallError::Refused { peer, refusal })
    }

    pub async fn change_members(&self, peer: NodeId, limit: Duration, change: MembersWish) -> Result<(), CallError> {
        let answer = self.call(peer, limit, |client, context| async move { client.change_members(context, change).await }).await?;
        answer.map_err(|refusal| CallError::Refused { peer, refusal })
    }

    pub async fn pulse(&self, peer: NodeId, limit: Duration) -> Result<Pulse, CallError> {
        self.call(peer, limit, |client, context| async move { client.pulse(context).await }).await
    }

    /// Calls `peer`. `limit` includes the time to connect. If the call fails, closes the connection, because it may be dead.
    pub async fn call<T, F>(&self, peer: NodeId, limit: Duration, call: impl FnOnce(PeerClient, Context) -> F) -> Result<T, CallError>
    where
        F: Future<Output = Result<T, RpcError>>,
    {
        let deadline = Instant::now() + limit;
        let peers = peers_of(self.own, &self.members.borrow(), &self.configured);
        let address = peers.get(&peer).ok_or(CallError::Unknown(peer))?;
        let reconnecting = {
            // No code that can panic runs under this lock.
            let mut clients = self.clients.locked();
            clients.retain(|(id, address), _| peers.get(id) == Some(address));
            clients.entry((peer, address.clone())).or_default().clone()
        };
        let dial = self.dial.clone();
        let address = address.clone();
        let connect = off_requests(async move {
            let (client, ended) = client(dial.dial(&address).await?);
            Ok(Connected::new(client, ended))
        });
        let connected = reconnecting.get(limit, connect).await.map_err(|error| CallError::Unreachable { peer, error })?;
        connected.call(deadline.saturating_duration_since(Instant::now()), call).await.map_err(|error| CallError::Broken { peer, error })
    }
}
