//! The way of a worker to its cluster: its name, its credentials, the addresses of the controllers, and the connections to them.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Result, ensure};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::config::{INVITATION_VARIABLE, WORKER_LISTEN_DEFAULT, WorkerConfig};
use crate::node::self_check::SelfCheck;
use crate::node::setup::{cluster_secret, credentials, host_name};
use chrono_flow_agent::{Agent, AgentConfig, AgentStatus};
use chrono_flow_model::level;
use chrono_flow_model::{ClusterId, WorkerId};
use chrono_flow_platform::os::clock::wall_now;
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::auth::credentials::{Caller, Credentials};
use chrono_flow_rpc::auth::handshake::{Name, Service};
use chrono_flow_rpc::link::Dial;
use chrono_flow_rpc::link::Purpose;
use chrono_flow_rpc::tcp::dial::TcpDial;
use chrono_flow_rpc::tcp::listen::Listener;

use super::identity::{Membership, proxy};
use super::learnt::Learnt;

pub struct Network {
    pub agent_config: AgentConfig,
    dir: PathBuf,
    learnt: Learnt,
    controllers: watch::Sender<Vec<String>>,
    /// `--controllers` overrides the learnt addresses.
    are_controllers_given: bool,
    cluster: watch::Sender<Option<ClusterId>>,
    /// Whether the worker has a session.
    is_connected: watch::Sender<bool>,
    self_check: Arc<SelfCheck>,
    dial: TcpDial,
    listener: Option<Listener>,
    tasks: JoinSet<()>,
}

impl Network {
    /// Reads the cluster secret, or shows the invitation until a controller accepts it.
    pub async fn join(config: &WorkerConfig) -> Result<Network> {
        let mut tasks = JoinSet::new();
        let is_connected = watch::Sender::new(false);
        let (name, credentials, controllers) = match Membership::open(config)? {
            Some(mut membership) => {
                membership.join().await?;
                let known = (membership.name(), membership.credentials(), membership.controllers.clone());
                tasks.spawn(membership.keep_current(is_connected.subscribe()));
                known
            }
            None => {
                let known =
                    if config.controllers.is_empty() { Learnt::read(&config.data_dir)?.controllers } else { config.controllers.clone() };
                ensure!(
                    !known.is_empty(),
                    "the worker in {} has not joined a cluster. Put an invitation from `chrono-flow worker invite` into \
                     {INVITATION_VARIABLE}, or set --controllers",
                    config.data_dir.display()
                );
                let name = WorkerId(if config.name.is_empty() { host_name() } else { config.name.clone() });
                let secret = cluster_secret(&config.cluster_secret)?;
                let (credentials, renewal) = credentials(&config.rpc, &config.cluster_secret, secret, Name::Worker(name.clone()))?;
                tasks.spawn(renewal);
                (name, credentials, watch::Sender::new(known))
            }
        };
        let learnt = Learnt::read(&config.data_dir)?;
        let listener = listen(config, credentials.clone()).await?;
        let address = if listener.is_some() { &config.rpc_advertise } else { "" };
        let mut agent_config = config.execution.for_worker(name, address, &config.data_dir);
        if agent_config.labels.is_empty() {
            agent_config.labels = learnt.labels.clone();
        }
        let (dir, cluster, are_controllers_given) = (config.data_dir.clone(), watch::Sender::new(None), !config.controllers.is_empty());
        let self_check = Arc::new(SelfCheck::of_worker(config, credentials.clone()));
        let dial = TcpDial::new(credentials, cluster.subscribe()).through(proxy(config)?);
        Ok(Network {
            agent_config,
            dir,
            learnt,
            controllers,
            are_controllers_given,
            cluster,
            is_connected,
            dial,
            listener,
            self_check,
            tasks,
        })
    }

    pub fn controllers(&self) -> Vec<String> {
        self.controllers.borrow().clone()
    }

    pub fn to_controllers(&self) -> Arc<dyn Dial> {
        self.dial.to(Service::Controller)
    }

    /// Lets the controllers reach the agent, and keeps addresses and credentials up to date. Returns the tasks that do so.
    pub fn serve(self, agent: &Arc<Agent>) -> JoinSet<()> {
        let Network {
            dir, learnt, controllers, are_controllers_given, cluster, is_connected, dial, listener, self_check, mut tasks, ..
        } = self;
        let context = agent.context();
        tasks.spawn(self_check.repeat(move |facts| *context.findings.locked() = facts.findings(wall_now())));
        agent.offer(dial.to(Service::Orders), Purpose::Orders);
        agent.offer(dial.to(Service::Output), Purpose::Output);
        if let Some(listener) = listener {
            tasks.spawn(serve_older_controllers(listener, agent, cluster.subscribe()));
        }
        tasks.spawn(follow_cluster(agent.watch_status(), cluster, is_connected));
        tasks.spawn(learnt.follow(dir, agent.context(), (!are_controllers_given).then_some(controllers)));
        tasks
    }
}

/// Only a worker with `--controllers` can belong to a cluster with controllers of release 2, which dial their workers.
async fn listen(config: &WorkerConfig, credentials: Arc<Credentials>) -> Result<Option<Listener>> {
    if config.controllers.is_empty() {
        return Ok(None);
    }
    match Listener::bind(&config.rpc_listen, credentials).await {
        Ok(listener) => {
            log::info!("listening on {} until the leader says that no controller needs this port", listener.local_addr()?);
            Ok(Some(listener))
        }
        // Nobody has asked for this port, and several workers may share the machine.
        Err(error) if config.rpc_advertise == WORKER_LISTEN_DEFAULT && config.rpc_listen == WORKER_LISTEN_DEFAULT => {
            log::warn!("{error}. Only controllers of release 2 need this port");
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}

fn serve_older_controllers(
    listener: Listener,
    agent: &Arc<Agent>,
    cluster: watch::Receiver<Option<ClusterId>>,
) -> impl Future<Output = ()> + use<> {
    let (mut layout, agent) = (agent.context().links.layout(), Arc::downgrade(agent));
    let handle = move |_: Caller, stream| {
        let served = agent.upgrade().map(|agent| agent.serve(stream));
        async move { drop(futures::future::OptionFuture::from(served).await) }
    };
    listener.run(&[Service::Worker], cluster, handle, async move {
        drop(layout.wait_for(|layout| layout.level >= level::WORKERS_DIAL_OUT).await);
        log::info!("this worker no longer listens on a port");
    })
}

/// A worker joins the first cluster that accepts it. From then on, it names this cluster in all connections.
async fn follow_cluster(
    mut status: watch::Receiver<AgentStatus>,
    cluster: watch::Sender<Option<ClusterId>>,
    is_connected: watch::Sender<bool>,
) {
    loop {
        let known = status.borrow_and_update().cluster;
        let has_session = status.borrow().session.is_some();
        is_connected.send_if_modified(|is_connected| std::mem::replace(is_connected, has_session) != has_session);
        cluster.send_if_modified(|cluster| std::mem::replace(cluster, known) != known);
        if status.changed().await.is_err() {
            return;
        }
    }
}
