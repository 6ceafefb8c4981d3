//! The calling side of a connection, for the clients that tarpc generates. A call writes its own frame. tarpc's stub has two channels and a
//! timer wheel for each connection, which is too much for a controller with thousands of them.
//!
//! Callers limit the time of their calls, with `bounded`.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};

use futures::{SinkExt as _, StreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tarpc::client::RpcError;
use tarpc::client::stub::Stub;
use tarpc::{ClientMessage, Request, RequestName, Response, ServerError, context};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::oneshot;

use chrono_flow_platform::os::lock::Locked;

use super::codec::{Frames, transport_of};

/// The connection ends after this many calls in a row that the other side does not read.
const UNSENT_MAX: usize = 1_000;

/// Clones share the connection. Calls are sent in the order of their first polls.
pub struct Direct<S, Q, A>(Arc<Mutex<Option<Open<S, Q, A>>>>);

struct Open<S, Q, A> {
    frames: Frames<S, Response<A>, ClientMessage<Q>>,
    last_id: u64,
    /// The calls that had to wait for the socket, since the last answer.
    unsent: usize,
    waiting: VecDeque<(u64, oneshot::Sender<Result<A, ServerError>>)>,
    /// Wakes the future that reads the answers. It also writes the rest of a frame that the socket did not take at once.
    driver: Waker,
    failure: Option<io::Error>,
}

impl<S, Q, A> Clone for Direct<S, Q, A> {
    fn clone(&self) -> Self {
        Direct(self.0.clone())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin, Q: Serialize + Unpin, A: DeserializeOwned + Unpin> Direct<S, Q, A> {
    /// Also returns the driver. When that ends or is dropped, the connection closes, and all calls fail.
    pub fn new(connection: S, frame_bytes_max: usize) -> (Self, impl Future<Output = io::Error>) {
        let frames = transport_of(connection, frame_bytes_max);
        let open = Open { frames, last_id: 0, unsent: 0, waiting: VecDeque::new(), driver: Waker::noop().clone(), failure: None };
        let stub = Direct(Arc::new(Mutex::new(Some(open))));
        let (driven, closed) = (stub.clone(), stub.clone());
        let closes = OnDrop(move || drop(closed.0.locked().take()));
        (stub, async move {
            let _closes = closes;
            let ended = poll_fn(|context| driven.0.locked().as_mut().map_or(Poll::Ready(Ok(())), |open| open.drive(context))).await;
            ended.err().unwrap_or_else(|| io::Error::other("the other side has closed it"))
        })
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin, Q: Serialize + Unpin, A: DeserializeOwned + Unpin> Open<S, Q, A> {
    fn drive(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.failure.take().map_or(Ok(()), Err)?;
        self.driver.clone_from(context.waker());
        let _ = self.frames.poll_flush_unpin(context)?;
        while let Some(Response { request_id, message }) = ready!(self.frames.poll_next_unpin(context)?) {
            self.unsent = 0;
            if let Some(caller) = self.take_caller(request_id) {
                let _ = caller.send(message);
            }
        }
        Poll::Ready(Ok(()))
    }

    fn take_caller(&mut self, id: u64) -> Option<oneshot::Sender<Result<A, ServerError>>> {
        let place = self.waiting.binary_search_by_key(&id, |(id, _)| *id).ok()?;
        self.waiting.remove(place).map(|(_, caller)| caller)
    }

    /// Fails only if the message does not fit into a frame.
    fn send(&mut self, message: ClientMessage<Q>) -> io::Result<()> {
        self.frames.start_send_unpin(message)?;
        let flushed = self.frames.poll_flush_unpin(&mut Context::from_waker(&self.driver));
        self.unsent = if flushed.is_ready() { 0 } else { self.unsent + 1 };
        self.failure = Some(match flushed {
            Poll::Ready(Err(error)) => error,
            _ if self.unsent > UNSENT_MAX => io::Error::other("the other side does not read"),
            _ => return Ok(()),
        });
        self.driver.wake_by_ref();
        Ok(())
    }

    /// Lets the other side drop a call, unless it has answered.
    fn cancel(&mut self, request_id: u64) {
        if self.take_caller(request_id).is_some() {
            let _ = self.frames.start_send_unpin(ClientMessage::Cancel { trace_context: Default::default(), request_id });
            self.driver.wake_by_ref();
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin, Q: Serialize + RequestName + Unpin, A: DeserializeOwned + Unpin> Stub for Direct<S, Q, A> {
    type Req = Q;
    type Resp = A;

    async fn call(&self, context: context::Context, message: Q) -> Result<A, RpcError> {
        let (caller, answer) = oneshot::channel();
        let id = {
            let mut open = self.0.locked();
            let open = open.as_mut().ok_or(RpcError::Shutdown)?;
            open.last_id += 1;
            let request = Request { context, id: open.last_id, message };
            open.send(ClientMessage::Request(request)).map_err(|error| RpcError::Send(error.into()))?;
            open.waiting.push_back((open.last_id, caller));
            open.last_id
        };
        let _cancels = OnDrop(|| self.0.locked().iter_mut().for_each(|open| open.cancel(id)));
        Ok(answer.await.map_err(|_| RpcError::Shutdown)??)
    }
}

struct OnDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)()
    }
}
