//! Asks a proxy for a connection to a server: by CONNECT (RFC 9110, section 9.3.6), or by SOCKS 5 (RFC 1928 and RFC 1929).

use std::io;
use std::net::IpAddr;

use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_util::task::AbortOnDropHandle;
use url::Host;

use super::address::{basic, credentials};
use super::failure::{Cause, Failure};
use super::proxy::{Protocol, Proxy};
use super::tcp::{Stream, resolve};

pub(super) async fn open(stream: Stream, proxy: &Proxy, host: &Host, port: u16) -> Result<Stream, Failure> {
    let opened = match proxy.protocol {
        Protocol::Http | Protocol::Https => connect(stream, proxy, &format!("{host}:{port}")).await,
        Protocol::SocksByName => socks(stream, proxy, host, port).await,
        Protocol::Socks => match resolve(host, port).await?.iter().map(|address| address.ip()).min_by_key(IpAddr::is_ipv6) {
            Some(IpAddr::V4(ip)) => socks(stream, proxy, &Host::Ipv4(ip), port).await,
            Some(IpAddr::V6(ip)) => socks(stream, proxy, &Host::Ipv6(ip), port).await,
            None => Err(io::Error::other("the name has no address")),
        },
    };
    opened.map_err(|why| Cause::Unreachable.with(blame(proxy, host, &format!("does not connect to {host}:{port}: {why}"))))
}

/// A sentence about a proxy, with the way around it.
pub(super) fn blame(proxy: &Proxy, host: &Host, what: &str) -> String {
    let way_around = if proxy.is_by_flag { String::new() } else { format!(". If {host} needs no proxy, add it to `no_proxy`") };
    format!("the proxy in `{}` {what}{way_around}", proxy.variable)
}

async fn connect(stream: Stream, proxy: &Proxy, server: &str) -> io::Result<Stream> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection.with_upgrades()));
    let mut request = Request::connect(server).header(HOST, server).body(String::new()).map_err(io::Error::other)?;
    request.headers_mut().extend(basic(&proxy.url).map(|login| (PROXY_AUTHORIZATION, login)));
    let response = sender.send_request(request).await.map_err(io::Error::other)?;
    if !response.status().is_success() {
        return Err(io::Error::other(format!("it responded with {}", response.status())));
    }
    let tunnel = hyper::upgrade::on(response).await.map_err(io::Error::other)?;
    let parts = tunnel.downcast::<TokioIo<Stream>>().map_err(|_| io::Error::other("the tunnel has an unknown type"))?;
    // A mail server speaks first, so its greeting can arrive with the proxy's response.
    let (reader, writer) = tokio::io::split(parts.io.into_inner());
    Ok(Box::new(tokio::io::join(io::Cursor::new(parts.read_buf).chain(reader), writer)))
}

async fn socks(mut stream: Stream, proxy: &Proxy, host: &Host, port: u16) -> io::Result<Stream> {
    let counted = |bytes: &[u8]| u8::try_from(bytes.len()).map(|length| [&[length], bytes].concat()).map_err(io::Error::other);
    let login = credentials(&proxy.url);
    stream.write_all(if login.is_some() { &[5, 2, 0, 2] } else { &[5, 1, 0] }).await?;
    match (stream.read_u16().await?.to_be_bytes(), login) {
        ([5, 0], _) => {}
        ([5, 2], Some((user, password))) => {
            stream.write_all(&[vec![1], counted(&user)?, counted(&password)?].concat()).await?;
            if stream.read_u16().await?.to_be_bytes()[1] != 0 {
                return Err(io::Error::other("it refuses the user and password"));
            }
        }
        _ => return Err(io::Error::other("it needs a user and password, or does not speak SOCKS 5")),
    }
    let address = match host {
        Host::Ipv4(ip) => [&[1], &ip.octets()[..]].concat(),
        Host::Ipv6(ip) => [&[4], &ip.octets()[..]].concat(),
        Host::Domain(name) => [vec![3], counted(name.as_bytes())?].concat(),
    };
    stream.write_all(&[&[5, 1, 0], &address[..], &port.to_be_bytes()].concat()).await?;
    let address_bytes = match stream.read_u32().await?.to_be_bytes() {
        [_, 0, _, 1] => 4,
        [_, 0, _, 4] => 16,
        [_, 0, _, _] => usize::from(stream.read_u8().await?),
        [_, 2, ..] => return Err(io::Error::other("its rules forbid it")),
        [_, code, ..] => return Err(io::Error::other(format!("it responded with the SOCKS error {code}"))),
    };
    stream.read_exact(&mut vec![0; address_bytes + 2]).await?;
    Ok(stream)
}
