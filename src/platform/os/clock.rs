//! The two clocks. BOOTTIME measures durations, such as leases, permits and timeouts. The wall clock shows the time of day. Pure modules
//! don't read clocks: they get the time from their callers.
//!
//! `std::time::Instant` is not used, because it stands still while the machine is suspended, so a lease would last too long. CLOCK_BOOTTIME
//! does not (docs/protocol.md).
//!
//! The wall clock is read through the C library. So a test can change it for a single process with faketime. BOOTTIME comes directly from
//! the kernel.

use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use crate::os::lock::Locked;
use chrono_flow_model::UnixMs;
use chrono_flow_model::time::SECOND_MS;

#[cfg(target_os = "linux")]
const BOOTTIME: ClockId = ClockId::Boottime;
/// On macOS, this clock includes the time of sleep.
#[cfg(not(target_os = "linux"))]
const BOOTTIME: ClockId = ClockId::Monotonic;
const MICROS_PER_MS: i64 = 1_000;
const NANOS_PER_MICRO: u64 = 1_000;
const NANOS_PER_MS: u64 = 1_000_000;
const NANOS_PER_SEC: u64 = 1_000_000_000;
/// If reading both clocks takes longer, the thread was paused.
const READING_US_MAX: i64 = 1_000;
const READINGS_MAX: u32 = 5;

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
        let (boot_us, wall_us) = boottime_and_wall_us();
        Moment { boot_ms: (boot_us / MICROS_PER_MS) as u64, wall: UnixMs(wall_us / MICROS_PER_MS) }
    }
}

/// The clock of a part of the program: the real clocks, or those of a simulation.
#[derive(Clone, Default, Debug)]
pub struct Clock(Option<Arc<Mutex<Moment>>>);

/// Shortens a pause so that it ends on a whole second of BOOTTIME. Waking a thread costs more than most periodic checks, so they share
/// that beat.
pub fn until_beat_ms(boot_ms: i64, pause_ms: i64) -> i64 {
    // A timer may ring a little before its beat.
    let end = boot_ms + 20 + pause_ms.max(1_000);
    end - end.rem_euclid(SECOND_MS) - boot_ms
}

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

    /// Sleeps for about this time, until a [beat](until_beat_ms).
    #[doc(hidden)]
    pub async fn rest(&self, time: std::time::Duration) {
        tokio::time::sleep(std::time::Duration::from_millis(until_beat_ms(self.boot_ms(), time.as_millis() as i64) as u64)).await;
    }

    pub fn wall(&self) -> UnixMs {
        self.now().wall
    }

    pub fn boot_ms(&self) -> i64 {
        self.now().boot_ms as i64
    }
}

/// BOOTTIME and the wall-clock time of the same moment, in microseconds.
pub fn boottime_and_wall_us() -> (i64, i64) {
    read_together(boottime_us, wall_us)
}

/// A pause between the two readings would look like a jump of the wall clock, and would move the start of a run (PROTOCOL C6, H3). So
/// this reads again after a pause. If all readings are paused, the wall clock is the older one, which makes a start late and not early.
fn read_together(boottime_us: impl Fn() -> i64, wall_us: impl Fn() -> i64) -> (i64, i64) {
    let mut pair = (boottime_us(), 0);
    for _ in 0..READINGS_MAX {
        let (before_us, wall_us) = (pair.0, wall_us());
        pair = (boottime_us(), wall_us);
        if pair.0 - before_us <= READING_US_MAX {
            break;
        }
    }
    pair
}

/// Microseconds since boot, including suspension (CLOCK_BOOTTIME).
pub fn boottime_us() -> i64 {
    (boottime_ns() / NANOS_PER_MICRO) as i64
}

/// Milliseconds since boot, including suspension (CLOCK_BOOTTIME).
pub fn boottime_ms() -> u64 {
    boottime_ns() / NANOS_PER_MS
}

/// Nanoseconds since boot, including suspension (CLOCK_BOOTTIME).
pub fn boottime_ns() -> u64 {
    nanos(BOOTTIME)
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
    use std::cell::Cell;

    use super::*;

    /// Reads two clocks that show the same time, with a pause before the chosen readings. Returns the wall-clock time minus BOOTTIME.
    fn error_us(is_paused: impl Fn(u32) -> bool) -> i64 {
        let (now_us, readings) = (Cell::new(0), Cell::new(0));
        let read = || {
            now_us.update(|us| us + if is_paused(readings.get()) { 200_000 } else { 0 });
            readings.update(|count| count + 1);
            now_us.get()
        };
        let (boot_us, wall_us) = read_together(read, read);
        wall_us - boot_us
    }

    #[test]
    fn a_pause_does_not_separate_the_two_clocks() {
        for paused in 0..4 {
            assert_eq!(error_us(|reading| reading == paused), 0, "a pause before reading {paused}");
        }
    }

    #[test]
    fn endless_pauses_never_put_the_wall_clock_ahead() {
        assert_eq!(error_us(|_| true), -200_000);
    }

    #[test]
    fn boottime_never_goes_back_and_the_wall_agrees_with_the_standard_library() {
        let first = Moment::now();
        let second = Moment::now();
        assert!(second.boot_ms >= first.boot_ms && first.boot_ms > 0);
        let std_ms = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis() as i64;
        assert!((std_ms - second.wall.0).abs() < 60_000);
    }
}
