//! The two clocks. BOOTTIME measures durations, such as leases, permits and timeouts. The wall clock shows the time of day. Pure modules
//! don't read clocks: they get the time from their callers.
//!
//! `std::time::Instant` is not used, because it stands still while the machine is suspended, so a lease would last too long. CLOCK_BOOTTIME
//! does not (docs/protocol.md).
//!
//! The wall clock is read through the C library. So a test can change it for a single process with faketime. BOOTTIME comes directly from
//! the kernel.

use std::time::{SystemTime, UNIX_EPOCH};

use std::sync::{Arc, Mutex};

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use crate::model::UnixMs;
use crate::os::lock::Locked;

const MICROS_PER_MS: i64 = 1_000;
const NANOS_PER_MS: u64 = 1_000_000;
const NANOS_PER_SEC: u64 = 1_000_000_000;

/// The current time on both clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Moment {
    /// CLOCK_BOOTTIME in milliseconds.
    pub boot_ms: u64,
    /// The wall-clock time.
    pub wall: UnixMs,
}

impl Moment {
    /// Reads both clocks.
    pub fn now() -> Moment {
        Moment { boot_ms: boottime_ms(), wall: wall_now() }
    }
}

/// The clock of a part of the program: the real clocks, or those of a simulation.
#[derive(Clone, Default, Debug)]
pub struct Clock(Option<Arc<Mutex<Moment>>>);

impl Clock {
    /// A clock that shows the time in `moment`.
    pub fn shown(moment: Arc<Mutex<Moment>>) -> Clock {
        Clock(Some(moment))
    }

    pub fn now(&self) -> Moment {
        match &self.0 {
            None => Moment::now(),
            Some(shown) => *shown.locked(),
        }
    }

    pub fn wall(&self) -> UnixMs {
        self.now().wall
    }

    pub fn boot_ms(&self) -> i64 {
        self.now().boot_ms as i64
    }
}

/// Milliseconds since boot, including suspension (CLOCK_BOOTTIME).
pub fn boottime_ms() -> u64 {
    boottime_ns() / NANOS_PER_MS
}

/// Nanoseconds since boot, including suspension (CLOCK_BOOTTIME).
pub fn boottime_ns() -> u64 {
    nanos(ClockId::Boottime)
}

/// The wall-clock time (CLOCK_REALTIME).
pub fn wall_now() -> UnixMs {
    UnixMs(wall_us() / MICROS_PER_MS)
}

/// The wall-clock time (CLOCK_REALTIME) in microseconds since 1970. An earlier time counts as 1970.
pub fn wall_us() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64
}

/// The clock counts from a time in the past, so the value is positive.
fn nanos(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    (time.tv_sec.max(0) as u64).saturating_mul(NANOS_PER_SEC).saturating_add(time.tv_nsec.max(0) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boottime_never_goes_back_and_the_wall_agrees_with_the_standard_library() {
        let first = Moment::now();
        let second = Moment::now();
        assert!(second.boot_ms >= first.boot_ms && first.boot_ms > 0);
        let std_ms = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis() as i64;
        assert!((std_ms - second.wall.0).abs() < 60_000);
    }
}
