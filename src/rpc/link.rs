//! Connections between nodes as byte streams, independent of their transport.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use tokio::io::{AsyncRead, AsyncWrite};
use uuid::Uuid;

use chrono_flow_model::WorkerId;

use super::client::Connected;
use super::services::wire::{WorkerClient, WorkerRequest, WorkerResponse};
use super::stub::Direct;

/// The first and the longest pause between connection attempts.
const BACKOFF_FIRST: Duration = Duration::from_millis(20);
pub const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// If a connection lasted this long, the next attempt follows after the first pause.
const GOOD_CONNECTION: Duration = Duration::from_secs(1);

/// A byte stream between two nodes.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Io for T {}

pub type Connection = Box<dyn Io>;

/// The client with which a controller calls a worker.
pub type ToWorker = WorkerClient<Direct<Connection, WorkerRequest, WorkerResponse>>;

/// Opens connections. In standalone, both sides are in the same process and use a pair of buffers, so nothing listens on a port.
#[async_trait]
pub trait Dial: Send + Sync + 'static {
    async fn dial(&self, address: &str) -> io::Result<Connection>;

    /// Like `dial`, but only if this worker answers, because another worker may have the address by now. If a connection does not identify
    /// the other side, any node is accepted.
    async fn dial_worker(&self, address: &str, _worker: &WorkerId) -> io::Result<Connection> {
        self.dial(address).await
    }

    /// Waits until this worker has a connection to this node for the purpose.
    async fn offered(&self, _worker: &WorkerId, _data_dir: Uuid, _purpose: Purpose) -> Connected<ToWorker> {
        std::future::pending().await
    }
}

/// A controller has one connection to a worker for each purpose, so that output can't delay an order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Purpose {
    Orders,
    Output,
}

/// A pause that doubles after each attempt.
pub struct Backoff(Duration);

impl Default for Backoff {
    fn default() -> Backoff {
        Backoff(BACKOFF_FIRST)
    }
}

impl Backoff {
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.pause()).await;
    }

    /// The length of the next pause.
    pub fn pause(&mut self) -> Duration {
        let doubled = (self.0 * 2).min(BACKOFF_MAX);
        std::mem::replace(&mut self.0, doubled)
    }

    pub fn reset(&mut self) {
        *self = Backoff::default();
    }

    /// Resets the pause if the connection was good. `lasted` is the time from its beginning to its end.
    pub fn reset_after(&mut self, lasted: Duration) {
        if lasted >= GOOD_CONNECTION {
            self.reset();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pauses_double_up_to_a_limit_until_a_connection_was_good() {
        let mut backoff = Backoff::default();
        let mut pauses_ms = Vec::new();
        for lasted_ms in [0, 0, 0, 0, 0, 0, 999, 1_000] {
            let start = tokio::time::Instant::now();
            backoff.wait().await;
            pauses_ms.push(start.elapsed().as_millis());
            backoff.reset_after(Duration::from_millis(lasted_ms));
        }
        assert_eq!(pauses_ms, [20, 40, 80, 160, 320, 500, 500, 500]);
        assert_eq!(backoff.0, BACKOFF_FIRST);
    }
}
