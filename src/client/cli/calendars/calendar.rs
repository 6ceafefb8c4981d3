//! The arguments of `calendar`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use jiff::tz::TimeZone;

use chrono_flow_documents::calendars::holidays;
use chrono_flow_model::input::dates;
use chrono_flow_model::{Date, Weekday, limits};

/// One value of a flag. clap takes a `Vec` for several.
type Days = Vec<Date>;

#[derive(Subcommand, Debug)]
pub enum CalendarCommand {
    /// List calendars.
    List,
    /// Show a calendar with its dates and its jobs.
    Show {
        #[arg(value_name = "CALENDAR")]
        name: String,
        /// Show the version that counted at this time.
        #[arg(long, value_name = "TIME")]
        at: Option<String>,
    },
    /// Create a calendar, or change the parts that the flags name. Jobs name it with --calendar.
    Set(Box<CalendarSet>),
    /// Add the holidays in an iCalendar file (.ics) or a list of dates. Shows the changes first, and asks.
    Import(Box<CalendarImport>),
    /// Delete calendars that no job names.
    #[command(arg = crate::cli::values::ignored_yes())]
    Delete {
        #[arg(value_name = "CALENDAR", required = true)]
        calendars: Vec<String>,
    },
}

#[derive(Args, Debug)]
pub struct CalendarSet {
    /// The name of the calendar. It is a path, like the name of a job.
    #[arg(value_name = "CALENDAR")]
    pub name: String,
    /// The working days of the week, such as `sun-thu`, `mon,wed,fri` or `none`. Default for a new calendar: mon-fri.
    #[arg(long, value_name = "DAYS", value_parser = weekdays)]
    pub weekdays: Option<BTreeSet<Weekday>>,
    /// Close a day, as in `2027-12-24='Christmas Eve'`, or the days FIRST..LAST. Repeatable.
    #[arg(long, value_name = "DATE[=NAME]", value_parser = holiday)]
    pub closed: Vec<(Days, Option<String>)>,
    /// Make a day a working day, or the days FIRST..LAST. Repeatable.
    #[arg(long, value_name = "DATE", value_parser = days)]
    pub open: Vec<Days>,
    /// Add a time in which no run is due, as in `'2027-03-06 22:00..2027-03-07 04:00=Maintenance'`. Repeatable.
    #[arg(long = "window", value_name = "FROM..UNTIL[=REASON]")]
    pub windows: Vec<String>,
    /// The last day that the calendar covers. After it, only --weekdays count.
    #[arg(long, value_name = "DATE", value_parser = date)]
    pub valid_until: Option<Date>,
    /// Remove a closed or open day, or the days FIRST..LAST. Repeatable.
    #[arg(long, value_name = "DATE", value_parser = days)]
    pub remove: Vec<Days>,
    /// Remove the windows that have this reason, or contain this time. Repeatable.
    #[arg(long, value_name = "REASON|TIME", value_parser = NonEmptyStringValueParser::new())]
    pub remove_window: Vec<String>,
    /// First reset a whole field to its default. Repeatable.
    #[arg(long, value_name = "FIELD", value_parser = ["weekdays", "closed", "open", "windows", "valid_until"])]
    pub unset: Vec<String>,
    /// Show the changes, but don't make them.
    #[arg(long)]
    pub dry_run: bool,
}

#[derive(Args, Debug)]
pub struct CalendarImport {
    /// The calendar. It is created if necessary.
    #[arg(value_name = "CALENDAR")]
    pub name: String,
    /// An iCalendar file, a list of dates such as CSV, or `-` for standard input.
    pub file: PathBuf,
    /// Remove the dates, the windows and the end that the calendar has now. Its weekdays stay.
    #[arg(long)]
    pub replace: bool,
    /// Only events or lines that contain this text. Repeatable.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub only: Vec<String>,
    /// Leave out events or lines that contain this text. Repeatable.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub except: Vec<String>,
    /// Only this group of events, or the lines with this whole cell: VALUE, or BY=VALUE as the import shows it. Repeatable.
    #[arg(long = "group", value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    pub groups: Vec<String>,
    /// Leave out this group. Repeatable.
    #[arg(long = "except-group", value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    pub except_groups: Vec<String>,
    /// The column of a list with the dates: its title, or its number from 1.
    #[arg(long, value_name = "COLUMN")]
    pub date_column: Option<String>,
    /// The column of a list with the names.
    #[arg(long, value_name = "COLUMN")]
    pub name_column: Option<String>,
    /// The encoding of the file, such as shift_jis or windows-1251. Default: it is detected.
    #[arg(long, value_name = "NAME", value_parser = holidays::encoding_named)]
    pub encoding: Option<&'static holidays::Encoding>,
    /// Save nothing, and exit with code 1, if there is a warning about the file.
    #[arg(long)]
    pub strict: bool,
    /// Import all days in this way. Default: holidays are closed, make-up working days are open, and observances are left out.
    #[arg(long = "as", value_name = "STATE", value_parser = ["closed", "open"])]
    pub sort: Option<String>,
    /// Import events with a time of day as windows. Otherwise they are left out.
    #[arg(long)]
    pub windows: bool,
    /// Leave out earlier days. Default: events repeat from the start of last year.
    #[arg(long, value_name = "DATE", value_parser = date)]
    pub from: Option<Date>,
    /// Leave out later days, and let the calendar cover the time until this day. Default: events repeat for five more years.
    #[arg(long, value_name = "DATE", value_parser = date)]
    pub valid_until: Option<Date>,
    /// The meaning of a date such as 03/04/2027: day first, or month first. Without it, such a date is an error.
    #[arg(long, value_name = "ORDER", value_parser = ["dmy", "mdy"])]
    pub date_order: Option<String>,
    /// The time zone of events that name none, or an unknown one.
    #[arg(long, value_name = "ZONE", value_parser = zone)]
    pub time_zone: Option<TimeZone>,
    /// Show the changes, but don't make them.
    #[arg(long)]
    pub dry_run: bool,
    /// Don't ask for confirmation. Without a terminal, the command never asks.
    #[arg(short, long)]
    pub yes: bool,
}

fn weekdays(text: &str) -> Result<BTreeSet<Weekday>, &'static str> {
    dates::weekdays(text)
        .or_else(|| (text == "none").then(BTreeSet::new))
        .ok_or("allowed: days such as `mon-fri` or `mon,wed,sat`, or `none`")
}

fn zone(text: &str) -> Result<TimeZone, &'static str> {
    TimeZone::get(text).map_err(|_| "allowed: an IANA time zone, such as Europe/Berlin")
}

fn date(text: &str) -> Result<Date, String> {
    dates::read(text, None).map_err(|why| format!("`{text}` {why}"))
}

fn days(text: &str) -> Result<Days, String> {
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    let days = date(first)?.0..=date(last)?.0;
    match days.clone().count() {
        1..=limits::CALENDAR_DATES_MAX => Ok(days.map(Date).collect()),
        _ => Err(format!("allowed: FIRST..LAST with the earlier day first, and at most {} days", limits::CALENDAR_DATES_MAX)),
    }
}

fn holiday(text: &str) -> Result<(Days, Option<String>), String> {
    let (dates, name) = text.split_once('=').map_or((text, None), |(dates, name)| (dates, Some(name.trim().to_owned())));
    match name.iter().flat_map(|name| name.split([',', '='])).skip(1).find(|part| date(part).is_ok()) {
        Some(other) => Err(format!("`{other}` would be a part of the name. Repeat --closed for each holiday")),
        None => Ok((days(dates)?, name)),
    }
}
