//! Sends the HTTP request of a job. It runs as a separate process: the same executable with a hidden subcommand. So timeouts, output,
//! cancellation and limits work as for any command.
//!
//! The process reads the request from standard input. It writes the response body to standard output, and a line with status and duration
//! to standard error. The exit code is 0 for an expected status, 1 for another status, and 2 if there was no response.

use std::io::{self, Read, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use serde::{Deserialize, Serialize};
use ureq::http::{Request, Response, header};
use ureq::tls::{RootCerts, TlsConfig};
use ureq::{Agent, Body};

use crate::model::{HttpRequest, Method};
use crate::tls::trusted_by_clients;

/// The hidden subcommand.
pub const SUBCOMMAND: &str = "http-request";

const CONNECT_MAX: Duration = Duration::from_secs(30);
const REDIRECTS_MAX: u32 = 10;
const CHUNK_BYTES: usize = 64 * 1024;

#[derive(Serialize, Deserialize)]
struct Order {
    request: HttpRequest,
    /// Maximum size of the response to read.
    bytes_max: u32,
}

/// Encodes a request for the standard input of the process.
pub fn encode(request: &HttpRequest, bytes_max: u32) -> Vec<u8> {
    serde_json::to_vec(&Order { request: request.clone(), bytes_max }).expect("a request is plain data")
}

/// The main function of the process.
pub fn run_process() -> ExitCode {
    let order: Order = match serde_json::from_reader(io::stdin().lock()) {
        Ok(order) => order,
        Err(error) => {
            eprintln!("can't read the request: {error}");
            return ExitCode::from(2);
        }
    };
    let (request, started) = (&order.request, Instant::now());
    let what = format!("{} {}", name(request.method), shown(&request.url));
    let answer = match send(request) {
        Ok(answer) => answer,
        Err(error) => {
            eprintln!("{what}: {}, after {} ms", explained(&error), started.elapsed().as_millis());
            return ExitCode::from(2);
        }
    };
    let status = answer.status();
    eprintln!("{what}: {status}, after {} ms", started.elapsed().as_millis());
    let is_expected = match request.expect_status.as_slice() {
        [] => status.is_success(),
        expected => expected.contains(&status.as_u16()),
    };
    if let Err(error) = copy(answer.into_body(), order.bytes_max) {
        eprintln!("the connection was lost while reading the response: {error}, after {} ms", started.elapsed().as_millis());
        return ExitCode::from(2);
    }
    if !is_expected {
        let expected: Vec<String> = request.expect_status.iter().map(u16::to_string).collect();
        let expected = if expected.is_empty() { "200 to 299".to_owned() } else { expected.join(", ") };
        eprintln!("expected status: {expected}");
    }
    ExitCode::from(u8::from(!is_expected))
}

/// A URL without user, password and query. Everybody who can see the run reads its output.
fn shown(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let public = rest.split(['?', '#']).next().unwrap_or_default();
    let (authority, path) = public.split_at(public.find('/').unwrap_or(public.len()));
    let query = if rest[public.len()..].starts_with('?') { "?***" } else { "" };
    format!("{scheme}://{}{path}{query}", authority.rsplit('@').next().unwrap_or_default())
}

/// The text of an error. Some errors of the library quote a whole URL, or the target of a redirect, which often repeats the query.
fn explained(error: &anyhow::Error) -> String {
    match error.downcast_ref() {
        Some(ureq::Error::BadUri(_)) => "the URL, or that of a redirect or a proxy, is not valid".to_owned(),
        Some(ureq::Error::Protocol(why)) if why.to_string().contains("location") => "the redirect has no valid `Location`".to_owned(),
        _ => error.to_string(),
    }
}

/// The authorities to trust. The error names the job's variable, because not every reader may see its value.
fn trusted() -> anyhow::Result<RootCerts> {
    trusted_by_clients(None).map_err(|error| match std::env::var_os("SSL_CERT_FILE").filter(|file| !file.is_empty()) {
        None => error,
        Some(_) => match error.downcast_ref::<io::Error>() {
            Some(why) => anyhow!("can't read the CA file in `SSL_CERT_FILE`: {why}"),
            None => anyhow!("the CA file in `SSL_CERT_FILE` has no usable certificate"),
        },
    })
}

fn name(method: Method) -> &'static str {
    match method {
        Method::Get => "GET",
        Method::Head => "HEAD",
        Method::Post => "POST",
        Method::Put => "PUT",
        Method::Patch => "PATCH",
        Method::Delete => "DELETE",
    }
}

fn send(order: &HttpRequest) -> anyhow::Result<Response<Body>> {
    let agent: Agent = Agent::config_builder()
        .http_status_as_error(false)
        // Uses a new connection for a redirect, because the server may close the first one without notice.
        .max_idle_connections(0)
        .max_redirects(if order.follow_redirects { REDIRECTS_MAX } else { 0 })
        .max_redirects_will_error(order.follow_redirects)
        .timeout_connect(Some(CONNECT_MAX))
        .timeout_resolve(Some(CONNECT_MAX))
        .user_agent(concat!("chrono-flow/", env!("CARGO_PKG_VERSION")))
        .tls_config(TlsConfig::builder().root_certs(trusted()?).build())
        .build()
        .into();
    let mut request = Request::builder().method(name(order.method)).uri(&*order.url);
    for (name, value) in &order.headers {
        request = request.header(name, value);
    }
    let has = |wanted: &str| order.headers.keys().any(|name| name.eq_ignore_ascii_case(wanted));
    // The run id is the idempotency key, so a server that supports it acts only once. The trace continues in the server.
    for (header, variable) in [("idempotency-key", "CHRONO_FLOW_RUN_ID"), ("traceparent", "TRACEPARENT")] {
        if let Some(value) = std::env::var(variable).ok().filter(|_| !has(header)) {
            request = request.header(header, value);
        }
    }
    let Some(body) = &order.body else { return Ok(agent.run(request.body(())?)?) };
    if !has("content-type") {
        let is_json = serde_json::from_str::<serde::de::IgnoredAny>(body).is_ok();
        request = request.header(header::CONTENT_TYPE, if is_json { "application/json" } else { "text/plain; charset=utf-8" });
    }
    Ok(agent.run(request.body(body.to_string())?)?)
}

/// Copies the response to standard output, up to the size that is kept.
fn copy(body: Body, bytes_max: u32) -> io::Result<()> {
    let (mut reader, mut output) = (body.into_with_config().limit(u64::MAX).reader(), io::stdout().lock());
    let (mut chunk, mut left) = (vec![0; CHUNK_BYTES], bytes_max as usize);
    loop {
        let count = match reader.read(&mut chunk) {
            Ok(0) => return output.flush(),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        output.write_all(&chunk[..count.min(left)])?;
        if count > left {
            output.flush()?;
            eprintln!("the response is longer than `max_output_bytes` ({bytes_max}). The rest is missing");
            return Ok(());
        }
        left -= count;
    }
}
