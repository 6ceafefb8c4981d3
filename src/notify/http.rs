//! Sends an HTTP request to a target. Does not follow redirects, because they could lead to a forbidden address.

use std::future::poll_fn;
use std::pin::Pin;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Request;
use hyper::StatusCode;
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, HOST, USER_AGENT};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use tokio_util::task::AbortOnDropHandle;
use url::{Position, Url};

use super::forms::Post;
use super::{Failure, Mailer};

/// How much of an error response is read.
const REFUSAL_BYTES_MAX: usize = 300;

impl Mailer {
    pub(super) async fn post(&self, post: Post) -> Result<(), Failure> {
        let url = Url::parse(&post.url).map_err(|error| Failure::Refused(format!("the `url` is not valid: {error}")))?;
        let is_secure = url.scheme() == "https";
        let port = url.port_or_known_default().filter(|_| is_secure || url.scheme() == "http");
        let port = port.ok_or(Failure::Refused("the `url` must start with https:// or http://".into()))?;
        let wire = self.connect(&url, port, is_secure).await?;
        let broken = |error: hyper::Error| Failure::Away(format!("the connection was lost: {error}"));
        let (mut sender, connection) = http1::handshake(TokioIo::new(wire)).await.map_err(broken)?;
        let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
        let mut request = Request::post(&url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, &url[Position::BeforeHost..Position::AfterPort])
            .header(USER_AGENT, concat!("chrono-flow/", env!("CARGO_PKG_VERSION")));
        if !url.username().is_empty() {
            let text = |part: &str| percent_decode_str(part).collect::<Vec<u8>>();
            let login = [text(url.username()), b":".to_vec(), text(url.password().unwrap_or_default())].concat();
            request = request.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(login)));
        }
        for (name, value) in &post.headers {
            request = request.header(*name, value);
        }
        let request = request.body(post.body).map_err(|error| Failure::Refused(format!("can't create the request: {error}")))?;
        let response = sender.send_request(request).await.map_err(broken)?;
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let said = beginning(response.into_body()).await;
        let why = if said.is_empty() { format!("it responded with {status}") } else { format!("it responded with {status}: {said}") };
        Err(match status {
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE | StatusCode::UNPROCESSABLE_ENTITY => Failure::Refused(why),
            _ => Failure::Away(why),
        })
    }
}

async fn beginning(mut body: Incoming) -> String {
    let mut bytes = Vec::new();
    while bytes.len() < REFUSAL_BYTES_MAX
        && let Some(Ok(frame)) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
    {
        bytes.extend(frame.into_data().unwrap_or_default().iter().take(REFUSAL_BYTES_MAX));
    }
    bytes.truncate(REFUSAL_BYTES_MAX);
    String::from_utf8_lossy(&bytes).trim().to_owned()
}
