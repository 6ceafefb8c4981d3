//! Units of time. Each name ends with the unit of its value: `DAY_MS` is a day in milliseconds.
//!
//! A day has 24 hours here. In a time zone, the day of a clock change has more or fewer.

pub const MILLISECOND_US: i64 = 1_000;

pub const SECOND_MS: i64 = 1_000;
pub const MINUTE_MS: i64 = 60 * SECOND_MS;
pub const HOUR_MS: i64 = 60 * MINUTE_MS;
pub const DAY_MS: i64 = 24 * HOUR_MS;

pub const MINUTE_S: i64 = 60;
pub const HOUR_S: i64 = 60 * MINUTE_S;
pub const DAY_S: i64 = 24 * HOUR_S;

/// Converts a setting such as `timeout_s`. It can't overflow.
pub const fn secs_to_ms(secs: u32) -> i64 {
    secs as i64 * SECOND_MS
}

/// The seconds with their fraction: 1.5 for 1,500.
pub const fn ms_to_secs_f64(ms: i64) -> f64 {
    ms as f64 / SECOND_MS as f64
}
