//! A worker of a cluster: an agent with TCP connections to the controllers.
//!
//! It starts in this order:
//! 1. Start the guardian, while the process is small and still has all its rights.
//! 2. Lock the data directory. If it is from release 1, upgrade it.
//! 3. Read the cluster secret, or show the invitation.
//! 4. Listen on the port, and start the agent.
//!
//! If no controller can be reached, the worker waits. A second signal to stop ends a drain.

use std::sync::Arc;

use anyhow::{Context, Result, bail};
use futures::FutureExt;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::agent::guardian::Waiting;
use crate::agent::{self, Agent};
use crate::config::{Execution, WorkerConfig};
use crate::model::{ClusterId, WorkerId};
use crate::node::setup::{STOP_WAIT, Signals, block_on, cluster_secret, credentials, take_data_dir};
use crate::node::worker_identity::Membership;
use crate::os::shutdown::Shutdown;
use crate::rpc::auth::credentials::Caller;
use crate::rpc::auth::handshake::{Name, Service};
use crate::rpc::tcp::dial::TcpDial;
use crate::rpc::tcp::listen::Listener;
use crate::upgrade;

/// The services of a worker.
const SERVICES: &[Service] = &[Service::Worker];

/// Runs until a signal asks it to stop, or until a part fails.
pub fn run(config: WorkerConfig) -> Result<()> {
    let Execution { run_as, user, setuid, .. } = &config.execution;
    let guardian = agent::begin_with(run_as, user.as_deref(), *setuid, &config.data_dir)?;
    block_on(serve(config, guardian))
}

async fn serve(config: WorkerConfig, guardian: Waiting) -> Result<()> {
    let _lock = take_data_dir(&config.data_dir)?;
    let mut signals = Signals::listen()?;
    upgrade::set_journal_aside(&config.data_dir)?;
    let name = WorkerId(config.name.clone());
    let (credentials, renewal) = match Membership::open(&config)? {
        Some(mut membership) => {
            tokio::select! {
                joined = membership.join() => joined?,
                () = signals.next() => return Ok(()),
            }
            (membership.credentials(), membership.keep_current().boxed())
        }
        None => {
            let secret = cluster_secret(&config.cluster_secret)?;
            credentials(&config.rpc, &config.cluster_secret, secret, Name::Worker(name.clone()))?
        }
    };
    let _renewal = AbortOnDropHandle::new(tokio::spawn(renewal));
    let listener = Listener::bind(&config.rpc_listen, credentials.clone()).await?;
    let address = listener.local_addr().context("can't read the address of the listener")?;

    let cluster = watch::Sender::new(None);
    let dial = TcpDial::new(credentials, cluster.subscribe()).to(Service::Controller);
    let agent_config = config.execution.for_worker(name, &config.rpc_advertise, &config.data_dir);
    let agent = Agent::start_with(guardian, agent_config, config.controllers.clone(), dial);
    let agent = agent.await.context("the worker can't start")?;
    let agent = Arc::new(agent);
    let joined = cluster.subscribe();
    let following = tokio::spawn(follow_cluster(agent.watch_status(), cluster));
    let stop_rpc = Shutdown::default();
    let serving = {
        let (agent, stop_rpc) = (agent.clone(), stop_rpc.clone());
        let handle = move |_: Caller, stream| {
            let served = agent.serve(stream);
            async move { drop(served.await) }
        };
        tokio::spawn(async move { listener.run(SERVICES, joined, handle, stop_rpc.requested()).await })
    };
    log::info!(
        "chrono-flow {}: worker {} with {} slots listens on {address} and is reached at {}; data in {}",
        env!("CARGO_PKG_VERSION"),
        config.name,
        config.execution.slots,
        config.rpc_advertise,
        config.data_dir.display()
    );

    let mut fails = agent.fatal();
    let ended = tokio::select! {
        () = signals.next() => Ok(()),
        _ = fails.wait_for(Option::is_some) => Err(agent.fatal().borrow().clone().unwrap_or_default()),
    };
    if ended.is_ok() {
        log::info!("stopping: waiting up to {} s for running commands (a second signal stops them at once)", config.execution.drain_s);
        tokio::select! {
            () = agent.drain() => {}
            () = signals.next() => log::warn!("stopping running commands now"),
        }
    }
    stop_rpc.request();
    following.abort();
    let _ = tokio::time::timeout(STOP_WAIT, serving).await;
    match Arc::try_unwrap(agent) {
        Ok(agent) => agent.stop().await,
        // A connection is still closing. The agent ends with the last connection.
        Err(agent) => drop(agent),
    }
    match ended {
        Ok(()) => {
            log::info!("stopped");
            Ok(())
        }
        Err(why) => bail!("the worker has failed: {why}"),
    }
}

/// A worker joins the first cluster that accepts it. From then on, it names this cluster in all connections.
async fn follow_cluster(mut status: watch::Receiver<agent::AgentStatus>, cluster: watch::Sender<Option<ClusterId>>) {
    loop {
        let known = status.borrow_and_update().cluster;
        cluster.send_if_modified(|cluster| std::mem::replace(cluster, known) != known);
        if status.changed().await.is_err() {
            return;
        }
    }
}
