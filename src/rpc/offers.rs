//! Offers: connections that a worker opens, and over which the controller then calls the worker (PROTOCOL C8).
//!
//! After the handshake, the worker sends the 16 bytes of its data directory's UUID, and serves `Worker`. The controller calls `health`
//! regularly. That keeps the entry of a NAT alive, and a worker that hears nothing knows that it must connect again.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tarpc::client::NewClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::model::WorkerId;
use crate::model::limits::START_PERMIT_MS;

use super::client::Connected;
use super::codec::transport;
use super::link::{Connection, Dial, Purpose};
use super::services::wire::WorkerClient;

const PING_EVERY: Duration = Duration::from_millis(1_500);
/// Long, because the answer may wait behind output. A newer offer of the worker counts at once anyway.
const PING_TIMEOUT: Duration = Duration::from_secs(15);
/// A worker gives up an offer without a call for this long. The rest of a permit is for the new connection.
pub const SILENCE_MAX: Duration = Duration::from_millis(START_PERMIT_MS as u64 - 1_500);

/// Makes a new connection of a worker an offer.
pub async fn begin(connection: &mut Connection, data_dir: Uuid) -> io::Result<()> {
    connection.write_all(data_dir.as_bytes()).await?;
    connection.flush().await
}

pub fn client(connection: Connection) -> Connected<WorkerClient> {
    let NewClient { client, dispatch } = WorkerClient::new(tarpc::client::Config::default(), transport(connection));
    Connected::new(client, dispatch)
}

/// The name alone is not enough: a second machine with the same name must not get the orders of the first (PROTOCOL C1).
type Key = (WorkerId, Uuid, Purpose);

/// The ways from a controller to its workers.
pub struct Offers {
    /// The newest is last. An older one may be dead, or lead to another address of this controller.
    open: watch::Sender<BTreeMap<Key, Vec<Connected<WorkerClient>>>>,
    /// Reaches the workers that make no offer.
    dial: Arc<dyn Dial>,
}

impl Offers {
    pub fn new(dial: Arc<dyn Dial>) -> Offers {
        Offers { open: watch::Sender::default(), dial }
    }

    /// Keeps an offer until it closes, or until the worker is no longer welcome.
    pub async fn keep(&self, worker: WorkerId, purpose: Purpose, mut connection: Connection, is_welcome: impl Fn() -> bool) {
        let Ok(Ok(data_dir)) = timeout(SILENCE_MAX, connection.read_u128()).await else { return };
        let (key, client) = ((worker, Uuid::from_u128(data_dir), purpose), client(connection));
        self.open.send_modify(|open| open.entry(key.clone()).or_default().push(client.clone()));
        let pings = async {
            while is_welcome() {
                let client = client.clone();
                tokio::spawn(async move { client.call(PING_TIMEOUT, |client, context| async move { client.health(context).await }).await });
                sleep(PING_EVERY).await;
            }
        };
        tokio::select! {
            () = client.hold() => {}
            () = pings => client.close(),
        }
        self.open.send_modify(|open| {
            let others: Vec<_> = open.remove(&key).into_iter().flatten().filter(|other| !other.is_closed()).collect();
            open.extend((!others.is_empty()).then_some((key, others)));
        });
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

    async fn offered(&self, worker: &WorkerId, data_dir: Uuid, purpose: Purpose) -> Connected<WorkerClient> {
        let (key, mut open) = ((worker.clone(), data_dir, purpose), self.open.subscribe());
        loop {
            let newest = open.borrow_and_update().get(&key).and_then(|all| all.iter().rfind(|client| !client.is_closed()).cloned());
            match newest {
                Some(client) => return client,
                // The sender lives as long as `self`.
                None => drop(open.changed().await),
            }
        }
    }
}
