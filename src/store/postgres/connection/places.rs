//! Shares the connections of the pool. Requests leave some to the engine, and each team leaves some to the others.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use chrono_flow_platform::os::team_threads;

const FOR_ENGINE: usize = 2;

/// The connections that requests may use at once.
pub(crate) struct Places {
    all: Arc<Semaphore>,
    per_team: usize,
}

/// Dropping it frees the place.
pub(crate) struct ConnectionPermit {
    _of_team: Option<OwnedSemaphorePermit>,
    _of_all: OwnedSemaphorePermit,
}

impl Places {
    pub fn new(pool_max: usize) -> Places {
        let count = pool_max.saturating_sub(FOR_ENGINE).max(1);
        Places { all: Arc::new(Semaphore::new(count)), per_team: (count * 2 / 3).max(1) }
    }

    /// The queue of the team comes first, so that its excess does not stand in front of other teams.
    pub async fn take(&self) -> Option<ConnectionPermit> {
        let of_team = match team_threads::places_at_database(self.per_team) {
            Some(places) => Some(places.acquire_owned().await.ok()?),
            None => None,
        };
        Some(ConnectionPermit { _of_team: of_team, _of_all: self.all.clone().acquire_owned().await.ok()? })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use chrono_flow_platform::os::team_threads::TeamThreads;

    #[tokio::test]
    async fn a_team_that_takes_all_it_can_leaves_places_to_others() {
        let places = Arc::new(Places::new(8));
        let take_all = |places: Arc<Places>| async move { Vec::from_iter(std::iter::from_fn(|| places.take().now_or_never()?)) };
        let first = TeamThreads::new().run(take_all(places.clone())).await;
        let second = TeamThreads::new().run(take_all(places)).await;
        assert_eq!([first.len(), second.len()], [4, 2]);
    }
}
