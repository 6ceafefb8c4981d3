//! The rules for HTTP requests that share a process (PROTOCOL E7). One that waits for its server costs little, so it frees its slot.

use chrono_flow_model::JobSpec;
use chrono_flow_model::runs::ending::of_request;

use super::{Live, Now, Runs, Timer, Token};

/// A request uses a slot for so long. Fast ones thus take turns, and a burst does not open all its connections at once.
pub(super) const SLOT_US: i64 = 50_000;
/// If too many requests wait without a slot, it tries again after this time.
const AGAIN_US: i64 = 1_000_000;
/// The requests of a process that was killed for its silence end with this signal, of which no process dies. The frozen messages about
/// kept runs have no other place for the cause.
pub(crate) const SILENCE_SIGNAL: i32 = libc::SIGSTOP;

/// Whether the job is a request that can share a process. Limits, a directory, and variables of the C library apply to a whole process.
pub(crate) fn shares_process(job: &JobSpec) -> bool {
    let has_limits = job.memory_max_bytes.is_some() || job.cpu_max.is_some() || job.processes_max.is_some();
    let is_for_libc = |name: &String| name.starts_with("LD_") || ["HOSTALIASES", "LOCALDOMAIN", "RES_OPTIONS"].contains(&name.as_str());
    job.http.is_some() && !has_limits && job.working_dir.is_none() && !job.env.keys().chain(job.parameters.keys()).any(is_for_libc)
}

/// The error of a request whose process has ended before it.
pub(super) fn error_of_death(signal: i32) -> String {
    let what = if signal == SILENCE_SIGNAL { "did not respond, and was killed" } else { "has died" };
    of_request(format_args!("request failed: the worker's process for requests {what}. The server may have received the request"))
}

/// The use that a live run makes of a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Slot {
    Taken,
    /// Taken by a request, up to this BOOTTIME.
    Until(i64),
    /// A request waits without one.
    Spared,
    Free,
}

impl Runs {
    /// Lets this many requests wait without a slot. Further ones keep theirs.
    pub(crate) fn spare_slots(&mut self, requests_max: u32) {
        self.spared_max = requests_max;
    }

    /// Sets the time at which a request frees its slot.
    pub(super) fn limit_slot(&mut self, token: Token, due: i64) {
        if let Some((_, _, live)) = self.live(token).filter(|(_, _, live)| live.is_shared_request && live.has_slot()) {
            live.slot = Slot::Until(due);
            self.timers.insert((due, token, Timer::Slot));
        }
    }

    pub(super) fn slot_due(&mut self, now: Now, token: Token) {
        if self.spared >= self.spared_max {
            return self.limit_slot(token, now.boot_us + AGAIN_US);
        }
        if let Some((_, _, live)) = self.live(token).filter(|(_, _, live)| live.has_slot()) {
            live.slot = Slot::Spared;
            self.slots_taken -= 1;
            self.spared += 1;
        }
    }

    /// Frees the slot of a run, or its place among the requests without one.
    pub(super) fn free_slot(&mut self, token: Token) {
        let Some((_, _, live)) = self.live(token) else { return };
        match std::mem::replace(&mut live.slot, Slot::Free) {
            Slot::Taken => self.slots_taken -= 1,
            Slot::Until(due) => {
                self.timers.remove(&(due, token, Timer::Slot));
                self.slots_taken -= 1;
            }
            Slot::Spared => self.spared -= 1,
            Slot::Free => {}
        }
    }
}

impl Live {
    fn has_slot(&self) -> bool {
        matches!(self.slot, Slot::Taken | Slot::Until(_))
    }
}
