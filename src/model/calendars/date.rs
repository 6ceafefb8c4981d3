//! Dates and days of the week.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use jiff::{SignedDuration, civil};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use strum::VariantArray;

use crate::variants::variants;

const EPOCH: civil::Date = civil::date(1970, 1, 1);

/// Days since 1970-01-01. As text, such as 2027-12-25.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Date(pub i32);

/// A day of the week.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, JsonSchema, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Weekday {
    /// Monday.
    Mon,
    /// Tuesday.
    Tue,
    /// Wednesday.
    Wed,
    /// Thursday.
    Thu,
    /// Friday.
    Fri,
    /// Saturday.
    Sat,
    /// Sunday.
    Sun,
}

impl Weekday {
    pub const ALL: [Weekday; Weekday::VARIANTS.len()] = variants();

    pub fn in_words(self) -> &'static str {
        ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"][self as usize]
    }
}

impl Date {
    pub fn of(date: civil::Date) -> Date {
        Date((date.duration_since(EPOCH).as_hours() / 24) as i32)
    }

    pub fn civil(self) -> civil::Date {
        EPOCH.saturating_add(SignedDuration::from_hours(i64::from(self.0) * 24))
    }

    pub fn plus(self, days: i32) -> Date {
        Date(self.0.saturating_add(days))
    }

    pub fn weekday(self) -> Weekday {
        Weekday::ALL[(self.0.rem_euclid(7) as usize + 3) % 7]
    }

    /// Such as "25 December".
    pub fn in_words(self) -> String {
        self.civil().strftime("%-d %B").to_string()
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.civil().fmt(f)
    }
}

impl FromStr for Date {
    type Err = String;

    /// Accepts only the form that `Display` writes, so that two keys of a map are never the same date.
    fn from_str(text: &str) -> Result<Date, String> {
        let date = text.parse::<civil::Date>().ok().filter(|date| date.year() >= 0 && date.to_string() == text);
        date.map(Date::of).ok_or_else(|| format!("`{}` is not a date such as 2027-12-25", text.chars().take(64).collect::<String>()))
    }
}

impl Serialize for Date {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Date, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

impl JsonSchema for Date {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Date".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "date"})
    }
}
