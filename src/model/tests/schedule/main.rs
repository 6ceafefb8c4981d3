//! Tests of schedules: the fires of expressions in time zones, and the errors of invalid ones.

mod calendar;
mod cases;
mod changes;
mod daylight;
mod dialect;
mod docs;
mod errors;
mod every;
mod foreign;
mod oracle;
mod properties;
mod random;
mod unions;
mod words;

use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::{Schedule, ScheduleError};

/// A schedule without `H` and `@every`, which needs neither a seed nor an anchor.
fn parse(text: &str, zone: &str) -> Result<Schedule, ScheduleError> {
    Schedule::parse(text, Some(zone), 0, UnixMs(0))
}

fn at(text: &str) -> UnixMs {
    text.parse().unwrap_or_else(|error| panic!("{error}"))
}

/// The next `count` fires after an instant, in RFC 3339.
fn fires(schedule: &Schedule, after: UnixMs, count: usize) -> Vec<String> {
    let next = |from: &UnixMs| schedule.next_after(*from);
    std::iter::successors(next(&after), next).take(count).map(|fire| fire.to_string()).collect()
}
