//! Several controllers in one process, each with its own directory and listener, and a proxy for each connection.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use chrono_flow_consensus::peers::founding::{Founding, FoundingError, decide};
use chrono_flow_consensus::peers::{Addresses, PeerCalls, PeerLinks, PeerRequests, PeerServer};
use chrono_flow_consensus::{Applied, Handle, MemberChange, NodeConfig, PeerQueues, ProposeError, RequestError, Status, start};
use chrono_flow_model::{ClusterId, NodeId, UnixMs};
use chrono_flow_rpc::auth::credentials::Credentials;
use chrono_flow_rpc::auth::handshake::Service;
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_rpc::services::peer::{MembersWish, Proposed, Pulse};
use chrono_flow_rpc::services::wire::Refusal;
use chrono_flow_rpc::tcp::dial::TcpDial;
use chrono_flow_rpc::tcp::listen::Listener;
use serde_bytes::ByteBuf;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::machine::Recorder;
use crate::proxy::Proxy;
use crate::support::{CLUSTER, PATIENCE, credentials, secret};

const SERVICES: &[Service] = &[Service::Peer, Service::PeerSnapshots];
/// The time of the simulated engines.
pub const NOW: UnixMs = UnixMs(1_234);

pub struct Group {
    dir: tempfile::TempDir,
    secret: Option<Arc<ClusterSecret>>,
    election_timeout_ms: u64,
    /// By sender and receiver.
    pub proxies: BTreeMap<(NodeId, NodeId), Proxy>,
    /// The real addresses of the listeners.
    listening: Addresses,
    pub controllers: BTreeMap<NodeId, Controller>,
}

/// A controller that listens. Its node starts with `open`.
pub struct Controller {
    pub server: PeerServer,
    pub dial: TcpDial,
    /// The addresses that this controller uses.
    pub configured: Addresses,
    pub calls: PeerCalls,
    queues: PeerQueues,
    cluster: watch::Sender<Option<ClusterId>>,
    serving: JoinHandle<()>,
    node: Option<Handle<usize>>,
    links: Option<PeerLinks>,
}

impl Drop for Controller {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

struct Engine(Handle<usize>);

#[async_trait]
impl PeerRequests for Engine {
    async fn propose(&self, commands: Vec<u8>) -> Result<Proposed, Refusal> {
        match self.0.propose(commands).await {
            Ok(Applied { index, term, outcome }) => Ok(Proposed { index, term, replies: ByteBuf::from(outcome.to_le_bytes()) }),
            Err(ProposeError::NotLeader { leader }) => Err(Refusal::NotLeader { leader, address: None }),
            Err(error) => Err(Refusal::Failed(error.to_string())),
        }
    }

    async fn change_members(&self, change: MembersWish) -> Result<(), Refusal> {
        let changed = match change {
            MembersWish::Add { id, address } => self.0.change_members(vec![MemberChange::Learner { id, address }]).await,
            MembersWish::Remove { id } => self.0.change_members(vec![MemberChange::Remove { id }]).await,
            MembersWish::Transfer { to } => self.0.transfer_leadership(to).await,
        };
        changed.map_err(|error| Refusal::Failed(error.to_string()))
    }

    fn pulse(&self) -> Pulse {
        Pulse { now: NOW, applied: 7, level: 1, zone_data: None, version: None, git_commit: None }
    }
}

impl Group {
    /// Reserves addresses for members 1 to `count`. None of them listens yet.
    pub async fn new(count: NodeId) -> Group {
        // This address is unique to the process, so no other test can take a port before it is used.
        let pid = std::process::id();
        let own = format!("127.{}.{}.{}:0", 1 + (pid >> 16) % 250, (pid >> 8) % 256, 1 + pid % 250);
        let reserve = |_| std::net::TcpListener::bind(&own).unwrap();
        let reserved: Vec<_> = (0..count).map(reserve).collect();
        let listening: Addresses = (1..).zip(&reserved).map(|(id, listener)| (id, listener.local_addr().unwrap().to_string())).collect();
        drop(reserved);
        let mut proxies = BTreeMap::new();
        for (from, to) in (1..=count).flat_map(|from| (1..=count).map(move |to| (from, to))).filter(|(from, to)| from != to) {
            proxies.insert((from, to), Proxy::new(listening[&to].clone()).await);
        }
        let secret = Some(secret("a secret of the cluster"));
        Group { dir: tempfile::tempdir().unwrap(), secret, election_timeout_ms: 500, proxies, listening, controllers: BTreeMap::new() }
    }

    /// A running cluster of three.
    pub async fn of_three() -> Group {
        Group::new(3).await.started().await
    }

    /// Like `of_three`, but in plain text.
    pub async fn of_three_without_secret() -> Group {
        Group { secret: None, ..Group::new(3).await }.started().await
    }

    /// Like `of_three`, but a large write on a busy machine causes no election.
    pub async fn of_three_with_a_steady_leader() -> Group {
        Group { election_timeout_ms: 4_000, ..Group::new(3).await }.started().await
    }

    async fn started(self) -> Group {
        let mut group = self;
        for id in 1..=3 {
            group.listen(id).await;
            group.open(id, Founding::Found { cluster: None });
        }
        group
    }

    fn credentials(&self, id: NodeId) -> Arc<Credentials> {
        credentials(self.secret.clone(), id)
    }

    pub fn data_dir(&self, id: NodeId) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    /// Starts the listener of a controller.
    pub async fn listen(&mut self, id: NodeId) {
        let listener = Listener::bind(&self.listening[&id], self.credentials(id)).await.unwrap();
        let cluster = watch::Sender::new(None);
        let server = PeerServer::default();
        let serving = {
            let (server, cluster) = (server.clone(), cluster.subscribe());
            let serve = move |_, stream| {
                let server = server.clone();
                async move { server.serve(stream).await }
            };
            tokio::spawn(async move { listener.run(SERVICES, cluster, serve, std::future::pending()).await })
        };
        let dial = TcpDial::new(self.credentials(id), cluster.subscribe());
        let others = self.listening.keys().filter(|other| **other != id);
        let mut configured: Addresses = others.map(|other| (*other, self.proxies[&(id, *other)].address.clone())).collect();
        configured.insert(id, self.listening[&id].clone());
        let queues = PeerQueues::default();
        let calls = PeerCalls::new(id, configured.clone(), queues.watch_members(), dial.to(Service::Peer));
        let controller = Controller { server, dial, configured, calls, queues, cluster, serving, node: None, links: None };
        self.controllers.insert(id, controller);
    }

    pub async fn decide(&self, id: NodeId) -> Result<Founding, FoundingError> {
        let controller = &self.controllers[&id];
        decide(id, &controller.configured, controller.dial.to(Service::Peer)).await
    }

    /// Starts the node of a controller that listens.
    pub fn open(&mut self, id: NodeId, founding: Founding) {
        let dir = self.data_dir(id);
        let controller = self.controllers.get_mut(&id).unwrap();
        let mut seed = controller.configured.clone();
        if let Founding::Join { .. } = founding {
            seed.remove(&id);
        }
        let mut config = NodeConfig::new(id, dir, CLUSTER, seed);
        config.election_timeout_ms = self.election_timeout_ms;
        config.limits.snapshot_entries = 20;
        config.limits.log_keep_entries = 5;
        config.limits.log_cache_bytes = 1 << 20;
        let node = start(config, Recorder::default(), controller.queues.clone()).unwrap();
        controller.cluster.send_replace(Some(CLUSTER));
        controller.server.open(Arc::new(node.clone()), Arc::new(Engine(node.clone())));
        let (configured, queues) = (controller.configured.clone(), controller.queues.clone());
        controller.links = Some(PeerLinks::start(id, configured, queues, Arc::new(node.clone()), &controller.dial));
        controller.node = Some(node);
    }

    /// Stops a controller. Its directory stays.
    pub async fn stop(&mut self, id: NodeId) {
        let mut controller = self.controllers.remove(&id).unwrap();
        controller.links = None;
        if let Some(node) = &controller.node {
            node.stop().await;
        }
        controller.serving.abort();
        let _ = (&mut controller.serving).await;
    }

    pub async fn stop_all(&mut self) {
        for id in self.controllers.keys().copied().collect::<Vec<_>>() {
            self.stop(id).await;
        }
    }

    pub fn isolate(&self, id: NodeId) {
        self.proxies.iter().filter(|((from, to), _)| *from == id || *to == id).for_each(|(_, proxy)| proxy.cut());
    }

    pub fn heal(&self) {
        self.proxies.values().for_each(Proxy::heal);
    }

    pub fn node(&self, id: NodeId) -> &Handle<usize> {
        self.controllers[&id].node.as_ref().unwrap()
    }

    pub fn status(&self, id: NodeId) -> Status {
        self.node(id).status().borrow().clone()
    }

    /// Proposes a command to the leader until it is applied. Returns the leader.
    pub async fn commit(&self, command: &[u8]) -> (NodeId, u64) {
        let committing = async {
            loop {
                for (id, controller) in self.controllers.iter().filter(|(_, controller)| controller.node.is_some()) {
                    match controller.node.as_ref().unwrap().propose(command.to_vec()).await {
                        Ok(applied) => return (*id, applied.index),
                        Err(ProposeError::NotLeader { .. } | ProposeError::Lost | ProposeError::Busy) => {}
                        Err(error) => panic!("node {id}: {error}"),
                    }
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(PATIENCE, committing).await.expect("nobody takes a proposal")
    }

    pub async fn until(&self, id: NodeId, what: &str, is_it: impl FnMut(&Status) -> bool) {
        let mut status = self.node(id).status();
        let found = tokio::time::timeout(PATIENCE, status.wait_for(is_it)).await;
        drop(
            found.unwrap_or_else(|_| panic!("node {id}: not in time: {what}")).unwrap_or_else(|_| panic!("node {id} has stopped: {what}")),
        );
    }

    /// Waits until all have applied the entry at `index`.
    pub async fn until_even(&self, index: u64) {
        for id in self.controllers.keys() {
            self.until(*id, "the entry", |status| status.applied >= index).await;
        }
    }

    /// Asks the current leader until the change is done.
    pub async fn change(&self, change: MemberChange) {
        let changing = async {
            loop {
                for controller in self.controllers.values() {
                    let Some(node) = &controller.node else { continue };
                    match node.change_members(vec![change.clone()]).await {
                        Ok(()) => return,
                        Err(RequestError::NotLeader { .. } | RequestError::Busy) => {}
                        Err(error) => panic!("{error}"),
                    }
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(PATIENCE, changing).await.expect("nobody takes the change");
    }
}
