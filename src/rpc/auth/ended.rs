//! Ends a TLS connection in two cases: the other side has died without a TLS close message, or this node no longer trusts the authority.
//! Readers see a normal end of the stream. That is safe because frames have a length, so a truncated one is noticed.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

pub struct Ended<S> {
    stream: S,
    /// Ready when the connection is no longer valid. None after that was reported.
    over: Option<BoxFuture<'static, ()>>,
}

impl<S> Ended<S> {
    /// `trust` changes when all connections must start again.
    pub fn new(stream: S, mut trust: watch::Receiver<()>) -> Ended<S> {
        let over = async move {
            if trust.changed().await.is_err() {
                std::future::pending::<()>().await; // The sender is gone, so it can't change any more.
            }
        };
        Ended { stream, over: Some(over.boxed()) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Ended<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.over.as_mut().is_none_or(|over| over.poll_unpin(context).is_ready()) {
            self.over = None;
            return Poll::Ready(Ok(()));
        }
        match ready!(Pin::new(&mut self.stream).poll_read(context, buffer)) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            read => Poll::Ready(read),
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Ended<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
