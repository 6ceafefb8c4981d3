//! A reading of the clock, without a date or a zone.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::units::{DAY_S, HOUR_S, MINUTE_S};

/// As text, such as 06:00 or 06:00:30.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimeOfDay {
    hour: u8,
    minute: u8,
    second: u8,
}

impl TimeOfDay {
    pub(crate) const ALLOWED: &str = "a time of day from 00:00 to 23:59:59, as HH:MM or HH:MM:SS";

    /// The schedule that is due at this time of each day.
    pub fn daily(self) -> String {
        format!("{} {} {} * * *", self.second, self.minute, self.hour)
    }

    /// The time that is this long after a midnight.
    pub fn after_midnight(seconds: i64) -> TimeOfDay {
        let of_day = seconds.rem_euclid(DAY_S);
        TimeOfDay { hour: (of_day / HOUR_S) as u8, minute: (of_day / MINUTE_S % 60) as u8, second: (of_day % 60) as u8 }
    }

    /// The seconds between two times, by the shorter way round the clock.
    pub fn distance_s(self, other: TimeOfDay) -> u32 {
        let [one, other] = [self, other].map(|it| u32::from(it.hour) * 3_600 + u32::from(it.minute) * 60 + u32::from(it.second));
        one.abs_diff(other).min(86_400 - one.abs_diff(other))
    }

    /// Drops the seconds, unless `other` has some.
    pub fn as_exact_as(self, other: TimeOfDay) -> TimeOfDay {
        if other.second == 0 { TimeOfDay { second: 0, ..self } } else { self }
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02}:{:02}", self.hour, self.minute)?;
        if self.second > 0 { write!(f, ":{:02}", self.second) } else { Ok(()) }
    }
}

impl FromStr for TimeOfDay {
    type Err = String;

    fn from_str(text: &str) -> Result<TimeOfDay, String> {
        let number = |part: &str| part.parse::<u8>().ok().filter(|_| part.len() == 2 && !part.starts_with('+'));
        match text.splitn(3, ':').map(number).collect::<Option<Vec<u8>>>().as_deref() {
            Some(&[hour @ 0..24, minute @ 0..60]) => Ok(TimeOfDay { hour, minute, second: 0 }),
            Some(&[hour @ 0..24, minute @ 0..60, second @ 0..60]) => Ok(TimeOfDay { hour, minute, second }),
            _ => Err(format!("`{}` is not {}", String::from_iter(text.chars().take(64)), TimeOfDay::ALLOWED)),
        }
    }
}

impl Serialize for TimeOfDay {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for TimeOfDay {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TimeOfDay, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

impl JsonSchema for TimeOfDay {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "TimeOfDay".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "format": "time-of-day"})
    }
}
