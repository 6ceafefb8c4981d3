//! The log entry that is being applied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::command::Effect;
use crate::groups::GroupId;
use chrono_flow_model::{Epoch, JobId, Run, RunId, UnixMs, Values};

/// The position of a command in the log, and the effects so far.
pub(crate) struct Turn<'a> {
    pub index: u64,
    /// Counts the rows that this entry creates for the database.
    row: u32,
    pub effects: &'a mut Vec<Effect>,
    /// Groups that can go on after this command, with its time.
    pub unsettled: BTreeMap<GroupId, UnixMs>,
    /// The same for backfills.
    pub backfills: BTreeMap<RunId, UnixMs>,
    /// The values of runs that are about to be closed.
    pub values: BTreeMap<(RunId, Epoch), Values>,
    /// The ends that are not judged yet.
    pub ended: Vec<Ended>,
    /// The judged jobs, with their roots, whose newest success the ledger keeps.
    pub ahead: Vec<(JobId, JobId)>,
    /// The runs and flows of timers that may have ended.
    pub timer_ends: Vec<RunId>,
    /// The runs that a pause in this entry holds. The leader has planned their workers without knowing of it.
    pub held: BTreeSet<RunId>,
    /// The same for the jobs that got a new revision.
    pub edited: BTreeSet<JobId>,
    /// The next `Write` was not checked against all timers.
    pub has_unchecked_timers: bool,
}

/// The end of a run that no retry follows.
pub(crate) struct Ended {
    pub source: RunId,
    /// The attempt that counts: that run, or the one before it.
    pub row: Arc<Run>,
    pub at: UnixMs,
    pub is_by_hand: bool,
}

impl<'a> Turn<'a> {
    pub fn new(index: u64, effects: &'a mut Vec<Effect>) -> Turn<'a> {
        Turn {
            index,
            row: 0,
            effects,
            unsettled: BTreeMap::new(),
            backfills: BTreeMap::new(),
            values: BTreeMap::new(),
            ended: Vec::new(),
            ahead: Vec::new(),
            timer_ends: Vec::new(),
            held: BTreeSet::new(),
            edited: BTreeSet::new(),
            has_unchecked_timers: false,
        }
    }

    pub fn unsettle(&mut self, group: GroupId, at: UnixMs) {
        self.unsettled.entry(group).and_modify(|known| *known = at.max(*known)).or_insert(at);
    }

    /// The values that a run has written, under any epoch.
    pub fn values_of(&self, run: RunId) -> Values {
        self.values.range((run, 0)..=(run, Epoch::MAX)).flat_map(|(_, values)| values.clone()).collect()
    }

    pub fn touch(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// The position of the next row in its lane.
    pub fn place(&mut self) -> (u64, u32) {
        self.row += 1;
        self.touch(Effect::Unrecorded);
        (self.index, self.row - 1)
    }
}
