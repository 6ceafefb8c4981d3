//! Converts clock readings to instants, with the rules for daylight-saving time.
//!
//! - An *interval* job fires at every instant with a matching reading. If the clock skips an hour, nothing replaces its fires. If an hour
//!   happens twice, both count.
//! - A *wall-clock* job fires once for each matching reading. If an hour happens twice, the first counts. If the clock skips readings,
//!   there is one fire for all of them, at the first instant after the gap.
//!
//! The code goes through the periods of a zone in which the offset is constant (`Stretch`). In each, it counts the readings from
//! [`Stretch::first_reading`]. For wall-clock jobs, it leaves out those that the clock has already [shown](Stretch::seen). Instants are in
//! seconds.
//!
//! `union` counts the fires of several expressions.

pub(super) mod union;

use super::step::Calendar;
use super::zone::{CYCLE_S, FIRST_S, LAST_S, REPEATS_FROM_S, Stretch, Zone};

/// A set of readings on the clock of a time zone.
pub(super) struct Clock<'a> {
    pub(super) calendar: &'a Calendar,
    pub(super) zone: &'a Zone,
    pub(super) interval: bool,
}

impl Clock<'_> {
    /// The first reading of a period that counts.
    fn first_counted(&self, stretch: &Stretch) -> i64 {
        let first = stretch.first_reading();
        if self.interval { first } else { first.max(stretch.seen) }
    }

    /// Whether a wall-clock job has a fire for readings that were skipped before a period.
    fn has_fire_for_gap(&self, stretch: &Stretch) -> bool {
        let first = stretch.first_reading();
        !self.interval && stretch.seen < first && self.calendar.next_after(stretch.seen - 1).is_some_and(|reading| reading < first)
    }

    /// The first fire after an instant.
    pub(super) fn next_after(&self, instant: i64) -> Option<i64> {
        let instant = instant.max(FIRST_S - 1);
        if instant >= LAST_S {
            return None;
        }
        let mut stretch = self.zone.stretch_at(instant);
        // Invariant: `reading` is the first match after `from`.
        let mut from = (self.first_counted(&stretch) - 1).max(instant + stretch.offset);
        let mut reading = self.calendar.next_after(from)?;
        while reading >= stretch.end_reading() {
            if stretch.end > LAST_S {
                return None;
            }
            stretch = self.zone.stretch_at(stretch.end);
            // Earlier fires before `seen` are done. So a reading before the period is in the gap.
            if !self.interval && reading < stretch.first_reading() {
                return Some(stretch.start);
            }
            let before = self.first_counted(&stretch) - 1;
            if before < from || reading <= before {
                from = before;
                reading = self.calendar.next_after(from)?;
            }
        }
        Some(reading - stretch.offset).filter(|fire| *fire <= LAST_S)
    }

    /// The number of fires in (`after`, `to`].
    pub(super) fn count_between(&self, after: i64, to: i64) -> u64 {
        let (first, last) = (after.saturating_add(1).max(FIRST_S), to.min(LAST_S));
        // When only yearly rules apply, time zones and calendar repeat together. So complete cycles are counted only once.
        let from = first.max(REPEATS_FROM_S);
        let cycles = (last - from + 1) / CYCLE_S;
        if cycles < 2 {
            return self.count_within(first, last);
        }
        self.count_within(first, from - 1)
            + self.count_within(from, from + CYCLE_S - 1) * cycles.unsigned_abs()
            + self.count_within(from + cycles * CYCLE_S, last)
    }

    fn count_within(&self, first: i64, last: i64) -> u64 {
        let mut count = 0;
        let mut at = first;
        while at <= last {
            let stretch = self.zone.stretch_at(at);
            let from = self.first_counted(&stretch).max(at + stretch.offset);
            let until = last.min(stretch.end - 1) + stretch.offset;
            count += self.calendar.count_within(from, until);
            // The fire for the gap can coincide with a normal one.
            let opening = stretch.first_reading();
            if stretch.start >= first && self.has_fire_for_gap(&stretch) && self.calendar.count_within(opening, opening) == 0 {
                count += 1;
            }
            at = stretch.end;
        }
        count
    }

    /// The last `max` fires in (`after`, `to`], latest first.
    pub(super) fn last_between(&self, after: i64, to: i64, max: usize) -> Vec<i64> {
        let (first, mut last) = (after.saturating_add(1).max(FIRST_S), to.min(LAST_S));
        let mut fires = Vec::new();
        while last >= first && fires.len() < max {
            let stretch = self.zone.stretch_at(last);
            let from = self.first_counted(&stretch).max(first.max(stretch.start) + stretch.offset);
            let mut until = last + stretch.offset;
            while let Some(reading) = self.calendar.last_within(from, until) {
                fires.push(reading - stretch.offset);
                if fires.len() >= max {
                    return fires;
                }
                until = reading - 1;
            }
            if stretch.start >= first && fires.last() != Some(&stretch.start) && self.has_fire_for_gap(&stretch) {
                fires.push(stretch.start);
            }
            last = stretch.start - 1;
        }
        fires
    }
}
