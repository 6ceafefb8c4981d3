//! Counts the fires of several expressions, with equal instants as one. The cost grows with the days, and not with the fires.
//!
//! Days on which the same expressions match have the same readings, so each such kind of day is counted once. `@every` joins by inclusion
//! and exclusion: the fires that some periods have in common are again those of one period.

use std::collections::HashMap;

use crate::UnixMs;
use crate::time::{DAY_S, HOUR_S, MINUTE_S, SECOND_MS};

use super::Clock;
use crate::schedule::every::Every;
use crate::schedule::step::{CYCLE_DAYS, below};
use crate::schedule::zone::{FIRST_S, LAST_S};

/// One call remembers this many counts of days.
const KNOWN_MAX: usize = 100_000;

/// The common fires of each combination of periods, with its sign in the sum.
pub(in crate::schedule) fn terms<'a>(periods: impl Iterator<Item = &'a Every>) -> Vec<(Every, i64)> {
    periods.fold(Vec::new(), |terms, every| {
        let common = terms.iter().map(|(other, sign)| (every.common(other), -sign));
        terms.iter().cloned().chain(common).chain([(every.clone(), 1)]).collect()
    })
}

/// The number of instants in (`after`, `to`] at which a clock or a period fires. The clocks share their zone.
pub(in crate::schedule) fn count_between(clocks: &[Clock<'_>], terms: &[(Every, i64)], after: UnixMs, to: UnixMs) -> u64 {
    let of_periods = |after, to| terms.iter().map(|(every, sign)| sign * every.count_between(after, to) as i64).sum::<i64>();
    let mut count = of_periods(after, to);
    let Some(Clock { zone, .. }) = clocks.first() else { return count.unsigned_abs() };
    let (mut at, last) = ((after.0.div_euclid(SECOND_MS) + 1).max(FIRST_S), to.0.div_euclid(SECOND_MS).min(LAST_S));
    let set_of = |is_in: &dyn Fn(&Clock<'_>) -> bool| clocks.iter().rev().fold(0, |set: u128, clock| set << 1 | u128::from(is_in(clock)));
    let first_day = at.div_euclid(DAY_S) - 1;
    let days = (first_day..=last.div_euclid(DAY_S) + 1).take(CYCLE_DAYS as usize);
    let sets: Vec<u128> = days.map(|day| set_of(&|clock| clock.calendar.has_day(day))).collect();
    let mut readings = Readings { clocks, known: HashMap::new() };
    while at <= last {
        let (stretch, before) = (zone.stretch_at(at), UnixMs::from_secs(at) - 1);
        let (day, time) = ((at + stretch.offset).div_euclid(DAY_S), (at + stretch.offset).rem_euclid(DAY_S));
        let midnight = at - time;
        let (mut set, mut end) = (sets[((day - first_day) % CYCLE_DAYS) as usize], (midnight + DAY_S).min(stretch.end).min(last + 1));
        if at + stretch.offset < stretch.seen {
            (set, end) = (set & set_of(&|clock| clock.interval), end.min(stretch.seen - stretch.offset));
        }
        if at == stretch.start && clocks.iter().any(|clock| clock.has_fire_for_gap(&stretch)) {
            count += i64::from(readings.count(set, time, time + 1, 1) == 0 && of_periods(before, before + 1) == 0);
        }
        count += readings.count(set, time, end - midnight, 1);
        for (every, sign) in terms {
            let first = every.next_after(before).filter(|first| first.0 % SECOND_MS == 0);
            count -= first.map_or(0, |first| sign * readings.count(set, first.0 / SECOND_MS - midnight, end - midnight, every.period_s()));
        }
        at = end;
    }
    count.unsigned_abs()
}

struct Readings<'a> {
    clocks: &'a [Clock<'a>],
    known: HashMap<(u128, i64, i64, i64), i64>,
}

impl Readings<'_> {
    /// Of the times of day `from`, `from + step` and so on before `end`, the number that match a clock with its bit in `set`.
    fn count(&mut self, set: u128, from: i64, end: i64, step: i64) -> i64 {
        if set == 0 || from >= end {
            return 0;
        }
        let clocks = self.clocks.iter().enumerate().filter(|(place, _)| set >> place & 1 == 1);
        let seconds = |minute: i64| clocks.clone().fold(0, |mask: u64, (_, clock)| mask | clock.calendar.seconds_in(minute));
        let before = |time: i64, minute: i64| below((time - minute * MINUTE_S).clamp(0, MINUTE_S));
        let in_minute = |minute| i64::from((seconds(minute) & before(end, minute) & !before(from, minute)).count_ones());
        let count = || match step {
            1 => (from / MINUTE_S..=(end - 1) / MINUTE_S).map(in_minute).sum(),
            _ => (from..end).step_by(step.min(DAY_S) as usize).map(|time| (seconds(time / MINUTE_S) >> (time % MINUTE_S) & 1) as i64).sum(),
        };
        if self.known.len() == KNOWN_MAX {
            self.known.clear();
        }
        if step > HOUR_S { count() } else { *self.known.entry((set, from, end, step)).or_insert_with(count) }
    }
}
