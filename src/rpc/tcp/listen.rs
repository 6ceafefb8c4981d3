//! Accepts connections at the RPC address: checks the callers, within limits, and passes the connections on.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::auth::callers::Call;
use crate::auth::credentials::{Accepted, Caller, Credentials};
use crate::auth::handshake::{HandshakeError, Service};
use crate::link::Connection;
use chrono_flow_model::ClusterId;

use super::complaints::Complaints;
use super::socket;
use super::unauthenticated::UnknownCallers;

/// Maximum number of connections. Each peer and each worker needs three.
const CONNECTIONS_MAX: usize = 3 * 16_384;
/// Maximum number of connections of one caller, so that one worker can't use all of them.
const CONNECTIONS_OF_ONE_MAX: usize = 64;
/// Maximum number of callers that are not identified yet. If there are more, one of them is disconnected (`unauthenticated`).
const HANDSHAKES_MAX: usize = 256;
/// How long a worker may take to show its invitation and get a certificate. Until then it counts as unknown.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause if no connection can be accepted, for example because the process has no free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// An address that accepts connections.
pub struct Listener {
    listener: TcpListener,
    credentials: Arc<Credentials>,
}

impl Listener {
    /// Listens on `address` (`host:port`). Port 0 chooses a free port. Without a secret, only loopback is allowed, because everybody who
    /// reaches this address can execute commands.
    pub async fn bind(address: &str, credentials: Arc<Credentials>) -> io::Result<Listener> {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("can't listen for RPC on {address}: {error}"));
        let addresses: Vec<SocketAddr> = lookup_host(address).await.map_err(named)?.collect();
        if !credentials.are_any() && !addresses.iter().all(|address| address.ip().is_loopback()) {
            let what = "other addresses than loopback need --cluster-secret-file, or --invitation-file on a worker";
            return Err(named(io::Error::new(io::ErrorKind::PermissionDenied, what)));
        }
        let listener = TcpListener::bind(addresses.as_slice()).await.map_err(named)?;
        Ok(Listener { listener, credentials })
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Passes connections for `services` to `handle`. When `stop` is ready, closes all connections. A connection counts for the limit until
    /// its handler ends. `cluster` is read for each connection.
    pub async fn run<H, F>(
        self,
        services: &'static [Service],
        cluster: watch::Receiver<Option<ClusterId>>,
        handle: H,
        stop: impl Future<Output = ()>,
    ) where
        H: Fn(Caller, Connection) -> F + Send + Sync + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let greeter = Arc::new(Greeter {
            credentials: self.credentials,
            services,
            cluster,
            places: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            strangers: UnknownCallers::new(HANDSHAKES_MAX),
            complaints: Complaints::default(),
            handle,
        });
        let mut connections = JoinSet::new();
        tokio::select! {
            () = accept(&self.listener, &greeter, &mut connections) => {}
            () = stop => {}
        }
        connections.shutdown().await;
    }
}

struct Greeter<H> {
    credentials: Arc<Credentials>,
    services: &'static [Service],
    cluster: watch::Receiver<Option<ClusterId>>,
    places: Arc<Semaphore>,
    strangers: UnknownCallers,
    complaints: Complaints,
    handle: H,
}

async fn accept<H, F>(listener: &TcpListener, greeter: &Arc<Greeter<H>>, connections: &mut JoinSet<()>)
where
    H: Fn(Caller, Connection) -> F + Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                greeter.rest_after(error).await;
                continue;
            }
        };
        while connections.try_join_next().is_some() {}
        let Ok(place) = greeter.places.clone().try_acquire_owned() else {
            greeter.complaints.warn("RPC", "refusing connections, because too many are open");
            continue;
        };
        let (stranger, is_crowded) = greeter.strangers.enter(peer.ip());
        if is_crowded {
            greeter.complaints.warn("RPC", "closing connections, because too many are not authenticated");
        }
        let greeter = greeter.clone();
        connections.spawn(async move {
            let getting_known = async {
                let (caller, connection, call) = greeter.greet(stream, peer).await?;
                if caller.hello.service != Service::Join {
                    return Some((caller, connection, call));
                }
                let _ = timeout(JOIN_TIMEOUT, (greeter.handle)(caller, connection)).await;
                None
            };
            // Boxed, so that the memory of the handshake does not stay with the connection.
            let known = Box::pin(stranger.unless_sent_away(getting_known)).await;
            if let Some((caller, connection, _call)) = known {
                (greeter.handle)(caller, connection).await;
            }
            drop(place);
        });
        // After a restart, all workers come at once. The handshakes must go on before newer ones displace them.
        tokio::task::yield_now().await;
    }
}

impl<H> Greeter<H> {
    async fn greet(&self, stream: TcpStream, peer: SocketAddr) -> Option<(Caller, Connection, Call)> {
        if let Err(error) = socket::tune(&stream, true) {
            log::debug!("{peer}: the socket's options can't be set: {error}");
        }
        let cluster = *self.cluster.borrow();
        match self.credentials.accept(stream, cluster, self.services).await {
            Ok(Accepted { caller, connection, has_old_secret }) => {
                let (call, count) = self.credentials.callers.enter(&caller.hello.from, has_old_secret);
                if count > CONNECTIONS_OF_ONE_MAX {
                    self.complaints.warn("RPC", &format!("refusing a connection of {}, which has too many", caller.hello.from));
                    return None;
                }
                Some((caller, connection, call))
            }
            // A port scan, or a peer that has died.
            Err(HandshakeError::Io(error)) => {
                log::debug!("{peer}: the connection broke in the handshake: {error}");
                None
            }
            Err(error) => {
                self.complaints.warn(&format!("refused an RPC connection from {}", peer.ip()), &error.to_string());
                None
            }
        }
    }

    /// If a connection was closed before it was accepted, continues immediately. Other errors may last, such as a lack of file descriptors.
    async fn rest_after(&self, error: io::Error) {
        use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
        if !matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset) {
            self.complaints.warn("RPC", &format!("can't accept connections: {error}"));
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }
}
