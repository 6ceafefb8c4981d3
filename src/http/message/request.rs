//! A request, as handlers see it: the values of its path and query, and its body.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use hyper::header::{ACCEPT, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, IF_MATCH, IF_NONE_MATCH};
use serde_json::{Map, Value};
use tokio::time::{Instant, timeout_at};

use crate::limits::budget::Share;
use chrono_flow_model::input::words;
use chrono_flow_model::{ErrorCode, JobId, Revision, RunId, form, limits};

use super::form::Form;
use super::json;
use super::problem::Problem;
use super::query::Query;

/// Smaller bodies don't count for the memory limit, so that large ones leave room for normal requests.
const SMALL_BODY_BYTES: usize = 16 * 1024;

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The bytes of a body tell which of these it has.
const CHARSETS: [&str; 5] = ["utf-8", "us-ascii", "utf-16", "utf-16le", "utf-16be"];
const JSON: &str = "application/json";
const MERGE_PATCH: &str = "application/merge-patch+json";

pub type BodyStream = BoxStream<'static, Result<Bytes, warp::Error>>;

pub struct Request {
    /// Method and path.
    pub name: String,
    pub headers: HeaderMap,
    pub query: Query,
    /// The decoded values for the route's `{…}`.
    pub path_values: Vec<String>,
    /// The router reads it first, so that no client times out while its handler waits for a thread. An error counts only if the handler
    /// asks for the body.
    pub body: Result<Vec<u8>, Problem>,
    /// The router reads the forms of pages before it calls their handlers.
    pub form: Option<Form>,
}

impl Request {
    /// The first value in the path.
    pub fn path_value(&self) -> &str {
        self.path_values.first().map_or("", String::as_str)
    }

    /// The job in the path. If the value is not a valid id, there is no such job.
    pub fn job_id(&self) -> Result<JobId, Problem> {
        let id: i64 = self.path_value().parse().map_err(|_| Problem::no_such_job())?;
        if id > 0 { Ok(JobId(id)) } else { Err(Problem::no_such_job()) }
    }

    pub fn run_id(&self) -> Result<RunId, Problem> {
        uuid::Uuid::parse_str(self.path_value()).map(RunId).map_err(|_| Problem::no_such_run())
    }

    /// The body as a JSON object.
    pub async fn object(&mut self) -> Result<Map<String, Value>, Problem> {
        self.check_type(&[JSON])?;
        json::parse_object(&self.read_body().await?)
    }

    /// The body as a merge patch.
    pub async fn patch(&mut self) -> Result<Map<String, Value>, Problem> {
        self.check_type(&[MERGE_PATCH, JSON])?;
        json::parse_object(&self.read_body().await?)
    }

    /// The body as a JSON object. An empty body means `{}`.
    pub async fn object_or_none(&mut self) -> Result<Map<String, Value>, Problem> {
        let body = self.read_body().await?;
        if body.is_empty() {
            return Ok(Map::new());
        }
        self.check_type(&[JSON])?;
        json::parse_object(&body)
    }

    /// Reads the body of a request that needs none: it must be empty or `{}`.
    pub async fn no_body(&mut self) -> Result<(), Problem> {
        match self.object_or_none().await?.keys().next() {
            None => Ok(()),
            Some(name) => Err(form::unknown("", name, &[]).into()),
        }
    }

    /// The body as text of this content type.
    pub async fn text_of_type(&mut self, kind: &'static str) -> Result<String, Problem> {
        self.check_type(&[kind])?;
        String::from_utf8(self.read_body().await?).map_err(|_| Problem::malformed("the body is not UTF-8"))
    }

    /// The `Idempotency-Key`, if there is one.
    pub fn idempotency_key(&self) -> Result<Option<String>, Problem> {
        let refuse = || {
            let allowed = format!("1 to {} visible ASCII characters, once", limits::IDEMPOTENCY_KEY_BYTES_MAX);
            Problem::malformed(format!("the header `Idempotency-Key` must be {allowed}"))
        };
        let Some(key) = single(&self.headers, &IDEMPOTENCY_KEY).map_err(|()| refuse())? else { return Ok(None) };
        if key.is_empty() || key.len() > limits::IDEMPOTENCY_KEY_BYTES_MAX {
            return Err(refuse());
        }
        Ok(Some(key.to_owned()))
    }

    /// Identifies the request when it is repeated. The same `Idempotency-Key` with another method or path means another request.
    pub fn key(&self) -> Result<Option<String>, Problem> {
        Ok(self.idempotency_key()?.map(|key| format!("{} {key}", self.name)))
    }

    /// The form of a page. Browsers send `Origin` with each form, and the router reads no form without it.
    pub fn form(&self) -> Result<&Form, Problem> {
        self.form.as_ref().ok_or_else(|| Problem::new(ErrorCode::CrossOrigin, "a form needs the header `Origin`"))
    }

    /// Whether a browser will show the response as a page. Not true for the requests of scripts.
    pub fn wants_page(&self) -> bool {
        self.headers.get(ACCEPT).is_some_and(|accept| accept.to_str().is_ok_and(|accept| accept.contains("text/html")))
    }

    pub fn if_match(&self) -> Result<Option<Tags>, Problem> {
        Tags::read(&self.headers, &IF_MATCH)
    }

    pub fn if_none_match(&self) -> Result<Option<Tags>, Problem> {
        Tags::read(&self.headers, &IF_NONE_MATCH)
    }

    fn check_type(&self, allowed: &[&str]) -> Result<(), Problem> {
        let refuse = || {
            let detail = format!("the type of the body is not allowed. Send the header `Content-Type: {}`", allowed[0]);
            Problem::new(ErrorCode::UnsupportedType, detail)
        };
        if self.headers.get(CONTENT_ENCODING).is_some_and(|coding| coding != "identity") {
            return Err(refuse());
        }
        let text = single(&self.headers, &CONTENT_TYPE).map_err(|()| refuse())?.ok_or_else(refuse)?;
        let mut parts = text.split(';').map(str::trim);
        let essence = parts.next().unwrap_or_default();
        let is_readable = |parameter: &str| match parameter.split_once('=') {
            Some((name, value)) => {
                !name.trim().eq_ignore_ascii_case("charset")
                    || words::choose(value.trim().trim_matches('"'), CHARSETS, |name| name).is_some()
            }
            None => parameter.is_empty(),
        };
        if allowed.iter().any(|kind| kind.eq_ignore_ascii_case(essence)) && parts.all(is_readable) { Ok(()) } else { Err(refuse()) }
    }

    /// The body as it was sent.
    pub async fn read_body(&mut self) -> Result<Vec<u8>, Problem> {
        std::mem::replace(&mut self.body, Ok(Vec::new()))
    }
}

/// Reads a body within `body_ms`. `share` grows with it.
pub async fn receive(headers: &HeaderMap, mut stream: BodyStream, body_ms: u64, share: &mut Share) -> Result<Vec<u8>, Problem> {
    let declared = headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    if declared.is_some_and(|bytes| bytes > limits::BODY_BYTES_MAX as u64) {
        return Err(too_large());
    }
    let deadline = Instant::now() + Duration::from_millis(body_ms);
    let mut body = Vec::new();
    loop {
        let chunk = match timeout_at(deadline, stream.next()).await {
            Err(_) => return Err(Problem::new(ErrorCode::BodyTimeout, "the body did not arrive in time")),
            Ok(Some(Err(_))) => return Err(Problem::malformed("the connection was lost while reading the body")),
            Ok(Some(Ok(chunk))) => chunk,
            Ok(None) => return Ok(body),
        };
        let bytes = body.len() + chunk.len();
        // The rest is read and discarded after the response.
        if bytes > limits::BODY_BYTES_MAX {
            return Err(too_large());
        }
        if !share.grow_to(bytes.saturating_sub(SMALL_BODY_BYTES) as u32) {
            return Err(Problem::crowded(ErrorCode::Busy, "the server is reading too many large requests"));
        }
        body.extend_from_slice(&chunk);
    }
}

fn too_large() -> Problem {
    let detail = format!("the body is too large; allowed: {} bytes", limits::BODY_BYTES_MAX);
    Problem::new(ErrorCode::BodyTooLarge, detail).with(|members| members.bytes_max = Some(limits::BODY_BYTES_MAX))
}

/// The value of a header that can occur once. Fails if it occurs twice or is not ASCII.
fn single<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, ()> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(());
    }
    value.to_str().map(Some).map_err(|_| ())
}

/// The entity tags of `If-Match` or `If-None-Match` (RFC 9110, section 13.1). The tag of a job is its revision in quotes.
#[derive(Clone, PartialEq, Debug)]
pub enum Tags {
    Any,
    /// The revisions in the tags. Leaves out weak tags and other texts, because they match nothing.
    Revisions(Vec<Revision>),
}

impl Tags {
    fn read(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Tags>, Problem> {
        let mut revisions = Vec::new();
        let mut is_given = false;
        for value in headers.get_all(name) {
            is_given = true;
            let refuse = || Problem::malformed(format!("`{name}` must be `*` or a list of entity tags such as \"3\""));
            let text = value.to_str().map_err(|_| refuse())?.trim();
            if text == "*" {
                return Ok(Some(Tags::Any));
            }
            for tag in text.split(',').map(str::trim) {
                let quoted = tag.strip_prefix("W/").unwrap_or(tag);
                let inner = quoted.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).ok_or_else(refuse)?;
                if quoted.len() == tag.len() {
                    revisions.extend(inner.parse::<Revision>().ok());
                }
            }
        }
        Ok(is_given.then_some(Tags::Revisions(revisions)))
    }

    /// Whether the tags match the current revision. None means that the object does not exist.
    pub fn matches(&self, current: Option<Revision>) -> bool {
        match (self, current) {
            (_, None) => false,
            (Tags::Any, Some(_)) => true,
            (Tags::Revisions(revisions), Some(current)) => revisions.contains(&current),
        }
    }
}

/// Refuses a change if `If-Match` names another revision than `current`.
pub fn check_match(tags: Option<&Tags>, current: Option<Revision>) -> Result<(), Problem> {
    if tags.is_none_or(|tags| tags.matches(current)) {
        return Ok(());
    }
    Err(match current {
        Some(current) => Problem::stale(format!("the job is at revision {current}")).with(|members| members.revision = Some(current)),
        None => Problem::stale("the job does not exist"),
    })
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::limits::budget::Budget;

    fn request(headers: &[(&str, &str)], body: &[&str]) -> Request {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(HeaderName::from_bytes(name.as_bytes()).unwrap(), value.as_bytes().try_into().unwrap());
        }
        let body = receive(&map, stream(body), 10_000, &mut Budget::new(2 * limits::BODY_BYTES_MAX).share()).now_or_never().unwrap();
        Request { name: "PUT /".into(), headers: map, query: Query::default(), path_values: Vec::new(), body, form: None }
    }

    fn stream(chunks: &[&str]) -> BodyStream {
        futures::stream::iter(Vec::from_iter(chunks.iter().map(|chunk| Ok(Bytes::copy_from_slice(chunk.as_bytes()))))).boxed()
    }

    #[tokio::test]
    async fn only_json_is_read_as_json() {
        for good in ["application/json", "Application/JSON; charset=UTF-8", "application/json;charset=\"utf-8\"", "application/json; v=1"] {
            assert!(request(&[("content-type", good)], &["{\"a\":", "1}"]).object().await.is_ok(), "{good}");
        }
        for bad in
            ["text/plain", "application/json; charset=latin1", "application/x-www-form-urlencoded", "", "application/merge-patch+json"]
        {
            let problem = request(&[("content-type", bad)], &["{}"]).object().await.unwrap_err();
            assert_eq!((problem.status.as_u16(), problem.code), (415, "unsupported_type"), "{bad}");
        }
        assert_eq!(request(&[], &["{}"]).object().await.unwrap_err().code, "unsupported_type");
        let packed = [("content-type", "application/json"), ("content-encoding", "gzip")];
        assert_eq!(request(&packed, &["{}"]).object().await.unwrap_err().code, "unsupported_type");
        assert!(request(&[("content-type", "application/merge-patch+json")], &["{}"]).patch().await.is_ok());
    }

    #[tokio::test]
    async fn the_body_limit_applies_regardless_of_the_declared_length() {
        let json = [("content-type", "application/json")];
        let fitting = format!("{{\"a\":\"{}\"}}", "x".repeat(limits::BODY_BYTES_MAX - 8));
        assert!(request(&json, &[&fitting]).object().await.is_ok());
        let problem = request(&json, &[&fitting, " "]).object().await.unwrap_err();
        assert_eq!((problem.status.as_u16(), problem.code), (413, "body_too_large"));
    }

    #[tokio::test]
    async fn large_bodies_share_a_budget_and_small_ones_need_none() {
        let large = " ".repeat(SMALL_BODY_BYTES + 2);
        let budget = Budget::new(2);
        let read = async |body: &str, share: &mut Share| receive(&HeaderMap::new(), stream(&[body]), 10_000, share).await;
        let mut first = budget.share();
        assert!(read(&large, &mut first).await.is_ok());
        let refused = read(&large, &mut budget.share()).await.unwrap_err();
        assert_eq!((refused.status.as_u16(), refused.code), (503, "busy"));
        assert!(read("{}", &mut budget.share()).await.is_ok());
        drop(first);
        assert!(read(&large, &mut budget.share()).await.is_ok(), "the first one is done with");
    }

    #[tokio::test]
    async fn a_body_that_does_not_arrive_times_out() {
        let mut slow = request(&[("content-type", "application/json")], &[]);
        slow.body = receive(&slow.headers, futures::stream::pending().boxed(), 1, &mut Budget::new(0).share()).await;
        assert_eq!(slow.object().await.unwrap_err().status.as_u16(), 408);
    }

    #[tokio::test]
    async fn an_empty_object_is_accepted_where_no_body_is_expected() {
        assert_eq!(request(&[], &[]).no_body().await, Ok(()));
        assert_eq!(request(&[("content-type", "application/json")], &[" {} "]).no_body().await, Ok(()));
        assert_eq!(request(&[("content-type", "application/json")], &["{\"env\":{}}"]).no_body().await.unwrap_err().code, "unknown_field");
        assert_eq!(request(&[("content-type", "text/plain")], &["{}"]).no_body().await.unwrap_err().status.as_u16(), 415);
    }

    #[tokio::test]
    async fn if_match_takes_lists_and_stars_and_no_weak_tags() {
        let tags = |value: &str| request(&[("if-match", value)], &[]).if_match();
        assert_eq!(tags("*"), Ok(Some(Tags::Any)));
        assert_eq!(tags("\"3\", \"4\""), Ok(Some(Tags::Revisions(vec![3, 4]))));
        assert_eq!(tags("W/\"3\", \"x\""), Ok(Some(Tags::Revisions(vec![]))));
        assert_eq!(request(&[], &[]).if_match(), Ok(None));
        for bad in ["3", "\"3", "", "\"3\",,"] {
            assert_eq!(tags(bad).unwrap_err().code, "malformed", "{bad}");
        }
        assert_eq!(check_match(Some(&Tags::Revisions(vec![3])), Some(3)), Ok(()));
        assert_eq!(check_match(Some(&Tags::Revisions(vec![3])), Some(4)).unwrap_err().code, "stale");
        assert_eq!(check_match(Some(&Tags::Any), None).unwrap_err().code, "stale");
        assert_eq!(check_match(None, Some(4)), Ok(()));
    }

    #[tokio::test]
    async fn an_idempotency_key_has_a_length_limit_and_may_not_be_repeated() {
        let key = |value: &str| request(&[("idempotency-key", value)], &[]).idempotency_key();
        assert_eq!(key("deploy-42"), Ok(Some("deploy-42".to_owned())));
        assert!(key("").is_err());
        assert!(key(&"k".repeat(256)).is_err());
        assert!(key("é").is_err());
        let twice = [("idempotency-key", "a"), ("idempotency-key", "b")];
        assert!(request(&twice, &[]).idempotency_key().is_err());
    }
}
