//! Calls that can block for long, such as name lookups. Those with the same key share one call, and each call has its own thread. So a
//! thousand requests for a name that hangs cost one thread, and delay no other name.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use super::failure::{Cause, Failure};

type Running<K, V> = HashMap<K, watch::Sender<Option<Result<V, Failure>>>>;

pub(super) struct SharedCalls<K, V> {
    work: fn(&K) -> Result<V, Failure>,
    running: LazyLock<Mutex<Running<K, V>>>,
}

impl<K: Clone + Eq + Hash + Send, V: Clone + Send + Sync> SharedCalls<K, V> {
    pub(super) const fn new(work: fn(&K) -> Result<V, Failure>) -> Self {
        SharedCalls { work, running: LazyLock::new(Mutex::default) }
    }

    pub(super) async fn call(&'static self, key: K) -> Result<V, Failure> {
        let (is_first, mut result) = {
            let mut running = self.running();
            (!running.contains_key(&key), running.entry(key.clone()).or_default().subscribe())
        };
        let work = move || {
            let result = (self.work)(&key);
            if let Some(callers) = self.running().remove(&key) {
                callers.send_replace(Some(result));
            }
        };
        // Under `processes_max: 1`, there can be no second thread.
        if is_first && std::thread::Builder::new().name("lookup".into()).spawn(work.clone()).is_err() {
            work();
        }
        let result = result.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
        result.unwrap_or_else(|| Err(Cause::Unreachable.with("a lookup has ended without a result")))
    }

    fn running(&self) -> MutexGuard<'_, Running<K, V>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_call_that_hangs_is_made_once_and_delays_no_other() {
        static RELEASE: Barrier = Barrier::new(2);
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        static CALLS: SharedCalls<&str, usize> = SharedCalls::new(|key| {
            if *key == "hangs" {
                RELEASE.wait();
            }
            Ok(COUNT.fetch_add(1, Ordering::Relaxed))
        });
        let mut waiting = futures::future::join_all((0..20).map(|_| CALLS.call("hangs")));
        assert!(futures::FutureExt::now_or_never(&mut waiting).is_none());
        assert_eq!(CALLS.call("other").await, Ok(0));
        RELEASE.wait();
        assert_eq!(waiting.await, vec![Ok(1); 20]);
        assert_eq!(CALLS.call("other").await, Ok(2), "no result is kept");
    }
}
