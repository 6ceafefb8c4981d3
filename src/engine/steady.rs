//! The time by which old data is deleted. A wrong clock can be set back, but a deletion can't be undone. So this time follows a jump
//! forward only after a day. Pure.

use chrono_flow_model::UnixMs;
use chrono_flow_model::time::DAY_MS;

use super::clock::Reading;

/// A smaller step forward is a correction, and counts at once.
const STEP_MS_MAX: i64 = 60_000;
/// How long a clock must stay ahead before it is believed.
const DOUBT_MS: i64 = DAY_MS;

#[derive(Default)]
pub struct Steady {
    /// The wall clock minus the monotonic clock, as far as it is believed.
    offset_ms: Option<i64>,
    /// Since when the wall clock is ahead of that, by the monotonic clock.
    ahead_since_ms: Option<i64>,
}

impl Steady {
    pub fn observe(&mut self, now: Reading) -> UnixMs {
        let shown = now.wall.0.saturating_sub(now.boot_ms);
        if let Some(believed) = self.offset_ms.filter(|believed| shown.saturating_sub(*believed) > STEP_MS_MAX)
            && now.boot_ms - *self.ahead_since_ms.get_or_insert(now.boot_ms) < DOUBT_MS
        {
            return UnixMs(believed + now.boot_ms);
        }
        *self = Steady { offset_ms: Some(shown), ahead_since_ms: None };
        now.wall
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_forward_counts_only_after_a_day() {
        const YEAR: i64 = 365 * DOUBT_MS;
        let mut steady = Steady::default();
        let mut ahead = |boot_ms: i64, ahead_ms: i64| steady.observe(Reading { wall: UnixMs(boot_ms + ahead_ms), boot_ms }).0 - boot_ms;
        assert_eq!([ahead(0, 0), ahead(1, YEAR), ahead(10_000, YEAR), ahead(10_001, 0)], [0; 4]);
        assert_eq!([ahead(DOUBT_MS, YEAR), ahead(2 * DOUBT_MS - 1, YEAR), ahead(2 * DOUBT_MS, YEAR)], [0, 0, YEAR]);
        assert_eq!([ahead(3 * DOUBT_MS, -5), ahead(3 * DOUBT_MS + 1, 500)], [-5, 500]);
    }
}
