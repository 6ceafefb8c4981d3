//! The health of a job in trouble. It follows from the job's occurrences in the order of their due times (PROTOCOL K2). Pure.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::testing::mutation::{self, Mutation};
use crate::{Cause, RunId, UnixMs};

use super::occurrence::Occurrence;
use crate::runs::verdict::{Concern, Verdict};

/// A job keeps this many undone occurrences. Older ones are only counted.
const KEPT_MAX: usize = 16;
/// More than a backfill runs at once. A repair that is older than so many others is not subtracted.
const REPAIRED_MAX: usize = 128;

/// Due times in a row. A format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Times {
    pub first: UnixMs,
    pub last: UnixMs,
    pub count: u64,
}

impl Times {
    pub fn one(at: UnixMs) -> Times {
        Times { first: at, last: at, count: 1 }
    }

    /// The span and the count of both.
    pub fn and(self, other: Times) -> Times {
        Times { first: self.first.min(other.first), last: self.last.max(other.last), count: self.count.saturating_add(other.count) }
    }

    pub fn contains(self, at: UnixMs) -> bool {
        (self.first..=self.last).contains(&at)
    }
}

/// An occurrence with work left, or several that were missed together. A format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Undone {
    pub times: Times,
    pub verdict: Verdict,
    pub run: RunId,
    /// See [`Occurrence::is_partial`].
    pub is_partial: bool,
}

impl Undone {
    /// The step up to which a flow must work to show that this cause is gone.
    fn reach(&self) -> u32 {
        let is_of_later_steps = matches!(self.verdict.cause, Some(Cause::NoRecord | Cause::RolledBack | Cause::WorkGone));
        if is_of_later_steps { u32::MAX } else { self.verdict.step }
    }
}

/// A format.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct JobHealth {
    /// By due time.
    undone: Vec<Undone>,
    /// The newest due time that was done since the trouble began.
    done: Option<UnixMs>,
    /// The repaired times among those that were missed together. So no time is subtracted twice.
    repaired: BTreeSet<UnixMs>,
    /// The undone times before those in `undone`. Repairs of them are not subtracted.
    earlier: Option<Times>,
    /// The failures in a row before those in `undone`.
    earlier_failures: u32,
    /// Only in the answer to a reader. The ledger counts timers apart, because no success of other work makes up for them.
    #[serde(skip)]
    timers: u64,
}

impl JobHealth {
    /// A trouble of which only the newest occurrence and the number of failures are known.
    pub fn inherited(newest: Undone, failures: u32) -> JobHealth {
        JobHealth { undone: vec![newest], earlier_failures: failures.saturating_sub(1), ..JobHealth::default() }
    }

    /// No trouble, after a success for this time.
    pub fn done_at(due: UnixMs) -> JobHealth {
        JobHealth { done: Some(due), ..JobHealth::default() }
    }

    /// Adds what the ledger knows to a health from the history. Up to its newest time, the history knows better.
    pub fn with_later(mut self, of_ledger: &JobHealth) -> JobHealth {
        let Some(known) = self.newest().map(|it| it.times.last) else {
            let mut own = of_ledger.clone();
            self.done.into_iter().for_each(|done| own.succeed(done, false));
            return own;
        };
        // The ledger of level 6 did not keep the time that was missed.
        let is_guess = |it: &Undone| it.times.count == 0 && it.verdict.cause == Some(Cause::Late);
        of_ledger.undone.iter().filter(|it| it.times.last > known && !is_guess(it)).for_each(|it| self.fail(*it));
        if let Some(done) = of_ledger.done {
            self.succeed(done, false);
        }
        // The history may be shorter than the trouble.
        self.earlier_failures = self.earlier_failures.saturating_add(of_ledger.failures().saturating_sub(self.failures()));
        if self.newest().is_some() { self } else { of_ledger.clone() }
    }

    /// Adds the timers and deliveries that are not done. Each counts as a failure.
    pub fn with_timers(mut self, timers: Undone) -> JobHealth {
        self.undone = Vec::from_iter(self.current().copied().chain([timers]));
        self.undone.sort_by_key(|it| it.times.last);
        let uncounted = timers.times.count.saturating_sub((timers.verdict.concern() == Concern::Failure).into());
        let earlier_failures = self.earlier_failures.saturating_add(uncounted.try_into().unwrap_or(u32::MAX));
        JobHealth { done: None, earlier_failures, timers: timers.times.count, ..self }
    }

    /// The number of timers and deliveries that are not done.
    pub fn timers(&self) -> u64 {
        self.timers
    }

    /// The health after these occurrences, the oldest first.
    pub fn after<'a>(occurrences: impl IntoIterator<Item = &'a Occurrence>) -> JobHealth {
        let mut health = JobHealth::default();
        for it in occurrences {
            let times = Times { first: it.first_due_at.unwrap_or(it.due_at), last: it.due_at, count: it.count };
            match it.verdict().concern() {
                Concern::Success => health.succeed(it.due_at, it.is_partial),
                Concern::Failure | Concern::Missed => {
                    health.fail(Undone { times, verdict: it.verdict(), run: it.run_id, is_partial: it.is_partial });
                }
                Concern::Idle => health.idle(it.due_at, it.verdict(), it.is_partial),
                Concern::GaveWay | Concern::Nothing => {}
            }
            if health.newest().is_none() {
                health = JobHealth::default();
            }
        }
        health
    }

    /// The undone occurrences since the newest success.
    fn current(&self) -> impl DoubleEndedIterator<Item = &Undone> {
        self.undone.iter().filter(|it| Some(it.times.last) > self.done)
    }

    /// The newest cause of the trouble. None when the trouble is over.
    pub fn newest(&self) -> Option<&Undone> {
        self.current().next_back()
    }

    /// The newest failure since the newest success.
    pub fn newest_failure(&self) -> Option<&Undone> {
        self.current().rfind(|it| it.verdict.concern() == Concern::Failure)
    }

    /// The number of occurrences that have failed since the newest success.
    pub fn failures(&self) -> u32 {
        let kept = self.current().filter(|it| it.verdict.concern() == Concern::Failure).count();
        self.earlier_failures.saturating_add(kept as u32)
    }

    /// The newest due time, if it was missed, or gave way to a run that hangs.
    pub fn missed(&self) -> Option<UnixMs> {
        self.newest().filter(|it| it.verdict.concern() != Concern::Failure).map(|it| it.times.last)
    }

    /// The times of this trouble that are still not done, the oldest first.
    pub fn left(&self) -> impl Iterator<Item = Times> {
        self.earlier.into_iter().chain(self.undone.iter().map(|it| it.times)).filter(|times| times.count > 0)
    }

    /// Whether a later due time is done.
    pub fn is_overtaken(&self, due: UnixMs) -> bool {
        self.done > Some(due)
    }

    /// Whether the result of this run counts for an undone occurrence.
    pub fn blames(&self, run: RunId) -> bool {
        self.undone.iter().any(|it| it.run == run && it.verdict.step == 0)
    }

    /// Notes work that is not done. Its time may be counted already, as after a repair that has failed.
    pub fn fail(&mut self, new: Undone) {
        let due = new.times.last;
        let is_kept = self.undone.iter().any(|it| it.times.last == due);
        if !is_kept && self.earlier.is_some_and(|earlier| earlier.contains(due)) {
            self.undo_success(due);
            self.fail_among_earlier(new);
        } else {
            self.fail_uncounted(new);
        }
    }

    /// Notes work whose time is not among the `earlier` ones yet. So it counts even if many later times have failed before it.
    pub fn fail_uncounted(&mut self, new: Undone) {
        let due = new.times.last;
        self.undo_success(due);
        match self.undone.binary_search_by_key(&due, |it| it.times.last) {
            // A repair that leaves the work out does not end its failure.
            Ok(place) if self.undone[place].verdict.concern() == Concern::Failure && new.verdict.concern() != Concern::Failure => {}
            Ok(place) => self.undone[place] = Undone { times: self.undone[place].times, ..new },
            Err(place) => self.undone.insert(place, new),
        }
        // Entries that stand for no due time must not push out those that do. The newest one keeps the trouble.
        let newest = self.undone.iter().rfind(|it| it.times.count == 0).map(|it| it.times);
        self.undone.retain(|it| it.times.count > 0 || Some(it.times) == newest);
        if self.undone.len() > KEPT_MAX {
            self.drop_oldest();
        }
    }

    /// A repeat of the newest success can fail.
    fn undo_success(&mut self, due: UnixMs) {
        if self.done == Some(due) {
            self.done = Some(due - 1);
        }
    }

    /// Counts a failure if one of the `earlier` times was only missed. It may be another one, so a repair can count twice.
    fn fail_among_earlier(&mut self, new: Undone) {
        let may_be_new = self.earlier.is_some_and(|earlier| u64::from(self.earlier_failures) < earlier.count);
        if may_be_new && new.verdict.concern() == Concern::Failure && Some(new.times.last) > self.done {
            self.earlier_failures = self.earlier_failures.saturating_add(1);
        }
    }

    fn drop_oldest(&mut self) {
        // Without a whole occurrence, a partial success would end the trouble.
        let is_only_whole = self.undone[1..].iter().all(|it| it.is_partial) && !self.undone[0].is_partial;
        // Without the one that came furthest in its flow, an idle run could.
        let is_furthest = self.undone[1..].iter().all(|it| it.reach() < self.undone[0].reach());
        let Undone { times, verdict, .. } = self.undone.remove(usize::from(is_only_whole || is_furthest));
        let is_in_row = verdict.concern() == Concern::Failure && Some(times.last) > self.done;
        self.earlier_failures = self.earlier_failures.saturating_add(is_in_row.into());
        self.earlier = Some(self.earlier.map_or(times, |earlier| earlier.and(times)));
    }

    /// A success ends the trouble only if no later occurrence is undone. A partial one makes up only for other partial ones.
    pub fn succeed(&mut self, due: UnixMs, is_partial: bool) {
        if is_partial {
            self.undone.retain(|it| !it.is_partial || it.times.last > due);
            return;
        }
        self.overtake(if mutation::is(Mutation::AnySuccessRecovers) { UnixMs::MAX } else { due });
        self.undone.retain(|it| (it.times.first, it.times.last) != (due, due));
        self.subtract(due);
    }

    /// Idle work ends no trouble about a later step. A step that it leaves out only stops being missed for this time.
    pub fn idle(&mut self, due: UnixMs, verdict: Verdict, is_partial: bool) {
        let ends = |it: &Undone| match verdict {
            Verdict::AFTER_IDLE => it.times == Times::one(due) && it.verdict.cause == Some(Cause::Upstream),
            _ => it.times.last <= due && it.reach() <= verdict.step && (it.is_partial || !is_partial),
        };
        if self.current().all(ends) {
            self.overtake(due);
        }
        self.undone.retain(|it| it.times != Times::one(due) || !ends(it));
    }

    /// The times up to this one no longer keep the job in trouble.
    pub fn overtake(&mut self, due: UnixMs) {
        if self.undone.first().is_some_and(|oldest| oldest.times.first <= due) {
            self.earlier_failures = 0;
        }
        self.done = self.done.max(Some(due));
    }

    /// Takes a repaired time out of several that were missed together.
    fn subtract(&mut self, due: UnixMs) {
        let Some(place) = self.undone.iter().position(|it| it.times.contains(due)) else { return };
        let is_new = self.repaired.insert(due) && (self.repaired.len() <= REPAIRED_MAX || self.repaired.pop_first() != Some(due));
        let times = &mut self.undone[place].times;
        times.count = times.count.saturating_sub(is_new.into());
        if times.count == 0 {
            self.undone.remove(place);
        }
    }
}
