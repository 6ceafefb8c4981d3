//! Begins a TLS connection of the API.

use chrono_flow_model::ErrorCode;
use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

/// The first byte of a TLS handshake (RFC 8446, 5.1).
const HANDSHAKE: u8 = 22;
/// How much of a request in plain text is read. Most are shorter.
const REQUEST_BYTES: usize = 8 * 1024;

/// The byte stream of a connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Returns the decrypted stream. A client that sends plain HTTP to a server with TLS gets an explanation.
pub async fn accept(mut stream: TcpStream, tls: Option<TlsAcceptor>) -> io::Result<Box<dyn Stream>> {
    let Some(tls) = tls else { return Ok(Box::new(stream)) };
    let mut first = [0];
    if stream.peek(&mut first).await? == 1 && first != [HANDSHAKE] {
        // If unread data remains when the connection closes, the client could lose the response.
        stream.read_buf(&mut Vec::with_capacity(REQUEST_BYTES)).await?;
        stream.write_all(needs_tls().as_bytes()).await?;
        stream.shutdown().await?;
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the client uses plain HTTP"));
    }
    Ok(Box::new(tls.accept(stream).await?))
}

fn needs_tls() -> String {
    let detail = "this server needs TLS. Use https:// instead of http://";
    let code = ErrorCode::NeedsTls.name();
    let body = format!("{{\"status\":400,\"code\":\"{code}\",\"detail\":\"{detail}\"}}\n");
    let head = "HTTP/1.1 400 Bad Request\r\ncontent-type: application/problem+json\r\nconnection: close";
    format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}
