//! Wakes the thread precisely, by CLOCK_BOOTTIME. A sleep of tokio rounds up to a millisecond, and stands still during a suspend.

use std::io;
use std::os::fd::OwnedFd;

use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime};
use tokio::io::unix::AsyncFd;

use crate::runs::Now;
use chrono_flow_platform::os::{clock, readiness};

const MICROS_PER_SEC: i64 = 1_000_000;

/// Reads both clocks.
pub fn now() -> Now {
    let (boot_us, wall_us) = clock::boottime_and_wall_us();
    Now { boot_us, wall_us }
}

pub struct Wakeup {
    timerfd: AsyncFd<OwnedFd>,
    set_us: Option<i64>,
}

impl Wakeup {
    /// Must be called in a runtime with IO.
    pub fn new() -> io::Result<Wakeup> {
        let timerfd = timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK)?;
        Ok(Wakeup { timerfd: readiness::watch(timerfd)?, set_us: None })
    }

    /// Sets the wakeup to this BOOTTIME. If it has passed, the wakeup rings immediately. None turns it off.
    pub fn set(&mut self, at_us: Option<i64>) -> io::Result<()> {
        if self.set_us == at_us {
            return Ok(());
        }
        // All zeros would turn it off.
        let at = at_us.map_or(0, |at| at.max(1));
        let it_value = Timespec { tv_sec: at / MICROS_PER_SEC, tv_nsec: at % MICROS_PER_SEC * 1000 };
        let it_interval = Timespec { tv_sec: 0, tv_nsec: 0 };
        timerfd_settime(self.timerfd.get_ref(), TimerfdTimerFlags::ABSTIME, &Itimerspec { it_interval, it_value })?;
        self.set_us = at_us;
        Ok(())
    }

    /// Waits until the wakeup rings.
    pub async fn ring(&mut self) -> io::Result<()> {
        loop {
            let mut guard = self.timerfd.readable().await?;
            let mut expirations = [0; 8];
            match rustix::io::read(guard.get_inner(), &mut expirations) {
                Ok(_) => {
                    self.set_us = None;
                    return Ok(());
                }
                // The wakeup was set again after it rang.
                Err(rustix::io::Errno::AGAIN) => guard.clear_ready(),
                Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono_flow_platform::os::clock::boottime_us;

    #[tokio::test]
    async fn the_wakeup_rings_at_its_time_and_not_before_and_can_be_moved() {
        let mut wakeup = Wakeup::new().unwrap();
        let start = boottime_us();
        wakeup.set(Some(start + 3_600 * MICROS_PER_SEC)).unwrap();
        wakeup.set(Some(start + 20_300)).unwrap();
        wakeup.ring().await.unwrap();
        assert!(boottime_us() >= start + 20_300);
        wakeup.set(Some(1)).unwrap();
        wakeup.ring().await.unwrap();
    }
}
