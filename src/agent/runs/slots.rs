//! Frees slots. A request that waits for its server costs little, so it frees its slot early.

use super::{Deadline, Live, Now, Runs, Slot, Token};

/// A request uses a slot for so long. Fast ones thus take turns, and a burst does not open all its connections at once.
pub(super) const SLOT_US: i64 = 50_000;
/// If too many requests wait without a slot, it tries again after this time.
const AGAIN_US: i64 = 1_000_000;

impl Runs {
    /// Lets this many requests wait without a slot. Further ones keep theirs.
    pub(crate) fn spare_slots(&mut self, requests_max: u32) {
        self.spared_max = requests_max;
    }

    /// Sets the time at which a request frees its slot.
    pub(super) fn limit_slot(&mut self, token: Token, due: i64) {
        if self.spared_max == 0 {
            return;
        }
        if let Some((_, _, live)) = self.live(token).filter(|(_, _, live)| live.is_shared_request && live.has_slot()) {
            live.slot = Slot::Until(due);
            self.deadlines.insert((due, token, Deadline::Slot));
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
                self.deadlines.remove(&(due, token, Deadline::Slot));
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
