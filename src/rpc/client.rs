//! A tarpc client on one connection, and a client that connects again when it needs to.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tarpc::client::RpcError;
use tarpc::context::Context;
use tokio::sync::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{bounded, within};

/// A client with its connection. The connection closes when a call fails, or when the last clone is dropped.
#[derive(Clone)]
pub struct Connected<C> {
    client: C,
    closed: CancellationToken,
    _closes: Arc<DropGuard>,
}

impl<C: Clone> Connected<C> {
    /// `dispatch` drives the connection, and ends with it. It gets its own task.
    pub fn new(client: C, dispatch: impl Future + Send + 'static) -> Connected<C> {
        let closed = CancellationToken::new();
        let for_task = closed.clone();
        tokio::spawn(async move {
            for_task.run_until_cancelled(dispatch).await;
            for_task.cancel();
        });
        Connected { client, _closes: Arc::new(closed.clone().drop_guard()), closed }
    }

    /// If the call gets no answer, closes the connection, because it may be dead.
    pub async fn call<T, F>(&self, timeout: Duration, call: impl FnOnce(C, Context) -> F) -> Result<T, RpcError>
    where
        F: Future<Output = Result<T, RpcError>>,
    {
        let answer = bounded(timeout, call(self.client.clone(), within(timeout))).await;
        if !matches!(answer, Ok(_) | Err(RpcError::Server(_))) {
            self.closed.cancel();
        }
        answer
    }

    #[doc(hidden)]
    pub fn close(&self) {
        self.closed.cancel();
    }

    #[doc(hidden)]
    pub fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    /// Waits until the connection closes. Dropping this future closes it.
    pub async fn hold(&self) {
        let _closes = self.closed.clone().drop_guard();
        self.closed.cancelled().await;
    }
}

/// At most one connection, which all callers share.
pub struct Reconnecting<C>(Mutex<Option<Connected<C>>>);

impl<C> Default for Reconnecting<C> {
    fn default() -> Reconnecting<C> {
        Reconnecting(Mutex::new(None))
    }
}

impl<C: Clone> Reconnecting<C> {
    /// Returns the connection. Runs `connect` only if none is open. `timeout` includes the wait for another caller that connects.
    pub async fn get(&self, timeout: Duration, connect: impl Future<Output = io::Result<Connected<C>>>) -> io::Result<Connected<C>> {
        let getting = async {
            let mut kept = self.0.lock().await;
            let open = match kept.take().filter(|open| !open.is_closed()) {
                Some(open) => open,
                None => connect.await?,
            };
            Ok(kept.insert(open).clone())
        };
        tokio::time::timeout(timeout, getting).await?
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    #[tokio::test(start_paused = true)]
    async fn a_lost_call_ends_in_time_and_the_next_one_gets_a_new_connection() {
        let clients = Reconnecting::default();
        let get = |number: u32| clients.get(TIMEOUT, async move { Ok(Connected::new(number, pending::<()>())) });
        let first = get(1).await.unwrap();
        assert_eq!(get(2).await.unwrap().client, 1);
        let answer = first.call(TIMEOUT, |_, _| pending::<Result<(), RpcError>>()).await;
        assert!(matches!(answer, Err(RpcError::DeadlineExceeded)), "{answer:?}");
        assert_eq!(get(3).await.unwrap().client, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_the_other_side_closed_is_not_used() {
        let clients = Reconnecting::default();
        clients.get(TIMEOUT, async { Ok(Connected::new(1, async {})) }).await.unwrap().hold().await;
        assert!(clients.get(TIMEOUT, pending()).await.is_err_and(|error| error.kind() == io::ErrorKind::TimedOut));
    }
}
