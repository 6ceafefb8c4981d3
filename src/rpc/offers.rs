//! Offers: connections that a worker opens, and over which the controller then calls the worker (PROTOCOL C8).
//!
//! After the handshake, the worker sends the 16 bytes of its data directory's UUID, and serves `Worker`. The controller calls `health`
//! regularly. That keeps the entry of a NAT alive, and a worker that hears nothing knows that it must connect again.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt as _;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;
use uuid::Uuid;

use chrono_flow_model::WorkerId;
use chrono_flow_model::limits::START_PERMIT_MS;
use chrono_flow_platform::os::clock::Clock;

use super::client::Connected;
use super::link::{Connection, Dial, Purpose, ToWorker};
use super::services::wire::FRAME_BYTES_MAX;
use super::stub::Direct;

/// All offers are checked at once, at this interval.
const TEND_EVERY: Duration = Duration::from_secs(1);
/// An offer gets a call at this check after its last use: if it is watched, and otherwise.
const PING_AT: u32 = 2;
const SPARE_PING_AT: u32 = 20;
/// Long, because the answer may wait behind output. A newer offer of the worker counts at once anyway.
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// A worker gives up a watched offer after this long without a call. The rest of a permit is for the new connection.
pub const SILENCE_MAX: Duration = Duration::from_millis(START_PERMIT_MS as u64 - 1_500);
/// The same for its other offers.
pub const SPARE_SILENCE_MAX: Duration = Duration::from_secs(45);

/// Whether the leader calls over such an offer often. In a large fleet, only orders are worth that: output can follow later.
pub fn is_watched(purpose: Purpose, is_large_fleet: bool) -> bool {
    purpose == Purpose::Orders || !is_large_fleet
}

/// Makes a new connection of a worker an offer.
pub async fn begin(connection: &mut Connection, data_dir: Uuid) -> io::Result<()> {
    connection.write_all(data_dir.as_bytes()).await?;
    connection.flush().await
}

pub fn client(connection: Connection) -> Connected<ToWorker> {
    let (stub, driver) = Direct::new(connection, FRAME_BYTES_MAX);
    Connected::new(stub.into(), driver.map(|error| log::debug!("a connection to a worker has ended: {error}")))
}

/// The name alone is not enough: a second machine with the same name must not get the orders of the first (PROTOCOL C1).
type Key = (WorkerId, Uuid, Purpose);

struct Offer {
    client: Connected<ToWorker>,
    /// Identifies an invited worker.
    key: Option<Box<str>>,
    /// The number of checks since its last use.
    idle: AtomicU32,
}

impl Offer {
    fn used(&self) -> Connected<ToWorker> {
        self.idle.store(0, Ordering::Relaxed);
        self.client.clone()
    }
}

/// The state of a controller, as far as its offers depend on it.
pub struct Standing {
    pub leads: bool,
    pub is_large_fleet: bool,
    /// Without invited workers, all are welcome.
    pub has_invited: bool,
}

/// The ways from a controller to its workers.
pub struct Offers {
    /// The newest is last. An older one may be dead, or lead to another address of this controller.
    open: watch::Sender<HashMap<Key, Vec<Offer>>>,
    /// Reaches the workers that make no offer.
    dial: Arc<dyn Dial>,
}

impl Offers {
    pub fn new(dial: Arc<dyn Dial>) -> Offers {
        Offers { open: watch::Sender::default(), dial }
    }

    /// Keeps an offer until it closes.
    pub async fn keep(&self, worker: WorkerId, key: Option<Box<str>>, purpose: Purpose, mut connection: Connection) {
        let Ok(Ok(data_dir)) = timeout(SILENCE_MAX, connection.read_u128()).await else { return };
        let (place, client) = ((worker, Uuid::from_u128(data_dir), purpose), client(connection));
        // Workers that connect together get their rare calls at different times.
        let offer = Offer { client: client.clone(), key, idle: (data_dir as u32 % SPARE_PING_AT).into() };
        self.open.send_modify(|open| open.entry(place.clone()).or_insert_with(|| Vec::with_capacity(1)).push(offer));
        client.hold().await;
        self.open.send_modify(|open| {
            let others: Vec<_> = open.remove(&place).into_iter().flatten().filter(|other| !other.client.is_closed()).collect();
            open.extend((!others.is_empty()).then_some((place, others)));
        });
    }

    /// Calls over idle offers, and closes those of workers that are no longer welcome. Never returns.
    pub async fn tend(&self, state: impl Fn() -> Standing, is_welcome: impl Fn(&WorkerId, Option<&str>) -> bool) {
        loop {
            Clock::default().rest(TEND_EVERY).await;
            let (Standing { leads, is_large_fleet, has_invited }, open) = (state(), self.open.borrow());
            for ((worker, _, purpose), offer) in open.iter().flat_map(|(place, all)| all.iter().map(move |offer| (place, offer))) {
                let ping_at = if leads && is_watched(*purpose, is_large_fleet) { PING_AT } else { SPARE_PING_AT };
                if (has_invited || offer.key.is_some()) && !is_welcome(worker, offer.key.as_deref()) {
                    offer.client.close();
                } else if offer.idle.fetch_add(1, Ordering::Relaxed) + 1 >= ping_at {
                    let client = offer.used();
                    tokio::spawn(
                        async move { client.call(PING_TIMEOUT, |client, context| async move { client.health(context).await }).await },
                    );
                }
            }
        }
    }
}

#[async_trait]
impl Dial for Offers {
    async fn dial(&self, address: &str) -> io::Result<Connection> {
        self.dial.dial(address).await
    }

    async fn dial_worker(&self, address: &str, worker: &WorkerId) -> io::Result<Connection> {
        if address.is_empty() {
            return Err(io::Error::new(io::ErrorKind::NotConnected, "it has no connection to this controller"));
        }
        self.dial.dial_worker(address, worker).await
    }

    async fn offered(&self, worker: &WorkerId, data_dir: Uuid, purpose: Purpose) -> Connected<ToWorker> {
        let (key, mut open) = ((worker.clone(), data_dir, purpose), self.open.subscribe());
        loop {
            let newest =
                open.borrow_and_update().get(&key).and_then(|all| all.iter().rfind(|offer| !offer.client.is_closed()).map(Offer::used));
            match newest {
                Some(client) => return client,
                // The sender lives as long as `self`.
                None => drop(open.changed().await),
            }
        }
    }
}
