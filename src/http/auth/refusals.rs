//! Logs refused callers (target `audit`). An attacker can't flood the log: in each period, only the first ones are logged individually.

use std::fmt::Display;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use log::warn;

use chrono_flow_platform::os::lock::Locked;

const WHILE: Duration = Duration::from_secs(10);
const TOLD_MAX: u32 = 20;

#[derive(Default)]
pub struct Refusals {
    /// The beginning of the current period, and the number of refusals in it.
    current: Mutex<Option<(Instant, u32)>>,
}

impl Refusals {
    pub fn tell(&self, what: impl Display) {
        let (is_told, left_out) = self.count(Instant::now());
        if left_out > 0 {
            warn!(target: "audit", "refused {left_out} more requests");
        }
        if is_told {
            warn!(target: "audit", "refused: {what}");
        }
    }

    /// Whether to log this one, and how many were not logged in the last period.
    fn count(&self, now: Instant) -> (bool, u32) {
        let mut current = self.current.locked();
        let (began, count) = current.unwrap_or((now, 0));
        let (began, count, left_out) =
            if now.duration_since(began) >= WHILE { (now, 0, count.saturating_sub(TOLD_MAX)) } else { (began, count, 0) };
        *current = Some((began, count.saturating_add(1)));
        (count < TOLD_MAX, left_out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_but_not_logged_individually() {
        let (refusals, start) = (Refusals::default(), Instant::now());
        let told = (0..1_000).filter(|_| refusals.count(start).0).count();
        assert_eq!(told, TOLD_MAX as usize);
        assert_eq!(refusals.count(start + WHILE), (true, 1_000 - TOLD_MAX));
        assert_eq!(refusals.count(start + WHILE), (true, 0));
    }
}
