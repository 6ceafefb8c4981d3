//! The verdict of a calendar on an instant. One verdict holds for a stretch of time, so dense schedules cost no more than sparse ones.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::limits::MOVE_DAYS_MAX;
use crate::schedule::zone::Zone;
use crate::time::{DAY_MS, SECOND_MS};
use crate::{CalendarRevision, Date, UnixMs, WhenClosed, Window};

#[derive(Clone, Debug)]
pub(super) struct Rule {
    pub revision: Arc<CalendarRevision>,
    pub zone: &'static Zone,
    pub when_closed: WhenClosed,
    pub business_days: Vec<i8>,
    /// The time between `starts_at` and `ends_at`.
    pub life: RangeInclusive<UnixMs>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Verdict {
    Open,
    /// The day is not in `business_days`.
    NoFire,
    Closed,
    TooFar,
    OutsideLife,
    /// `is_shift`: later fires of the stretch move by the same duration. Otherwise they move to the same instant.
    Move {
        to: UnixMs,
        is_shift: bool,
    },
}

/// A fire on its way to a working time.
struct Way {
    at: UnixMs,
    is_shift: bool,
    /// The fires within this time after it take the same way.
    rest_ms: i64,
}

impl Way {
    /// Notes a border after the current place.
    fn ends_at(&mut self, border: UnixMs) {
        if self.is_shift && border > self.at {
            self.rest_ms = self.rest_ms.min(border.since(self.at) - 1);
        }
    }
}

impl Rule {
    /// The verdict, and the last instant for which it holds.
    pub fn judge(&self, at: UnixMs) -> (Verdict, UnixMs) {
        let mut way = Way { at, is_shift: true, rest_ms: DAY_MS };
        let verdict = self.follow(&mut way);
        (verdict, at + way.rest_ms)
    }

    fn follow(&self, way: &mut Way) -> Verdict {
        let (origin, first_date, calendar) = (way.at, self.date(way.at), &self.revision.calendar);
        if !self.has_fires_on(first_date) {
            way.ends_at(self.day_border(origin));
            return Verdict::NoFire;
        }
        // Only the first step can go back, so this ends.
        loop {
            let date = self.date(way.at);
            if way.at > UnixMs::MAX.max(origin) || (date.0 - first_date.0).abs() > MOVE_DAYS_MAX {
                return Verdict::TooFar;
            }
            way.ends_at(self.day_border(way.at));
            let is_working = calendar.is_working(date);
            let window = self.window(way.at).filter(|_| is_working);
            calendar.windows.iter().flat_map(|window| [window.from, window.until]).for_each(|border| way.ends_at(border));
            if is_working && window.is_none() {
                break;
            } else if self.when_closed == WhenClosed::Skip {
                return Verdict::Closed;
            } else if let Some(window) = window {
                let expiry = calendar.valid_until.map(|last| self.start_of(last.plus(1))).filter(|end| *end > way.at);
                (way.at, way.is_shift) = (expiry.map_or(window.until, |expiry| expiry.min(window.until)), false);
                continue;
            }
            let step = if self.when_closed == WhenClosed::Previous && way.is_shift && way.at == origin { -1 } else { 1 };
            let reach = MOVE_DAYS_MAX + first_date.0 - date.0;
            let Some(days) = (1..=reach).map(|days| days * step).find(|days| calendar.is_working(date.plus(*days))) else {
                return Verdict::TooFar;
            };
            let (to, gap_ms) = self.instant(self.reading(way.at) + i64::from(days) * DAY_MS);
            way.ends_at(way.at + gap_ms);
            (way.at, way.is_shift) = (to, way.is_shift && gap_ms == 0);
        }
        way.ends_at(*self.life.start());
        way.ends_at(*self.life.end() + 1);
        match way.at {
            to if to == origin => Verdict::Open,
            to if !self.life.contains(&to) => Verdict::OutsideLife,
            to => Verdict::Move { to, is_shift: way.is_shift },
        }
    }

    pub fn has_fires_on(&self, date: Date) -> bool {
        let calendar = &self.revision.calendar;
        // Counts the working days from one end of the month, only as far as the list reaches.
        let is_listed = |step: i8| {
            let reach = self.business_days.iter().filter(|day| day.signum() == step).map(|day| day.unsigned_abs()).max()?;
            let civil = date.civil();
            let distance = if step > 0 { civil.day() - 1 } else { civil.days_in_month() - civil.day() };
            let passed = (1..=distance).filter(|days| calendar.is_working(date.plus((-step * days).into()))).take(reach.into()).count();
            Some(self.business_days.contains(&((passed as i8 + 1) * step)))
        };
        self.business_days.is_empty() || calendar.is_working(date) && [1, -1].into_iter().any(|step| is_listed(step) == Some(true))
    }

    pub fn window(&self, at: UnixMs) -> Option<&Window> {
        let calendar = &self.revision.calendar;
        calendar.windows.iter().find(|window| (window.from..window.until).contains(&at)).filter(|_| calendar.covers(self.date(at)))
    }

    /// The time (after, to] from `at` on whose fires can move back to the day of `at` or before it: the closed days that come next.
    pub fn moving_back(&self, at: UnixMs) -> Option<(UnixMs, UnixMs)> {
        let date = (self.when_closed == WhenClosed::Previous && self.business_days.is_empty()).then(|| self.date(at))?;
        let is_working = |days: &i32| self.revision.calendar.is_working(date.plus(*days));
        let before = |days| self.start_of(date.plus(days)) - 1;
        match (is_working(&0), (1..=MOVE_DAYS_MAX).find(is_working).unwrap_or(MOVE_DAYS_MAX + 1)) {
            (true, 1) => None,
            (true, days) => Some((before(1).max(at), before(days))),
            (false, days) => Some((at - 1, before(days).max(at))),
        }
    }

    pub fn start_of(&self, date: Date) -> UnixMs {
        self.instant(i64::from(date.0) * DAY_MS).0
    }

    pub fn date(&self, at: UnixMs) -> Date {
        Date(self.reading(at).div_euclid(DAY_MS) as i32)
    }

    /// The reading of the job's clock, in milliseconds since 1970.
    pub fn reading(&self, at: UnixMs) -> i64 {
        at.plus_secs(self.zone.stretch_at(at.0.div_euclid(SECOND_MS)).offset).0
    }

    /// The next midnight or change of the clock.
    pub fn day_border(&self, at: UnixMs) -> UnixMs {
        let stretch = self.zone.stretch_at(at.0.div_euclid(SECOND_MS));
        (at + (DAY_MS - (at.0 + stretch.offset * SECOND_MS).rem_euclid(DAY_MS))).min(UnixMs::from_secs(stretch.end))
    }

    /// The first instant with this reading. If the clock skips it: the instant after the gap, and the rest of the gap.
    fn instant(&self, reading_ms: i64) -> (UnixMs, i64) {
        let mut stretch = self.zone.stretch_at((reading_ms - 2 * DAY_MS).div_euclid(SECOND_MS));
        while stretch.end_reading() * SECOND_MS <= reading_ms {
            stretch = self.zone.stretch_at(stretch.end);
        }
        let gap_ms = (stretch.first_reading() * SECOND_MS - reading_ms).max(0);
        (UnixMs(reading_ms + gap_ms - stretch.offset * SECOND_MS), gap_ms)
    }
}
