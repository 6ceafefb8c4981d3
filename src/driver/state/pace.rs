//! The sleep of a background task whose work comes from the ledger.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use chrono_flow_platform::os::clock::Clock;
use chrono_flow_platform::os::shutdown::Shutdown;

use super::shared::EngineState;

/// The longest sleep, for work that depends on the time.
const REST: Duration = Duration::from_secs(1);

pub struct Pace {
    news: watch::Receiver<()>,
    clock: Clock,
    shutdown: Shutdown,
    woke_at: Instant,
}

impl Pace {
    pub fn new(inner: &EngineState, shutdown: &Shutdown) -> Pace {
        Pace { news: inner.shared.news.subscribe(), clock: inner.clock.clone(), shutdown: shutdown.clone(), woke_at: Instant::now() }
    }

    /// Waits until the ledger has changed since the last call. A busy ledger wakes the task at times that are at least `apart`.
    pub async fn next(&mut self, apart: Duration) {
        tokio::select! {
            biased;
            () = self.shutdown.requested() => return,
            Ok(()) = self.news.changed() => {}
            () = self.clock.rest(REST) => {}
        }
        if let Some(left) = apart.checked_sub(self.woke_at.elapsed()) {
            self.shutdown.pause(left).await;
        }
        self.news.mark_unchanged();
        self.woke_at = Instant::now();
    }
}
