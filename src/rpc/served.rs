//! The called side of a connection, for the services that tarpc generates. All calls run in the task of their connection, so an answer
//! needs neither a task nor a channel.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use futures::{SinkExt as _, StreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tarpc::{ClientMessage, Request, Response, ServerError, context};
use tokio::time::{Timeout, timeout};

use super::codec::{Frames, serving};
use super::link::Io;

/// A call is dropped without an answer at its deadline, or if its caller cancels it.
pub struct Served<S, Q, A, F> {
    frames: Frames<S, ClientMessage<Q>, Response<A>>,
    running: Vec<(u64, Pin<Box<Timeout<F>>>)>,
    calls_max: usize,
    is_read_out: bool,
}

impl<S: Io, Q: DeserializeOwned + Unpin, A: Serialize + Unpin, F: Future<Output = Result<A, ServerError>>> Served<S, Q, A, F> {
    pub fn new(io: S, frame_bytes_max: usize, calls_max: usize) -> Self {
        Served { frames: serving(io, frame_bytes_max), running: Vec::new(), calls_max, is_read_out: false }
    }

    /// Waits for the next call, and runs it up to its first wait, so calls begin in their order. Earlier calls go on meanwhile. Returns
    /// false when the connection has ended.
    pub async fn next(&mut self, mut handle: impl FnMut(context::Context, Q) -> F) -> bool {
        poll_fn(|context| self.poll_next(context, &mut handle)).await.unwrap_or_else(|error| {
            log::debug!("an RPC connection broke: {error}");
            false
        })
    }

    fn poll_next(&mut self, context: &mut Context<'_>, handle: impl FnOnce(context::Context, Q) -> F) -> Poll<io::Result<bool>> {
        self.run_from(0, context)?;
        while !self.is_read_out {
            // A caller that reads no answers is not read either.
            ready!(self.frames.poll_ready_unpin(context)?);
            let Poll::Ready(message) = self.frames.poll_next_unpin(context)? else { break };
            match message {
                Some(ClientMessage::Request(Request { id, .. })) if self.running.len() >= self.calls_max => {
                    let busy = ServerError::new(io::ErrorKind::WouldBlock, format!("{} calls are already running", self.calls_max));
                    self.frames.start_send_unpin(Response { request_id: id, message: Err(busy) })?;
                }
                Some(ClientMessage::Request(Request { context: of_call, id, message })) => {
                    let left = of_call.deadline.saturating_duration_since(Instant::now());
                    self.running.push((id, Box::pin(timeout(left, handle(of_call, message)))));
                    return Poll::Ready(self.run_from(self.running.len() - 1, context).map(|()| true));
                }
                Some(ClientMessage::Cancel { request_id, .. }) => self.running.retain(|(id, _)| *id != request_id),
                _ => self.is_read_out = true,
            }
        }
        ready!(self.frames.poll_flush_unpin(context)?);
        if self.is_read_out && self.running.is_empty() { Poll::Ready(Ok(false)) } else { Poll::Pending }
    }

    /// Polls the calls from this place on.
    fn run_from(&mut self, mut place: usize, context: &mut Context<'_>) -> io::Result<()> {
        while let Some((_, call)) = self.running.get_mut(place) {
            let Poll::Ready(ended) = call.as_mut().poll(context) else {
                place += 1;
                continue;
            };
            let (request_id, _) = self.running.remove(place);
            if let Ok(message) = ended {
                self.frames.start_send_unpin(Response { request_id, message })?;
            }
        }
        Ok(())
    }
}
