//! Remembers runs that are no longer in the table, so that late orders for them get the right reply (PROTOCOL E4).
//!
//! Limited to `TOMBSTONES_MAX` entries and to an age of `TOMBSTONE_KEPT_US`. A later order can only come from a leader that learned of the
//! run's end minutes earlier, or over a replaced connection, whose orders are refused anyway (`Runs::check`).

use std::collections::{BTreeMap, VecDeque};

use chrono_flow_model::{Epoch, RunId};

/// Maximum number of tombstones (about 30 MB).
const TOMBSTONES_MAX: usize = 262_144;
/// How long a tombstone is kept. Much longer than a lease.
const TOMBSTONE_KEPT_US: i64 = 600_000_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Grave {
    /// The run has not started under this or an earlier epoch.
    Revoked,
    /// The run ended here, and the database has it.
    Finished,
}

struct Tombstone {
    epoch: Epoch,
    grave: Grave,
    since_us: i64,
}

#[derive(Default)]
pub(super) struct Tombstones {
    by_run: BTreeMap<RunId, Tombstone>,
    by_age: VecDeque<(i64, RunId)>,
}

impl Tombstones {
    pub(super) fn get(&self, run: RunId) -> Option<(Epoch, Grave)> {
        self.by_run.get(&run).map(|tombstone| (tombstone.epoch, tombstone.grave))
    }

    pub(super) fn insert(&mut self, now_us: i64, run: RunId, epoch: Epoch, grave: Grave) {
        let old = self.by_run.get(&run).map_or(0, |tombstone| tombstone.epoch);
        self.by_run.insert(run, Tombstone { epoch: epoch.max(old), grave, since_us: now_us });
        self.by_age.push_back((now_us, run));
    }

    /// Removes a tombstone, because a later epoch of the run was accepted.
    pub(super) fn remove(&mut self, run: RunId) {
        self.by_run.remove(&run);
    }

    /// Removes old tombstones and those beyond the limit. Must be called only while a session is open, because the next `OpenSession` needs
    /// them as proofs.
    pub(super) fn prune(&mut self, now_us: i64) {
        while let Some((since_us, run)) = self.by_age.front().copied() {
            if self.by_age.len() <= TOMBSTONES_MAX && now_us - since_us < TOMBSTONE_KEPT_US {
                break;
            }
            self.by_age.pop_front();
            if self.by_run.get(&run).is_some_and(|tombstone| tombstone.since_us == since_us) {
                self.by_run.remove(&run);
            }
        }
    }

    /// Removes the proofs that the last `OpenSession` has delivered.
    pub(super) fn forget_revoked(&mut self) {
        self.by_run.retain(|_, tombstone| tombstone.grave == Grave::Finished);
        let by_run = &self.by_run;
        self.by_age.retain(|(_, run)| by_run.contains_key(run));
    }

    pub(super) fn revoked(&self) -> impl Iterator<Item = (RunId, Epoch)> + '_ {
        self.by_run.iter().filter(|(_, tombstone)| tombstone.grave == Grave::Revoked).map(|(run, tombstone)| (*run, tombstone.epoch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn a_tombstone_expires_and_setting_it_again_extends_it() {
        let (old, renewed) = (RunId(Uuid::from_u128(1)), RunId(Uuid::from_u128(2)));
        let mut tombstones = Tombstones::default();
        tombstones.insert(0, old, 1, Grave::Revoked);
        tombstones.insert(0, renewed, 2, Grave::Revoked);
        tombstones.insert(1, renewed, 1, Grave::Finished);
        tombstones.prune(TOMBSTONE_KEPT_US - 1);
        assert_eq!(tombstones.get(old), Some((1, Grave::Revoked)));
        tombstones.prune(TOMBSTONE_KEPT_US);
        assert_eq!((tombstones.get(old), tombstones.get(renewed)), (None, Some((2, Grave::Finished))), "the highest epoch counts");
    }

    #[test]
    fn tombstones_are_bounded() {
        let mut tombstones = Tombstones::default();
        for n in 0..TOMBSTONES_MAX as u128 + 10 {
            tombstones.insert(0, RunId(Uuid::from_u128(n)), 1, Grave::Finished);
        }
        tombstones.prune(0);
        assert_eq!(tombstones.by_run.len(), TOMBSTONES_MAX);
        assert_eq!(tombstones.get(RunId(Uuid::from_u128(9))), None);
    }
}
