//! Relates the times of runs to their times by the schedule, before any move.

use crate::UnixMs;
use crate::WhenClosed;
use crate::limits::MOVE_DAYS_MAX;
use crate::time::DAY_MS;

use super::agenda::{Agenda, Due};
use super::rule::Verdict;

const REACH_MS: i64 = (MOVE_DAYS_MAX as i64 + 2) * DAY_MS;
/// The search for an earlier run widens in these steps, so that it is short for a frequent job. A 29 February can be 8 years ago.
const SEARCHED_DAYS: [i64; 4] = [1, 40, 400, 3_000];

impl Agenda {
    /// The latest time by the schedule that a run stands for. A calendar can merge several fires into one run.
    pub fn latest_origin(&self, due: Due) -> UnixMs {
        let own = due.moved_from.unwrap_or(due.at);
        if self.rule.as_ref().is_none_or(|rule| rule.when_closed == WhenClosed::Skip) {
            return own;
        }
        let merged = self.stretches(own, due.at + REACH_MS).filter_map(|(first, last, verdict)| {
            let origin = match verdict {
                Verdict::Open => due.at,
                Verdict::Move { to, is_shift: true } => first + due.at.since(to),
                Verdict::Move { to, .. } if to == due.at => last,
                _ => return None,
            };
            let has_own_run = self.marks.moves_from.contains_key(&origin);
            ((first..=last).contains(&origin) && self.fires.has(origin) && !has_own_run).then_some(origin)
        });
        merged.last().unwrap_or(own)
    }

    /// The run for the newest fire that the schedule has at or before `time`. Passes over those that the calendar closes.
    pub fn newest_run(&self, time: UnixMs) -> Option<Due> {
        let run_of = |origin: UnixMs| match (self.marks.moves_from.get(&origin), self.judge(origin).0) {
            (Some(moved), _) => Some(Due { at: moved.to, moved_from: Some(origin) }),
            (None, Verdict::Open) => Some(Due { at: origin, moved_from: None }),
            (None, Verdict::Move { to, .. }) => Some(Due { at: to, moved_from: Some(origin) }),
            (None, _) => None,
        };
        let within = |days: i64| self.stretches(time - days * DAY_MS, time).filter_map(|(_, last, _)| run_of(last)).last();
        // A move stays when the schedule or the calendar changes.
        let moved = self.marks.moves_from.get_prev(&time).and_then(|(origin, _)| run_of(*origin));
        SEARCHED_DAYS.into_iter().find_map(within).into_iter().chain(moved).max_by_key(|due| due.moved_from.unwrap_or(due.at))
    }

    /// The first and the last fire of each stretch in (`after`, `to`] that shares a verdict.
    fn stretches(&self, mut after: UnixMs, to: UnixMs) -> impl Iterator<Item = (UnixMs, UnixMs, Verdict)> {
        std::iter::from_fn(move || {
            let first = self.fires.next_after(after).filter(|first| *first <= to)?;
            let (verdict, end) = self.judge(first);
            after = end.min(to);
            Some((first, self.fires.last_between(first, after, 1).pop().unwrap_or(first), verdict))
        })
    }
}
