//! Connects to one of the addresses of a host.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::sleep;
use url::Host;

use super::blocking::SharedCalls;
use super::failure::{Cause, Failure};
use super::reach::Allowed;

/// How long an address may be silent before the next one is tried beside it (RFC 8305, section 5).
const HEAD_START: Duration = Duration::from_millis(250);
/// The time between probes of a silent connection, as in curl. Without them, a NAT gateway forgets a request that takes minutes.
const KEEPALIVE: Duration = Duration::from_secs(60);

static LOOKUPS: SharedCalls<(String, u16), Vec<SocketAddr>> = SharedCalls::new(|place| {
    place.to_socket_addrs().map(Vec::from_iter).map_err(|error| Cause::Unreachable.with(format!("can't resolve {}: {error}", place.0)))
});

pub trait Io: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Io for T {}

/// A connection, with or without TLS.
pub type Stream = Box<dyn Io>;

pub(super) async fn resolve(host: &Host, port: u16) -> Result<Vec<SocketAddr>, Failure> {
    Ok(match host {
        Host::Ipv4(ip) => vec![SocketAddr::from((*ip, port))],
        Host::Ipv6(ip) => vec![SocketAddr::from((*ip, port))],
        // The `url` crate finds IPv4 addresses only in URLs of the web. The resolver reads the others.
        Host::Domain(name) => LOOKUPS.call((name.clone(), port)).await?,
    })
}

/// At least one address.
pub(super) async fn allowed_addresses(host: &Host, port: u16, allowed: Allowed) -> Result<Vec<SocketAddr>, Failure> {
    let (name, mut refusal) = (host.to_string(), None);
    let mut addresses = resolve(host, port).await?;
    addresses.retain(|address| allowed.refusal(&name, address.ip()).map(|why| refusal.get_or_insert(why)).is_none());
    if addresses.is_empty() {
        return Err(Cause::Unreachable.with(refusal.unwrap_or_else(|| format!("{name} has no address"))));
    }
    Ok(addresses)
}

/// Connects to the allowed address of a host that answers first. It uses no proxy, and has no timeout of its own.
pub async fn connect_tcp(host: &Host, port: u16, allowed: Allowed) -> Result<TcpStream, Failure> {
    let stream = race(alternate(allowed_addresses(host, port, allowed).await?), TcpStream::connect).await;
    let stream = stream.map_err(|error| Failure::unreachable(format_args!("{host}:{port}"), error))?;
    // The connection also works without these.
    let _ = stream.set_nodelay(true);
    let _ = sockopt::set_tcp_keepidle(&stream, KEEPALIVE);
    let _ = sockopt::set_tcp_keepintvl(&stream, KEEPALIVE);
    let _ = sockopt::set_socket_keepalive(&stream, true);
    Ok(stream)
}

/// Alternates IPv6 and IPv4, so that a broken family costs one head start. The resolver's first address stays first.
fn alternate(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let mut seen = [0, 0];
    let mut ranked = Vec::new();
    for address in addresses {
        seen[usize::from(address.is_ipv4())] += 1;
        ranked.push((seen[usize::from(address.is_ipv4())], address));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, address)| address).collect()
}

/// Starts an attempt whenever one fails or its head start is over. Returns the first success, or the last error.
async fn race<T, F: Future<Output = io::Result<T>>>(addresses: Vec<SocketAddr>, attempt: impl Fn(SocketAddr) -> F) -> io::Result<T> {
    let (mut waiting, mut running) = (addresses.into_iter(), FuturesUnordered::new());
    loop {
        running.extend(waiting.next().map(&attempt));
        tokio::select! {
            result = running.next() => match result.unwrap_or_else(|| Err(io::ErrorKind::AddrNotAvailable.into())) {
                Err(_) if waiting.len() + running.len() > 0 => {}
                result => return result,
            },
            () = sleep(HEAD_START), if waiting.len() > 0 => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_connection_is_probed_after_a_minute() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = connect_tcp(&Host::Ipv4([127, 0, 0, 1].into()), listener.local_addr().unwrap().port(), Allowed::Any).await.unwrap();
        assert_eq!((sockopt::socket_keepalive(&stream), sockopt::tcp_keepidle(&stream)), (Ok(true), Ok(Duration::from_secs(60))));
    }

    #[tokio::test(start_paused = true)]
    async fn silent_addresses_of_one_family_cost_one_head_start() {
        let addresses = ["[2001:db8::1]:1", "[2001:db8::2]:1", "[2001:db8::3]:1", "192.0.2.1:1"].map(|text| text.parse().unwrap());
        let attempt = |address: SocketAddr| async move { if address.is_ipv4() { Ok(address) } else { std::future::pending().await } };
        let began = tokio::time::Instant::now();
        assert_eq!(race(alternate(addresses.into()), attempt).await.unwrap(), addresses[3]);
        assert_eq!(began.elapsed(), HEAD_START);
    }
}
