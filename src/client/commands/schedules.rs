//! `chrono-flow schedule …`: calculates schedules locally, without a server. Also prints the next runs of jobs.

use serde_json::json;

use crate::cli::client::{Format, ScheduleCommand};
use crate::client::failure::{Failure, Outcome, Problem};
use crate::client::screen::{Screen, warn};
use crate::client::times;
use crate::model::{UnixMs, limits};
use crate::schedule::{self, ClockChange, Part, Schedule};
use crate::views::fields::field;
use crate::views::jobs::{Next, warnings};

/// How many clock changes are described. The same as on the server.
const CLOCK_CHANGES: usize = 2;

pub fn run(screen: &Screen, command: ScheduleCommand) -> Outcome {
    let ScheduleCommand::Next { expression, time_zone, count, from, name } = command;
    if !(1..=limits::PREVIEW_FIRES_MAX).contains(&count) {
        return Err(Failure::Usage(format!("-n is {count}; allowed: 1 to {}", limits::PREVIEW_FIRES_MAX)));
    }
    let zone = time_zone.as_deref();
    let from = from.map_or(Ok(screen.now), |typed| times::instant_in(&typed, screen.now, zone))?;
    let schedule = Schedule::parse(&expression, zone, schedule::seed(&name), from).map_err(|error| {
        let text = if error.part() == Part::TimeZone { zone.unwrap_or_default() } else { &expression };
        Failure::Refused(Box::new(Problem::of_schedule(&error, text)))
    })?;
    let fires = std::iter::successors(schedule.next_after(from), |fire| schedule.next_after(*fire));
    let fires: Vec<UnixMs> = fires.take(count as usize).collect();
    let changes = schedule.clock_changes(from, CLOCK_CHANGES);
    let mut next = json!({field!(Next, next): fires, field!(Next, clock_changes): changes});
    let warnings = warnings(Some(&expression));
    if !warnings.is_empty() {
        warn(&warnings);
        next[field!(Next, warnings)] = json!(warnings);
    }
    match screen.is_json() {
        true => screen.json(&next.to_string())?,
        false => show_fires(screen, &fires, &changes, schedule.zone_name())?,
    }
    Ok(0)
}

/// Prints the next fires, one in each line: in UTC, in the time zones of the schedule and of the terminal, and relative to now.
pub fn show_fires(screen: &Screen, fires: &[UnixMs], changes: &[ClockChange], zone: &str) -> Result<(), Failure> {
    let zone = Some(zone).filter(|zone| *zone != "UTC");
    let mut heading = vec!["UTC"];
    let own = screen.zone.iana_name().filter(|own| !times::is_utc(&screen.zone) && Some(*own) != zone);
    let zones: Vec<&str> = zone.into_iter().chain(own).collect();
    heading.extend(&zones);
    heading.push("");
    let row = |&at: &UnixMs| {
        let mut row = vec![at.to_string()];
        row.extend(zones.iter().map(|zone| on_the_wall(at, zone).unwrap_or_default()));
        row.push(times::distance(at, screen.now));
        row
    };
    let rows: Vec<Vec<String>> = fires.iter().map(row).collect();
    if screen.format == Format::Name {
        return screen.table(&heading, rows);
    }
    if rows.is_empty() {
        screen.line("no more runs are due")?;
    } else {
        screen.table(&heading, rows)?;
    }
    if !changes.is_empty() {
        screen.line("")?;
    }
    changes.iter().try_for_each(|change| screen.line(&change.in_words))
}

/// The time in this zone.
fn on_the_wall(at: UnixMs, zone: &str) -> Option<String> {
    let local = jiff::Timestamp::from_millisecond(at.0).ok()?.in_tz(zone).ok()?;
    Some(local.strftime("%a %Y-%m-%d %H:%M:%S %:z").to_string())
}
