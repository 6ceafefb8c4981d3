//! The places of locks during one plan: held, just given away, or reserved for the first in line (PROTOCOL I7).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::{Lock, Per, RunId, UnixMs, WorkerId};

/// The one order of all queues. Backfills come last (PROTOCOL J5).
pub fn rank(ledger: &Ledger, run: &OpenRun) -> (bool, Reverse<i32>, bool, UnixMs, Option<u32>, RunId) {
    let part = ledger.membership(run.id).and_then(|place| place.part);
    // A large fan-out must not make the other jobs of its folder miss their fires.
    let gives_way = part.is_some() && ledger.policies().has_run_limit(run.job) && ledger.locks_for(run).is_empty();
    (ledger.kind_of(run).goes_last(), Reverse(ledger.policies().priority_of(run.job)), gives_way, ledger.waits_since(run), part, run.id)
}

#[derive(Default)]
pub struct Places<'a>(BTreeMap<&'a str, Use>);

/// The use of one lock, by the name of the worker. A lock of the cluster has only the empty name.
struct Use {
    lock: Lock,
    taken: BTreeMap<String, u32>,
    reserved: BTreeSet<String>,
}

impl Use {
    fn scope<'a>(&self, worker: &'a WorkerId) -> &'a str {
        if self.lock.per == Per::Worker { &worker.0 } else { "" }
    }

    fn has_room(&self, scope: &str) -> bool {
        self.taken.get(scope).copied().unwrap_or(0) + u32::from(self.reserved.contains(scope)) < self.lock.max
    }

    fn take(&mut self, worker: &WorkerId) {
        *self.taken.entry(self.scope(worker).into()).or_default() += 1;
    }
}

impl<'a> Places<'a> {
    /// Counts the holders of these locks. The other methods know only locks that were read.
    pub fn read(&mut self, ledger: &Ledger, locks: &'a [Box<str>]) {
        for name in locks {
            self.0.entry(name).or_insert_with(|| {
                let mut used = Use { lock: ledger.lock(name).unwrap_or_default(), taken: BTreeMap::new(), reserved: BTreeSet::new() };
                ledger.holders(name).filter_map(|run| ledger.worker_of(run)).for_each(|worker| used.take(worker));
                used
            });
        }
    }

    fn uses(&self, locks: &[Box<str>]) -> impl Iterator<Item = &Use> {
        locks.iter().filter_map(|name| self.0.get(&**name))
    }

    /// Whether one of these locks has no room on any worker.
    pub fn is_full(&self, locks: &[Box<str>]) -> bool {
        self.uses(locks).any(|used| !used.has_room(""))
    }

    /// Those of these locks that have at most so many free places. For a lock of each worker, the fullest one counts.
    pub fn scarce(&self, locks: &'a [Box<str>], free_max: u32) -> Vec<&'a str> {
        let free = |used: &Use| {
            used.lock.max.saturating_sub(used.taken.values().copied().max().unwrap_or(0) + u32::from(!used.reserved.is_empty()))
        };
        locks.iter().map(|name| &**name).filter(|name| self.0.get(name).is_some_and(|used| free(used) <= free_max)).collect()
    }

    pub fn have_room(&self, locks: &[Box<str>], worker: &WorkerId) -> bool {
        self.uses(locks).all(|used| used.has_room(used.scope(worker)))
    }

    /// False if others are first in all these lines, or if a lock is closed.
    pub fn may_reserve(&self, locks: &[Box<str>]) -> bool {
        self.uses(locks).all(|used| used.lock.max > 0) && self.uses(locks).any(|used| !used.reserved.contains(""))
    }

    pub fn take(&mut self, locks: &[Box<str>], worker: &WorkerId) {
        locks.iter().for_each(|name| self.0.get_mut(&**name).into_iter().for_each(|used| used.take(worker)));
    }

    pub fn reserve(&mut self, locks: &[Box<str>], worker: &WorkerId) {
        for name in locks {
            if let Some(used) = self.0.get_mut(&**name) {
                used.reserved.insert(used.scope(worker).into());
            }
        }
    }
}
