//! A connection as hyper needs it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll};

use futures::task::AtomicWaker;
use hyper::http::Extensions;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{CaptureConnection, Connected, Connection, capture_connection};
use hyper_util::rt::TokioIo;

use super::tcp::Stream;

pub struct Link {
    stream: TokioIo<Stream>,
    is_relayed: bool,
    writer: Arc<Writer>,
}

#[derive(Default)]
struct Writer {
    is_blocked: AtomicBool,
    is_abandoned: AtomicBool,
    task: AtomicWaker,
}

/// The sending of one request. Dropping it closes the connection if the server has stopped reading. hyper would keep that connection,
/// and send the rest of a cancelled request at any later time.
pub(super) struct Upload(Option<CaptureConnection>);

impl Upload {
    pub(super) fn of<B>(request: &mut hyper::Request<B>) -> Upload {
        Upload(Some(capture_connection(request)))
    }

    /// After a response to the whole request, the connection may serve another one.
    pub(super) fn answered(mut self) -> Upload {
        if self.retire_if_blocked().is_none() {
            self.0 = None;
        }
        self
    }

    fn retire_if_blocked(&self) -> Option<Arc<Writer>> {
        let connected = self.0.as_ref()?.connection_metadata();
        let connected = connected.as_ref()?;
        let mut extras = Extensions::new();
        connected.get_extras(&mut extras);
        extras.remove::<Arc<Writer>>().filter(|writer| writer.is_blocked.load(SeqCst)).inspect(|_| connected.poison())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(writer) = self.retire_if_blocked() {
            writer.is_abandoned.store(true, SeqCst);
            writer.task.wake();
        }
    }
}

impl Writer {
    fn poll<T>(&self, context: &mut Context<'_>, step: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        self.task.register(context.waker());
        if self.is_abandoned.load(SeqCst) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        let polled = step(context);
        self.is_blocked.store(polled.is_pending(), SeqCst);
        polled
    }
}

impl Link {
    pub(super) fn new(stream: Stream, is_relayed: bool) -> Link {
        Link { stream: TokioIo::new(stream), is_relayed, writer: Arc::default() }
    }
}

impl Connection for Link {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_relayed).extra(self.writer.clone())
    }
}

impl Read for Link {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.stream).poll_read(context, buffer) {
            // Many servers close without TLS's last message. As in curl, that is an error only if HTTP knows that something is missing.
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            polled => polled,
        }
    }
}

impl Write for Link {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let Link { stream, writer, .. } = self.get_mut();
        writer.poll(context, |context| Pin::new(stream).poll_write(context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Link { stream, writer, .. } = self.get_mut();
        writer.poll(context, |context| Pin::new(stream).poll_flush(context))
    }

    /// Doesn't wait for room for TLS's last message: the connection is closed next.
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.stream).poll_shutdown(context) {
            Poll::Pending => Poll::Ready(Ok(())),
            ready => ready,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use crate::net::{Client, Dialer, Proxies, Request};

    #[tokio::test]
    async fn the_rest_of_a_cancelled_request_is_never_sent() {
        const BODY_BYTES: usize = 64 << 20;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::for_jobs(Dialer::new(Duration::from_secs(30)).with_proxies(Proxies::default()), 0);
        let request = Request::new(hyper::Method::POST, &format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let first_byte = async {
            let mut stream = listener.accept().await.unwrap().0;
            stream.read_u8().await.unwrap();
            stream
        };
        let mut stream = tokio::select! {
            stream = first_byte => stream,
            _ = client.send(request.body(vec![0; BODY_BYTES])) => panic!("the server has not answered"),
        };
        assert!(stream.read_to_end(&mut Vec::new()).await.unwrap() < BODY_BYTES);
    }
}
