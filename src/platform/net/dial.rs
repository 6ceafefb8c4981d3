//! Makes connections: resolves the name, checks the addresses, uses a proxy if there is one, and starts TLS.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, ClientConfig};
use url::Host;

use crate::tls::trust::{self, Check, Trust, TrustPaths};

use super::blocking::SharedCalls;
use super::failure::{Cause, Failure};
use super::proxy::{Protocol, Proxies, Proxy};
use super::reach::Allowed;
use super::tcp::{Stream, allowed_addresses, connect_tcp, resolve};
use super::tunnel;

/// How long the check of a name may take before a proxy gets it. Behind a proxy, name servers often don't answer at all.
const CHECK_MAX: Duration = Duration::from_secs(2);
/// The age at which the certificates of a job are read again.
const TRUST_AGE_MAX: Duration = Duration::from_secs(1);

static TRUST_READS: SharedCalls<TrustPaths, Arc<ClientConfig>> = SharedCalls::new(|paths| client_config(Trust::at(paths)));

/// The TLS settings. Reading authorities takes time, so only a connection with TLS does it.
enum Tls {
    /// Those that were given, or else the system's.
    Fixed(OnceLock<Arc<ClientConfig>>),
    /// Those in these files, which may change.
    Following(TrustPaths, Mutex<Option<(Instant, Arc<ClientConfig>)>>),
}

fn client_config(trust: anyhow::Result<Trust>) -> Result<Arc<ClientConfig>, Failure> {
    Ok(Arc::new(trust.map_err(|error| Cause::Untrusted.with(format!("{error:#}")))?.client(Check::Name)))
}

/// The rules for connections. A new one trusts the system's authorities, uses the proxy variables, and allows any address.
#[derive(Clone)]
pub struct Dialer {
    pub(super) proxies: Proxies,
    allowed: Allowed,
    connect_max: Duration,
    tls: Arc<Tls>,
    /// Tells users how to trust another authority.
    trust_advice: &'static str,
}

impl Dialer {
    /// `connect_max` covers name lookup, connection, proxy and TLS together.
    pub fn new(connect_max: Duration) -> Dialer {
        let trust_advice = "add it to the system's certificates, or name its file in `SSL_CERT_FILE`";
        let tls = Arc::new(Tls::Fixed(OnceLock::new()));
        Dialer { proxies: Proxies::from_environment(), allowed: Allowed::Any, connect_max, tls, trust_advice }
    }

    pub fn allowing(self, allowed: Allowed) -> Dialer {
        Dialer { allowed, ..self }
    }

    pub fn with_proxies(self, proxies: Proxies) -> Dialer {
        Dialer { proxies, ..self }
    }

    /// Changes the end of the sentence "To trust this certificate or authority, …".
    pub fn advising(self, trust_advice: &'static str) -> Dialer {
        Dialer { trust_advice, ..self }
    }

    /// Uses other TLS settings. `trust_advice` ends the sentence "To trust this certificate or authority, …".
    pub fn with_tls(self, config: ClientConfig, trust_advice: &'static str) -> Dialer {
        Dialer { tls: Arc::new(Tls::Fixed(Arc::new(config).into())), trust_advice, ..self }
    }

    /// Uses these paths instead of the variables of this process, and notices when their files change.
    pub fn trusting(self, paths: TrustPaths) -> Dialer {
        Dialer { tls: Arc::new(Tls::Following(paths, Mutex::default())), ..self }
    }

    /// Connects to a server. `scheme` chooses the proxy. `is_secure` uses TLS from the beginning.
    pub async fn connect(&self, scheme: &str, host: &Host, port: u16, is_secure: bool) -> Result<Stream, Failure> {
        let proxy = self.proxies.choose(scheme, host)?;
        let connecting = async {
            let stream: Stream = match &proxy {
                None => Box::new(connect_tcp(host, port, self.allowed).await?),
                Some(proxy) => {
                    let host = &self.for_proxy(host).await?;
                    let stream = self.to_proxy(proxy, host).await?;
                    if self.is_relayed(proxy, scheme) { stream } else { tunnel::open(stream, proxy, host, port).await? }
                }
            };
            if is_secure { self.secure(stream, host).await } else { Ok(stream) }
        };
        let late = |_| {
            let why = format!("no response within {} s", self.connect_max.as_secs());
            Err(match &proxy {
                None => Failure::unreachable(host, why),
                Some(proxy) => Cause::Unreachable.with(format!("can't reach {host} through the proxy in `{}`: {why}", proxy.variable)),
            })
        };
        timeout(self.connect_max, connecting).await.unwrap_or_else(late)
    }

    /// Connects to `HOST:PORT` for a protocol that has TLS of its own.
    pub async fn tunnel(&self, address: &str) -> Result<Stream, Failure> {
        let parts = address.rsplit_once(':').and_then(|(host, port)| Host::parse(host).ok().zip(port.parse().ok()));
        let (host, port) = parts.ok_or_else(|| Cause::Invalid.with(format!("{address} is not HOST:PORT")))?;
        self.connect("tunnel", &host, port, false).await
    }

    /// The host that a proxy is asked for. If it resolves a name by itself, it may find another address than the one that was checked.
    async fn for_proxy(&self, host: &Host) -> Result<Host, Failure> {
        if self.allowed != Allowed::OnlyPublic {
            return Ok(host.clone());
        }
        let addresses = allowed_addresses(host, 0, self.allowed).await?;
        Ok(match addresses.iter().find(|address| address.is_ipv4()).unwrap_or(&addresses[0]).ip() {
            IpAddr::V4(ip) => Host::Ipv4(ip),
            IpAddr::V6(ip) => Host::Ipv6(ip),
        })
    }

    /// Connects to the proxy for `host`. The proxy comes from the operator, so it may have any address. A name that only the proxy can
    /// resolve is left to the proxy's own rules.
    async fn to_proxy(&self, proxy: &Proxy, host: &Host) -> Result<Stream, Failure> {
        if self.allowed != Allowed::Any
            && let Ok(Ok(addresses)) = timeout(CHECK_MAX, resolve(host, 0)).await
            && let Some(why) = addresses.iter().find_map(|address| self.allowed.refusal(&host.to_string(), address.ip()))
        {
            return Err(Cause::Unreachable.with(why));
        }
        let connecting = async {
            let stream: Stream = Box::new(connect_tcp(&proxy.host, proxy.port, Allowed::Any).await?);
            match (proxy.protocol, &*self.tls) {
                // The authority and the client certificate for the server are not for the proxy.
                (Protocol::Https, Tls::Fixed(_)) => Dialer::new(self.connect_max).secure(stream, &proxy.host).await,
                (Protocol::Https, Tls::Following(..)) => self.secure(stream, &proxy.host).await,
                _ => Ok(stream),
            }
        };
        connecting.await.map_err(|failure| failure.cause.with(tunnel::blame(proxy, host, &format!("does not work: {failure}"))))
    }

    /// Starts TLS on a connection. It has no timeout of its own.
    pub async fn secure(&self, stream: Stream, host: &Host) -> Result<Stream, Failure> {
        let name = match host {
            Host::Domain(name) => {
                ServerName::try_from(name.clone()).map_err(|_| Cause::Invalid.with(format!("{name} is not a host name")))?
            }
            Host::Ipv4(ip) => ServerName::from(IpAddr::V4(*ip)),
            Host::Ipv6(ip) => ServerName::from(IpAddr::V6(*ip)),
        };
        match TlsConnector::from(self.tls().await?).connect(name, stream).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => {
                let (cause, why) = match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
                    Some(error) => (Cause::Untrusted, trust::explain(error, self.trust_advice)),
                    None => (Cause::Unreachable, error.to_string()),
                };
                Err(cause.with(format!("the TLS handshake with {host} has failed: {why}")))
            }
        }
    }

    async fn tls(&self) -> Result<Arc<ClientConfig>, Failure> {
        match &*self.tls {
            Tls::Fixed(fixed) => match fixed.get() {
                Some(config) => Ok(config.clone()),
                None => client_config(Trust::system()).map(|config| fixed.get_or_init(|| config).clone()),
            },
            Tls::Following(paths, last) => match &mut *last.lock().await {
                Some((read_at, config)) if read_at.elapsed() < TRUST_AGE_MAX => Ok(config.clone()),
                last => TRUST_READS.call(paths.clone()).await.inspect(|config| *last = Some((Instant::now(), config.clone()))),
            },
        }
    }

    /// Whether the proxy reads each request. Proxies usually allow tunnels only to port 443, so plain HTTP uses none if it can.
    pub(super) fn is_relayed(&self, proxy: &Proxy, scheme: &str) -> bool {
        scheme == "http" && matches!(proxy.protocol, Protocol::Http | Protocol::Https) && self.allowed != Allowed::OnlyPublic
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It makes no connection.
    #[tokio::test]
    async fn for_an_owner_a_proxy_gets_only_an_address_that_was_checked() {
        let dialer = Dialer::new(CHECK_MAX).allowing(Allowed::OnlyPublic);
        let name = |text: &str| Host::Domain(text.to_owned());
        assert_eq!(dialer.for_proxy(&name("1.2.3.4")).await, Ok(Host::Ipv4([1, 2, 3, 4].into())));
        for private in ["localhost", "127.1", "::ffff:127.0.0.1"] {
            assert!(dialer.for_proxy(&name(private)).await.unwrap_err().text.contains("is not a public address"), "{private}");
        }
    }
}
