//! The six fields: their names, their values, and the names of values.

use strum::VariantArray;

use crate::variants::variants;

/// A field of a cron expression. The variants are in the order of the expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, VariantArray)]
pub enum Field {
    Second,
    Minute,
    Hour,
    DayOfMonth,
    Month,
    DayOfWeek,
}

const MONTHS: [&str; 12] = ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
pub(super) const DAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

/// The last day that every month has. `H` chooses only days up to this one.
pub(super) const LAST_DAY_OF_ALL_MONTHS: u8 = 28;

impl Field {
    pub const ALL: [Field; Field::VARIANTS.len()] = variants();

    pub const fn name(self) -> &'static str {
        match self {
            Field::Second => "second",
            Field::Minute => "minute",
            Field::Hour => "hour",
            Field::DayOfMonth => "day-of-month",
            Field::Month => "month",
            Field::DayOfWeek => "day-of-week",
        }
    }

    /// The smallest allowed value.
    pub(super) const fn min(self) -> u8 {
        match self {
            Field::DayOfMonth | Field::Month => 1,
            _ => 0,
        }
    }

    /// The largest allowed value. 7 means Sunday, like 0 (crontab(5)).
    pub(super) const fn max(self) -> u8 {
        match self {
            Field::Second | Field::Minute => 59,
            Field::Hour => 23,
            Field::DayOfMonth => 31,
            Field::Month => 12,
            Field::DayOfWeek => 7,
        }
    }

    /// The number of different values. This is also the longest useful step.
    pub(super) const fn count(self) -> u8 {
        match self {
            Field::DayOfWeek => 7,
            _ => self.max() - self.min() + 1,
        }
    }

    /// The mask of all values. Sunday is 0.
    pub(super) const fn full(self) -> u64 {
        ((1 << self.count()) - 1) << self.min()
    }

    /// The range from which `H` chooses.
    pub(super) const fn hashed_range(self) -> (u8, u8) {
        match self {
            Field::DayOfMonth => (1, LAST_DAY_OF_ALL_MONTHS),
            Field::DayOfWeek => (0, 6),
            _ => (self.min(), self.max()),
        }
    }

    /// The allowed values, for error messages.
    pub(super) const fn allowed(self) -> &'static str {
        match self {
            Field::Second | Field::Minute => "0-59",
            Field::Hour => "0-23",
            Field::DayOfMonth => "1-31",
            Field::Month => "1-12 or JAN-DEC",
            Field::DayOfWeek => "0-7 (0 and 7 are Sunday) or SUN-SAT",
        }
    }

    /// The value for a name of three letters, in upper or lower case.
    pub(super) fn named(self, word: &str) -> Option<u8> {
        let (names, first): (&[&str], usize) = match self {
            Field::Month => (&MONTHS, 1),
            Field::DayOfWeek => (&DAYS, 0),
            _ => return None,
        };
        let at = names.iter().position(|name| name.eq_ignore_ascii_case(word))?;
        u8::try_from(at + first).ok()
    }
}
