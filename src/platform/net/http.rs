//! The HTTP client: hyper, over the connections of a [`Dialer`].

use std::error::Error;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{Method, StatusCode, Uri};
use hyper_util::client::legacy;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use url::Host;

use super::address::{Address, basic};
use super::dial::Dialer;
use super::failure::{Cause, Failure};
use super::link::{Link, Upload};
use super::proxy::Proxy;
use super::spelling::Spelling;

const RESPONSE_HEADERS_MAX: usize = 1_000;
/// The most that a job reads at once, and so the limit for all headers of a response.
const BUFFER_BYTES_MAX: usize = 128 * 1024;
/// Jobs keep an idle connection for less than the 5 seconds after which Apache and Node.js close it.
const IDLE_MAX: Duration = Duration::from_secs(4);

#[derive(Clone)]
pub struct Request {
    pub method: Method,
    pub address: Address,
    pub headers: HeaderMap,
    pub body: Bytes,
    pub spelling: Spelling,
}

impl Request {
    /// A request without a body. A user and password in the URL are sent as `Authorization`, unless the request gets such a header.
    pub fn new(method: Method, url: &str) -> Result<Request, Failure> {
        Ok(Request { method, address: Address::parse(url)?, headers: HeaderMap::new(), body: Bytes::new(), spelling: Spelling::default() })
    }

    /// Sets a header. The error does not repeat the value, which is often a secret.
    pub fn header(mut self, name: &str, value: &str) -> Result<Request, Failure> {
        let key = HeaderName::try_from(name).map_err(|_| Cause::Invalid.with(format!("`{name}` is not a valid name of a header")))?;
        let invalid = |_| Cause::Invalid.with(format!("the header `{name}` contains a line break or another control character"));
        // As bytes, because the conversions from text take only ASCII.
        self.headers.insert(key, HeaderValue::from_bytes(value.as_bytes()).map_err(invalid)?);
        Ok(self)
    }

    pub fn body(self, body: impl Into<Bytes>) -> Request {
        Request { body: body.into(), ..self }
    }
}

/// A response whose body is not read yet.
pub struct Response {
    pub status: StatusCode,
    pub headers: HeaderMap,
    /// The variable that names the proxy which has read the request. Then the response may be the proxy's own.
    pub relayed_by: Option<String>,
    body: Incoming,
    _upload: Upload,
}

impl Response {
    /// The next part of the body, or nothing at its end.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Failure> {
        while let Some(frame) = self.body.frame().await {
            if let Ok(data) = frame.map_err(|error| lost(&error))?.into_data() {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }

    /// The whole body. Fails if it is larger than `bytes_max`.
    pub async fn bytes(&mut self, bytes_max: usize) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            if bytes.len() + chunk.len() > bytes_max {
                return Err(Cause::Lost.with(format!("the response is larger than {bytes_max} bytes")));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    /// The beginning of the body, for an error message.
    pub async fn beginning(&mut self, bytes_max: usize) -> String {
        let mut bytes = Vec::new();
        while bytes.len() < bytes_max
            && let Ok(Some(chunk)) = self.chunk().await
        {
            bytes.extend(chunk.iter().take(bytes_max - bytes.len()));
        }
        String::from_utf8_lossy(&bytes).trim().to_owned()
    }
}

/// Sends requests. Only connecting has a timeout: [`within`](super::within) limits the rest.
#[derive(Clone)]
pub struct Client {
    dialer: Dialer,
    hyper: legacy::Client<Dialer, Full<Bytes>>,
}

impl Client {
    /// A client that makes a new connection for each request. So a request never meets a connection that the server is just closing.
    pub fn new(dialer: Dialer) -> Client {
        Client::keeping(dialer, 0)
    }

    /// A client that keeps up to `idle_max` connections to each server.
    pub fn keeping(dialer: Dialer, idle_max: usize) -> Client {
        Client::build(legacy::Client::builder(TokioExecutor::new()), dialer, idle_max)
    }

    /// Like [`Client::keeping`], for servers that expect curl: names of headers have capitals, unless the request has their spelling.
    pub fn for_jobs(dialer: Dialer, idle_max: usize) -> Client {
        let mut builder = legacy::Client::builder(TokioExecutor::new());
        builder
            .http1_title_case_headers(true)
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_MAX)
            .http1_max_buf_size(BUFFER_BYTES_MAX);
        Client::build(builder, dialer, idle_max)
    }

    /// If a kept connection has closed, hyper takes another one only for a request of which it has written nothing.
    fn build(mut builder: legacy::Builder, dialer: Dialer, idle_max: usize) -> Client {
        // As curl does, this accepts the headers of old servers.
        builder.http1_allow_spaces_after_header_name_in_responses(true).http1_allow_obsolete_multiline_headers_in_responses(true);
        builder.http1_ignore_invalid_headers_in_responses(true).http1_max_headers(RESPONSE_HEADERS_MAX);
        Client { hyper: builder.pool_max_idle_per_host(idle_max).build(dialer.clone()), dialer }
    }

    pub async fn send(&self, Request { method, address, mut headers, body, spelling }: Request) -> Result<Response, Failure> {
        let relay = self.dialer.relay(&address.uri)?;
        // Some servers answer 411 if a request that can have a body has no length.
        let no_length = (body.is_empty() && matches!(method, Method::POST | Method::PUT | Method::PATCH)).then(|| HeaderValue::from(0));
        for (name, value) in [
            (USER_AGENT, Some(HeaderValue::from_static(concat!("chrono-flow/", env!("CARGO_PKG_VERSION"))))),
            (AUTHORIZATION, address.login()),
            (PROXY_AUTHORIZATION, relay.as_ref().and_then(|proxy| basic(&proxy.url))),
            (CONTENT_LENGTH, no_length),
        ] {
            if let Some(value) = value {
                headers.entry(name).or_insert(value);
            }
        }
        let mut request = hyper::Request::new(Full::new(body));
        (*request.method_mut(), *request.uri_mut(), *request.headers_mut()) = (method, address.uri, headers);
        *request.extensions_mut() = spelling.0;
        let upload = Upload::of(&mut request);
        let failed = |error: legacy::Error| error.source().and_then(|why| why.downcast_ref().cloned()).unwrap_or_else(|| lost(&error));
        let (head, body) = self.hyper.request(request).await.map_err(failed)?.into_parts();
        Ok(Response {
            status: head.status,
            headers: head.headers,
            relayed_by: relay.map(|proxy| proxy.variable),
            body,
            _upload: upload.answered(),
        })
    }
}

fn lost(error: &(dyn Error + 'static)) -> Failure {
    let causes = || std::iter::successors(Some(error), |error| (*error).source());
    let of_hyper = || causes().filter_map(|cause| cause.downcast_ref::<hyper::Error>());
    if of_hyper().any(hyper::Error::is_parse_too_large) {
        return Cause::Lost.with(format!("the response is not valid HTTP: its headers are too large, or over {RESPONSE_HEADERS_MAX}"));
    }
    if of_hyper().any(hyper::Error::is_parse) {
        return Cause::Lost.with("the response is not valid HTTP. Check the port, and whether it needs https://");
    }
    Cause::Lost.with(format!("the connection was lost: {}", causes().last().unwrap_or(error)))
}

impl Dialer {
    /// The proxy that reads the requests for `uri`.
    fn relay(&self, uri: &Uri) -> Result<Option<Proxy>, Failure> {
        let scheme = uri.scheme_str().unwrap_or_default();
        Ok(self.proxies.choose(scheme, &host(uri)?)?.filter(|proxy| self.is_relayed(proxy, scheme)))
    }
}

fn host(uri: &Uri) -> Result<Host, Failure> {
    Host::parse(uri.host().unwrap_or_default()).map_err(|error| Cause::Invalid.with(format!("the URL is not valid: {error}")))
}

impl tower_service::Service<Uri> for Dialer {
    type Response = Link;
    type Error = Failure;
    type Future = BoxFuture<'static, Result<Link, Failure>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let dialer = self.clone();
        Box::pin(async move {
            let scheme = uri.scheme_str().unwrap_or_default();
            let port = uri.port_u16().unwrap_or(if scheme == "https" { 443 } else { 80 });
            let stream = dialer.connect(scheme, &host(&uri)?, port, scheme == "https").await?;
            Ok(Link::new(stream, dialer.relay(&uri)?.is_some()))
        })
    }
}
