//! RPC between controllers and workers. Messages, frames and handshake are formats that different versions of the program must understand.
//!
//! - `services`: the calls and their messages. `codec`: their frames.
//! - `link`: a connection as a stream of bytes. `client`: calls on it, with deadlines.
//! - `stub` and `served`: the two ends of the connections that a controller uses most. `tests` pairs each with that of tarpc.
//! - `auth`: who is at the other end. Nodes use mutual TLS, or plain text on loopback if they have no secret.
//! - `released`: functions that only other programs use.
//! - `tcp`: opens and accepts connections. `offers`: those that workers open to get their orders.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

pub mod auth;
pub mod client;
pub mod codec;
pub mod link;
pub mod offers;
pub mod released;
pub mod served;
pub mod services;
pub mod stub;
pub mod tcp;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use tarpc::client::RpcError;
use tarpc::context::{self, Context};

pub use services::peer::{Peer, PeerClient};
pub use services::wire::{Controller, ControllerClient, Worker, WorkerClient};

/// The context of a call that fails if there is no answer within `timeout`.
pub fn within(timeout: Duration) -> Context {
    let mut context = context::current();
    context.deadline = Instant::now() + timeout;
    context
}

/// Waits for the answer to a call, but no longer than `timeout`.
///
/// tarpc ends a call at its deadline, or when the connection closes. But if the connection closes at the very moment when tarpc passes the
/// call on, the call can stay in a channel that nobody reads (tokio issue 7714). Then neither happens, and the caller would wait forever.
pub async fn bounded<T>(timeout: Duration, call: impl Future<Output = Result<T, RpcError>>) -> Result<T, RpcError> {
    tokio::time::timeout(timeout, call).await.unwrap_or(Err(RpcError::DeadlineExceeded))
}
