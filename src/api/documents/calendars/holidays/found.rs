//! The days and windows of a file, and the notes about the rest of it.

use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::TimeZone;

use crate::documents::fields::{cut, some_of};
use chrono_flow_model::input::dates::DateOrder;
use chrono_flow_model::limits::{CALENDAR_DATES_MAX, CALENDAR_WINDOWS_MAX, DAY_MS, NAME_CHARS_MAX};
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::{Calendar, Date, UnixMs, Window};

/// Events repeat until the end of this many years after the present one.
const HORIZON_YEARS: i16 = 5;
/// A date that is further from today has a typing error, or counts its years in another era.
const YEARS_AWAY_MAX: i16 = 150;
/// Names of make-up working days, without blanks and hyphens.
const MAKE_UP_NAMES: &[&str] = &["makeupworkingday", "makeupworkday", "compensatoryworkingday", "compensatoryworkday"];
/// Their marks in Chinese, and words that deny a mark or refer it to another day.
const MAKE_UP_MARKS: &[&str] = &["补班", "補班", "補行上班", "调休上班", "（班）", "(班)"];
const DENIALS: &[&str] = &["不", "无", "無", "免", "停", "取消", "放假", "月", "周", "週", "星期"];
const REGIONAL: &[&str] = &["public holiday in ", "public holiday in:", "feiertag in ", "feiertag in:"];
/// Notes on closed days, and the words that cause them.
const DOUBTS: [(&str, &[&str]); 3] = [
    ("closed, although they mention work. `--only NAME --as open` opens them", &["working day", "workday", "work day", "班"]),
    ("closed all day, although they are half days. --except leaves them out", &["half-day", "half day", "halbtägig", "半天", "半日"]),
    ("imported, although they are holidays only in some regions. --except leaves them out", REGIONAL),
];

/// A line, and the error in it.
pub type Flaw = (usize, String);

/// The flags of `calendar import`.
pub struct Choices {
    pub now: UnixMs,
    pub only: Vec<String>,
    pub except: Vec<String>,
    pub sort: Option<Sort>,
    pub takes_windows: bool,
    pub from: Option<Date>,
    pub valid_until: Option<Date>,
    pub date_order: Option<DateOrder>,
    pub time_zone: Option<TimeZone>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Sort {
    Closed,
    Open,
    /// A day with a name on which people work as usual.
    Observance,
}

pub struct Found<'a> {
    pub(super) choices: &'a Choices,
    calendar: Calendar,
    /// The events or lines that each note is about.
    notes: BTreeMap<String, BTreeSet<String>>,
    /// An event repeats beyond the horizon.
    is_cut: bool,
}

impl Sort {
    /// A holiday that is opened by mistake runs jobs, so a mention of work is not enough.
    pub(super) fn by_name(name: &str) -> Sort {
        let name = name.to_lowercase();
        let label = name.strip_suffix(')').and_then(|name| name.rsplit_once('(')).map_or(name.as_str(), |(_, label)| label);
        let mut around = MAKE_UP_MARKS.iter().filter_map(|mark| name.split_once(mark));
        let is_marked = around.any(|(before, after)| !before.contains(char::is_numeric) && (after.is_empty() || after.starts_with(" 第")));
        let is_named = MAKE_UP_NAMES.contains(&label.replace([' ', '-'], "").as_str());
        if is_named || is_marked && !DENIALS.iter().any(|word| name.contains(word)) { Sort::Open } else { Sort::Closed }
    }
}

impl Choices {
    /// The first and the last day on which events repeat. Last year counts, for backfills.
    pub(super) fn horizon(&self) -> (Date, Date) {
        let today = day_of(self.now);
        (self.from.unwrap_or(end_of_year(today, -2).plus(1)), self.valid_until.unwrap_or(end_of_year(today, HORIZON_YEARS)))
    }
}

impl<'a> Found<'a> {
    pub(super) fn new(choices: &'a Choices) -> Found<'a> {
        Found { choices, calendar: Calendar::default(), notes: BTreeMap::new(), is_cut: false }
    }

    pub(super) fn note(&mut self, note: &str, name: &str) {
        self.notes.entry(note.into()).or_default().insert(quoted(name));
    }

    pub(super) fn note_cut(&mut self, name: &str) {
        self.is_cut = true;
        self.note(&format!("repeated only until {}, which --valid-until changes", self.choices.horizon().1), name);
    }

    /// Notes the signs in `text` that people work on a day that is closed by default.
    pub(super) fn note_doubts(&mut self, name: &str, text: &str, sort: Sort) {
        if sort == Sort::Closed && self.choices.sort.is_none() {
            let text = text.to_lowercase();
            DOUBTS.iter().filter(|(_, words)| words.iter().any(|word| text.contains(word))).for_each(|(note, _)| self.note(note, name));
        }
    }

    /// Sorts an event. None if it is left out. The filters search `text`.
    pub(super) fn admit(&mut self, name: &str, text: &str, own: Sort) -> Option<Sort> {
        let (Choices { only, except, sort, .. }, text) = (self.choices, composed(text).to_lowercase());
        let has = |parts: &[String]| parts.iter().any(|part| text.contains(&composed(part).to_lowercase()));
        let (note, sort) = match (own, *sort) {
            _ if has(except) || !only.is_empty() && !has(only) => ("left out by --only or --except", None),
            (Sort::Closed, sort) => return sort.or(Some(own)),
            (Sort::Open, Some(Sort::Closed)) => ("closed by --as, although the file calls them working days", *sort),
            (_, Some(sort)) => return Some(sort),
            (Sort::Open, None) => ("imported as `open`, because the file calls them working days", Some(own)),
            (Sort::Observance, None) => ("left out as observances, which `--only NAME --as closed` imports", None),
        };
        self.note(note, name);
        sort
    }

    pub(super) fn add_days(&mut self, name: &str, sort: Sort, first: Date, last: Date) -> Result<(), String> {
        let name = one_line(name);
        let days = first.max(self.choices.from.unwrap_or(first)).0..=last.min(self.choices.valid_until.unwrap_or(last)).0;
        if days != (first.0..=last.0) {
            self.note("days before --from or after --valid-until are left out", &name);
        }
        for date in days.map(Date) {
            if (date.civil().year() - day_of(self.choices.now).civil().year()).abs() > YEARS_AWAY_MAX {
                return Err(format!("{date} is more than {YEARS_AWAY_MAX} years away. Write the year of the Gregorian calendar"));
            } else if sort == Sort::Open {
                self.calendar.open.insert(date);
            } else {
                let known = self.calendar.closed.entry(date).or_default();
                if !known.contains(&name) {
                    *known = if known.is_empty() { name.clone() } else { one_line(&format!("{known}, {name}")) };
                }
            }
            check_size(&self.calendar)?;
        }
        Ok(())
    }

    pub(super) fn add_window(&mut self, name: &str, from: UnixMs, until: UnixMs) -> Result<(), String> {
        let window = Window { from, until, reason: one_line(name) };
        let is_over = self.choices.from.map_or(until <= self.choices.now, |first| day_of(until) < first);
        if until <= from {
            self.note("left out, because they have no duration", name);
        } else if is_over || self.choices.valid_until.is_some_and(|last| day_of(from) > last) {
            self.note("windows before now or --from, or after --valid-until, are left out", name);
        } else if !self.calendar.windows.contains(&window) {
            self.calendar.windows.push(window);
        }
        check_size(&self.calendar)
    }

    pub fn notes(&self) -> impl Iterator<Item = String> {
        self.notes.iter().map(|(note, names)| format!("{note}: {}", some_of(names.iter().cloned())))
    }

    /// The calendar after the import. Unless it `replaces`, all that counted in `old` still counts, except what `--as` reverses.
    pub fn merge(self, old: Calendar, replaces: bool) -> Result<Calendar, String> {
        let mut new = if replaces { Calendar { weekdays: old.weekdays, ..Calendar::default() } } else { old };
        let last = last_entry(&self.calendar).ok_or("it has no days to import")?;
        let Calendar { closed, open, mut windows, .. } = self.calendar;
        // Holidays run out, and somebody should hear of it. A calendar that has holidays and no end is meant to have none.
        let has_end = new.valid_until.is_some() || new.closed.is_empty() && !closed.is_empty();
        let end = match self.choices.valid_until {
            None if self.is_cut => Some(self.choices.horizon().1.max(last)),
            None if new.valid_until >= Some(last) => new.valid_until,
            None => has_end.then(|| end_of_year(last, 0)),
            given => given,
        };
        new.valid_until = end.and(end.max(new.valid_until.or(last_entry(&new))));
        for (date, name) in closed {
            if self.choices.sort == Some(Sort::Closed) {
                new.open.remove(&date);
            }
            let known = new.closed.entry(date).or_default();
            if known.is_empty() {
                *known = name;
            }
        }
        new.open.extend(open);
        windows.retain(|window| !new.windows.iter().any(|known| (known.from, known.until) == (window.from, window.until)));
        windows.sort_by_key(|window| window.from);
        new.windows.extend(windows);
        check_size(&new).map(|()| new)
    }
}

fn last_entry(calendar: &Calendar) -> Option<Date> {
    calendar.closed.keys().chain(&calendar.open).copied().chain(calendar.windows.iter().map(|window| day_of(window.until))).max()
}

fn check_size(Calendar { closed, open, windows, .. }: &Calendar) -> Result<(), String> {
    let sizes = [(closed.len().max(open.len()), CALENDAR_DATES_MAX, "dates"), (windows.len(), CALENDAR_WINDOWS_MAX, "windows")];
    sizes.into_iter().find(|(size, max, _)| size > max).map_or(Ok(()), |(_, max, what)| {
        Err(format!("the calendar would have more than {max} {what}, which is the limit. Narrow it with --from, --valid-until or --except"))
    })
}

fn day_of(at: UnixMs) -> Date {
    Date(at.0.div_euclid(DAY_MS) as i32)
}

fn end_of_year(date: Date, years_later: i16) -> Date {
    Date::of(date.civil().saturating_add(jiff::Span::new().years(years_later)).last_of_year())
}

pub(super) fn one_line(name: &str) -> String {
    let words: Vec<&str> = name.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty()).collect();
    cut(&composed(&words.join(" ")), NAME_CHARS_MAX - 1)
}

pub(super) fn quoted(text: &str) -> String {
    if text.is_empty() { "(no name)".into() } else { format!("`{}`", cut(text, 64)) }
}
