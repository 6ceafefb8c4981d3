//! All roles in one process: API, controller, worker, and an embedded database. `links` connects them, and lets other workers in.
//!
//! It starts in this order:
//! 1. Start the guardian, while the process is small and still has all its rights.
//! 2. Lock the data directory, and bind the port of the API. If the data is from release 1, upgrade it.
//! 3. Start the worker, open the database, start consensus and the engine.
//! 4. Serve the API.
//!
//! It stops in the reverse order. While the worker drains, the engine still accepts its reports.
//!
//! With `--slots 0`, it has no guardian and no worker of its own.

mod links;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use crate::config::{Execution, RpcConfig, SecretConfig, StandaloneConfig};
use crate::node::controller::workers::WorkerGate;
use crate::node::self_check::{NodeFiles, SelfCheck};
use crate::node::setup::{STOP_WAIT, Signals, api_certificate, block_on, cluster_secret, credentials, take_data_dir};
use crate::node::{greeting, own_secret, supervisor};
use crate::upgrade;
use chrono_flow_agent::guardian::Waiting;
use chrono_flow_agent::{self as agent, Agent, Extras};
use chrono_flow_consensus::{self as consensus, NoPeers, NodeConfig};
use chrono_flow_driver::{self as driver, EngineHandle, IN_PROCESS, Machine};
use chrono_flow_http as http;
use chrono_flow_interface::{ClusterApi, EngineSlot};
use chrono_flow_model::worker::OWN_WORKER;
use chrono_flow_model::{ClusterId, NodeId, TroubleCode, WorkerId};
use chrono_flow_platform::commit;
use chrono_flow_platform::os::disk;
use chrono_flow_platform::os::memory::give_back_memory;
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_platform::os::threads::RequestThreads;
use chrono_flow_platform::tls::certificate::ShownCertificate;
use chrono_flow_rpc::auth::handshake::{Name, Service};
use chrono_flow_rpc::offers::Offers;
use chrono_flow_rpc::tcp::dial::TcpDial;
use chrono_flow_store::ClusterBinding;
use chrono_flow_store::sqlite::SqliteStore;

use links::{Alone, ToEngine, ToWorkers, WorkerPort};

const NODE: NodeId = 1;
/// The name of the controller in the log of the worker.
const CONTROLLER: &str = "the controller of this process";
/// At the end, how long to wait until ended runs are in the database. The rest stays in the ledger, and is recorded after the next start.
const RECORD_WAIT: Duration = Duration::from_secs(5);

/// Runs until a signal asks it to stop, or until a part fails.
pub fn run(config: StandaloneConfig) -> Result<()> {
    run_with_extras(config, Extras::default())
}

/// Like `run`, with further settings.
pub fn run_with_extras(config: StandaloneConfig, extras: Extras) -> Result<()> {
    disk::spend_reserve(&config.data_dir);
    let Execution { slots, run_as, user, setuid, .. } = &config.execution;
    let guardian = (*slots > 0).then(|| agent::begin_with(run_as, user.as_deref(), *setuid, &config.data_dir)).transpose()?;
    block_on(serve(config, extras, guardian))
}

async fn serve(config: StandaloneConfig, extras: Extras, guardian: Option<Waiting>) -> Result<()> {
    let started = std::time::Instant::now();
    let data_dir = config.data_dir.clone();
    let _lock = take_data_dir(&data_dir)?;
    let secret_file = SecretConfig::File(own_secret::ensure(&data_dir)?);
    let (credentials, renewal) = credentials(&RpcConfig::default(), &secret_file, cluster_secret(&secret_file)?, Name::Controller(NODE))?;
    let _renewal = AbortOnDropHandle::new(tokio::spawn(renewal));
    let certificate = api_certificate(&config.http, None, "")?;
    let other_secrets = [&config.http.tls.key_file, &config.http.settings.oidc.client_secret_file];
    let premises = Arc::new(SelfCheck {
        database: None,
        data_dir: data_dir.clone(),
        is_open: config.http.settings.is_open,
        api: certificate.as_ref().map(ShownCertificate::shown),
        credentials: config.rpc_listen.is_some().then(|| credentials.clone()),
        files: NodeFiles { has_reserve: true, ..NodeFiles::new(&RpcConfig::default(), &secret_file, &other_secrets) },
    });
    let server = http::Server::bind(&config.http.listen, config.http.settings.clone()).await?.with_certificate(certificate);
    let (address, url) = (server.local_addr(), server.url());
    let port = WorkerPort::bind(&config, credentials.clone()).await?;
    let rpc = port.as_ref().map(|port| port.address.clone());

    let file = data_dir.join("chrono-flow.sqlite");
    let earlier = Arc::new(upgrade::Sqlite::new(&file));
    if let Some(log) = upgrade::read_log(&data_dir)? {
        upgrade::set_log_aside(&data_dir, &log, &*earlier).await?;
    }
    upgrade::set_journal_aside(&data_dir)?;
    upgrade::convert(&*earlier).await?;

    // From here on, this process reads the output of kept runs, which a signal without a handler would lose.
    let early_signals = (config.execution.keep_runs_s > 0).then(Signals::listen);
    let to_engine = Arc::new(ToEngine(watch::Sender::new(None)));
    let agent = match guardian {
        Some(guardian) => {
            let agent_config = config.execution.for_worker(WorkerId(OWN_WORKER.into()), IN_PROCESS, &data_dir);
            let agent = Agent::start_with_extras(guardian, agent_config, extras, vec![CONTROLLER.into()], to_engine.clone());
            Some(Arc::new(agent.await.context("the worker can't start")?))
        }
        None => None,
    };
    let store = Arc::new(SqliteStore::open(&file).context("can't open the database")?);
    let cluster = match consensus::describe(&data_dir.join("raft"))? {
        Some(identity) => identity.cluster_id,
        None => {
            upgrade::carry_over(&data_dir, &BTreeSet::from([NODE]), &*earlier, &*store).await?;
            store.cluster().await?.unwrap_or_else(|| ClusterId(Uuid::new_v4()))
        }
    };
    store.bind_cluster(cluster).await?;

    let (machine, shared) = Machine::succeeding(move |number, usual| upgrade::first_ledger(earlier.clone(), number, usual));
    let members = BTreeMap::from([(NODE, IN_PROCESS.to_owned())]);
    let node = consensus::start(NodeConfig::new(NODE, data_dir.join("raft"), cluster, members), machine, NoPeers)
        .context("can't open the ledger")?;
    let shutdown = Shutdown::default();
    let mut engine_config = config.engine.clone();
    if engine_config.notify.public_url.is_none() && !address.ip().is_unspecified() {
        // Messages have links to the pages, and the reader is probably on this machine.
        engine_config.notify.public_url = Some(url.clone());
    }
    let others = TcpDial::new(credentials.clone(), watch::Sender::new(Some(cluster)).subscribe()).to(Service::Worker);
    let offers = Arc::new(Offers::new(Arc::new(ToWorkers { own: agent.as_ref().map(Arc::downgrade).unwrap_or_default(), others })));
    let peers = Arc::new(Alone { credentials: credentials.clone(), address: rpc.clone() });
    let (engine, mut tasks) = driver::start(engine_config, store.clone(), node.clone(), shared, offers.clone(), peers, shutdown.clone());
    let gate = WorkerGate { engine: engine.clone(), credentials, offers };
    let _workers = port.map(|port| AbortOnDropHandle::new(tokio::spawn(port.serve(gate, cluster))));
    to_engine.0.send_replace(Some(engine.clone()));
    let _watching = AbortOnDropHandle::new(tokio::spawn(premises.watch(engine.clone())));

    // Listens before the API says that it is ready, and to the end, so that a second signal right after the first is noticed.
    let mut signals = early_signals.unwrap_or_else(Signals::listen)?;
    let stop_http = Shutdown::default();
    let request_threads = RequestThreads::start().context("can't start the threads for requests")?;
    let api = {
        let (slot, store, stop_http) = (Arc::new(EngineSlot::filled(Arc::new(engine.clone()))), store.clone(), stop_http.clone());
        request_threads.handle().spawn(async move { server.serve(slot, store, async move { stop_http.requested().await }).await })
    };
    let has_failed = || node.status().borrow().failed.is_some();
    wait_until_ready(&engine, agent.as_deref(), has_failed).await;
    give_back_memory();
    if !has_failed() {
        greet(&config, address, &url, rpc.as_deref(), &data_dir, started.elapsed());
        supervisor::say_ready();
    }

    let ended = until_stop(&mut signals, agent.as_deref(), &node, &mut tasks).await;
    if let Some(agent) = &agent
        && !signals.hand_over(agent, config.execution.keep_runs_s).await
        && ended.is_ok()
    {
        log::info!("stopping: waiting up to {} s for running commands (press Ctrl-C again to stop them at once)", config.execution.drain_s);
        tokio::select! {
            () = agent.drain() => {}
            () = signals.next() => log::warn!("stopping running commands now"),
        }
        recorded(&engine).await;
    }
    stop_http.request();
    shutdown.request();
    let _ = tokio::time::timeout(STOP_WAIT, api).await;
    node.stop().await;
    drop(to_engine);
    match agent.map(Arc::try_unwrap) {
        Some(Ok(agent)) => agent.stop().await,
        // A call from the engine is still in progress.
        Some(Err(agent)) => agent.kill().await,
        None => {}
    }
    // A task in the middle of a step would report the closed database as a failure.
    tasks.retain(|task| !task.is_finished());
    tasks.iter().for_each(JoinHandle::abort);
    let _ = tokio::time::timeout(STOP_WAIT, futures::future::join_all(tasks)).await;
    if let Err(error) = store.close().await {
        log::warn!("the database was not closed cleanly: {error}");
    }
    if ended.is_ok() {
        log::info!("stopped");
    }
    ended
}

/// Waits for the leader and the worker, up to a limit. After that, `/readyz` shows what is missing.
async fn wait_until_ready(engine: &EngineHandle, agent: Option<&Agent>, has_failed: impl Fn() -> bool) {
    let patience = tokio::time::Instant::now() + STOP_WAIT;
    let is_ready = || match agent {
        // The ledger may still have the session of the last process.
        Some(agent) => engine.cluster().is_ready() && (agent.status().session.is_some() || engine.hold().is_some()),
        None => engine.cluster().troubles.iter().all(|trouble| trouble.blocks.is_none() || trouble.is(TroubleCode::NoWorker)),
    };
    while !is_ready() && !has_failed() && tokio::time::Instant::now() < patience {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn greet(config: &StandaloneConfig, address: SocketAddr, url: &str, rpc: Option<&str>, data_dir: &Path, took: Duration) {
    let data_dir = std::fs::canonicalize(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    log::info!("chrono-flow {} is ready after {} ms", commit::version(), took.as_millis());
    log::info!("  data  {}", data_dir.display());
    log::info!("  API   {url}");
    greeting::pages(config.http.settings.public_url.as_deref(), url, address);
    rpc.inspect(|rpc| log::info!("  RPC   {rpc} (for workers: chrono-flow worker invite NAME)"));
    greeting::example(url, address);
    if config.http.settings.is_open {
        log::warn!("the API is open: everybody who reaches {address} can run commands as this user (--http-open)");
    }
}

/// Returns when a signal asks to stop. Fails if a part has failed.
async fn until_stop<O: Send + 'static>(
    signals: &mut Signals,
    agent: Option<&Agent>,
    node: &consensus::Handle<O>,
    tasks: &mut [JoinHandle<()>],
) -> Result<()> {
    let never_fails = watch::Sender::new(None);
    let fatal = agent.map_or_else(|| never_fails.subscribe(), Agent::fatal);
    let status = node.status();
    let (mut worker_fails, mut node_ends) = (fatal.clone(), status.clone());
    tokio::select! {
        () = signals.next() => Ok(()),
        _ = worker_fails.wait_for(Option::is_some) => bail!("the worker has failed: {}", fatal.borrow().clone().unwrap_or_default()),
        _ = async { while node_ends.changed().await.is_ok() {} } => {
            bail!("the ledger has failed: {}", status.borrow().failed.clone().unwrap_or_default())
        }
        (ended, _, _) = futures::future::select_all(tasks) => bail!("the engine has failed: {ended:?}"),
    }
}

/// Gives the recorder time to write ended runs.
async fn recorded(engine: &EngineHandle) {
    let patience = tokio::time::Instant::now() + RECORD_WAIT;
    while engine.unrecorded() > 0 && tokio::time::Instant::now() < patience {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
