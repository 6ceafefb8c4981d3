//! The memory limit for all clients together, as a number of bytes.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

pub struct Budget {
    free: Arc<Semaphore>,
}

/// The memory of one client. Released when it is dropped.
pub struct Share {
    free: Arc<Semaphore>,
    bytes: usize,
}

impl Budget {
    pub fn new(bytes: usize) -> Budget {
        Budget { free: Arc::new(Semaphore::new(bytes)) }
    }

    /// An empty share.
    pub fn share(&self) -> Share {
        Share { free: self.free.clone(), bytes: 0 }
    }
}

impl Share {
    /// Grows the share to at least this size. Returns false if there is no room now.
    pub fn grow_to(&mut self, bytes: u32) -> bool {
        let more = bytes.saturating_sub(self.bytes as u32);
        let is_there = self.free.try_acquire_many(more).map(SemaphorePermit::forget).is_ok();
        self.bytes += if is_there { more as usize } else { 0 };
        is_there
    }

    /// Like `grow_to`, but waits in a queue until there is room.
    pub async fn grow_in_turn(&mut self, bytes: u32, patience: Duration) -> bool {
        let more = bytes.saturating_sub(self.bytes as u32);
        let taken = timeout(patience, self.free.acquire_many(more)).await;
        let is_there = taken.is_ok_and(|taken| taken.map(SemaphorePermit::forget).is_ok());
        self.bytes += if is_there { more as usize } else { 0 };
        is_there
    }

    /// Releases everything above this size.
    pub fn shrink_to(&mut self, bytes: usize) {
        let surplus = self.bytes.saturating_sub(bytes);
        self.free.add_permits(surplus);
        self.bytes -= surplus;
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.free.add_permits(self.bytes);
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
        assert_eq!(budget.free.available_permits(), 10);
    }
}
