//! `chrono-flow schedule …`: calculates schedules locally. Only a calendar comes from the server. Also prints the next runs of jobs.

use serde_json::json;

use crate::api::Api;
use crate::cli::{Format, ScheduleCommand};
use crate::failure::{Failure, Outcome, Problem};
use crate::screen::{Screen, warn};
use crate::times;
use chrono_flow_api::views::calendars::{CalendarView, Exception};
use chrono_flow_api::views::fields::fields;
use chrono_flow_api::views::jobs::Next;
use chrono_flow_model::schedule::{self, Agenda, JobFires, Part, Schedule};
use chrono_flow_model::{CalendarRevision, Job, JobId, JobSpec, Marks, UnixMs, limits};

use super::calendars;

const EXCEPTIONS_SHOWN: usize = 20;

pub fn run(api: impl Fn() -> Result<Api, Failure>, screen: &Screen, command: ScheduleCommand) -> Outcome {
    let ScheduleCommand::Next { expression, time_zone, count, from, name, days } = command;
    if !(1..=limits::PREVIEW_FIRES_MAX).contains(&count) {
        return Err(Failure::Usage(format!("-n is {count}; allowed: 1 to {}", limits::PREVIEW_FIRES_MAX)));
    }
    let zone = time_zone.as_deref();
    let from = from.map_or(Ok(screen.now), |typed| times::instant_in(&typed, screen.now, zone))?;
    let schedule = Schedule::parse(&expression, zone, schedule::seed(&name), from).map_err(|error| {
        let text = if error.part() == Part::TimeZone { zone.unwrap_or_default() } else { &expression };
        Failure::Refused(Box::new(Problem::of_schedule(&error, text)))
    })?;
    let (time_zone, when_closed) = (schedule.zone_name().into(), days.when_closed.unwrap_or_default());
    let mut spec = JobSpec { time_zone, when_closed, business_days: days.business_days, ..JobSpec::new(&name, &expression, "true") };
    let mut revision = None;
    if let Some(name) = days.calendar {
        let CalendarView { name, calendar, .. } = api()?.get(calendars::path(&name)?)?.read()?;
        spec.calendar = Some(name.as_str().into());
        revision = Some(CalendarRevision { name, calendar, ..CalendarRevision::default() }.into());
    }
    // As on the server: a new job gets no moved runs from the time before it. With --from, the job may be older.
    let effective_from = if from == screen.now { from } else { UnixMs::MIN };
    let job = Job { id: JobId(0), revision: 1, created_at: from, updated_at: from, effective_from, spec };
    let agenda = JobFires::of(&job).ok().map(|fires| Agenda::new(&job, fires, revision, Marks::default()));
    let next = Next::of(&job, agenda, effective_from, from, count as usize);
    warn(&next.warnings.texts);
    let mut fields = json!(next).as_object().cloned().unwrap_or_default();
    fields.retain(|name, _| !fields!(Next, in_words, time_zone).contains(&name.as_str()));
    match screen.is_json() {
        true => screen.json(&json!(fields).to_string())?,
        false => show_fires(screen, &next, schedule.zone_name())?,
    }
    Ok(0)
}

/// Prints the next fires, one in each line: in UTC, in the time zones of the schedule and of the terminal, and relative to now.
pub fn show_fires(screen: &Screen, next: &Next, zone: &str) -> Result<(), Failure> {
    let mut remarks = exception_lines(screen, &next.exceptions, zone);
    remarks.extend(next.clock_changes.iter().map(|change| change.in_words.clone()));
    let zone = Some(zone).filter(|zone| *zone != "UTC");
    let mut heading = vec!["UTC"];
    let own = screen.zone.iana_name().filter(|own| !times::is_utc(&screen.zone) && Some(*own) != zone);
    let zones: Vec<&str> = zone.into_iter().chain(own).collect();
    heading.extend(&zones);
    heading.push("");
    let row = |&at: &UnixMs| {
        let mut row = vec![at.to_string()];
        row.extend(zones.iter().map(|zone| times::on_the_wall(at, zone)));
        row.push(times::distance(at, screen.now));
        row
    };
    let rows: Vec<Vec<String>> = next.next.iter().map(row).collect();
    if screen.format == Format::Name {
        return screen.table(&heading, rows);
    }
    if rows.is_empty() {
        screen.line("no more runs are due")?;
    } else {
        screen.table(&heading, rows)?;
    }
    if !remarks.is_empty() {
        screen.line("")?;
    }
    remarks.iter().try_for_each(|remark| screen.line(remark))
}

/// One line for each of the first skips and moves. A wide screen gets all.
pub fn exception_lines(screen: &Screen, exceptions: &[Exception], zone: &str) -> Vec<String> {
    let line = |Exception { at, until, count, moved_to, cause, .. }: &Exception| {
        let fate = match (moved_to, until) {
            (Some(to), _) => format!("moves to {}", times::on_the_wall(*to, zone)),
            (None, Some(until)) => format!("to {}, {count} runs are skipped", times::on_the_wall(*until, zone)),
            (None, None) => "is skipped".to_owned(),
        };
        format!("{} {fate}: {cause}", times::on_the_wall(*at, zone))
    };
    let count = if screen.format == Format::Wide { usize::MAX } else { EXCEPTIONS_SHOWN };
    let more = (exceptions.len() > count).then(|| format!("and {} more, which `-o wide` shows", exceptions.len() - count));
    exceptions.iter().take(count).map(line).chain(more).collect()
}
