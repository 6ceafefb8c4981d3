//! Collects the answers to small calls with frames. They only show that the connection works, but would double its packets.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};
use tokio::time::{Instant, Sleep};

/// A call after this time takes the waiting answers with it. Without one, they go after the second time.
const HOLD: Duration = Duration::from_millis(450);
const HOLD_MAX: Duration = Duration::from_millis(700);
/// About a dozen answers. The caller stops at 64 open calls.
const HELD_BYTES_MAX: usize = 100;
/// The answer to a larger call goes at once, because the caller also limits the bytes in flight.
pub const SMALL_CALL_BYTES: usize = 64 << 10;

pub struct Receipts<S> {
    stream: BufWriter<S>,
    /// Set by each call whose answer may wait, and cleared by all others.
    may_wait: Arc<AtomicBool>,
    held: Option<(Instant, Pin<Box<Sleep>>)>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Receipts<S> {
    pub fn new(stream: S, may_wait: Arc<AtomicBool>) -> Receipts<S> {
        Receipts { stream: BufWriter::new(stream), may_wait, held: None }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Receipts<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.held.is_some() {
            let _ = self.as_mut().poll_flush(context)?;
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Receipts<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.may_wait.load(Ordering::Relaxed) && (1..HELD_BYTES_MAX).contains(&self.stream.buffer().len()) {
            let (since, timer) = self.held.get_or_insert_with(|| (Instant::now(), Box::pin(tokio::time::sleep(HOLD_MAX))));
            if since.elapsed() < HOLD && timer.as_mut().poll(context).is_pending() {
                return Poll::Ready(Ok(()));
            }
        }
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.held = None;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_answer_waits_only_if_it_may_and_arrives_without_another_call() {
        for (may_wait, bytes, delay) in [(true, 1, HOLD_MAX), (false, 1, Duration::ZERO), (true, HELD_BYTES_MAX, Duration::ZERO)] {
            let ((near, mut far), began) = (tokio::io::duplex(1_000), Instant::now());
            let mut near = Receipts::new(near, Arc::new(may_wait.into()));
            near.write_all(&vec![7; bytes]).await.unwrap();
            near.flush().await.unwrap();
            tokio::spawn(async move { near.read_u8().await });
            assert_eq!((far.read_u8().await.unwrap(), began.elapsed()), (7, delay));
        }
    }
}
