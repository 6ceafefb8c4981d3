//! Finds the handler of a request in a table, and converts its result to a response.
//!
//! warp passes on every request unchanged. With a table, a wrong path gets 404, and a wrong method gets 405 with `Allow`. A chain of warp's
//! filters can't do that exactly.

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use hyper::Method;
use hyper::StatusCode;
use hyper::body::Body;
use hyper::header::{ALLOW, HeaderMap, ORIGIN};
use log::{debug, warn};
use tokio::time::timeout;
use warp::host::Authority;
use warp::reply::Response;
use warp::{Filter, Rejection, Reply};

use crate::http::Context;
use crate::http::api::cluster::health;
use crate::http::api::runs::output;
use crate::http::auth::caller::{Caller, forbidden};
use crate::http::auth::origin;
use crate::http::auth::peer::Peer;
use crate::http::limits::budget::Share;
use crate::http::message::problem::Problem;
use crate::http::message::query::{self, Query};
use crate::http::message::reply;
use crate::http::message::request::{BodyStream, Request};
use crate::http::pages::Visit;
use crate::http::routes::api::{self, Route};
use crate::model::{JobId, limits};
use crate::telemetry::metrics;

use super::forms;
use super::revocation::until_revoked;

/// The maximum memory for creating a list: its rows and its text.
const LIST_BYTES: u32 = 2 * limits::PAGE_BYTES_MAX as u32;
/// How long a large response waits for memory.
const ANSWER_WAIT_MS_MAX: u64 = 10_000;
/// While it waits, clients that have not read their responses for this long are disconnected, one at a time at this interval.
const STALL_MS_MAX: u64 = 1_000;
const FREE_MEMORY_EVERY_MS: u64 = 50;

/// How much of a path the log shows.
const PATH_TOLD_MAX: usize = 200;

pub type Answer = Result<Response, Problem>;

/// The API as a filter of warp.
pub fn filter(context: Arc<Context>) -> impl Filter<Extract = (impl Reply + use<>,), Error = Infallible> + Clone + use<> {
    // Checks the method first, because warp's path filter panics on CONNECT, whose target is not a path.
    let method = warp::method().and_then(async |method: Method| match method {
        Method::CONNECT => Err(warp::reject::custom(NoTunnels)),
        method => Ok(method),
    });
    let query = warp::query::raw().or(warp::any().map(String::new)).unify();
    method
        .and(warp::path::full())
        .and(query)
        .and(warp::host::optional())
        .and(warp::header::headers_cloned())
        .and(warp::ext::optional())
        .and(warp::body::stream().map(|body| StreamExt::boxed(StreamExt::map(body, whole_chunk))))
        .map(|method, path: warp::path::FullPath, query, authority, headers, peer, body| Incoming {
            method,
            path: path.as_str().to_owned(),
            query,
            authority,
            headers,
            peer,
            body,
        })
        .then(move |incoming| answer(context.clone(), incoming))
        .recover(refuse)
}

fn whole_chunk(chunk: Result<impl Buf, warp::Error>) -> Result<Bytes, warp::Error> {
    chunk.map(|mut chunk| chunk.copy_to_bytes(chunk.remaining()))
}

#[derive(Debug)]
struct NoTunnels;
impl warp::reject::Reject for NoTunnels {}

/// Handles requests that warp refuses: CONNECT, and an invalid or contradictory `Host`.
async fn refuse(rejection: Rejection) -> Result<Response, Infallible> {
    let problem = match rejection.find::<NoTunnels>() {
        Some(NoTunnels) => Problem::method_not_allowed("CONNECT", "GET, HEAD, OPTIONS, POST, PUT, PATCH, DELETE"),
        None => Problem::malformed("the `Host` header is not valid, or differs from the URL of the request"),
    };
    Ok(problem.into_response())
}

/// The parts of a request from warp.
struct Incoming {
    method: Method,
    path: String,
    query: String,
    authority: Option<Authority>,
    headers: HeaderMap,
    peer: Option<Peer>,
    body: BodyStream,
}

async fn answer(context: Arc<Context>, incoming: Incoming) -> Response {
    let started = Instant::now();
    let (method, path) = (incoming.method.clone(), incoming.path.clone());
    let (shared, peer) = (context.clone(), incoming.peer);
    let found = OnceLock::new();
    // A panic can't leave handlers with inconsistent state, because their state is in the database and in the engine.
    let outcome = match AssertUnwindSafe(dispatch(context, incoming, &found)).catch_unwind().await {
        Ok(outcome) => outcome,
        Err(_) => Err(Problem::internal(format_args!("{method} {path} panicked"))),
    };
    let is_probe = matches!(&outcome, Err(problem) if problem.code == health::NOT_READY);
    let response = outcome.unwrap_or_else(Problem::into_response);
    let status = response.status();
    if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
        let from = peer.map_or("nowhere".to_owned(), |peer| peer.address.to_string());
        let path: String = path.chars().take(PATH_TOLD_MAX).collect();
        shared.refusals.tell(format_args!("{method} {path} from {from}: {}", status.as_u16()));
    }
    let (known, route) = found.get().map_or(("", ""), |route: &&Route| (route.method, route.pattern));
    metrics::request_answered(known, route, status.as_u16(), started.elapsed());
    let ms = started.elapsed().as_millis();
    if status.is_server_error() && !is_probe {
        warn!("{method} {path} {} {ms} ms", status.as_u16());
    } else {
        debug!("{method} {path} {} {ms} ms", status.as_u16());
    }
    response
}

/// Calls the handler. Stores the route in `found`.
async fn dispatch(context: Arc<Context>, incoming: Incoming, found: &OnceLock<&'static Route>) -> Answer {
    if !incoming.path.starts_with("/ui/") {
        return call(context, incoming, found).await;
    }
    let headers = incoming.headers.clone();
    match call(context.clone(), incoming, found).await {
        Err(problem) => Visit::of(&context, &headers).refuse(&headers, &problem),
        answer => answer,
    }
}

async fn call(context: Arc<Context>, incoming: Incoming, found: &OnceLock<&'static Route>) -> Answer {
    origin::check_host(&incoming.headers, incoming.authority.as_ref(), &context.settings.allowed_hosts)?;
    let (route, path_values) = match find(incoming.method.as_str(), &incoming.path)? {
        Found::Handler(route, path_values) => (route, path_values),
        Found::Options(allowed) => {
            let mut response = reply::empty(StatusCode::NO_CONTENT);
            reply::set(&mut response, ALLOW, &allowed);
            return Ok(response);
        }
    };
    let _ = found.set(route);
    origin::check_origin(incoming.method.as_str(), &incoming.headers, incoming.authority.as_ref())?;
    // `pages::form` refuses forms without `Origin`.
    let is_form = incoming.method == Method::POST && route.pattern.starts_with("/ui/") && incoming.headers.contains_key(ORIGIN);
    let caller = Caller::of(&context, incoming.method.as_str(), &incoming.headers, incoming.peer).await;
    let (context, query, refusal) = match caller.and_then(|caller| admit(&context, caller, route, &path_values, &incoming.query)) {
        Ok((context, query)) => (context, query, None),
        Err(problem) if is_form => (context, Query::default(), Some(problem)),
        Err(problem) => return Err(problem),
    };
    let bytes = bytes_held(route, &query);
    let name = format!("{} {}", incoming.method, incoming.path);
    let request = request(&context, name, incoming.headers, query, path_values, incoming.body);
    let action = || if incoming.query.is_empty() { incoming.path.clone() } else { format!("{}?{}", incoming.path, incoming.query) };
    let answer = match refusal {
        Some(problem) => forms::turn_away(context.clone(), request, action(), problem).boxed(),
        None if is_form => forms::receive(context.clone(), route, request, action()).boxed(),
        None => (route.handler)(context.clone(), request),
    };
    handle(context, bytes, answer).await
}

/// Checks that the caller may use the route. Returns the context for this caller, and the query.
fn admit(context: &Context, caller: Caller, route: &Route, path_values: &[String], query: &str) -> Result<(Arc<Context>, Query), Problem> {
    route.role.map_or(Ok(()), |role| caller.check(role))?;
    let context = Arc::new(context.of(caller));
    check_path(&context, route, path_values)?;
    Ok((context, Query::parse(query, route.parameters)?))
}

/// Refuses the request if the route needs a higher role on the job or folder in its path. If the caller may not see the job, the
/// handler answers that it does not exist.
fn check_path(context: &Context, route: &Route, path_values: &[String]) -> Result<(), Problem> {
    let (Some(needed), Some(value)) = (route.role, path_values.first()) else { return Ok(()) };
    if route.pattern.starts_with("/folders/") {
        return match context.caller.rights.on_folder(value.trim_end_matches('/')) {
            None => Err(Problem::new(StatusCode::NOT_FOUND, "no_such_folder", "there is no such folder")),
            Some(own) if own < needed => Err(forbidden(format!("this needs the role `{}` on the folder `{value}`", needed.name()))),
            Some(_) => Ok(()),
        };
    }
    let job = match route.pattern {
        pattern if pattern.contains("/by-name/{name}") => context.engine.job_named(value),
        pattern if pattern.contains("/jobs/{id}") => value.parse().ok().and_then(|id| context.engine.job(JobId(id))),
        _ => None,
    };
    match job.map(|job| job.spec.name).filter(|name| context.caller.rights.on_job(name) < Some(needed)) {
        Some(name) => Err(forbidden(format!("this needs the role `{}` on the job `{name}`", needed.name()))),
        None => Ok(()),
    }
}

fn request(context: &Context, name: String, headers: HeaderMap, query: Query, path_values: Vec<String>, body: BodyStream) -> Request {
    let (body_ms, caller, share) = (context.settings.body_ms, context.caller.clone(), context.bodies.share());
    Request { name, headers, query, path_values, body, body_ms, caller, share }
}

/// Whether a browser can open this address.
pub fn is_page(address: &str) -> bool {
    address.starts_with("/ui/") && find("GET", address.split('?').next().unwrap_or_default()).is_ok()
}

/// The page at this address, for the caller of another request.
pub async fn page(context: &Context, headers: &HeaderMap, address: &str) -> Answer {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let Found::Handler(route, path_values) = find("GET", path)? else { return Err(Problem::no_such_path(path)) };
    let (context, query) = admit(context, Caller::clone(&context.caller), route, &path_values, query)?;
    let request = request(&context, format!("GET {path}"), headers.clone(), query, path_values, futures::stream::empty().boxed());
    (route.handler)(context, request).await
}

/// Creates the response when there is enough memory for it.
async fn handle(context: Arc<Context>, bytes: u32, answer: BoxFuture<'static, Answer>) -> Answer {
    let mut share = context.answers.share();
    if !grow(&context, &mut share, bytes).await {
        return Err(Problem::crowded("busy", "the server is sending too many large responses"));
    }
    let mut response = until_revoked(context.clone(), answer.await?);
    if let Some(bytes) = response.body().size_hint().exact() {
        share.shrink_to(bytes as usize);
    }
    // The memory is released when the response is sent.
    response.extensions_mut().insert(Arc::new(share));
    Ok(response)
}

/// Waits for memory. Disconnects clients that don't read their responses, one after the other.
async fn grow(context: &Context, share: &mut Share, bytes: u32) -> bool {
    let mut growing = pin!(share.grow_in_turn(bytes, Duration::from_millis(ANSWER_WAIT_MS_MAX)));
    loop {
        match timeout(Duration::from_millis(FREE_MEMORY_EVERY_MS), growing.as_mut()).await {
            Ok(is_there) => return is_there,
            Err(_) => context.places.free_memory(Duration::from_millis(STALL_MS_MAX)),
        }
    }
}

/// The memory that a response needs until it is sent, if it is large. Streams of output don't count here, because their number is limited.
fn bytes_held(route: &Route, query: &Query) -> u32 {
    let takes = |parameter| route.parameters.contains(&parameter);
    match query.one("follow") {
        _ if takes("limit") || route.pattern.starts_with("/ui/") => LIST_BYTES,
        Ok(Some("true")) => 0,
        _ if takes("follow") => output::TEXT_BYTES,
        _ => 0,
    }
}

enum Found {
    Handler(&'static Route, Vec<String>),
    /// The methods of the path, for an OPTIONS request.
    Options(String),
}

fn find(method: &str, path: &str) -> Result<Found, Problem> {
    let Some((pattern, raw_values)) = api::all().find_map(|route| Some((route.pattern, matched(route.pattern, path)?))) else {
        return Err(Problem::no_such_path(path));
    };
    let of_path = || api::all().filter(|route| route.pattern == pattern);
    let wanted = if method == "HEAD" { "GET" } else { method };
    if let Some(route) = of_path().find(|route| route.method == wanted) {
        let values: Option<Vec<String>> = raw_values.into_iter().map(|value| query::decode(value, false)).collect();
        let values = values.ok_or_else(|| Problem::malformed("the path is not percent-encoded UTF-8"))?;
        return Ok(Found::Handler(route, values));
    }
    let mut allowed: Vec<&str> = of_path().map(|route| route.method).collect();
    if allowed.contains(&"GET") {
        allowed.push("HEAD");
    }
    allowed.push("OPTIONS");
    let allowed = allowed.join(", ");
    if method == "OPTIONS" { Ok(Found::Options(allowed)) } else { Err(Problem::method_not_allowed(method, &allowed)) }
}

/// The values for the braces in the pattern. None if the path does not match.
fn matched<'a>(pattern: &str, path: &'a str) -> Option<Vec<&'a str>> {
    let mut values = Vec::new();
    let mut segments = path.split('/');
    for expected in pattern.split('/') {
        let segment = segments.next()?;
        if expected.starts_with('{') {
            if segment.is_empty() {
                return None;
            }
            values.push(segment);
        } else if segment != expected {
            return None;
        }
    }
    segments.next().is_none().then_some(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(method: &str, path: &str) -> Result<(&'static str, Vec<String>), (u16, String)> {
        match find(method, path) {
            Ok(Found::Handler(route, values)) => Ok((route.pattern, values)),
            Ok(Found::Options(allowed)) => Err((204, allowed)),
            Err(problem) => {
                let response = problem.into_response();
                let allowed = response.headers().get("allow").map_or("", |value| value.to_str().unwrap()).to_owned();
                Err((response.status().as_u16(), allowed))
            }
        }
    }

    #[test]
    fn paths_find_their_route_and_values_are_decoded() {
        assert_eq!(found("GET", "/jobs"), Ok(("/jobs", vec![])));
        assert_eq!(found("HEAD", "/jobs/7"), Ok(("/jobs/{id}", vec!["7".into()])));
        assert_eq!(found("PUT", "/jobs/by-name/a%2Fb%20%C3%A9+"), Ok(("/jobs/by-name/{name}", vec!["a/b é+".into()])));
        assert_eq!(found("GET", "/jobs/by-name/7"), Ok(("/jobs/by-name/{name}", vec!["7".into()])));
        assert_eq!(found("PUT", "/jobs/by-name/run"), Ok(("/jobs/by-name/{name}", vec!["run".into()])));
        assert_eq!(found("POST", "/jobs/7/run"), Ok(("/jobs/{id}/run", vec!["7".into()])));
    }

    #[test]
    fn an_unknown_path_is_404_whatever_the_method() {
        for path in ["", "*", "/nope", "/jobs/", "//jobs", "/jobs/1/", "/jobs//run", "/jobs/1/runs/2", "/JOBS", "/jobs/1/2/3"] {
            for method in ["GET", "POST", "DELETE", "BREW"] {
                assert_eq!(found(method, path), Err((404, String::new())), "{method} {path}");
            }
        }
    }

    #[test]
    fn a_wrong_method_is_405_and_names_the_right_ones() {
        assert_eq!(found("DELETE", "/jobs"), Err((405, "GET, POST, HEAD, OPTIONS".into())));
        assert_eq!(found("POST", "/jobs/1"), Err((405, "GET, PUT, PATCH, DELETE, HEAD, OPTIONS".into())));
        assert_eq!(found("GET", "/jobs/1/run"), Err((405, "POST, OPTIONS".into())));
        assert_eq!(found("POST", "/jobs/by-name/run"), Err((405, "GET, PUT, HEAD, OPTIONS".into())));
        assert_eq!(found("TRACE", "/healthz"), Err((405, "GET, HEAD, OPTIONS".into())));
        assert_eq!(found("OPTIONS", "/jobs/1/run"), Err((204, "POST, OPTIONS".into())));
    }

    #[test]
    fn a_path_with_invalid_utf8_is_refused() {
        for path in ["/jobs/%ff", "/jobs/%", "/jobs/by-name/%zz"] {
            let method = if path.contains("by-name") { "PUT" } else { "GET" };
            assert_eq!(found(method, path), Err((400, String::new())), "{path}");
        }
    }

    #[test]
    fn no_route_is_defined_twice() {
        let all: Vec<&Route> = api::all().collect();
        for (index, route) in all.iter().enumerate() {
            assert!(!all[..index].iter().any(|other| (other.method, other.pattern) == (route.method, route.pattern)), "{}", route.pattern);
        }
    }
}
