//! The proposals of a leader. It plans from the state after all its earlier proposals are applied.

use super::steps::Deciding;
use super::world::{After, Entry, Half, LOOKAHEAD, Revision, SKEW, Tick, World};

impl Deciding {
    /// All possible proposals in this state.
    pub fn proposals(&self, world: &World) -> Vec<Entry> {
        let mut entries = Vec::new();
        if world.log.len() == self.scope.pipeline {
            return entries;
        }
        let (foreseen, after) = self.foresee(world);
        let now = world.now + world.leader.clock_ahead;
        let has_licence = !self.scope.clocks_compared || !self.rules.licence || world.leader.is_good;
        let ahead = foreseen.ledger.half.map_or(foreseen.ledger.watermark, |half| half.to);
        let is_far_ahead = ahead > now + LOOKAHEAD + 2 * SKEW && self.rules.rewind;
        if has_licence && is_far_ahead && foreseen.ledger.half.is_none() {
            entries.push(Entry::Rewind { after, to: now + LOOKAHEAD });
        } else if has_licence && !(world.is_full && self.rules.stands_still) {
            self.decisions(&foreseen, after, now, &mut entries);
        }
        if world.left.forgives > 0 && !is_far_ahead && foreseen.ledger.floor.is_some() {
            let from = if self.rules.forgives_from_now { now + LOOKAHEAD } else { foreseen.ledger.watermark };
            entries.push(Entry::Forgive { from, is_late: world.now >= world.instant });
        }
        if world.left.edits > 0 {
            let may_fire = has_licence && !is_far_ahead;
            let revisions = self.revisions(world, &foreseen).into_iter().filter(|revision| may_fire || !revision.is_enabled);
            let beyond = now + if self.rules.margin { LOOKAHEAD } else { 0 };
            entries.extend(revisions.map(|revision| Entry::Change { at: now, beyond, revision }));
        }
        entries
    }

    /// The expected state, and the entry that will have been the last to decide or change something.
    fn foresee(&self, world: &World) -> (World, After) {
        let mut foreseen = world.clone();
        let mut count = 0;
        for mut entry in std::mem::take(&mut foreseen.log).into_iter().skip(world.leader.unseen) {
            if let Entry::Decide { after, .. } | Entry::Rewind { after, .. } = &mut entry {
                *after = After::Coming(0);
            }
            count += u8::from(self.apply(&mut foreseen, entry));
        }
        (foreseen, After::Coming(count))
    }

    /// The next decision, complete or in parts, or the rest of a half-finished one.
    fn decisions(&self, foreseen: &World, after: After, now: Tick, entries: &mut Vec<Entry>) {
        let ledger = &foreseen.ledger;
        let half = if self.rules.parts_noted { ledger.half } else { foreseen.leader.half };
        let from = half.map_or(ledger.watermark, |half| half.job_to);
        let to = half.map_or(now + LOOKAHEAD, |half| half.to);
        if to <= ledger.watermark {
            return;
        }
        let mut decide = |job_to: Tick, is_last: bool| {
            let from = ledger.floor.map_or(from, |floor| floor.max(from));
            let from = ledger.again_from.map_or(from, |again| again.min(from));
            let is_due = from < foreseen.instant && foreseen.instant <= job_to;
            // At its limit, the ledger accepts no launches. If deciding continued, this one would be lost.
            let fire = ledger.job.filter(|job| is_due && job.fires() && !foreseen.is_full);
            entries.push(Entry::Decide { after, to, job_to, is_last, fire });
        };
        decide(to, true);
        if self.scope.parts && half.is_none() {
            (from..=to).for_each(|job_to| decide(job_to, false));
        }
    }

    /// The possible changes of the job.
    fn revisions(&self, world: &World, foreseen: &World) -> Vec<Revision> {
        let is_late = world.now >= world.instant;
        let job = foreseen.ledger.job;
        let number = job.map_or(0, |job| job.number) + 1;
        let wishes = [(true, true), (true, false), (false, false)];
        let is_new = |(is_enabled, has_instant): &(bool, bool)| match job {
            Some(job) => (job.is_enabled, job.has_instant) != (*is_enabled, *has_instant),
            None => *is_enabled,
        };
        let revision = |(is_enabled, has_instant)| Revision { number, is_enabled, has_instant, is_late };
        wishes.into_iter().filter(is_new).map(revision).collect()
    }

    /// Proposes an entry. The leader remembers a decision that it has begun, in case the ledger does not.
    pub fn propose(&self, world: &mut World, entry: Entry) {
        match entry {
            Entry::Change { .. } => world.left.edits -= 1,
            Entry::Forgive { .. } => world.left.forgives -= 1,
            Entry::Decide { to, job_to, is_last, .. } if !self.rules.parts_noted => {
                world.leader.half = (!is_last).then_some(Half { to, job_to });
            }
            _ => {}
        }
        world.log.push(entry);
    }
}
