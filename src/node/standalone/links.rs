//! The connections of a server without `--role`: pipes in memory to its own worker, and a port for other workers.

use std::io;
use std::sync::{Arc, Weak};

use anyhow::{Context, Result};
use async_trait::async_trait;
use tokio::sync::watch;

use crate::config::StandaloneConfig;
use crate::node::controller::workers::WorkerGate;
use crate::node::setup::host_name;
use chrono_flow_agent::Agent;
use chrono_flow_driver::{EngineHandle, NobodyElse, Peers};
use chrono_flow_model::worker::{OWN_WORKER, RefusalCause};
use chrono_flow_model::{ClusterId, NodeId, WorkerId};
use chrono_flow_rpc::auth::credentials::{Caller, Credentials};
use chrono_flow_rpc::auth::handshake::{Name, Service};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_rpc::link::{Connection, Dial};
use chrono_flow_rpc::services::peer::{MembersWish, Proposed, Pulse};
use chrono_flow_rpc::services::wire::Refusal;
use chrono_flow_rpc::tcp::listen::Listener;

const SERVICES: &[Service] = &[Service::Controller, Service::Join, Service::Orders, Service::Output];
/// The size of the buffer for a connection in this process.
const PIPE_BYTES: usize = 256 * 1024;

/// The port for other workers.
pub struct WorkerPort {
    listener: Listener,
    /// The address in invitations.
    pub address: String,
}

impl WorkerPort {
    /// None without `--rpc-listen`.
    pub async fn bind(config: &StandaloneConfig, credentials: Arc<Credentials>) -> Result<Option<WorkerPort>> {
        let Some(listen) = &config.rpc_listen else { return Ok(None) };
        let listener = Listener::bind(listen, credentials).await?;
        let bound = listener.local_addr().context("can't read the address of the listener")?;
        let host = listen.rsplit_once(':').filter(|_| !bound.ip().is_unspecified()).map_or_else(host_name, |(host, _)| host.to_owned());
        let address = config.rpc_advertise.clone().unwrap_or_else(|| format!("{host}:{}", bound.port()));
        Ok(Some(WorkerPort { listener, address }))
    }

    /// Serves workers until this future is dropped.
    pub async fn serve(self, gate: WorkerGate, cluster: ClusterId) {
        let tending = gate.clone().tend();
        let handle = move |caller: Caller, stream| {
            let gate = gate.clone();
            async move {
                match &caller.hello.from {
                    // While the server starts, its own worker has no session that would protect its name.
                    Name::Worker(name) if name.0 == OWN_WORKER => {
                        if caller.hello.service != Service::Join {
                            gate.engine.note_refusal(name, &RefusalCause::NameInUse, None);
                        }
                    }
                    _ => gate.serve(caller, stream).await,
                }
            }
        };
        self.listener.run(SERVICES, watch::Sender::new(Some(cluster)).subscribe(), handle, tending).await;
    }
}

/// The only controller of its cluster.
pub struct Alone {
    pub credentials: Arc<Credentials>,
    /// None if the server takes no other workers.
    pub address: Option<String>,
}

#[async_trait]
impl Peers for Alone {
    async fn propose(&self, to: NodeId, commands: Vec<u8>) -> io::Result<Result<Proposed, Refusal>> {
        NobodyElse.propose(to, commands).await
    }
    async fn change_members(&self, to: NodeId, wish: MembersWish) -> io::Result<Result<(), Refusal>> {
        NobodyElse.change_members(to, wish).await
    }
    async fn pulse(&self, of: NodeId) -> io::Result<Pulse> {
        NobodyElse.pulse(of).await
    }
    fn authority(&self) -> Option<[u8; 32]> {
        self.address.as_ref().and(self.credentials.authority())
    }
    fn own_address(&self) -> Option<String> {
        self.address.clone()
    }
    fn secret(&self) -> Option<Arc<ClusterSecret>> {
        self.credentials.secret()
    }
}

/// The worker's connection to the controller.
pub struct ToEngine(pub watch::Sender<Option<EngineHandle>>);

#[async_trait]
impl Dial for ToEngine {
    async fn dial(&self, _address: &str) -> io::Result<Connection> {
        // The worker starts before the engine.
        let mut started = self.0.subscribe();
        let engine = started.wait_for(Option::is_some).await.ok().and_then(|engine| engine.clone());
        let engine = engine.ok_or_else(|| io::Error::new(io::ErrorKind::NotConnected, "the engine has stopped"))?;
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        tokio::spawn(async move { engine.serve_worker(WorkerId(OWN_WORKER.into()), None, theirs).await });
        Ok(Box::new(ours))
    }
}

/// The leader's connections to workers that make no offer: its own, and those of release 2.
pub struct ToWorkers {
    pub own: Weak<Agent>,
    pub others: Arc<dyn Dial>,
}

#[async_trait]
impl Dial for ToWorkers {
    async fn dial(&self, address: &str) -> io::Result<Connection> {
        self.others.dial(address).await
    }

    async fn dial_worker(&self, address: &str, worker: &WorkerId) -> io::Result<Connection> {
        if worker.0 != OWN_WORKER {
            return self.others.dial_worker(address, worker).await;
        }
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        let agent = self.own.upgrade().ok_or_else(|| io::Error::new(io::ErrorKind::NotConnected, "the worker has stopped"))?;
        agent.serve(theirs);
        Ok(Box::new(ours))
    }
}
