//! Limits repeated warnings about a peer, because a misconfigured one retries several times a second.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use chrono_flow_platform::os::lock::Locked;

/// The same warning is repeated after this time.
const AGAIN_AFTER: Duration = Duration::from_secs(60);
/// How many different warnings are remembered. If there are more, new ones wait until the oldest have expired.
const REMEMBERED_MAX: usize = 256;

#[derive(Default)]
pub struct Complaints(Mutex<HashMap<(String, String), Instant>>);

impl Complaints {
    /// Warns about a `problem` with `peer`. If the same warning was logged recently, uses the level `debug`.
    pub fn warn(&self, peer: &str, problem: &str) {
        if self.is_news(peer, problem, Instant::now()) {
            log::warn!("{peer}: {problem}");
        } else {
            log::debug!("{peer}: {problem}");
        }
    }

    fn is_news(&self, peer: &str, problem: &str, now: Instant) -> bool {
        // No code that can panic runs under this lock.
        let mut said = self.0.locked();
        said.retain(|_, at| now.duration_since(*at) < AGAIN_AFTER);
        let key = (peer.to_owned(), problem.to_owned());
        if said.len() >= REMEMBERED_MAX || said.contains_key(&key) {
            return false;
        }
        said.insert(key, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_message_is_logged_once_a_minute_and_a_flood_is_limited() {
        let (complaints, start) = (Complaints::default(), Instant::now());
        assert!(complaints.is_news("a", "wrong", start));
        assert!(!complaints.is_news("a", "wrong", start + Duration::from_secs(59)));
        assert!(complaints.is_news("a", "late", start) && complaints.is_news("b", "wrong", start));
        assert!(complaints.is_news("a", "wrong", start + AGAIN_AFTER));
        let said = (0..2 * REMEMBERED_MAX).filter(|number| complaints.is_news(&number.to_string(), "wrong", start + AGAIN_AFTER)).count();
        assert_eq!(said, REMEMBERED_MAX - 1);
    }
}
