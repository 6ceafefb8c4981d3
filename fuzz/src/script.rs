//! A simulated connection. The other side sends prepared data and accepts everything.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Returns the next data, depending on everything that was sent so far.
type More = Box<dyn FnMut(&[u8]) -> Vec<u8> + Send>;

/// Returns `input`, and then the end of the stream.
pub struct Script {
    input: Vec<u8>,
    at: usize,
    pub said: Vec<u8>,
    /// Called when the input is used up, with everything that was sent so far. Returns more input, or nothing for the end.
    more: More,
}

impl Script {
    pub fn new(input: Vec<u8>) -> Script {
        Script::answering(input, |_| Vec::new())
    }

    pub fn answering(input: Vec<u8>, more: impl FnMut(&[u8]) -> Vec<u8> + Send + 'static) -> Script {
        Script { input, at: 0, said: Vec::new(), more: Box::new(more) }
    }
}

impl AsyncRead for Script {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.at == this.input.len() {
            let more = (this.more)(&this.said);
            this.input.extend_from_slice(&more);
        }
        let count = buf.remaining().min(this.input.len() - this.at);
        buf.put_slice(&this.input[this.at..this.at + count]);
        this.at += count;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Script {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        // Only the beginning of an answer is checked.
        if self.said.len() < 4_096 {
            self.said.extend_from_slice(bytes);
        }
        Poll::Ready(Ok(bytes.len()))
    }
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// If a test takes this long, it hangs.
const PATIENCE: Duration = Duration::from_secs(60);

/// Runs a future to its end, on a separate runtime.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    thread_local! {
        static RUNTIME: tokio::runtime::Runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
    }
    RUNTIME.with(|runtime| runtime.block_on(async { tokio::time::timeout(PATIENCE, future).await.expect("it hangs") }))
}
