//! `calendar set` and `calendar import`. Both read a calendar, change it, and write it back unless somebody else has changed it meanwhile.

use serde_json::{Map, Value, json};

use crate::api::{Api, ApiResponse, Ask};
use crate::cli::{CalendarImport, CalendarSet, Format};
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, listed, note, warn};
use crate::times;
use chrono_flow_api::parameters::DRY_RUN;
use chrono_flow_api::views::calendars::{CalendarChanged, CalendarView};
use chrono_flow_documents::calendars::effects;
use chrono_flow_documents::calendars::holidays::{self, Choices, Report, Sort};
use chrono_flow_documents::kinds::{CALENDAR, Kind};
use chrono_flow_model::input::dates::DateOrder;
use chrono_flow_model::limits::SMALL_FILE_BYTES_MAX;
use chrono_flow_model::{Calendar, Date, ErrorCode, Revision, UnixMs, Window};
use chrono_flow_platform::os::files;

/// A calendar as it was read.
struct Stored {
    path: String,
    /// None if it does not exist.
    revision: Option<Revision>,
    calendar: Calendar,
    /// Including those of a newer server.
    fields: Map<String, Value>,
}

pub fn path(name: &str) -> Result<String, Failure> {
    if name.is_empty() { Err(Failure::Usage("the name of the calendar is empty".into())) } else { Ok(Kind::of_key(CALENDAR).path(name)) }
}

pub fn set(api: &Api, screen: &Screen, command: &CalendarSet) -> Outcome {
    let stored = Stored::read(api, &command.name)?;
    let kept = stored.fields.clone().into_iter().filter(|(name, _)| !command.unset.contains(name));
    let mut new: Calendar = serde_json::from_value(kept.collect()).map_err(Failure::of_response)?;
    remove(&mut new, command, screen.now)?;
    new.weekdays = command.weekdays.clone().unwrap_or(new.weekdays);
    new.valid_until = command.valid_until.or(new.valid_until);
    for (date, name) in command.closed.iter().flat_map(|(days, name)| days.iter().map(move |date| (date, name))) {
        new.open.remove(date);
        new.closed.insert(*date, name.as_ref().or(new.closed.get(date)).cloned().unwrap_or_default());
    }
    for date in command.open.iter().flatten() {
        new.closed.remove(date);
        new.open.insert(*date);
    }
    for typed in &command.windows {
        let (span, reason) = typed.split_once('=').unwrap_or((typed, ""));
        let wrong = || Failure::Usage(format!("--window: found `{typed}`; allowed: FROM..UNTIL or FROM..UNTIL=REASON"));
        let (from, until) = span.split_once("..").ok_or_else(wrong)?;
        let from = times::ahead(from, screen.now)?;
        // `04:00` and `2h` count from the start, but `tomorrow` and `in 2h` from now.
        let is_from_now = ["today", "tomorrow", "in ", "now"].iter().any(|word| until.to_lowercase().contains(word));
        let until = times::ahead(until, if is_from_now { screen.now } else { from })?;
        match new.windows.iter_mut().find(|known| (known.from, known.until) == (from, until)) {
            Some(known) => known.reason = reason.into(),
            None => new.windows.push(Window { from, until, reason: reason.into() }),
        }
    }
    let answer = stored.put(api, &new, command.dry_run)?;
    stored.show_changes(screen, &new)?;
    if stored.revision.is_none() && command.weekdays.is_none() && !command.windows.is_empty() {
        note("note: Saturdays and Sundays are closed too. To open them, use --weekdays mon-sun");
    }
    stored.finish(screen, &answer, command.dry_run, &[])
}

fn remove(calendar: &mut Calendar, command: &CalendarSet, now: UnixMs) -> Result<(), Failure> {
    for days in &command.remove {
        if days.iter().filter(|date| calendar.closed.remove(date).is_some() | calendar.open.remove(date)).count() == 0 {
            note(format_args!("note: {} is neither in `closed` nor in `open`", days[0]));
        }
    }
    for typed in &command.remove_window {
        let (count, is_reason) = (calendar.windows.len(), calendar.windows.iter().any(|window| window.reason == *typed));
        let at = times::ahead(typed, now).ok().filter(|_| !is_reason);
        calendar.windows.retain(|window| window.reason != *typed && at.is_none_or(|at| !(window.from..window.until).contains(&at)));
        if calendar.windows.len() == count {
            return Err(Failure::Failed(format!("--remove-window: `{typed}` is neither the reason of a window nor a time in one")));
        }
    }
    Ok(())
}

pub fn import(api: &Api, screen: &Screen, command: CalendarImport) -> Outcome {
    let CalendarImport { only, except, groups, except_groups, date_column, name_column, from, valid_until, time_zone, .. } = command;
    let sort = command.sort.map(|sort| if sort == "open" { Sort::Open } else { Sort::Closed });
    let date_order = command.date_order.map(|order| if order == "dmy" { DateOrder::DayFirst } else { DateOrder::MonthFirst });
    let (now, takes_windows) = (screen.now, command.windows);
    let choices = Choices {
        now,
        only,
        except,
        groups,
        except_groups,
        date_column,
        name_column,
        sort,
        takes_windows,
        from,
        valid_until,
        date_order,
        time_zone,
    };
    let file = files::name_of(&command.file);
    let bytes = files::bytes(&command.file, SMALL_FILE_BYTES_MAX).map_err(|error| error.to_string());
    let (text, guess) = bytes.and_then(|bytes| holidays::decode(&bytes, command.encoding)).map_err(|error| {
        let is_workbook = [".xlsx", ".xls", ".ods", ".numbers"].iter().any(|ending| file.to_lowercase().ends_with(ending));
        Failure::Failed(match () {
            () if file.contains("://") => format!("{file} is a URL. Download it: curl -fsSL URL | chrono-flow calendar import NAME -"),
            () if is_workbook => format!("can't read the workbook {file}. Save it as CSV"),
            () => format!("can't read {file}: {error}"),
        })
    })?;
    let found = holidays::read(&text, &choices).map_err(|(line, why)| Failure::Failed(format!("{file}:{line}: {why}")))?;
    if let Some(group) = found.unknown_group() {
        return Err(Failure::Failed(format!("{file}: it has no group and no cell `{group}`. To see its groups, use --dry-run without it")));
    }
    let (stored, mut notes) = (Stored::read(api, &command.name)?, found.notes().collect::<Vec<_>>());
    notes.extend(guess.map(|name| format!("read as {name}, because the file is not UTF-8. --encoding chooses another")));
    let Report { lines, warnings: doubts } = found.report(&stored.calendar, command.replace);
    let merged = found.merge(stored.calendar.clone(), command.replace);
    merged.iter().try_for_each(|new| stored.show_changes(screen, new))?;
    notes.iter().for_each(|text| note(format_args!("note: {text}")));
    let new = merged.map_err(|why| Failure::Failed(format!("{file}: {why}")))?;
    lines.iter().for_each(note);
    let doubts: Vec<String> = doubts.iter().map(ToString::to_string).collect();
    if command.strict && !doubts.is_empty() {
        warn(&doubts);
        return Err(Failure::Failed("nothing was changed, because there are warnings (--strict)".to_owned()));
    }
    let mut told = Vec::new();
    if !command.dry_run && !command.yes && new != stored.calendar && screen.asks_terminal() {
        told = [warnings(stored.put(api, &new, true)?.read()?), doubts.clone()].concat();
        warn(&told);
        let despite = if doubts.is_empty() { "" } else { " despite these warnings" };
        if !screen.ask_terminal(&format!("Save the calendar `{}`{despite}?", command.name)) {
            note("nothing was changed");
            return Ok(0);
        }
    }
    let code = stored.finish(screen, &stored.put(api, &new, command.dry_run)?, command.dry_run, &told)?;
    // They come last, so that they are on the screen after any number of changes.
    let _ = screen.flush();
    warn(&doubts.into_iter().filter(|doubt| !told.contains(doubt)).collect::<Vec<_>>());
    Ok(code)
}

impl Stored {
    fn read(api: &Api, name: &str) -> Result<Stored, Failure> {
        let path = path(name)?;
        let answer = match api.get(&path) {
            Err(absent) if absent.is(ErrorCode::NoSuchCalendar) => {
                return Ok(Stored { path, revision: None, calendar: Calendar::default(), fields: Map::new() });
            }
            answer => answer?,
        };
        let CalendarView { revision, calendar, .. } = answer.read()?;
        Ok(Stored { path, revision: Some(revision), calendar, fields: Kind::of_key(CALENDAR).fields(&answer.read()?) })
    }

    fn put(&self, api: &Api, new: &Calendar, is_dry_run: bool) -> Result<ApiResponse, Failure> {
        let body = self.fields.clone().into_iter().chain(json!(new).as_object().cloned().unwrap_or_default()).collect();
        let ask = Ask::send("PUT", format!("{}?{DRY_RUN}={is_dry_run}", self.path), Some(body)).idempotent();
        api.call(&match self.revision {
            Some(revision) => ask.header("if-match", format!("\"{revision}\"")),
            None => ask.header("if-none-match", "*"),
        })
    }

    fn show_changes(&self, screen: &Screen, new: &Calendar) -> Result<(), Failure> {
        if screen.is_json() || screen.format == Format::Name {
            return Ok(());
        }
        let mut lines = Vec::new();
        for ((field, mut old), (_, new)) in entries(screen, &self.calendar).into_iter().zip(entries(screen, new)) {
            old.retain(|_| self.revision.is_some());
            for (sign, own, other) in [('-', &old, &new), ('+', &new, &old)] {
                lines.extend(own.iter().filter(|line| !other.contains(line)).map(|line| format!("{sign} {field:11}  {line}")));
            }
        }
        // If the reader has closed the pipe, the change is still made.
        match lines.iter().try_for_each(|line| screen.marked(line)).and_then(|()| screen.flush()) {
            Err(Failure::Closed) => Ok(()),
            printed => printed,
        }
    }

    /// Prints the result, and the warnings that the user has not been `told`.
    fn finish(&self, screen: &Screen, answer: &ApiResponse, is_dry_run: bool, told: &[String]) -> Outcome {
        warn(&warnings(answer.read()?).into_iter().filter(|warning| !told.contains(warning)).collect::<Vec<_>>());
        answer.show(screen, |CalendarView { name, calendar, jobs, .. }| {
            let result = match self.revision {
                _ if screen.format == Format::Name => return screen.line(name),
                Some(_) if calendar == self.calendar => "is up to date",
                _ if is_dry_run => "not saved (--dry-run)",
                Some(_) => "changed",
                None => "created",
            };
            screen.line(format_args!("calendar `{name}` {result}; jobs that use it: {}", jobs.unwrap_or_default().len()))
        })
    }
}

fn warnings(changed: CalendarChanged) -> Vec<String> {
    [changed.view.warnings, effects(&changed.skipped, &changed.kept, &changed.renumbered, changed.has_more)].concat()
}

pub fn weekdays(calendar: &Calendar) -> String {
    if calendar.weekdays.is_empty() { "none".into() } else { listed(calendar.weekdays.iter().map(|day| &day.in_words()[..3])) }
}

/// The fields of a calendar, with one line for each entry.
pub fn entries(screen: &Screen, calendar: &Calendar) -> [(&'static str, Vec<String>); 5] {
    let day = |date: &Date| date.civil().strftime("%a %Y-%m-%d").to_string();
    let named = |when: String, name: &str| format!("{when}  {name}").trim_end().to_owned();
    let span = |window: &Window| [window.from, window.until].map(|at| times::local(at, &screen.zone)).join("..");
    [
        ("weekdays", vec![weekdays(calendar)]),
        ("closed", calendar.closed.iter().map(|(date, name)| named(day(date), name)).collect()),
        ("open", calendar.open.iter().map(day).collect()),
        ("windows", calendar.windows.iter().map(|window| named(span(window), &window.reason)).collect()),
        ("valid_until", calendar.valid_until.iter().map(day).collect()),
    ]
}
