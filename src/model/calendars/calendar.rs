//! A calendar: the days on which a business works, and the windows in which no job starts.

use std::collections::{BTreeMap, BTreeSet};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::time::DAY_MS;
use crate::{Misfit, Revision, UnixMs, limits};

use super::date::{Date, Weekday};

/// The settings of a calendar. Dates are those of each job's time zone.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(example = json!({"closed": {"2027-12-24": "Christmas Eve"}, "valid_until": "2027-12-31"}))]
pub struct Calendar {
    /// The working days of the week.
    #[schemars(with = "Vec<Weekday>", length(max = 7))]
    pub weekdays: BTreeSet<Weekday>,
    /// Holidays: dates with their names.
    #[schemars(schema_with = "closed")]
    pub closed: BTreeMap<Date, String>,
    /// Dates that are working days, whatever `weekdays` and `closed` say.
    #[schemars(with = "Vec<Date>", length(max = limits::CALENDAR_DATES_MAX))]
    pub open: BTreeSet<Date>,
    /// Times in which no run is due, such as a maintenance.
    #[schemars(length(max = limits::CALENDAR_WINDOWS_MAX))]
    pub windows: Vec<Window>,
    /// The last date that the calendar covers. After it, only `weekdays` count. null: no end.
    pub valid_until: Option<Date>,
}

/// A time in which no run is due.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Window {
    /// The first instant of the window.
    pub from: UnixMs,
    /// The first instant after the window.
    pub until: UnixMs,
    /// The reason, for people.
    #[serde(default)]
    #[schemars(length(max = limits::NAME_CHARS_MAX))]
    pub reason: String,
}

/// The fate of a run that is due on a closed day.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WhenClosed {
    /// It is skipped. So is a run in a window.
    #[default]
    Skip,
    /// It moves to the same time on the next working day. A run in a window moves to its end.
    Next,
    /// It moves to the same time on the previous working day. A run in a window moves to its end.
    Previous,
}

/// One revision of a calendar. A format: the ledger stores it as a setting.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CalendarRevision {
    pub name: String,
    pub revision: Revision,
    /// It counts for the fires that are decided after this instant (PROTOCOL J1).
    pub effective_from: UnixMs,
    pub author: String,
    pub is_deleted: bool,
    pub calendar: Calendar,
}

impl Default for Calendar {
    fn default() -> Calendar {
        let weekdays = Weekday::ALL.into_iter().take(5).collect();
        Calendar { weekdays, closed: BTreeMap::new(), open: BTreeSet::new(), windows: Vec::new(), valid_until: None }
    }
}

impl Calendar {
    /// Whether more than `weekdays` counts on this date.
    pub fn covers(&self, date: Date) -> bool {
        self.valid_until.is_none_or(|last| date <= last)
    }

    pub fn is_working(&self, date: Date) -> bool {
        self.weekdays.contains(&date.weekday()) && self.holiday(date).is_none() || self.covers(date) && self.open.contains(&date)
    }

    pub fn holiday(&self, date: Date) -> Option<&str> {
        self.closed.get(&date).filter(|_| self.covers(date)).map(String::as_str)
    }

    /// The number of a working day in its month, counted from the start (1) and from the end (-1).
    pub fn business_day(&self, date: Date) -> Option<(i8, i8)> {
        let civil = self.is_working(date).then(|| date.civil())?;
        let count = |first: i8, last: i8| (first..=last).filter(|day| self.is_working(date.plus((day - civil.day()).into()))).count() as i8;
        Some((count(1, civil.day()), -count(civil.day(), civil.days_in_month())))
    }

    /// Checks the fields that depend on each other.
    pub fn check(&self) -> Result<(), Misfit> {
        match self.windows.iter().enumerate().find(|(_, window)| window.until <= window.from) {
            Some((place, Window { from, until, .. })) => Err(Misfit::value(
                format!("windows[{place}].until"),
                format!("`{until}`"),
                format!("a time after `from`, which is `{from}`"),
            )),
            None => Ok(()),
        }
    }

    /// Names the entries that have no effect.
    pub fn warnings(&self) -> Vec<String> {
        let windows = self.windows.iter().map(|window| Date((window.until - 1).0.div_euclid(DAY_MS) as i32));
        let late = self.closed.keys().chain(&self.open).copied().chain(windows).filter(|date| !self.covers(*date)).min();
        let both = self.open.iter().find(|date| self.closed.contains_key(date));
        let warnings = [
            late.map(|date| format!("Dates and windows after `valid_until` don't count, such as {date}.")),
            both.map(|date| format!("{date} is in `closed` and in `open`, so it is a working day.")),
            (self.weekdays.is_empty() && self.open.is_empty()).then(|| "The calendar has no working day.".into()),
        ];
        warnings.into_iter().flatten().collect()
    }
}

fn closed(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": limits::CALENDAR_DATES_MAX,
        "propertyNames": {"type": "string", "format": "date"},
        "additionalProperties": {"type": "string", "maxLength": limits::NAME_CHARS_MAX},
    })
}
