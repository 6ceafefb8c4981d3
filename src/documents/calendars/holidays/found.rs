//! The days and windows of a file, and the notes about the rest of it.

use std::collections::{BTreeMap, BTreeSet};

use jiff::tz::TimeZone;

use chrono_flow_model::input::dates::DateOrder;
use chrono_flow_model::limits::{CALENDAR_DATES_MAX, CALENDAR_WINDOWS_MAX, NAME_CHARS_MAX};
use chrono_flow_model::text::alike::composed;
use chrono_flow_model::text::cut;
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Calendar, Code, Date, UnixMs, Warning, Window};

use super::groups::{Groups, Tag};
use super::years::{self, Years};

/// Events repeat until the end of this many years after the present one.
const HORIZON_YEARS: i16 = 5;
/// A date that is further from today has a typing error, or counts its years in another era.
const YEARS_AWAY_MAX: i16 = 150;
/// With this many events, at least one should have a single day.
const EVENTS_JUDGED_MIN: usize = 8;
/// Names of make-up working days, without blanks and hyphens.
const MAKE_UP_NAMES: &[&str] = &["makeupworkingday", "makeupworkday", "compensatoryworkingday", "compensatoryworkday"];
/// Their marks in Chinese, and words that deny a mark or refer it to another day.
const MAKE_UP_MARKS: &[&str] = &["补班", "補班", "補行上班", "调休上班", "（班）", "(班)"];
const DENIALS: &[&str] = &["不", "无", "無", "免", "停", "取消", "放假", "月", "周", "週", "星期"];
const WORK: &[&str] = &["working day", "workday", "work day", "班"];
const HALF: &[&str] = &["half-day", "half day", "halbtägig", "半天", "半日"];
/// The starts of Google's descriptions.
const REGIONAL: &[&str] = &["public holiday in ", "public holiday in:", "feiertag in ", "feiertag in:"];

/// The signs that people work on a closed day.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Doubt {
    Work,
    Half,
    Regional,
    /// `--only` has found its text inside a word, although it is a whole cell elsewhere.
    InsideWord,
}

/// An event or a line, for the filters.
pub(super) struct Entry<'a> {
    pub name: &'a str,
    pub text: &'a str,
    pub tags: Vec<Tag>,
}

/// The closed days and groups that the import has found, and its doubts.
pub struct Report {
    pub lines: Vec<String>,
    pub warnings: Vec<Warning>,
}

/// A line, and the error in it.
pub type Flaw = (usize, String);

/// The flags of `calendar import`.
pub struct Choices {
    pub now: UnixMs,
    pub only: Vec<String>,
    pub except: Vec<String>,
    pub groups: Vec<String>,
    pub except_groups: Vec<String>,
    /// Each is a title, or a number from 1.
    pub date_column: Option<String>,
    pub name_column: Option<String>,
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
    doubts: BTreeMap<Doubt, BTreeSet<String>>,
    pub(super) groups: Groups,
    /// The names of the entries outside of the chosen groups. Another entry with such a name may be inside.
    outside: BTreeSet<String>,
    /// The number of closed events, by their length in days.
    lengths: BTreeMap<i32, usize>,
    /// Those of the entry that was admitted last.
    tags: Vec<Tag>,
    /// The values of the flags that some entry has as a whole group or cell.
    named_groups: BTreeSet<&'a str>,
}

impl Doubt {
    fn warning(self, names: &BTreeSet<String>) -> Warning {
        let (text, remedy) = match self {
            Doubt::Work => ("closed, although they mention work", "`--only NAME --as open` opens them."),
            Doubt::Half => ("closed all day, although they are half days", "--except leaves them out."),
            Doubt::Regional => ("closed, although they are holidays only in some regions", "--except-group leaves them out."),
            Doubt::InsideWord => ("closed, because --only has found its text inside a longer one", "--group takes only whole cells."),
        };
        Code::DoubtfulDays.warn(format!("These days are {text}: {}.", some_of(names.iter().cloned())), remedy)
    }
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
        let (calendar, notes, doubts, groups, outside, lengths, tags, named_groups) = Default::default();
        Found { choices, calendar, notes, is_cut: false, doubts, groups, outside, lengths, tags, named_groups }
    }

    pub(super) fn note(&mut self, note: &str, name: &str) {
        self.notes.entry(note.into()).or_default().insert(quoted(name));
    }

    pub(super) fn note_cut(&mut self, name: &str) {
        self.is_cut = true;
        self.note(&format!("repeated only until {}, which --valid-until changes", self.choices.horizon().1), name);
    }

    /// Notes the signs that people work on a day that is closed by default. `more` is its description, or its other cells.
    pub(super) fn note_doubts(&mut self, name: &str, more: &[&str], sort: Sort) {
        let texts: Vec<String> = [name].iter().chain(more).map(|text| text.to_lowercase()).collect();
        let has = |words: &[&str], text: &String| words.iter().any(|word| text.contains(word));
        // A description often names the working days around a holiday, in a sentence.
        let is_label = |text: &&String| **text == texts[0] || !text.contains(char::is_numeric);
        let signs = [
            (Doubt::Work, texts.iter().filter(is_label).any(|text| has(WORK, text))),
            (Doubt::Half, texts.iter().any(|text| has(HALF, text))),
            (Doubt::Regional, texts.iter().any(|text| REGIONAL.iter().any(|start| text.starts_with(start)))),
        ];
        for (doubt, _) in signs.into_iter().filter(|(_, is_seen)| *is_seen && sort == Sort::Closed && self.choices.sort.is_none()) {
            self.doubts.entry(doubt).or_default().insert(quoted(name));
        }
    }

    /// Sorts an entry. None if it is left out.
    pub(super) fn admit(&mut self, Entry { name, text, tags }: Entry, own: Sort) -> Option<Sort> {
        let (Choices { only, except, groups, except_groups, sort, .. }, text) = (self.choices, composed(text).to_lowercase());
        let has = |parts: &[String]| parts.iter().any(|part| text.contains(&composed(part).to_lowercase()));
        let is_named = |typed: &&String| tags.iter().any(|tag| tag.is_named(typed));
        let is_in = |named: &[String]| named.iter().any(|typed| is_named(&typed));
        self.named_groups.extend(only.iter().chain(groups).chain(except_groups).filter(is_named).map(String::as_str));
        let is_outside = is_in(except_groups) || !groups.is_empty() && !is_in(groups);
        let is_word = |part: &String| text.split(|c: char| !c.is_alphanumeric()).any(|word| word == composed(part).to_lowercase());
        if has(only) && !has(except) && !is_outside && !is_in(only) && !only.iter().any(is_word) {
            self.doubts.entry(Doubt::InsideWord).or_default().insert(quoted(name));
        }
        self.tags = tags;
        if is_outside {
            self.outside.insert(one_line(name));
            return None;
        }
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
        *self.lengths.entry(last.0 - first.0 + 1).or_default() += 1;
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
                self.groups.add(&self.tags, &name, date);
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
        let is_taken = |name: &String| self.calendar.closed.values().any(|taken| taken.contains(name));
        let left_out = some_of(self.outside.iter().filter(|name| !is_taken(name)).map(|name| quoted(name)));
        let of_groups = (!left_out.is_empty()).then(|| format!("left out by --group or --except-group: {left_out}"));
        self.notes.iter().map(|(note, names)| format!("{note}: {}", some_of(names.iter().cloned()))).chain(of_groups)
    }

    /// The value of `--group` or `--except-group` that no entry has. It is probably mistyped.
    pub fn unknown_group(&self) -> Option<&str> {
        let mut typed = self.choices.groups.iter().chain(&self.choices.except_groups).map(String::as_str);
        typed.find(|typed| !self.named_groups.contains(typed))
    }

    /// `old` and `replaces` are as for `merge`.
    pub fn report(&self, old: &Calendar, replaces: bool) -> Report {
        let (choices, is_working) = (self.choices, |date: Date| old.weekdays.contains(&date.weekday()));
        let years = Years::of(self.calendar.closed.keys(), is_working);
        let is_cell = choices.only.iter().any(|typed| self.named_groups.contains(typed.as_str()));
        let doubts = self.doubts.iter().filter(|(doubt, _)| **doubt != Doubt::InsideWord || is_cell);
        let mut warnings: Vec<Warning> = doubts.map(|(doubt, names)| doubt.warning(names)).collect();
        // With `--as closed`, the user has said what the days are.
        if choices.sort.is_none() {
            // Old years have marks that no longer matter.
            let newest = self.calendar.closed.keys().next_back().copied().unwrap_or(Date(0)).min(day_of(choices.now));
            let has_chosen = !choices.groups.is_empty() || !choices.except_groups.is_empty();
            warnings.extend(self.groups.warning(end_of_year(newest, -2).plus(1), is_working).filter(|_| !has_chosen));
            warnings.extend(years.warning(has_chosen));
        }
        if self.lengths.values().sum::<usize>() >= EVENTS_JUDGED_MIN && !self.lengths.contains_key(&1) {
            let text =
                "No event of the file has a single day. Its ends are probably a day late, so the day after each holiday is closed too.";
            warnings.push(Code::DoubtfulDays.warn(text, "Check the dates, and take another file if they are wrong."));
        }
        let is_kept =
            |(date, name): &(&Date, &String)| !replaces && self.outside.contains(*name) && !self.calendar.closed.contains_key(date);
        if let kept @ 1.. = old.closed.iter().filter(is_kept).count() {
            let text = format!("The calendar already closes {kept} days that these groups leave out, and they stay closed.");
            warnings.push(Code::DoubtfulDays.warn(text, "To open them, import again with --replace."));
        }
        let last = self.calendar.closed.keys().next_back().filter(|_| choices.valid_until.is_none() && choices.from.is_none());
        if let Some(last) = last.filter(|last| end_of_year(**last, 0) < day_of(choices.now)) {
            let text = format!("The file ends on {last}, so it has no holidays for this year.");
            warnings.push(Code::IncompleteYear.warn(text, "Import a newer file."));
        }
        warnings.extend(self.early_end().map(|last| {
            let text =
                format!("The file ends on {last}, so it lacks the later holidays of that year, and covers only the time until then.");
            Code::IncompleteYear.warn(text, "Import a newer file in time. If that year has no more holidays, give --valid-until.")
        }));
        Report { lines: years.line().into_iter().chain(self.groups.lines()).collect(), warnings }
    }

    fn early_end(&self) -> Option<Date> {
        let is_open = self.choices.valid_until.is_none() && !self.is_cut;
        years::early_end(self.calendar.closed.keys()).filter(|last| is_open && last_entry(&self.calendar) == Some(*last))
    }

    /// The calendar after the import. Unless it `replaces`, all that counted in `old` still counts, except what `--as` reverses.
    pub fn merge(self, old: Calendar, replaces: bool) -> Result<Calendar, String> {
        let mut new = if replaces { Calendar { weekdays: old.weekdays, ..Calendar::default() } } else { old };
        let last = last_entry(&self.calendar).ok_or("it has no days to import")?;
        let covered = self.early_end().unwrap_or(end_of_year(last, 0));
        let Calendar { closed, open, mut windows, .. } = self.calendar;
        // Holidays run out, and somebody should hear of it. A calendar that has holidays and no end is meant to have none.
        let has_end = new.valid_until.is_some() || new.closed.is_empty() && !closed.is_empty();
        let end = match self.choices.valid_until {
            None if self.is_cut => Some(self.choices.horizon().1.max(last)),
            None if new.valid_until >= Some(last) => new.valid_until,
            None => has_end.then_some(covered),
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
