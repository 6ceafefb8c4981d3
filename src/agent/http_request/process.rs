//! The process that sends the request of a job.
//!
//! It reads the request from standard input. It writes the response body to standard output, and a line with status and duration for each
//! response to standard error. The exit code is 0 for an expected status, 1 for another status, and 2 if there was no whole response.

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use hyper::StatusCode;
use serde::{Deserialize, Serialize};

use chrono_flow_model::{HttpRequest, Method, RequestPart};
use chrono_flow_platform::net::{Client, Dialer, Proxies, Request, Response};
use chrono_flow_platform::os::compat::Old;

use super::redirect::Redirects;
use super::{report, secrets};

/// The hidden subcommand.
pub const SUBCOMMAND: &str = "http-request";

const CONNECT_MAX: Duration = Duration::from_secs(30);
const REDIRECTS_MAX: u32 = 10;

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
    let run = || {
        let Order { request, bytes_max } = serde_json::from_reader(io::stdin().lock()).context("can't read the request")?;
        let request = secrets::filled(&request, |name| std::env::var(name).ok());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let status = runtime.block_on(exchange(&request, bytes_max));
        // A name lookup that hangs must not keep the process.
        runtime.shutdown_background();
        anyhow::Ok((status?, request.expect_status))
    };
    let (code, line) = match run() {
        Ok((status, expected)) if expected.contains(&status.as_u16()) || (expected.is_empty() && status.is_success()) => {
            return ExitCode::SUCCESS;
        }
        Ok((status, expected)) => (1, report::of_status(status, &expected)),
        Err(error) => (2, report::of_failure(&format!("{error:#}"))),
    };
    eprintln!("{line}");
    ExitCode::from(code)
}

/// Sends the request, follows its redirects, and prints the last response.
async fn exchange(job: &HttpRequest, bytes_max: u32) -> Result<StatusCode> {
    let proxies = if Old::Proxy.is_on() { Proxies::from_environment().for_any_scheme() } else { Proxies::from_environment() };
    let dialer = Dialer::new(CONNECT_MAX).advising("name its file in `SSL_CERT_FILE`, in `env` of the job");
    let (client, started) = (Client::new(dialer.with_proxies(proxies.clone())), Instant::now());
    let mut request = request(job)?;
    let secret_headers = job.secrets.keys().filter_map(|part| if let RequestPart::Header(name) = part { Some(name.clone()) } else { None });
    let redirects = Redirects::of(request.clone(), secret_headers);
    if let Some(variable) = proxies.unused_for(&request.address.url) {
        eprintln!("note: as in curl, `{variable}` has no effect. Set `{}_proxy`", request.address.url.scheme());
    }
    for _ in 0..=REDIRECTS_MAX {
        let sent = client.send(request.clone()).await;
        let result = sent.as_ref().map_or_else(|_| "no response".to_owned(), |response| response.status.to_string());
        let relay = sent.as_ref().ok().and_then(|response| response.relayed_by.as_ref());
        let route = relay.map(|variable| format!(", through the proxy in `{variable}`")).unwrap_or_default();
        eprintln!("{} {}: {result}, after {} ms{route}", request.method, shown(&request, job), started.elapsed().as_millis());
        let mut response = sent?;
        if response.status.is_redirection() && !job.follow_redirects && !job.expect_status.contains(&response.status.as_u16()) {
            eprintln!("note: to follow redirects, set `http.follow_redirects`");
        }
        let next = if job.follow_redirects { redirects.next(&request, response.status, &response.headers)? } else { None };
        let Some((next, notes)) = next else { return copy(&mut response, bytes_max).await.map(|()| response.status) };
        notes.iter().for_each(|note| eprintln!("note: {note}"));
        request = next;
    }
    bail!("more than {REDIRECTS_MAX} redirects")
}

/// A URL without user, password and query. Everybody who can see the run reads its output. If the job's URL is a secret, the path is
/// missing too.
fn shown(request: &Request, job: &HttpRequest) -> String {
    let url = &request.address.url;
    let path = if job.secrets.contains_key(&RequestPart::Url) { "/***" } else { url.path() };
    format!("{}{path}{}", url.origin().ascii_serialization(), if url.query().is_some() { "?***" } else { "" })
}

fn request(job: &HttpRequest) -> Result<Request> {
    let method = match job.method {
        Method::Get => hyper::Method::GET,
        Method::Head => hyper::Method::HEAD,
        Method::Post => hyper::Method::POST,
        Method::Put => hyper::Method::PUT,
        Method::Patch => hyper::Method::PATCH,
        Method::Delete => hyper::Method::DELETE,
    };
    let is_json = |body: &str| serde_json::from_str::<serde::de::IgnoredAny>(body).is_ok();
    let defaults = [
        ("accept", Some("*/*".to_owned())),
        ("content-type", job.body.as_ref().map(|body| if is_json(body) { "application/json" } else { "text/plain; charset=utf-8" }.into())),
        // The run id is the idempotency key, so a server that supports it acts only once. The trace continues in the server.
        ("idempotency-key", std::env::var("CHRONO_FLOW_RUN_ID").ok()),
        ("traceparent", std::env::var("TRACEPARENT").ok()),
    ];
    let defaults = defaults.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?)));
    let mut headers = defaults.chain(job.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let request = headers.try_fold(Request::new(method, &job.url)?, |request, (name, value)| request.header(name, value))?;
    Ok(request.body(job.body.as_deref().unwrap_or_default().to_owned()))
}

/// Copies the response to standard output, up to the size that is kept.
async fn copy(response: &mut Response, bytes_max: u32) -> Result<()> {
    let mut left = bytes_max as usize;
    while let Some(chunk) =
        response.chunk().await.with_context(|| format!("the response with status {} is cut off", response.status.as_u16()))?
    {
        io::stdout().write_all(&chunk[..chunk.len().min(left)])?;
        io::stdout().flush()?;
        let Some(rest) = left.checked_sub(chunk.len()) else {
            eprintln!("the response is longer than `max_output_bytes` ({bytes_max}). The rest is missing");
            break;
        };
        left = rest;
    }
    Ok(())
}
