//! The case of the names of headers. HTTP ignores it, but many scripts, as with PHP's `getallheaders`, don't.

use bytes::Bytes;
use http_body_util::Empty;
use hyper::client::conn::http1::Builder;
use hyper::http::Extensions;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

/// Names that a request sends exactly so.
#[derive(Clone, Default)]
pub struct Spelling(pub(super) Extensions);

impl Spelling {
    /// None if a name is not valid.
    ///
    /// hyper takes a spelling only from a message that it has parsed, as a proxy needs it. So it gets one, through a pipe in memory.
    pub async fn of(names: &[String]) -> Option<Spelling> {
        let headers: String = names.iter().flat_map(|name| [name, ": 0\r\n"]).collect();
        let message = format!("HTTP/1.1 204 No Content\r\n{headers}\r\n");
        let (near, mut far) = duplex(message.len());
        let handshake = Builder::new().preserve_header_case(true).max_headers(names.len()).handshake(TokioIo::new(near));
        let (mut sender, connection) = handshake.await.ok()?;
        let ask = async move { sender.send_request(hyper::Request::new(Empty::<Bytes>::new())).await };
        let answer = async {
            far.read_u8().await?;
            far.write_all(message.as_bytes()).await
        };
        let (response, ..) = tokio::join!(ask, answer, connection);
        Some(Spelling(response.ok()?.into_parts().0.extensions))
    }
}
