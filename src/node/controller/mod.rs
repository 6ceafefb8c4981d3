//! A controller of a cluster: the API, the engine, and a member of the Raft group.
//!
//! It starts in this order:
//! 1. Lock the data directory, and bind both ports.
//! 2. Serve the API. Move a log of release 1 aside, and serve the peers. Until the controller is ready, they get the reason.
//! 3. Find out which cluster this is.
//! 4. Start consensus and the engine.
//!
//! If the database or a peer is missing, the controller waits, and the log says so. It stops in the reverse order. A leader first transfers
//! its leadership.
//!
//! `gate` passes connections on. `workers` serves those of workers, and `admission` signs the certificates of invited workers.

mod admission;
mod gate;
pub(super) mod workers;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use crate::config::ControllerConfig;
use crate::node::self_check::{NodeFiles, SelfCheck};
use crate::node::setup::{STOP_WAIT, Signals, api_certificate, block_on, cluster_secret, credentials, take_data_dir};
use crate::node::{compose, supervisor};
use crate::upgrade;
use chrono_flow_consensus::peers::founding::{self, Founding};
use chrono_flow_consensus::peers::{PeerCalls, PeerLinks};
use chrono_flow_consensus::{self as consensus, Handle, NodeConfig, PeerQueues};
use chrono_flow_driver::{self as driver, EngineHandle, Machine};
use chrono_flow_http as http;
use chrono_flow_interface::EngineSlot;
use chrono_flow_ledger::Reply;
use chrono_flow_model::{ClusterId, NodeId};
use chrono_flow_platform::commit;
use chrono_flow_platform::os::memory::give_back_memory;
use chrono_flow_platform::os::shutdown::Shutdown;
use chrono_flow_platform::os::threads::RequestThreads;
use chrono_flow_platform::tls::certificate::ShownCertificate;
use chrono_flow_rpc::auth::credentials::Credentials;
use chrono_flow_rpc::auth::handshake::{Name, Service};
use chrono_flow_rpc::auth::secret::ClusterSecret;
use chrono_flow_rpc::offers::Offers;
use chrono_flow_rpc::tcp::dial::TcpDial;
use chrono_flow_rpc::tcp::listen::Listener;
use chrono_flow_store::postgres::{PostgresConfig, PostgresStore};
use chrono_flow_store::{self as store, ClusterBinding, StoreError};

use gate::{Gate, ToPeers};
use workers::WorkerGate;

/// The services of a controller.
const SERVICES: &[Service] = &[Service::Controller, Service::Peer, Service::PeerSnapshots, Service::Join, Service::Orders, Service::Output];
/// The pause between attempts to reach the database, and between log messages about it.
const STORE_AGAIN: Duration = Duration::from_millis(500);
const STORE_SAID_EVERY: Duration = Duration::from_secs(10);

/// Runs until a signal asks it to stop, or until a part fails.
pub fn run(config: ControllerConfig) -> Result<()> {
    run_in_compose(config, None)
}

/// Like `run`. With the folder of a Compose stack, controller 1 also invites the workers.
pub(crate) fn run_in_compose(config: ControllerConfig, compose_dir: Option<PathBuf>) -> Result<()> {
    // Each worker has three connections, and a controller starts no command that could inherit the limit.
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current != maximum {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    }
    block_on(serve(config, compose_dir))
}

/// `chrono-flow migrate`. Returns a message about the result.
pub fn migrate(database: &PostgresConfig) -> Result<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("can't start the runtime")?;
    runtime.block_on(async {
        let opened = Arc::new(PostgresStore::open(database)?);
        let is_converted = upgrade::convert(&upgrade::Postgres(opened.clone())).await?;
        if let Some(why) = opened.fallback() {
            eprintln!("warning: the connection to the database has fallen back to plain text: {}", chrono_flow_model::text::visible(&why));
        }
        let migrated = store::postgres::migrate(database).await?;
        Ok(if is_converted { format!("converted the database of release 1\n{migrated}") } else { migrated })
    })
}

/// The parts that exist from the start.
struct Surroundings {
    config: ControllerConfig,
    store: Arc<PostgresStore>,
    credentials: Arc<Credentials>,
    secret: Option<Arc<ClusterSecret>>,
    dial: TcpDial,
    cluster: watch::Sender<Option<ClusterId>>,
    slot: Arc<EngineSlot>,
    gate: Arc<Gate>,
    premises: Arc<SelfCheck>,
    /// The database, in case it is from release 1.
    earlier: Arc<upgrade::Postgres>,
    /// Lets the listener begin. Other controllers must not take this one for empty while it has a log of release 1.
    answer_peers: CancellationToken,
}

/// The parts that exist when the controller is ready.
struct Running {
    engine: EngineHandle,
    node: Handle<Vec<Reply>>,
    tasks: Vec<JoinHandle<()>>,
    shutdown: Shutdown,
    /// The connections close when this is dropped.
    _links: PeerLinks,
    _watching: AbortOnDropHandle<((), ())>,
    _stepping_down: AbortOnDropHandle<()>,
}

async fn serve(config: ControllerConfig, compose_dir: Option<PathBuf>) -> Result<()> {
    let _lock = take_data_dir(&config.data_dir)?;
    let mut signals = Signals::listen()?;
    let secret = cluster_secret(&config.cluster_secret)?;
    let host = config.cluster[&config.node_id].rsplit_once(':').map_or("", |(host, _)| host);
    let certificate = api_certificate(&config.http, secret.as_deref(), host)?;
    let (credentials, renewal) = credentials(&config.rpc, &config.cluster_secret, secret.clone(), Name::Controller(config.node_id))?;
    let _renewal = AbortOnDropHandle::new(tokio::spawn(renewal));
    let store = Arc::new(PostgresStore::open(&config.database).context("can't use the database")?);
    let premises = Arc::new(SelfCheck {
        database: Some(store.clone()),
        data_dir: config.data_dir.clone(),
        is_open: config.http.settings.is_open,
        api: certificate.as_ref().map(ShownCertificate::shown),
        credentials: Some(credentials.clone()),
        files: NodeFiles::new(
            &config.rpc,
            &config.cluster_secret,
            &[&config.http.tls.key_file, &config.http.settings.oidc.client_secret_file, &config.database.password_file],
        ),
    });
    let server = http::Server::bind(&config.http.listen, config.http.settings.clone()).await?.with_certificate(certificate);
    let listener = Listener::bind(&config.rpc_listen, credentials.clone()).await?;
    greet(&config, &server, &listener)?;

    let cluster = watch::Sender::new(None);
    let slot = Arc::new(EngineSlot::empty(config.cluster.clone()));
    let dial = TcpDial::new(credentials.clone(), cluster.subscribe());
    let gate = Arc::new(Gate::start().context("can't start a thread")?);
    let (stop_http, stop_rpc) = (Shutdown::default(), Shutdown::default());
    let request_threads = RequestThreads::start().context("can't start the threads for requests")?;
    let api = {
        let (slot, store, stop_http) = (slot.clone(), store.clone(), stop_http.clone());
        request_threads.handle().spawn(async move { server.serve(slot, store, async move { stop_http.requested().await }).await })
    };
    let answer_peers = CancellationToken::new();
    let rpc = {
        let (gate, known, stop_rpc, answer_peers) = (gate.clone(), cluster.subscribe(), stop_rpc.clone(), answer_peers.clone());
        let handle = move |caller, stream| gate.clone().serve(caller, stream);
        tokio::spawn(async move {
            answer_peers.cancelled().await;
            listener.run(SERVICES, known, handle, stop_rpc.requested()).await
        })
    };
    let earlier = Arc::new(upgrade::Postgres(store.clone()));
    let surroundings = Surroundings { config, store, credentials, secret, dial, cluster, slot, gate, premises, earlier, answer_peers };
    let started = tokio::select! {
        started = surroundings.start() => Some(started),
        () = signals.next() => None,
    };
    let ended = match started {
        None => Ok(()),
        Some(Err(error)) => Err(error),
        Some(Ok(mut running)) => {
            supervisor::say_ready();
            let mut inviting = None;
            if let Some(dir) = compose_dir
                && compose::is_writer(&surroundings.config)
            {
                inviting = Some(AbortOnDropHandle::new(tokio::spawn(compose::invitation::provide(dir, running.engine.clone()))));
            }
            let ended = running.until_stop(&mut signals).await;
            drop(inviting);
            running.stop(&stop_http, ended.is_ok()).await;
            ended
        }
    };
    stop_http.request();
    stop_rpc.request();
    surroundings.answer_peers.cancel();
    let _ = tokio::time::timeout(STOP_WAIT, futures::future::join(api, rpc)).await;
    if ended.is_ok() {
        log::info!("stopped");
    }
    ended
}

fn greet(config: &ControllerConfig, server: &http::Server, listener: &Listener) -> Result<()> {
    let rpc = listener.local_addr().context("can't read the address of the listener")?;
    let (api, id) = (server.local_addr(), config.node_id);
    log::info!("chrono-flow {}: controller {id} of {} starts", commit::version(), config.cluster.len());
    log::info!("  data  {}", config.data_dir.display());
    log::info!("  API   {}", server.url());
    super::greeting::pages(config.http.settings.public_url.as_deref(), &server.url(), api);
    log::info!("  RPC   {rpc}");
    if config.http.settings.is_open {
        log::warn!("the API is open: everybody who reaches {api} can run commands (--http-open)");
    }
    Ok(())
}

impl Surroundings {
    /// Starts consensus and the engine. Waits until everything that they need is available.
    async fn start(&self) -> Result<Running> {
        let config = &self.config;
        if let Some(log) = upgrade::read_log(&config.data_dir)? {
            self.with_database(|| upgrade::set_log_aside(&config.data_dir, &log, &*self.earlier)).await?;
        }
        self.answer_peers.cancel();
        let raft = config.data_dir.join("raft");
        let (cluster, seed_members) = match consensus::describe(&raft)? {
            Some(identity) => (identity.cluster_id, config.cluster.clone()),
            None => self.found().await?,
        };
        self.cluster.send_replace(Some(cluster));
        self.store.expect_cluster(cluster);
        let node_config =
            NodeConfig { election_timeout_ms: config.election_timeout_ms, ..NodeConfig::new(config.node_id, raft, cluster, seed_members) };
        let earlier = self.earlier.clone();
        let (machine, shared) = Machine::succeeding(move |number, usual| upgrade::first_ledger(earlier.clone(), number, usual));
        let queues = PeerQueues::default();
        let node = consensus::start(node_config, machine, queues.clone()).context("can't open the ledger")?;
        let shutdown = Shutdown::default();
        let calls = PeerCalls::new(config.node_id, config.cluster.clone(), queues.watch_members(), self.dial.to(Service::Peer));
        let links = {
            let _on_its_thread = self.gate.thread.enter();
            PeerLinks::start(config.node_id, config.cluster.clone(), queues, Arc::new(node.clone()), &self.dial)
        };
        let engine_config = config.engine.clone();
        let offers = Arc::new(Offers::new(self.dial.to(Service::Worker)));
        let peers = Arc::new(ToPeers { calls, credentials: self.credentials.clone(), secret: self.secret.clone() });
        let (engine, tasks) =
            driver::start(engine_config, self.store.clone(), node.clone(), shared, offers.clone(), peers, shutdown.clone());
        let workers = WorkerGate { engine: engine.clone(), credentials: self.credentials.clone(), offers };
        self.gate.open(node.clone(), workers.clone());
        let watching = futures::future::join(self.premises.clone().watch(engine.clone()), workers.tend());
        let watching = AbortOnDropHandle::new(tokio::spawn(watching));
        // The thread of the peers goes on when those of the engine stand still.
        let stepping_down = AbortOnDropHandle::new(self.gate.thread.spawn(engine.clone().step_down_if_stuck()));
        self.slot.fill(Arc::new(engine.clone()));
        give_back_memory();
        Ok(Running { engine, node, tasks, shutdown, _links: links, _watching: watching, _stepping_down: stepping_down })
    }

    /// The directory is empty: founds the cluster together with the others, or joins the existing one (PROTOCOL G1).
    async fn found(&self) -> Result<(ClusterId, BTreeMap<NodeId, String>)> {
        let config = &self.config;
        self.slot.waits_for("waiting for the other controllers".into());
        let founding = founding::decide(config.node_id, &config.cluster, self.dial.to(Service::Peer)).await?;
        match founding {
            Founding::Found { cluster } => {
                let cluster = match cluster {
                    Some(cluster) if !upgrade::owes_report(&config.data_dir) => cluster,
                    _ => self.cluster_of_database().await?,
                };
                Ok((cluster, config.cluster.clone()))
            }
            Founding::Join { cluster } => {
                let mut others = config.cluster.clone();
                others.remove(&config.node_id);
                Ok((cluster, others))
            }
        }
    }

    /// Reads the id of the cluster from the database. The first controller of a new cluster sets it. A database of release 1 is upgraded
    /// first: all controllers have answered, so none of that release uses it any more.
    async fn cluster_of_database(&self) -> Result<ClusterId> {
        let (candidate, members) = (ClusterId(Uuid::new_v4()), self.config.cluster.keys().copied().collect());
        self.with_database(|| async {
            upgrade::convert(&*self.earlier).await?;
            let cluster = self.store.found_cluster(candidate).await?;
            upgrade::carry_over(&self.config.data_dir, &members, &*self.earlier, &*self.store).await?;
            Ok(cluster)
        })
        .await
    }

    /// Retries `work` while it fails because the database is unavailable.
    async fn with_database<T, F: Future<Output = Result<T>>>(&self, work: impl Fn() -> F) -> Result<T> {
        let mut said = None;
        loop {
            let error = match work().await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            if matches!(error.downcast_ref(), None | Some(StoreError::Refused(_))) {
                return Err(error).context("can't use the database");
            }
            let waiting = format!("waiting for the database: {error}");
            if said.is_none_or(|at: tokio::time::Instant| at.elapsed() >= STORE_SAID_EVERY) {
                log::warn!("{waiting}");
                said = Some(tokio::time::Instant::now());
            }
            self.slot.waits_for(waiting);
            tokio::time::sleep(STORE_AGAIN).await;
        }
    }
}

impl Running {
    /// Returns when a signal asks to stop. Fails if a part has failed.
    async fn until_stop(&mut self, signals: &mut Signals) -> Result<()> {
        let status = self.node.status();
        let mut node_ends = status.clone();
        tokio::select! {
            () = signals.next() => Ok(()),
            _ = async { while node_ends.changed().await.is_ok() {} } => {
                bail!("the ledger has failed: {}", status.borrow().failed.clone().unwrap_or_default())
            }
            (ended, _, _) = futures::future::select_all(self.tasks.iter_mut()) => bail!("the engine has failed: {ended:?}"),
        }
    }

    /// Transfers the leadership, waits for requests in progress, and then stops the engine.
    async fn stop(self, stop_http: &Shutdown, is_asked: bool) {
        if is_asked && self.node.status().borrow().is_leader() {
            match self.node.transfer_leadership(None).await {
                Ok(()) => log::info!("stopping: another controller now leads"),
                Err(error) => log::warn!("stopping, but can't transfer the leadership: {error}"),
            }
        } else if is_asked {
            log::info!("stopping");
        }
        stop_http.request();
        self.shutdown.request();
        self.node.stop().await;
    }
}
