//! The request of one run, from its first byte to the end of the last response. It uses nothing of its process, so many can share one.
//!
//! - `message` builds the request, `redirect` the following ones, and `clients` has their connections.
//!
//! The response body goes to standard output. Standard error gets a line for each response, and at last the error of the run.
//!
//! Invariants:
//! - No request is sent twice. Only the ledger retries.
//! - Each response is read to its end, because servers such as PHP stop their work when the client leaves.

mod clients;
mod message;
mod redirect;

use std::io;
use std::time::Instant;

use anyhow::{Context, Result, bail};

use chrono_flow_model::jobs::request::signature::SIGNATURE;
use chrono_flow_model::runs::response::UnexpectedStatus;
use chrono_flow_model::{HttpRequest, RequestPart, Stream};
use chrono_flow_platform::net::{Request, Response, retry_after};
use chrono_flow_platform::os::clock;

use super::report::of_failure;
use super::secrets::Variables;
pub use clients::Clients;
use clients::Route;
use redirect::Redirects;

const REDIRECTS_MAX: u32 = 10;
/// A sink gets the body in pieces of at most this size. After so many bytes, other requests get their turn.
const PIECE_BYTES_MAX: usize = 16 * 1024;

/// Takes the output of a run. While it waits, the response is not read.
pub trait Sink {
    fn write(&mut self, stream: Stream, bytes: &[u8]) -> impl Future<Output = io::Result<()>>;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    Expected = 0,
    /// A whole response with another status.
    Unexpected = 1,
    /// No whole response.
    NoResponse = 2,
}

impl End {
    pub fn exit_code(self) -> u8 {
        self as u8
    }
}

/// Runs a request. `env` has the variables of its run. Dropping it hangs up.
pub async fn exchange(clients: &Clients, job: &HttpRequest, env: &[(String, String)], sink: &mut impl Sink) -> End {
    let (end, error) = match follow(clients, job, Variables(env), sink).await {
        Ok((response, _)) if job.expects(response.status.as_u16()) => return End::Expected,
        Ok((response, became_get)) => (End::Unexpected, error_of(&response, became_get, job)),
        Err(error) => (End::NoResponse, of_failure(&format!("{error:#}"))),
    };
    // If the sink is gone, the end is all that can be told.
    let _ = say(sink, error).await;
    end
}

/// Sends the request, follows its redirects, and copies the body of the last response. Also returns whether it became a GET.
async fn follow(clients: &Clients, job: &HttpRequest, variables: Variables<'_>, sink: &mut impl Sink) -> Result<(Response, bool)> {
    let started = Instant::now();
    let mut request = message::build(job, variables, clock::wall_now()).context("nothing was sent")?;
    request.spelling = clients.spelling(job).await;
    let route = Route::of(job, variables);
    let client = clients.client(&route);
    if let Some(variable) = route.proxies.unused_for(&request.address.url) {
        say(sink, format!("note: as in curl, `{variable}` has no effect. Set `{}_proxy`", request.address.url.scheme())).await?;
    }
    // A signature does not cover the URL, so another server could use it at the first one.
    let redirects = job
        .follow_redirects
        .then(|| Redirects::of(request.clone(), job.secret_headers().cloned().chain(job.sign.as_ref().map(|_| SIGNATURE.to_owned()))));
    let first_method = request.method.clone();
    for _ in 0..=REDIRECTS_MAX {
        let sent = client.send(request.clone()).await;
        say(sink, summary(job, &request, sent.as_ref().ok(), started)).await?;
        let mut response = sent?;
        if response.status.is_redirection() && !job.follow_redirects && !job.expects(response.status.as_u16()) {
            say(sink, "note: to follow redirects, set `http.follow_redirects`".into()).await?;
        }
        let next = redirects.as_ref().map_or(Ok(None), |redirects| redirects.next(&request, response.status, &response.headers))?;
        let Some((next, notes)) = next else { return copy(&mut response, sink).await.map(|()| (response, request.method != first_method)) };
        // As in curl, a redirect also counts if its body breaks off.
        while let Ok(Some(_)) = response.chunk().await {
            tokio::task::yield_now().await;
        }
        for note in notes {
            say(sink, format!("note: {note}")).await?;
        }
        request = next;
    }
    bail!("more than {REDIRECTS_MAX} redirects")
}

/// The line for one response. Everybody who can see the run reads it, so the URL has no login and no query, and a secret one no path.
fn summary(job: &HttpRequest, request: &Request, response: Option<&Response>, started: Instant) -> String {
    let url = &request.address.url;
    let origin = url.origin().ascii_serialization();
    let path = if job.secrets.contains_key(&RequestPart::Url) { "/***" } else { url.path() };
    let query = if url.query().is_some() { "?***" } else { "" };
    let result = response.map_or_else(|| "no response".to_owned(), |response| response.status.to_string());
    let relay = response.and_then(|response| response.relayed_by.as_ref());
    let relay = relay.map(|variable| format!(", through the proxy in `{variable}`")).unwrap_or_default();
    format!("{} {origin}{path}{query}: {result}, after {} ms{relay}", request.method, started.elapsed().as_millis())
}

async fn copy(response: &mut Response, sink: &mut impl Sink) -> Result<()> {
    let status = response.status.as_u16();
    let mut bytes_in_turn = 0;
    while let Some(chunk) = response.chunk().await.with_context(|| format!("the response with status {status} is cut off"))? {
        for piece in chunk.chunks(PIECE_BYTES_MAX) {
            sink.write(Stream::Stdout, piece).await?;
            bytes_in_turn += piece.len();
            if bytes_in_turn >= PIECE_BYTES_MAX {
                bytes_in_turn = 0;
                tokio::task::yield_now().await;
            }
        }
    }
    Ok(())
}

fn error_of(response: &Response, became_get: bool, job: &HttpRequest) -> String {
    let pause = retry_after(&response.headers, clock::wall_now()).filter(|_| job.obey_retry_after);
    let retry_after_s = pause.map(|pause| u32::try_from(pause.as_millis().div_ceil(1_000)).unwrap_or(u32::MAX));
    let name = response.status.canonical_reason().unwrap_or_default();
    UnexpectedStatus { status: response.status.as_u16(), retry_after_s, became_get }.error(name, &job.expect_status)
}

async fn say(sink: &mut impl Sink, line: String) -> io::Result<()> {
    sink.write(Stream::Stderr, (line + "\n").as_bytes()).await
}
