//! Lets the patches of one job take turns. Each changes the revision that it has read, so of those that run together, only one succeeds.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::{self, OwnedMutexGuard};

use chrono_flow_model::JobId;
use chrono_flow_platform::os::lock::Locked;

/// After this time, a patch goes ahead without its turn.
const TURN_WAIT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct PatchTurns(Mutex<HashMap<JobId, Weak<sync::Mutex<()>>>>);

impl PatchTurns {
    /// The turn lasts until the result is dropped.
    pub async fn take(&self, job: JobId) -> Option<OwnedMutexGuard<()>> {
        tokio::time::timeout(TURN_WAIT, self.queue_of(job).lock_owned()).await.ok()
    }

    fn queue_of(&self, job: JobId) -> Arc<sync::Mutex<()>> {
        let mut queues = self.0.locked();
        if queues.len() == queues.capacity() {
            queues.retain(|_, queue| queue.strong_count() > 0);
        }
        let known = queues.entry(job).or_default();
        let queue = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&queue);
        queue
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_patch_waits_only_for_its_own_job_and_leaves_nothing_behind() {
        let turns = PatchTurns::default();
        let first = turns.take(JobId(0)).await;
        for job in 1..1_000 {
            assert!(turns.take(JobId(job)).await.is_some());
        }
        assert!(turns.0.locked().len() < 20 && turns.take(JobId(0)).await.is_none());
        drop(first);
        assert!(turns.take(JobId(0)).await.is_some());
    }
}
