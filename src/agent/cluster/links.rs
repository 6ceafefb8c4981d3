//! The controllers that a worker knows, and which of them it takes for the leader.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, RwLock, RwLockReadGuard};

use async_trait::async_trait;
use futures::FutureExt as _;
use tarpc::client::RpcError;
use tokio::sync::watch;
use tokio::time::Instant;

use chrono_flow_platform::os::lock::RwLocked;
use chrono_flow_rpc::services::wire::{CloseSession, Grant, Heartbeat, Layout, OpenSession, Refusal, Report, ReportAck, SessionOpened};

/// Maximum number of controllers to connect to, and of all links, with the retired ones.
const ACTIVE_MAX: usize = 32;
const LINKS_MAX: usize = 1_024;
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

/// The way to one controller: a connection, or the network of the simulation. `calls` has the timeouts of the calls.
#[async_trait]
pub trait Link: Send + Sync {
    /// The address of the controller. It is also its name in the log.
    fn address(&self) -> &str;
    /// Waits for a connection.
    async fn is_connected(&self);
    /// Waits until the connection is lost.
    async fn is_lost(&self);
    /// A retired link makes no new connection, because its controller has left the cluster.
    fn set_retired(&self, _is_retired: bool) {}
    fn is_retired(&self) -> bool {
        false
    }
    async fn open_session(&self, request: OpenSession) -> Result<SessionOpened, Missed>;
    async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<Grant, Missed>;
    async fn report(&self, report: Report) -> Result<ReportAck, Missed>;
    async fn close_session(&self, request: CloseSession) -> Result<(), Missed>;
}

/// The links to the controllers: first those in the worker's configuration, and then those that it learned about later.
pub struct Links {
    all: RwLock<Vec<Arc<dyn Link>>>,
    /// The index of the presumed leader.
    leader: AtomicUsize,
    /// When a leader last granted something, in milliseconds.
    granted_ms: AtomicU64,
    /// As the last grant has said. 0 as soon as one is missing.
    spared_beats: AtomicU32,
    /// The last grant has spared heartbeats.
    is_large_fleet: AtomicBool,
    started: Instant,
    /// The number of links, for the tasks that work on each of them.
    count: watch::Sender<usize>,
    /// The cluster, as the last grant has described it.
    layout: watch::Sender<Layout>,
    connect: Box<dyn Fn(String) -> Arc<dyn Link> + Send + Sync>,
}

impl Links {
    /// `connect` makes the link to an address. There must be at least one address.
    pub fn new(controllers: Vec<String>, connect: impl Fn(String) -> Arc<dyn Link> + Send + Sync + 'static) -> Links {
        let links = Links {
            all: RwLock::default(),
            leader: AtomicUsize::new(0),
            granted_ms: AtomicU64::new(0),
            spared_beats: AtomicU32::new(0),
            is_large_fleet: AtomicBool::new(false),
            started: Instant::now(),
            count: watch::Sender::new(0),
            layout: watch::Sender::default(),
            connect: Box::new(connect),
        };
        controllers.into_iter().for_each(|address| links.add(address));
        links
    }

    fn add(&self, address: String) {
        let mut all = self.all.write_locked();
        if let Some(known) = all.iter().find(|link| link.address() == address) {
            return known.set_retired(false);
        }
        if all.len() >= LINKS_MAX || all.iter().filter(|link| !link.is_retired()).count() >= ACTIVE_MAX {
            return;
        }
        all.push((self.connect)(address));
        self.count.send_replace(all.len());
    }

    /// Handles a hint that the leader is at `address`. The worker follows it if no leader has granted anything for a while. Then the leader
    /// is probably a member that was added later.
    pub fn refer(&self, address: &str) {
        let is_known = self.read().iter().any(|link| link.address() == address && !link.is_retired());
        if self.silent_ms() >= REFER_AFTER_MS && !is_known {
            log::info!("the leader is at {address}, which this worker did not know");
            self.add(address.to_owned());
        }
    }

    pub(crate) fn note(&self, layout: &Layout) {
        if *self.layout.borrow() != *layout {
            self.layout.send_replace(layout.clone());
        }
    }

    #[doc(hidden)]
    pub fn layout(&self) -> watch::Receiver<Layout> {
        self.layout.subscribe()
    }

    /// The members, and the other known addresses, because this worker may reach the members only there. A silent one is left out when
    /// all members answer at their own addresses. None if no leader has named the members.
    #[doc(hidden)]
    pub fn useful_addresses(&self, members: &[String]) -> Option<Vec<String>> {
        let all = self.read();
        let answers = |address: &String| all.iter().any(|link| link.address() == address && link.is_connected().now_or_never().is_some());
        let known = all.iter().filter(|link| !link.is_retired()).map(|link| link.address().to_owned());
        let others = known.filter(|address| !members.contains(address) && (answers(address) || !members.iter().all(answers)));
        (!members.is_empty()).then(|| members.iter().cloned().chain(others).collect())
    }

    /// Connects to these controllers from now on, and to no other.
    #[doc(hidden)]
    pub fn use_only(&self, addresses: &[String]) {
        self.read().iter().for_each(|link| link.set_retired(!addresses.iter().any(|address| address == link.address())));
        addresses.iter().cloned().for_each(|address| self.add(address));
    }

    /// The number of links. It only grows.
    pub fn count(&self) -> watch::Receiver<usize> {
        self.count.subscribe()
    }

    pub fn get(&self, index: usize) -> Arc<dyn Link> {
        self.read()[index].clone()
    }

    /// The presumed leader.
    pub fn leader(&self) -> Arc<dyn Link> {
        self.get(self.leader.load(Ordering::Relaxed))
    }

    /// This controller has granted something, so it leads.
    pub fn set_leader(&self, index: usize) {
        self.leader.store(index, Ordering::Relaxed);
        self.granted_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    /// Whether this controller is the presumed leader, and grants arrive.
    pub(crate) fn grants(&self, index: usize) -> bool {
        self.leader.load(Ordering::Relaxed) == index && self.silent_ms() < 2 * REFER_AFTER_MS
    }

    pub(crate) fn spare(&self, beats: u32) {
        self.spared_beats.store(beats, Ordering::Relaxed);
        self.is_large_fleet.store(beats > 0, Ordering::Relaxed);
    }

    pub(crate) fn stop_sparing(&self) {
        self.spared_beats.store(0, Ordering::Relaxed);
    }

    pub(crate) fn is_large_fleet(&self) -> bool {
        self.is_large_fleet.load(Ordering::Relaxed)
    }

    /// The number of heartbeats in a row that a follower need not get now.
    pub(crate) fn spared_beats(&self) -> u32 {
        self.spared_beats.load(Ordering::Relaxed)
    }

    /// The leader may be a controller that this worker does not know. The next hint about it counts immediately.
    pub fn doubt_leader(&self) {
        self.granted_ms.store(0, Ordering::Relaxed);
    }

    /// The presumed leader does not lead: tries the next one.
    pub fn try_another_leader(&self) {
        let (all, last) = (self.read(), self.leader.load(Ordering::Relaxed));
        let next = (1..all.len()).map(|step| (last + step) % all.len()).find(|index| !all[*index].is_retired());
        self.leader.store(next.unwrap_or(last), Ordering::Relaxed);
    }

    fn read(&self) -> RwLockReadGuard<'_, Vec<Arc<dyn Link>>> {
        // No code panics while it holds the write lock.
        self.all.read_locked()
    }

    fn silent_ms(&self) -> u64 {
        self.now_ms().saturating_sub(self.granted_ms.load(Ordering::Relaxed))
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
