//! Creates responses: bodies with their headers.

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue, LOCATION, X_CONTENT_TYPE_OPTIONS};
use serde::Serialize;
use warp::Reply;
use warp::reply::Response;

use super::problem::Problem;

/// Says that the response comes only from the ledger, because the database is down. It has all jobs, but only recent runs.
const SOURCE: HeaderName = HeaderName::from_static("x-chrono-flow-source");
/// Says that the response may be outdated, because there was no leader to ask.
const STALE: HeaderName = HeaderName::from_static("x-chrono-flow-stale");

/// The result of a handler.
pub type Answer = Result<Response, Problem>;

pub fn bytes(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(body.into().into());
    *response.status_mut() = status;
    describe(&mut response, content_type);
    response
}

pub fn json(status: StatusCode, body: &impl Serialize) -> Answer {
    let mut text = Vec::with_capacity(2_048); // A job fits.
    serde_json::to_writer(&mut text, body).map_err(Problem::internal)?;
    // For terminals.
    text.push(b'\n');
    Ok(bytes(status, "application/json", text))
}

pub fn problem(problem: Problem) -> Response {
    let mut response = bytes(problem.status, "application/problem+json", problem.body());
    response.headers_mut().extend(problem.headers);
    response
}

pub fn redirect(to: &str) -> Response {
    let mut response = empty(StatusCode::SEE_OTHER);
    set(&mut response, LOCATION, to);
    response
}

pub fn empty(status: StatusCode) -> Response {
    status.into_response()
}

/// A body that is created while it is sent. An error in the stream breaks off the response, so that the client notices that it is
/// incomplete.
pub fn stream<S>(content_type: &'static str, body: S) -> Response
where
    S: futures::Stream<Item = Result<Bytes, std::io::Error>> + Send + Sync + 'static,
{
    let mut response = warp::reply::stream(body).into_response();
    describe(&mut response, content_type);
    response
}

fn describe(response: &mut Response, content_type: &'static str) {
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
}

/// Adds a header with a text of this program. Leaves it out if it is not a valid header.
pub fn set(response: &mut Response, name: HeaderName, value: &str) {
    // As bytes, because the conversions from text take only ASCII.
    if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        response.headers_mut().insert(name, value);
    }
}

/// Adds the headers about outdated or incomplete data.
pub fn mark(response: &mut Response, is_current: bool, is_from_ledger: bool) {
    if is_from_ledger {
        response.headers_mut().insert(SOURCE, HeaderValue::from_static("ledger"));
    }
    if !is_current {
        response.headers_mut().insert(STALE, HeaderValue::from_static("true"));
    }
}
