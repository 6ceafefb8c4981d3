//! Opens connections. Resolves the name again for each one, because the address may have changed.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::auth::credentials::{Credentials, Reached};
use crate::auth::handshake::{Hello, Name, Service};
use crate::link::{Connection, Dial};
use chrono_flow_model::{ClusterId, WorkerId};
use chrono_flow_platform::net::{Dialer, Proxies};

use super::complaints::Complaints;
use super::socket;

/// The timeout for resolving a name, and for connecting to one address.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for both together, through a proxy.
const PROXY_TIMEOUT: Duration = Duration::from_secs(6);
/// How many addresses of a name are tried.
const ADDRESSES_MAX: usize = 8;

/// Opens connections for a member of the cluster. Clones share the list of logged warnings.
#[derive(Clone)]
pub struct TcpDial {
    credentials: Arc<Credentials>,
    cluster: watch::Receiver<Option<ClusterId>>,
    complaints: Arc<Complaints>,
    proxy: Option<Dialer>,
}

impl TcpDial {
    /// `cluster` is read for each connection, because it is not known before the founding.
    pub fn new(credentials: Arc<Credentials>, cluster: watch::Receiver<Option<ClusterId>>) -> TcpDial {
        TcpDial { credentials, cluster, complaints: Arc::default(), proxy: None }
    }

    /// Connects through a proxy, if there is one. It resolves the names.
    #[doc(hidden)]
    pub fn through(self, proxy: Option<Proxies>) -> TcpDial {
        TcpDial { proxy: proxy.map(|proxy| Dialer::new(PROXY_TIMEOUT).with_proxies(proxy)), ..self }
    }

    async fn reach(&self, address: &str, service: Service) -> io::Result<Reached> {
        match &self.proxy {
            Some(proxy) => {
                let stream = proxy.tunnel(address).await.map_err(|failure| io::Error::other(failure.to_string()))?;
                Ok(Reached { stream: Box::new(stream), is_loopback: false })
            }
            None => {
                let stream = reach(address, service).await?;
                Ok(Reached { is_loopback: stream.peer_addr()?.ip().is_loopback(), stream: Box::new(stream) })
            }
        }
    }

    /// Connects to `address` (`host:port`) for `service`. If the other side refuses, the error contains a `HandshakeError`, and the log has
    /// it.
    pub async fn connect(&self, address: &str, service: Service) -> io::Result<Connection> {
        self.connect_to(address, service, None).await
    }

    /// Like `connect`, but accepts only the node `whom`.
    async fn connect_to(&self, address: &str, service: Service, whom: Option<&Name>) -> io::Result<Connection> {
        let hello = Hello { cluster: *self.cluster.borrow(), from: self.credentials.name.clone(), service };
        match self.credentials.dial(address, || self.reach(address, service), &hello, whom).await {
            Ok(connection) => Ok(connection),
            Err(error) => {
                if error.is_lasting() {
                    self.complaints.warn(&format!("can't talk to {address}"), &error.to_string());
                }
                Err(error.into())
            }
        }
    }

    /// A dialler for one service.
    pub fn to(&self, service: Service) -> Arc<dyn Dial> {
        Arc::new(ToService { dial: self.clone(), service })
    }
}

struct ToService {
    dial: TcpDial,
    service: Service,
}

#[async_trait]
impl Dial for ToService {
    async fn dial(&self, address: &str) -> io::Result<Connection> {
        self.dial.connect(address, self.service).await
    }

    async fn dial_worker(&self, address: &str, worker: &WorkerId) -> io::Result<Connection> {
        self.dial.connect_to(address, self.service, Some(&Name::Worker(worker.clone()))).await
    }
}

async fn reach(address: &str, service: Service) -> io::Result<TcpStream> {
    let timed_out = |what: &str| io::Error::new(io::ErrorKind::TimedOut, format!("{what} has timed out"));
    let resolved = timeout(RESOLVE_TIMEOUT, lookup_host(address)).await.unwrap_or_else(|_| Err(timed_out("resolving the name")))?;
    let addresses: Vec<SocketAddr> = resolved.take(ADDRESSES_MAX).collect();
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, format!("{address} has no address"));
    for address in addresses {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await.unwrap_or_else(|_| Err(timed_out("connecting"))) {
            Ok(stream) => {
                return socket::tune(&stream, matches!(service, Service::Controller | Service::Orders | Service::Output)).map(|()| stream);
            }
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}
