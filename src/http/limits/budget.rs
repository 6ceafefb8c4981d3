//! The memory limit for the clients of one team, and that for all teams together.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The free bytes of one team, and of all.
#[derive(Clone)]
pub struct Budget {
    bytes_of_team: usize,
    of_team: Arc<Semaphore>,
    of_all: Arc<Semaphore>,
}

/// The memory of one client. Released when it is dropped.
pub struct Share {
    budget: Budget,
    bytes: usize,
}

impl Budget {
    /// All teams together have a quarter more than one. So one team can't take everything.
    pub fn new(bytes_of_team: usize) -> Budget {
        let of_all = Arc::new(Semaphore::new(bytes_of_team + bytes_of_team / 4));
        Budget { bytes_of_team, of_team: Arc::new(Semaphore::new(bytes_of_team)), of_all }
    }

    /// The budget of a further team.
    pub fn for_team(&self) -> Budget {
        Budget { of_team: Arc::new(Semaphore::new(self.bytes_of_team)), ..self.clone() }
    }

    /// Whether the team has used up its own limit, so that the memory of other teams would not help it.
    pub fn is_used_up_by_team(&self) -> bool {
        self.of_team.available_permits() == 0
    }

    /// An empty share.
    pub fn share(&self) -> Share {
        Share { budget: self.clone(), bytes: 0 }
    }
}

impl Share {
    /// Grows the share to at least this size. Returns false if there is no room now.
    pub fn grow_to(&mut self, bytes: u32) -> bool {
        let more = bytes.saturating_sub(self.bytes as u32);
        let Ok(of_team) = self.budget.of_team.try_acquire_many(more) else { return false };
        let Ok(of_all) = self.budget.of_all.try_acquire_many(more) else { return false };
        of_team.forget();
        of_all.forget();
        self.bytes += more as usize;
        true
    }

    /// Like `grow_to`, but waits in a queue until there is room.
    pub async fn grow_in_turn(&mut self, bytes: u32, patience: Duration) -> bool {
        let more = bytes.saturating_sub(self.bytes as u32);
        // The queue of the team comes first, so that its excess does not stand in front of other teams.
        let taking = async {
            let of_team = self.budget.of_team.acquire_many(more).await.ok()?;
            self.budget.of_all.acquire_many(more).await.ok()?.forget();
            of_team.forget();
            Some(())
        };
        let Ok(Some(())) = timeout(patience, taking).await else { return false };
        self.bytes += more as usize;
        true
    }

    /// Releases everything above this size.
    pub fn shrink_to(&mut self, bytes: usize) {
        let surplus = self.bytes.saturating_sub(bytes);
        self.budget.of_team.add_permits(surplus);
        self.budget.of_all.add_permits(surplus);
        self.bytes -= surplus;
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn shares_never_exceed_the_budget_and_come_back() {
        let budget = Budget::new(10);
        let (mut first, mut second) = (budget.share(), budget.share());
        assert!(first.grow_to(4) && first.grow_to(6) && first.grow_to(3), "no more than it needs");
        assert!(!second.grow_to(5) && second.grow_to(4));
        first.shrink_to(5);
        assert!(second.grow_to(5) && !second.grow_to(6));
        assert!(!second.grow_in_turn(6, Duration::from_millis(1)).await);
        let (is_there, ()) = tokio::join!(second.grow_in_turn(9, Duration::from_secs(60)), async { drop(first) });
        assert!(is_there);
        drop(second);
        assert_eq!([budget.of_team.available_permits(), budget.of_all.available_permits()], [10, 12]);
    }
}
