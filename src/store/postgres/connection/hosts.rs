//! Chooses the server: tries each address of each host, and begins with the one that worked last.
//!
//! When the choice moves to another server, all connections to the previous one are closed. So calls don't wait for a frozen primary, and
//! don't write to it if it wakes up beside its successor.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::net::lookup_host;
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tokio_rustls::rustls::ClientConfig;
use uuid::Uuid;

use super::config::{self, PostgresConfig};
use super::login::{Address, Connection, Login};
use super::target::{Host, Target};
use crate::{Result, StoreError};

/// Opens connections.
pub(crate) struct Connector {
    target: Target,
    trust: ClientConfig,
    chosen: Mutex<Chosen>,
}

/// The server of the last login.
#[derive(Default)]
struct Chosen {
    /// The index of its host, and its address.
    server: Option<(usize, Address)>,
    connections: Vec<AbortHandle>,
    /// The connections that have fallen back to plain text, and the reason for the newest one.
    plain: Vec<AbortHandle>,
    fallback: Option<String>,
}

impl Connector {
    /// # Errors
    ///
    /// `Refused`, with the problem of the settings.
    pub fn new(settings: &PostgresConfig) -> Result<Arc<Connector>> {
        let mut target = settings.target()?;
        if let Some(password) = config::password(settings)? {
            target.login.password(password);
        }
        if target.is_shuffled {
            shuffle(&mut target.hosts);
        }
        let trust = target.tls.load().map_err(|error| StoreError::Refused(format!("{error:#}")))?;
        Ok(Arc::new(Connector { target, trust, chosen: Mutex::default() }))
    }

    /// Hosts and database for messages, without user and password.
    pub fn place(&self) -> &str {
        &self.target.place
    }

    /// # Errors
    ///
    /// `Unavailable`, with the reason for each host.
    pub async fn open(&self) -> Result<Connection> {
        let (target, last) = (&self.target, self.chosen().server.clone());
        let mut hosts: Vec<(usize, &Host)> = target.hosts.iter().enumerate().collect();
        hosts.sort_by_key(|(index, _)| last.as_ref().is_none_or(|(host, _)| host != index));
        let (mut failed, mut reasons) = (Vec::new(), Vec::new());
        for wanted in target.wanted {
            failed.clear();
            reasons.clear();
            for &(index, host) in &hosts {
                let mut note = |why: String| reasons.push(if why.contains(&host.label) { why } else { format!("{}: {why}", host.label) });
                let mut addresses = self.addresses(host).await.map_err(&mut note).unwrap_or_default();
                addresses.sort_by_key(|address| last.as_ref().is_none_or(|(_, last)| last != address));
                for address in addresses {
                    match (Login { target, trust: &self.trust, host, address: &address }).run(*wanted).await {
                        Ok(connection) => return Ok(self.choose(index, address, &failed, connection)),
                        Err(why) => note(why),
                    }
                    failed.push(address);
                }
            }
        }
        reasons.dedup();
        Err(StoreError::Unavailable(reasons.join("; ")))
    }

    async fn addresses(&self, host: &Host) -> std::result::Result<Vec<Address>, String> {
        if host.is_socket() {
            return Ok(vec![Address::Socket(Path::new(&host.name).join(format!(".s.PGSQL.{}", host.port)))]);
        }
        if let Some(address) = host.address {
            return Ok(vec![Address::Tcp(SocketAddr::new(address, host.port))]);
        }
        let found = timeout(self.target.login_max, lookup_host((host.name.as_str(), host.port))).await;
        let found = found.unwrap_or_else(|late| Err(late.into())).map_err(|error| format!("can't resolve the name: {error}"))?;
        let mut addresses: Vec<Address> = found.map(Address::Tcp).collect();
        if self.target.is_shuffled {
            shuffle(&mut addresses);
        }
        Ok(addresses)
    }

    fn choose(&self, host: usize, address: Address, failed: &[Address], connection: Connection) -> Connection {
        let mut chosen = self.chosen();
        // A name may get another address at each lookup. That alone is no reason to close connections.
        if chosen.server.as_ref().is_some_and(|(last_host, last)| *last != address && (*last_host != host || failed.contains(last))) {
            log::warn!("moved to another server of the database: {}", self.target.hosts[host].label);
            chosen.connections.drain(..).for_each(|task| task.abort());
        }
        chosen.server = Some((host, address));
        chosen.connections.retain(|task| !task.is_finished());
        chosen.connections.push(connection.task.abort_handle());
        chosen.plain.retain(|task| !task.is_finished());
        if let Some(why) = &connection.fallback {
            if chosen.fallback.replace(why.clone()).is_none() {
                log::warn!("the connection to the database is in plain text, although its server offers TLS: {why}");
            }
            chosen.plain.push(connection.task.abort_handle());
        } else if chosen.plain.is_empty() {
            chosen.fallback = None;
        }
        connection
    }

    /// The reason why TLS has failed, as long as connections are in plain text for it.
    pub fn fallback(&self) -> Option<String> {
        self.chosen().fallback.clone()
    }

    fn chosen(&self) -> MutexGuard<'_, Chosen> {
        self.chosen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn shuffle<T>(items: &mut [T]) {
    items.sort_by_cached_key(|_| Uuid::new_v4());
}
