//! The effects of applied entries. They are the same on every controller.

use super::steps::Deciding;
use super::world::{After, Entry, Half, LOOKAHEAD, Revision, SKEW, Tick, World};

impl Deciding {
    /// Applies the first entry of the log. Later entries that did not expect it become invalid.
    pub fn apply_first(&self, world: &mut World) {
        let entry = world.log.remove(0);
        world.leader.unseen = world.leader.unseen.saturating_sub(1);
        if !self.apply(world, entry) {
            return;
        }
        for later in &mut world.log {
            if let Entry::Decide { after, .. } | Entry::Rewind { after, .. } = later {
                *after = match *after {
                    After::Coming(count @ 1..) => After::Coming(count - 1),
                    _ => After::Missed,
                };
            }
        }
    }

    /// Applies an entry, or refuses it.
    pub fn apply(&self, world: &mut World, entry: Entry) -> bool {
        match entry {
            Entry::Decide { after, to, job_to, is_last, fire } => {
                if after != After::Coming(0) && self.rules.compare_and_set {
                    return false;
                }
                let ledger = &mut world.ledger;
                ledger.half = (!is_last && self.rules.parts_noted).then_some(Half { to, job_to });
                if is_last {
                    ledger.watermark = ledger.watermark.max(to);
                }
                if let Some(revision) = fire {
                    ledger.fates = (ledger.fates + 1).min(2);
                    ledger.decided_by = Some(revision);
                }
                ledger.again_from = None;
                true
            }
            Entry::Change { at, beyond, revision } => self.change(world, at, beyond, revision),
            Entry::Forgive { from, is_late } => self.forgive(world, from, is_late),
            Entry::Rewind { after, to } => {
                let is_void = after != After::Coming(0) && self.rules.compare_and_set;
                let ledger = &mut world.ledger;
                if is_void || ledger.half.is_some() || to >= ledger.watermark {
                    return false;
                }
                if ledger.job.is_some() && self.rules.floor {
                    ledger.floor = Some(ledger.decided_up_to());
                }
                ledger.watermark = to;
                true
            }
        }
    }

    /// Lifts the wait. If the instant is decided again, it begins a new round, with the current revision and without a fate.
    fn forgive(&self, world: &mut World, from: Tick, is_late: bool) -> bool {
        let ledger = &mut world.ledger;
        let from = from.max(ledger.half.map_or(ledger.watermark, |half| half.to));
        if ledger.floor.is_none_or(|floor| floor <= from) {
            return false;
        }
        ledger.floor = Some(from);
        if from < world.instant {
            ledger.job = ledger.job.map(|job| Revision { is_late: job.is_late || is_late, ..job });
            (ledger.in_force, ledger.decided_by) = (ledger.job, None);
            ledger.fates *= u8::from(!self.rules.new_ids);
        }
        true
    }

    /// Edits, pauses, resumes or creates the job.
    fn change(&self, world: &mut World, at: Tick, beyond: Tick, revision: Revision) -> bool {
        let ledger = &mut world.ledger;
        let decided = if self.rules.own_watermark { ledger.decided_up_to() } else { ledger.watermark };
        let is_refused = decided < beyond && self.rules.change_refused;
        if is_refused && (revision.is_enabled || !self.rules.pause_always) {
            world.seen.pause_refused |= !revision.is_enabled;
            return false;
        }
        let effective_from = if self.rules.at_watermark { decided } else { at };
        let is_explained = effective_from <= at + LOOKAHEAD + 2 * SKEW || (ledger.floor.is_some() && !self.scope.clocks_compared);
        world.seen.waits_for_wrong_clock |= revision.is_enabled && !is_explained;
        ledger.job = Some(revision);
        if effective_from < world.instant {
            ledger.in_force = Some(revision);
        }
        if !self.rules.one_fate {
            ledger.again_from = Some(at);
        }
        true
    }
}
