//! `chrono-flow healthcheck`: checks the health of the local server with the same settings. For HEALTHCHECK in images, and for probes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use hyper::Method;

use crate::config::{Config, HttpConfig, SecretConfig};
use crate::node::setup::{ApiTls, api_tls, block_on};
use crate::node::worker::health;
use chrono_flow_platform::net::{Client, Dialer, Proxies, Request, within};
use chrono_flow_platform::tls::trust::{Check, Trust};

/// The timeout of the request.
const PATIENCE: Duration = Duration::from_secs(3);
/// How much of the response is read.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// Returns the health as a sentence. The error describes the problem. `is_ready` asks whether the server can do its work, not only whether
/// it is alive.
pub fn check(config: &Config, is_ready: bool) -> Result<String> {
    match config {
        Config::Standalone(config) => ask_api(&config.http, false, is_ready),
        Config::Controller(config) => ask_api(&config.http, config.cluster_secret != SecretConfig::None, is_ready),
        Config::Worker(config) => health::ask(config, is_ready, PATIENCE),
    }
}

fn ask_api(config: &HttpConfig, has_secret: bool, is_ready: bool) -> Result<String> {
    let scheme = if api_tls(config, has_secret)? == ApiTls::Plain { "http" } else { "https" };
    let place = here(&config.listen);
    let path = if is_ready { "/readyz" } else { "/healthz" };
    // The request contains no secret, and the certificate is for the names that other machines use.
    let dialer = Dialer::new(PATIENCE).with_proxies(Proxies::default()).with_tls(Trust::default().client(Check::Nothing), "");
    let ask = async {
        let mut answer = Client::new(dialer).send(Request::new(Method::GET, &format!("{scheme}://{place}{path}"))?).await?;
        Ok((answer.status, answer.beginning(ANSWER_BYTES_MAX).await))
    };
    let (status, text) = block_on(async { within(PATIENCE, ask).await.with_context(|| format!("no response from {place}{path}")) })?;
    if !status.is_success() {
        bail!("{place}{path} says {status}: {text}");
    }
    Ok(text)
}

/// The local address of a server that listens on `listen` (`host:port`).
fn here(listen: &str) -> String {
    match listen.parse::<SocketAddr>() {
        Ok(address) if address.ip() == IpAddr::V4(Ipv4Addr::UNSPECIFIED) => format!("127.0.0.1:{}", address.port()),
        Ok(address) if address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED) => format!("[::1]:{}", address.port()),
        _ => listen.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::here;

    #[test]
    fn a_wildcard_address_is_checked_on_loopback() {
        assert_eq!(here("0.0.0.0:8080"), "127.0.0.1:8080");
        assert_eq!(here("[::]:8080"), "[::1]:8080");
        assert_eq!(here("192.0.2.7:8080"), "192.0.2.7:8080");
        assert_eq!(here("controller-1:8080"), "controller-1:8080");
    }
}
