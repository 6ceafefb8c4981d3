//! Reaps the children of a keeper, and adds up their processor time and their memory.
//!
//! The figures of a child include the descendants that it has reaped, and all other descendants become children of the keeper. So each
//! process of a run counts once.
//!
//! Safety: this runs in a keeper, which shares errno with the guardian and with starting processes. So no call of the C library may fail.

use rustix::io::Errno;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

use chrono_flow_model::Usage;

/// The kernel counts resident pages in batches, so two readings of the same memory may differ a little.
const BLUR_KIB: u64 = 512;

/// The result of [`Meter::reap`].
pub(super) enum Reaped {
    /// A child with its wait status.
    Child(Pid, i32),
    /// All remaining children still run.
    NotYet,
    NoChild,
}

/// The usage of the processes of one run.
#[derive(Default)]
pub(super) struct Meter {
    cpu_us: u64,
    peak_kib: u64,
}

impl Meter {
    /// Reaps one child, if one has ended.
    pub fn reap(&mut self) -> Reaped {
        // rustix has no wait4, but leaves errno alone. So it checks first.
        match waitid(WaitId::All, WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT) {
            Ok(Some(_)) => {}
            Err(Errno::CHILD) => return Reaped::NoChild,
            Ok(None) | Err(_) => return Reaped::NotYet,
        }
        let mut status: i32 = 0;
        // SAFETY: the structure is plain data. Only this process reaps its children, so the call finds one.
        let (pid, used) = unsafe {
            let mut used: libc::rusage = std::mem::zeroed();
            (libc::syscall(libc::SYS_wait4, -1, &raw mut status, libc::WNOHANG, &raw mut used), used)
        };
        let micros = |time: libc::timeval| time.tv_sec.unsigned_abs() * 1_000_000 + time.tv_usec.unsigned_abs();
        self.cpu_us += micros(used.ru_utime) + micros(used.ru_stime);
        self.peak_kib = self.peak_kib.max(used.ru_maxrss.unsigned_abs());
        Pid::from_raw(pid.max(0) as i32).map_or(Reaped::NotYet, |pid| Reaped::Child(pid, status))
    }

    /// The usage so far. The meter begins again at 0.
    pub fn take(&mut self) -> Usage {
        let Meter { cpu_us, peak_kib } = std::mem::take(self);
        // A command starts in the memory of the guardian, and Linux keeps that peak across the exec. Only a higher one is the command's.
        let is_its_own = peak_kib > guardian_peak_kib() + BLUR_KIB;
        Usage { cpu_ms: (cpu_us + 500) / 1_000, memory_peak_bytes: is_its_own.then_some(peak_kib * 1024) }
    }
}

/// The peak of the memory that the keeper shares with the guardian. It never falls.
fn guardian_peak_kib() -> u64 {
    // SAFETY: the structure is plain data, and the call can't fail with these arguments.
    unsafe {
        let mut used: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &raw mut used);
        used.ru_maxrss.unsigned_abs()
    }
}
