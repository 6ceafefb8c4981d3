//! Schedules: parses an expression, and calculates its fires in a time zone. Pure.
//!
//! ```text
//! text ─ parse ─ item ─► values of each field ─ canonical ─► step (saffron) ─► clock readings
//!                                                            zone (jiff)    ─ resolve ─► instants
//! ```
//!
//! - `field`: the six fields. `hash`: the values of `H`. `every`: schedules by elapsed time. `error`: what is wrong with a text.
//! - `fires`: a schedule within the time limits of its job. `foreign`: advice for schedules of AWS EventBridge and Quartz.
//! - `calendar`: skips and moves those fires by working days.
//! - `describe` says a schedule in English, and `changes` how daylight-saving time or newer time zone data affect it.
//!
//! docs/schedules.md describes the syntax.
//!
//! Invariants, checked by `src/model/tests/schedule`:
//! - No text and no instant causes a panic, and the cost of every call is limited.
//! - Every valid expression fires at some time. `next_after` returns the next fire after its argument, and skips none.
//! - `next_after`, `count_between` and `last_between` agree on the set of fires.
//! - This set depends only on the arguments of `parse` and the version of this crate, so it is the same on every node.
//!
//! Fires are whole seconds, except for `@every`, which keeps the milliseconds of its anchor. They are between [`UnixMs::MIN`] and
//! [`UnixMs::MAX`]. The engine handles jitter.

mod calendar;
mod canonical;
mod changes;
mod describe;
mod error;
mod every;
mod field;
mod fires;
mod foreign;
mod hash;
mod item;
mod parse;
mod resolve;
mod step;
mod zone;

use std::sync::Arc;

use crate::jobs::spec_text::has_separators;
use crate::time::{DAY_S, SECOND_MS};
use crate::{Date, JobSpec, TimeOfDay, UnixMs};

pub use calendar::{Agenda, Due, Entry};
pub use changes::ClockChange;
pub use changes::{OtherRules, ZoneRules};
pub use describe::{days_in_words, in_words};
pub use error::{Part, ScheduleError};
pub use field::Field;
pub use fires::{JobFires, ScheduleCache};
pub use foreign::foreign_warning;
pub use hash::seed;
pub use zone::ZoneDataVersion;

use error::{Piece, invisible};
use every::Every;
use parse::Meaning;
use resolve::{Clock, union};
use step::Calendar;
use zone::Zone;

/// The time zone for an expression: `given`, or none if the expression names one itself, or otherwise the default.
pub fn zone_of<'a>(expression: &str, given: Option<&'a str>, default: &'a str) -> Option<&'a str> {
    if given.is_some() || names_zone(expression) { given } else { Some(default) }
}

/// The clock in the time zone of a job.
#[derive(Clone, Copy, Debug)]
pub struct LocalClock(&'static Zone);

impl LocalClock {
    pub fn of(spec: &JobSpec) -> LocalClock {
        LocalClock::of_schedule(spec.schedule.as_deref(), &spec.time_zone)
    }

    pub fn of_schedule(schedule: Option<&str>, time_zone: &str) -> LocalClock {
        let prefix = schedule.filter(|text| names_zone(text)).and_then(|text| text.split_whitespace().next()?.split_once('='));
        let named = prefix.and_then(|(_, name)| Zone::named(name));
        LocalClock(named.or_else(|| Zone::named(time_zone)).unwrap_or_else(Zone::utc))
    }

    pub fn named(zone: &str) -> Option<LocalClock> {
        Zone::named(zone).map(LocalClock)
    }

    pub fn zone_name(self) -> &'static str {
        self.0.name()
    }

    pub fn date(self, at: UnixMs) -> Date {
        Date(self.reading_s(at).div_euclid(DAY_S) as i32)
    }

    /// Date and time without the zone, such as `2026-12-18 02:00`. It has seconds unless they are 0.
    pub fn date_and_time(self, at: UnixMs) -> String {
        format!("{} {}", self.date(at), self.time(at))
    }

    pub fn time(self, at: UnixMs) -> TimeOfDay {
        TimeOfDay::after_midnight(self.reading_s(at))
    }

    fn reading_s(self, at: UnixMs) -> i64 {
        second(at) + self.0.stretch_at(second(at)).offset
    }
}

/// Whether an expression begins with its own time zone.
pub fn names_zone(expression: &str) -> bool {
    ["CRON_TZ=", "TZ="].iter().any(|prefix| expression.trim_start().starts_with(prefix))
}

/// A parsed schedule. Small and cheap to clone: a single expression needs no heap memory. Time zones are shared.
#[derive(Debug, Clone)]
pub struct Schedule {
    zone: &'static Zone,
    kind: Kind,
}

#[derive(Debug, Clone)]
enum Kind {
    /// Fires at every instant with a matching clock reading.
    Interval(Calendar),
    /// Fires once for each matching clock reading.
    WallClock(Calendar),
    Every(Every),
    Union(Arc<Union>),
}

#[derive(Debug)]
struct Union {
    /// One for each expression.
    parts: Vec<Schedule>,
    /// See [`union::terms`].
    terms: Vec<(Every, i64)>,
}

/// The source of the fires: clock readings, elapsed time, or several expressions.
enum Fires<'a> {
    Clock(Clock<'a>),
    Every(&'a Every),
    Union(&'a Union),
}

impl Schedule {
    /// Parses one expression, or several that `;` or line breaks separate.
    ///
    /// - `zone` is the IANA name in the job's `time_zone`. Without it, the `CRON_TZ=` or `TZ=` prefix counts, or otherwise UTC.
    /// - `seed` is [`seed`] of the job's name, for `H`.
    /// - `anchor` is the start of `@every`: the job's `starts_at`, or otherwise `created_at`.
    pub fn parse(text: &str, zone: Option<&str>, seed: u64, anchor: UnixMs) -> Result<Schedule, ScheduleError> {
        let (prefix, expression) = parse::prefix(text)?;
        let zone = zone::choose(zone, prefix).map_err(|error| zone.and_then(|zone| invisible(zone, Part::TimeZone)).unwrap_or(error))?;
        if !has_separators(expression.text()) {
            return Schedule::single(prefix, expression, zone, seed, anchor);
        }
        let (mut prefix, anchor) = (prefix, anchor.clamp(UnixMs::MIN, UnixMs::MAX + 1));
        let parts = parse::expressions(expression)?.into_iter().map(|piece| Schedule::single(prefix.take(), piece, zone, seed, anchor));
        let parts = parts.collect::<Result<Vec<_>, _>>()?;
        let terms = union::terms(parts.iter().flat_map(Schedule::periods));
        Ok(Schedule { zone, kind: Kind::Union(Arc::new(Union { parts, terms })) })
    }

    fn single(prefix: Option<Piece>, expression: Piece, zone: &'static Zone, seed: u64, anchor: UnixMs) -> Result<Schedule, ScheduleError> {
        let kind = match parse::expression(expression, seed, anchor.0).map_err(|error| foreign::explain(error, prefix, expression))? {
            Meaning::Clock { calendar, interval: true } => Kind::Interval(calendar),
            Meaning::Clock { calendar, interval: false } => Kind::WallClock(calendar),
            Meaning::Every(every) => Kind::Every(every),
        };
        Ok(Schedule { zone, kind })
    }

    /// The first fire after `instant`. None only at the end of the calendar.
    pub fn next_after(&self, instant: UnixMs) -> Option<UnixMs> {
        match self.fires() {
            Fires::Clock(clock) => clock.next_after(second(instant)).map(UnixMs::from_secs),
            Fires::Every(every) => every.next_after(instant),
            Fires::Union(union) => union.parts.iter().filter_map(|part| part.next_after(instant)).min(),
        }
    }

    /// The number of fires in `(after, to]`. Checks each day in this range (up to about 1,200 years), unless the job runs every day.
    /// With several expressions, it checks all days.
    pub fn count_between(&self, after: UnixMs, to: UnixMs) -> u64 {
        match self.fires() {
            Fires::Clock(clock) => clock.count_between(second(after), second(to)),
            Fires::Every(every) => every.count_between(after, to),
            Fires::Union(union) => union::count_between(&self.clocks().collect::<Vec<_>>(), &union.terms, after, to),
        }
    }

    /// The last `max` fires in `(after, to]`, ascending. The cost depends on the number of results, not on the range.
    pub fn last_between(&self, after: UnixMs, to: UnixMs, max: usize) -> Vec<UnixMs> {
        match self.fires() {
            Fires::Clock(clock) => {
                let latest_first = clock.last_between(second(after), second(to), max);
                latest_first.into_iter().rev().map(UnixMs::from_secs).collect()
            }
            Fires::Every(every) => every.last_between(after, to, max),
            Fires::Union(union) => union.parts.iter().fold(Vec::new(), |mut fires, part| {
                let after = fires.first().copied().filter(|_| fires.len() == max).unwrap_or(after);
                fires.extend(part.last_between(after, to, max));
                fires.sort();
                fires.dedup();
                fires.split_off(fires.len().saturating_sub(max))
            }),
        }
    }

    /// An instant, at most `to`, up to which each fire after `after` has a twin `shift_ms` later. Those fires must share their date and
    /// offset, and so must the shifted instants, which have the same times of day.
    fn repeats_until(&self, after: UnixMs, to: UnixMs, shift_ms: i64) -> UnixMs {
        self.parts().iter().fold(to, |to, part| {
            // One twin proves that the other day matches, unless it stands for times that the clock skipped on the day before.
            let alone_by = |other: &Schedule| {
                let fires = std::iter::successors(part.next_after(after), |fire| part.next_after(*fire));
                let alone = fires.take(2).find(|fire| *fire <= to && other.next_after(*fire + shift_ms - 1) != Some(*fire + shift_ms));
                alone.map_or(to, |fire| fire - 1)
            };
            let own = alone_by(part);
            if own == to { to } else { self.parts().iter().filter(|other| other.has_times_of(part)).map(alone_by).fold(own, UnixMs::max) }
        })
    }

    /// Whether this expression has all times of day of the other one.
    fn has_times_of(&self, other: &Schedule) -> bool {
        match (self.fires(), other.fires()) {
            (Fires::Clock(own), Fires::Clock(other)) => own.calendar.has_times_of(other.calendar),
            _ => false,
        }
    }

    /// Whether any fire can have a twin `shift_ms` later.
    fn may_repeat(&self, shift_ms: i64) -> bool {
        if let Kind::Every(every) = &self.kind { shift_ms % (every.period_s() * SECOND_MS) == 0 } else { true }
    }

    /// The same schedule, in which `@every` also fires before its anchor.
    fn without_start(self) -> Schedule {
        match self.kind {
            Kind::Every(every) => Schedule { kind: Kind::Every(every.without_start()), ..self },
            Kind::Union(union) => {
                let parts = union.parts.iter().cloned().map(Schedule::without_start).collect();
                let terms = union.terms.iter().map(|(every, sign)| (every.clone().without_start(), *sign)).collect();
                Schedule { kind: Kind::Union(Arc::new(Union { parts, terms })), ..self }
            }
            _ => self,
        }
    }

    /// Whether this instant is a fire only because of its time of day. Intervals follow the elapsed time.
    fn is_by_wall_clock(&self, at: UnixMs) -> bool {
        let mut firing = self.parts().iter().filter(|part| part.next_after(at - 1) == Some(at));
        firing.all(|part| matches!(part.kind, Kind::WallClock(_)))
    }

    /// The IANA name of the time zone, in the official spelling.
    pub fn zone_name(&self) -> &str {
        self.zone.name()
    }

    /// The single expressions.
    fn parts(&self) -> &[Schedule] {
        if let Kind::Union(union) = &self.kind { &union.parts } else { std::slice::from_ref(self) }
    }

    fn clocks(&self) -> impl Iterator<Item = Clock<'_>> {
        self.parts().iter().filter_map(|part| if let Fires::Clock(clock) = part.fires() { Some(clock) } else { None })
    }

    fn periods(&self) -> impl Iterator<Item = &Every> {
        self.parts().iter().filter_map(|part| if let Kind::Every(every) = &part.kind { Some(every) } else { None })
    }

    fn fires(&self) -> Fires<'_> {
        match &self.kind {
            Kind::Interval(calendar) => Fires::Clock(Clock { calendar, zone: self.zone, interval: true }),
            Kind::WallClock(calendar) => Fires::Clock(Clock { calendar, zone: self.zone, interval: false }),
            Kind::Every(every) => Fires::Every(every),
            Kind::Union(union) => Fires::Union(union),
        }
    }
}

/// The whole second at or before an instant. Fires are whole seconds, so this does not change which fires are in `(after, to]`.
fn second(instant: UnixMs) -> i64 {
    instant.0.div_euclid(SECOND_MS)
}
