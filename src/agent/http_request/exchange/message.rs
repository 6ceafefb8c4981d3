//! The first request of a run, with the headers that name the run, and its signature. Pure.

use std::borrow::Cow;

use anyhow::{Context, Result};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde::de::IgnoredAny;

use chrono_flow_model::flows::member::{SHARD_VARIABLE, SHARDS_VARIABLE};
use chrono_flow_model::jobs::request::signature;
use chrono_flow_model::jobs::request::{KEY_HEADER, KEY_VARIABLE};
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::{HttpRequest, Method, UnixMs};
use chrono_flow_platform::net::Request;

use crate::http_request::secrets::Variables;

/// The headers that repeat a variable of the run, if it has that variable.
const OF_VARIABLES: [(&str, &str); 7] = [
    ("chrono-flow-run", "CHRONO_FLOW_RUN_ID"),
    ("chrono-flow-attempt", "CHRONO_FLOW_ATTEMPT"),
    ("chrono-flow-scheduled-at", "CHRONO_FLOW_SCHEDULED_AT"),
    ("chrono-flow-shard", SHARD_VARIABLE),
    ("chrono-flow-shards", SHARDS_VARIABLE),
    (KEY_HEADER, KEY_VARIABLE),
    ("traceparent", "TRACEPARENT"),
];
/// Their standards write these names without capitals.
pub(super) const LOWER_CASE: [&str; 4] = ["traceparent", signature::ID, signature::TIMESTAMP, signature::SIGNATURE];
/// Servers disagree about bytes beyond ASCII in a header, so the name of a job has these percent-encoded too.
const ENCODED_IN_NAME: &AsciiSet = &CONTROLS.add(b'%');

pub(super) fn build(job: &HttpRequest, variables: Variables, now: UnixMs) -> Result<Request> {
    let job = variables.fill(job)?;
    let method = match job.method {
        Method::Get => hyper::Method::GET,
        Method::Head => hyper::Method::HEAD,
        Method::Post => hyper::Method::POST,
        Method::Put => hyper::Method::PUT,
        Method::Patch => hyper::Method::PATCH,
        Method::Delete => hyper::Method::DELETE,
    };
    let is_json = |body: &str| serde_json::from_str::<IgnoredAny>(body).is_ok();
    let job_name = variables.get("CHRONO_FLOW_JOB_NAME").map(|name| Cow::from(utf8_percent_encode(name, ENCODED_IN_NAME)));
    let defaults = [
        ("accept", Some("*/*")),
        ("content-type", job.body.as_ref().map(|body| if is_json(body) { "application/json" } else { "text/plain; charset=utf-8" })),
        // The side that closes first blocks its port for a minute. A busy worker would run out of ports.
        ("connection", (!job.reuse_connection).then_some("close")),
        (signature::ID, job.sign.as_ref().and_then(|_| variables.get(KEY_VARIABLE))),
        ("chrono-flow-job", job_name.as_deref()),
    ];
    let of_run = OF_VARIABLES.map(|(name, variable)| (name, variables.get(variable)));
    let defaults = defaults.into_iter().chain(of_run).filter_map(|(name, value)| Some((name, value?)));
    let mut headers = defaults.chain(job.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let request = headers.try_fold(Request::new(method, &job.url)?, |request, (name, value)| request.header(name, value))?;
    let request = request.body(job.body.as_deref().unwrap_or_default().to_owned());
    let Some(sign) = &job.sign else { return Ok(request) };
    let invalid = || format!("the secret `{}` is not a key for `http.sign`; allowed: `whsec_` and base64", sign.secret);
    signed(request, &variables.signing_key(&job).with_context(invalid)?, now)
}

fn signed(request: Request, key: &[u8], now: UnixMs) -> Result<Request> {
    // Dots separate the signed parts, and a server drops the blanks around a header.
    let is_valid = |id: &&str| !id.is_empty() && !id.contains('.');
    let id = request.headers.get(signature::ID).and_then(|id| id.to_str().ok()).map(str::trim).filter(is_valid);
    let id = id.context("the header `webhook-id` is not valid; allowed: ASCII text without `.`")?;
    let seconds = now.0.div_euclid(SECOND_MS);
    let value = signature::sign(key, id, seconds, &request.body);
    Ok(request.header(signature::TIMESTAMP, &seconds.to_string())?.header(signature::SIGNATURE, &value)?)
}
