//! The times of iCalendar, and their zones: those of IANA, and those that the file defines, as Outlook does for the names of Windows.

use std::collections::HashMap;

use ical::recur::IcalRecurDateTime;
use ical::tree::line::IcalLine;
use ical::tz::IcalTzTransitions;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::components::{Component, parameter};
use super::found::quoted;

use chrono_flow_model::time::{DAY_S, HOUR_S};

const OFFSET_MAX_S: i64 = 14 * HOUR_S;
const UTC: &str = "UTC";

/// A date or a time, as the file has it.
#[derive(Clone)]
pub struct Stamp {
    /// Since 1970, on the clock of its zone.
    pub local_s: i64,
    pub is_date: bool,
    zone: Option<String>,
}

impl Stamp {
    pub fn of(line: &IcalLine) -> Result<Stamp, String> {
        Stamp::within(line, &line.raw_value_str())
    }

    /// Reads one of the values of a line.
    pub fn within(line: &IcalLine, text: &str) -> Result<Stamp, String> {
        let text = text.trim();
        let wrong = |_| format!("{} in {} is not a date such as 20271225 or 20271225T090000", quoted(text), line.name.get());
        let zone = if text.ends_with(['Z', 'z']) { Some(UTC.into()) } else { parameter(line, "TZID") };
        Ok(Stamp { local_s: IcalRecurDateTime::parse(text).map_err(wrong)?.seconds(), is_date: text.len() == 8, zone })
    }

    pub fn is_utc(&self) -> bool {
        self.zone.as_deref() == Some(UTC)
    }
}

pub struct Zones {
    defined: HashMap<String, IcalTzTransitions>,
    /// The zone of times that name none.
    home: Option<TimeZone>,
    /// The zone of times that name an unknown one.
    given: Option<TimeZone>,
}

impl Zones {
    pub fn of(calendar: &Component, given: Option<TimeZone>) -> Zones {
        let defined = calendar.children.iter().filter_map(|child| child.zone.clone());
        let home = given.clone().or_else(|| TimeZone::get(&calendar.text("X-WR-TIMEZONE")).ok());
        Zones { defined: defined.map(|zone| (zone.id.clone(), IcalTzTransitions::of_zone(zone))).collect(), home, given }
    }

    /// The instant at which the clock of this stamp shows `local_s`.
    pub fn instant_s(&mut self, clock: &Stamp, local_s: i64) -> Result<i64, String> {
        let zone = match &clock.zone {
            None => self.home.clone().ok_or("its time has no zone. Name one with --time-zone")?,
            Some(name) => match (TimeZone::get(name), self.defined.get_mut(name)) {
                (Ok(zone), _) => zone,
                (_, Some(zone)) => return Ok(local_s - i64::from(zone.resolve(IcalRecurDateTime::from_seconds(local_s)).literal_offset())),
                _ => self.given.clone().ok_or(format!("the file does not define the zone {}. Name one with --time-zone", quoted(name)))?,
            },
        };
        let at = Timestamp::from_second(local_s).and_then(|local| zone.to_timestamp(TimeZone::UTC.to_datetime(local)));
        at.map(Timestamp::as_second).map_err(|_| "its time is out of range".into())
    }

    /// The time of `stamp` on the clock of another one.
    pub fn local_s(&mut self, clock: &Stamp, stamp: &Stamp) -> Result<i64, String> {
        let (time_s, is_midnight) = (stamp.local_s.rem_euclid(DAY_S), clock.local_s % DAY_S == 0);
        // Exchange names a whole day by its midnight in UTC, which can be the evening before.
        let may_be_eve = stamp.is_utc() && time_s % 900 == 0 && time_s >= DAY_S - OFFSET_MAX_S;
        let is_eve = may_be_eve && (time_s > DAY_S / 2 || clock.is_date && self.begins_next_day(stamp.local_s)?);
        let midnight_s = stamp.local_s - time_s + if is_eve { DAY_S } else { 0 };
        if clock.is_date {
            return Ok(midnight_s);
        } else if stamp.is_date || stamp.zone.is_none() || stamp.zone == clock.zone {
            return Ok(stamp.local_s);
        }
        let at_s = self.instant_s(stamp, stamp.local_s)?;
        // The second round finds the offset near a change of the clock.
        let found = (0..2).try_fold(at_s, |guess_s, _| self.instant_s(clock, guess_s).map(|found_s| guess_s + at_s - found_s));
        found.or_else(|why| if is_midnight && stamp.is_utc() { Ok(midnight_s) } else { Err(why) })
    }

    /// Whether the next day begins at this instant in a zone of the file. Both sides of the date line have midnight at once.
    fn begins_next_day(&mut self, at_s: i64) -> Result<bool, String> {
        let local_s = at_s - at_s.rem_euclid(DAY_S) + DAY_S;
        let zones: Vec<_> = if self.home.is_some() { vec![None] } else { self.defined.keys().cloned().map(Some).collect() };
        if zones.is_empty() {
            return Err("it names a whole day by a time in UTC that can mean two days. Name the zone with --time-zone".into());
        }
        Ok(zones.into_iter().any(|zone| self.instant_s(&Stamp { local_s, is_date: true, zone }, local_s) == Ok(at_s)))
    }

    /// An instant on the clock of the calendar.
    pub fn at_home_s(&self, at_s: i64) -> Option<i64> {
        Some(at_s + i64::from(self.home.as_ref()?.to_offset(Timestamp::from_second(at_s).ok()?).seconds()))
    }
}
