//! The connections of the agent: one to each controller. They stay open, and are opened again after a failure.

use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

use tarpc::client::{NewClient, RpcError};
use tarpc::context::Context;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::rpc::ControllerClient;
use crate::rpc::client::Connected;
use crate::rpc::codec;
pub use crate::rpc::link::Backoff;
use crate::rpc::link::{Connection, Dial};
use crate::rpc::wire::Refusal;

const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of controllers to connect to.
const LINKS_MAX: usize = 32;
/// If no leader has granted anything for this long, the worker follows a hint about the leader's address. Longer than a heartbeat, and much
/// shorter than the permit.
const REFER_AFTER_MS: u64 = 1_500;

/// The reason why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum Missed {
    #[error("there is no connection")]
    NotConnected,
    #[error("the connection was lost: {0}")]
    Broken(RpcError),
    #[error("{0}")]
    Refused(Refusal),
}

/// The links to the controllers: first those in the worker's configuration, and then leaders that it learned about later.
pub struct Links {
    all: RwLock<Vec<Arc<Link>>>,
    /// The index of the presumed leader.
    leader: AtomicUsize,
    /// When a leader last granted something, in milliseconds.
    granted_ms: AtomicU64,
    started: Instant,
    /// The number of links, for the tasks that work on each of them.
    count: watch::Sender<usize>,
    dial: Arc<dyn Dial>,
    shutdown: CancellationToken,
}

pub struct Link {
    /// The address of the controller. It is also its name in the log.
    pub address: String,
    connected: watch::Sender<Option<Connected<ControllerClient>>>,
}

impl Links {
    /// Starts a task for each controller. They end with `shutdown`. There must be at least one address.
    pub fn start(controllers: Vec<String>, dial: Arc<dyn Dial>, shutdown: &CancellationToken) -> Arc<Links> {
        let links = Links {
            all: RwLock::default(),
            leader: AtomicUsize::new(0),
            granted_ms: AtomicU64::new(0),
            started: Instant::now(),
            count: watch::Sender::new(0),
            dial,
            shutdown: shutdown.clone(),
        };
        controllers.into_iter().for_each(|address| links.add(address));
        Arc::new(links)
    }

    fn add(&self, address: String) {
        let mut all = self.all.write().unwrap_or_else(PoisonError::into_inner);
        if all.len() >= LINKS_MAX || all.iter().any(|link| link.address == address) {
            return;
        }
        let link = Arc::new(Link { address, connected: watch::Sender::new(None) });
        all.push(link.clone());
        let (dial, shutdown) = (self.dial.clone(), self.shutdown.clone());
        tokio::spawn(async move { shutdown.run_until_cancelled(link.keep_open(&*dial)).await });
        self.count.send_replace(all.len());
    }

    /// Handles a hint that the leader is at `address`. The worker follows it if no leader has granted anything for a while. Then the leader
    /// is probably a member that was added later.
    pub fn refer(&self, address: &str) {
        let silent_ms = self.now_ms().saturating_sub(self.granted_ms.load(Ordering::Relaxed));
        let is_known = self.read().iter().any(|link| link.address == address);
        if silent_ms >= REFER_AFTER_MS && !is_known {
            log::info!("the leader is at {address}, which is not in --controllers");
            self.add(address.to_owned());
        }
    }

    /// The number of links. It only grows.
    pub fn count(&self) -> watch::Receiver<usize> {
        self.count.subscribe()
    }

    pub fn get(&self, index: usize) -> Arc<Link> {
        self.read()[index].clone()
    }

    /// The presumed leader.
    pub fn leader(&self) -> Arc<Link> {
        self.get(self.leader.load(Ordering::Relaxed))
    }

    /// This controller has granted something, so it leads.
    pub fn set_leader(&self, index: usize) {
        self.leader.store(index, Ordering::Relaxed);
        self.granted_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    /// The leader may be a controller that this worker does not know. The next hint about it counts immediately.
    pub fn doubt_leader(&self) {
        self.granted_ms.store(0, Ordering::Relaxed);
    }

    /// The presumed leader does not lead: tries the next one.
    pub fn try_another_leader(&self) {
        let next = (self.leader.load(Ordering::Relaxed) + 1) % self.read().len();
        self.leader.store(next, Ordering::Relaxed);
    }

    fn read(&self) -> RwLockReadGuard<'_, Vec<Arc<Link>>> {
        // No code panics while it holds the write lock.
        self.all.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl Link {
    async fn keep_open(&self, dial: &dyn Dial) {
        let mut backoff = Backoff::default();
        let mut is_said = false;
        loop {
            match tokio::time::timeout(DIAL_TIMEOUT, dial.dial(&self.address)).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            {
                Ok(io) => {
                    if std::mem::take(&mut is_said) {
                        log::debug!("connected to {}", self.address);
                    }
                    let since = Instant::now();
                    self.converse(io).await;
                    backoff.reset_after(since.elapsed());
                }
                Err(error) if !is_said => {
                    is_said = true;
                    log::warn!("can't reach {}, retrying: {error}", self.address);
                }
                Err(error) => log::debug!("can't reach {}: {error}", self.address),
            }
            backoff.wait().await;
        }
    }

    /// Uses a connection until it fails or is given up.
    async fn converse(&self, io: Connection) {
        let NewClient { client, dispatch } = ControllerClient::new(tarpc::client::Config::default(), codec::transport(io));
        let connected = Connected::new(client, dispatch);
        self.connected.send_replace(Some(connected.clone()));
        connected.hold().await;
        log::debug!("the connection to {} has ended", self.address);
        self.connected.send_replace(None);
    }

    /// Waits for a connection.
    pub async fn is_connected(&self) {
        // The sender lives as long as `self`.
        let _ = self.connected.subscribe().wait_for(Option::is_some).await;
    }

    /// Waits until the connection is lost.
    pub async fn is_lost(&self) {
        let _ = self.connected.subscribe().wait_for(Option::is_none).await;
    }

    /// Calls the controller. If the call times out, closes the connection, because it may be dead.
    pub async fn call<T, F>(&self, timeout: Duration, call: impl FnOnce(ControllerClient, Context) -> F) -> Result<T, Missed>
    where
        F: Future<Output = Result<Result<T, Refusal>, RpcError>>,
    {
        let Some(connected) = self.connected.borrow().clone() else { return Err(Missed::NotConnected) };
        connected.call(timeout, call).await.map_err(Missed::Broken)?.map_err(Missed::Refused)
    }
}
