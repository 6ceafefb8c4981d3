//! `chrono-flow schedule …`: calculates schedules locally, without a server. Also prints the next runs of jobs.

use serde_json::{Value, json};

use crate::cli::client::{Format, ScheduleCommand};
use crate::client::failure::{Failure, Problem};
use crate::client::screen::Screen;
use crate::client::{Outcome, times};
use crate::model::{UnixMs, limits};
use crate::schedule::{self, Part, Schedule};

/// How many clock changes are described. The same as on the server.
const CLOCK_CHANGES: usize = 2;

pub fn run(screen: &Screen, command: ScheduleCommand) -> Outcome {
    let ScheduleCommand::Next { expression, time_zone, count, from, name } = command;
    if !(1..=limits::PREVIEW_FIRES_MAX).contains(&count) {
        return Err(Failure::Usage(format!("-n is {count}; allowed: 1 to {}", limits::PREVIEW_FIRES_MAX)));
    }
    let from = from.map_or(Ok(screen.now), |typed| times::instant(&typed, screen.now))?;
    let zone = time_zone.as_deref();
    let schedule = Schedule::parse(&expression, zone, schedule::seed(&name), from).map_err(|error| {
        let text = if error.part() == Part::TimeZone { zone.unwrap_or_default() } else { &expression };
        Failure::Refused(Box::new(Problem::of_schedule(&error, text)))
    })?;
    let fires = std::iter::successors(schedule.next_after(from), |fire| schedule.next_after(*fire));
    let fires: Vec<UnixMs> = fires.take(count as usize).collect();
    let told = json!({ "next": fires, "clock_changes": schedule.clock_changes(from, CLOCK_CHANGES) });
    show_fires(screen, &told.to_string(), Some(schedule.zone_name()))
}

/// Prints the next fires, one in each line: in UTC, in the time zones of the schedule and of the terminal, and relative to now.
pub fn show_fires(screen: &Screen, document: &str, zone: Option<&str>) -> Outcome {
    if screen.is_json() {
        screen.json(document)?;
        return Ok(0);
    }
    let document: Value =
        serde_json::from_str(document).map_err(|error| Failure::Failed(format!("the server's response is not valid JSON: {error}")))?;
    let zone = zone.filter(|zone| *zone != "UTC");
    let mut heading = vec!["UTC"];
    let own = screen.zone.iana_name().filter(|own| !times::is_utc(&screen.zone) && Some(*own) != zone);
    let zones: Vec<&str> = zone.into_iter().chain(own).collect();
    heading.extend(&zones);
    heading.push("");
    let row = |fire: &Value| {
        let text = fire.as_str().unwrap_or_default();
        let at = text.parse::<UnixMs>().ok();
        let mut row = vec![text.to_owned()];
        row.extend(zones.iter().map(|zone| at.and_then(|at| on_the_wall(at, zone)).unwrap_or_default()));
        row.push(at.map(|at| times::distance(at, screen.now)).unwrap_or_default());
        row
    };
    let rows: Vec<Vec<String>> = document["next"].as_array().into_iter().flatten().map(row).collect();
    if screen.format == Format::Name {
        return screen.table(&heading, rows).map(|()| 0);
    }
    if rows.is_empty() {
        screen.line("no more runs are due")?;
    } else {
        screen.table(&heading, rows)?;
    }
    let changes = clock_changes(&document);
    if !changes.is_empty() {
        screen.line("")?;
    }
    changes.into_iter().try_for_each(|change| screen.line(change))?;
    Ok(0)
}

/// Descriptions of the next clock changes.
pub fn clock_changes(document: &Value) -> Vec<&str> {
    document["clock_changes"].as_array().into_iter().flatten().filter_map(|change| change["in_words"].as_str()).collect()
}

/// The time in this zone in a short form, such as `Mon 2026-12-21 06:00`. Has seconds only if they are not 0.
pub fn short(at: UnixMs, zone: &str) -> String {
    let local = jiff::Timestamp::from_millisecond(at.0).and_then(|at| at.in_tz(zone));
    let form = if at.0 % 60_000 == 0 { "%a %Y-%m-%d %H:%M" } else { "%a %Y-%m-%d %H:%M:%S" };
    local.map_or_else(|_| at.to_string(), |local| local.strftime(form).to_string())
}

/// The time in this zone.
fn on_the_wall(at: UnixMs, zone: &str) -> Option<String> {
    let local = jiff::Timestamp::from_millisecond(at.0).ok()?.in_tz(zone).ok()?;
    Some(local.strftime("%a %Y-%m-%d %H:%M:%S %:z").to_string())
}
