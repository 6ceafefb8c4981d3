//! Turns the events of iCalendar (RFC 5545) into days and windows. `ical` expands the rules. It ignores what it can't read, so each value
//! is checked here first.

use std::collections::{BTreeMap, HashMap, HashSet};

use ical::recur::expand::IcalRecurExpand;
use ical::recur::{IcalRecurDateTime, IcalRecurFreq, IcalRecurRule};
use ical::tree::line::IcalLine;

use chrono_flow_model::input::encoding::Text;
use chrono_flow_model::input::words;
use chrono_flow_model::time::{DAY_S, HOUR_S, MINUTE_S, SECOND_MS};
use chrono_flow_model::{Date, UnixMs};

use super::components::{self, Component, parameter};
use super::found::{Entry, Flaw, Found, Sort, one_line, quoted};
use super::groups::Tag;
use super::zones::{Stamp, Zones};

/// The most repetitions, exceptions and days in one file, including those that are left out.
const STEPS_MAX: i64 = 1_000_000;
const TIMES_OF_DAY_MAX: usize = 24;
const RULE_PARTS: &str = "FREQ UNTIL COUNT INTERVAL BYSECOND BYMINUTE BYHOUR BYDAY BYMONTHDAY BYYEARDAY BYWEEKNO BYMONTH BYSETPOS WKST";
/// Apple's feed for China marks days off and make-up working days with this property.
const SPECIAL_DAY: &str = "X-APPLE-SPECIAL-DAY";
const ALL_DAY: &str = "X-MICROSOFT-CDO-ALLDAYEVENT";
const RECURRENCE_ID: &str = "RECURRENCE-ID";

/// The duration of an event: a part on its clock, and a part in real time.
#[derive(Clone, Copy, Default)]
struct Length {
    local_s: i64,
    exact_s: i64,
}

struct Reader<'a, 'b> {
    found: &'a mut Found<'b>,
    zones: Zones,
    steps: &'a mut i64,
    /// The UIDs and RECURRENCE-IDs of repetitions that their series does not have.
    orphans: HashSet<(String, String)>,
}

pub fn read(text: &Text, found: &mut Found) -> Result<(), Flaw> {
    let (lines, mut steps) = (text.unfolded(), 0);
    for calendar in components::calendars(&lines)? {
        let mut reader =
            Reader { zones: Zones::of(&calendar, found.choices.time_zone.clone()), found, steps: &mut steps, orphans: HashSet::new() };
        let version = |event: &Component| (event.text("SEQUENCE").parse().unwrap_or(0_u64), event.is("STATUS", "CANCELLED"));
        let (mut newest, mut replaced) = (HashMap::new(), HashMap::<_, Vec<_>>::new());
        for event in calendar.children.iter().filter(|event| !event.text("UID").is_empty()) {
            let known = newest.entry((event.text("UID"), event.text(RECURRENCE_ID))).or_default();
            *known = version(event).max(*known);
            replaced.entry(event.text("UID")).or_default().extend(event.all(RECURRENCE_ID));
        }
        let (has_marks, is_called_off) =
            (calendar.children.iter().any(|event| event.is(SPECIAL_DAY, "WORK-HOLIDAY")), calendar.is("METHOD", "CANCEL"));
        let mut events: Vec<_> = calendar.children.iter().filter(|child| child.kind != "VTIMEZONE").collect();
        events.sort_by_key(|event| event.all(RECURRENCE_ID).count());
        // The newest series of each UID comes last, and stays.
        let mut series: Vec<_> = events.iter().copied().filter(|event| event.text(RECURRENCE_ID).is_empty()).collect();
        series.sort_by_key(|event| version(event));
        let series: HashMap<_, _> = series.into_iter().map(|event| (event.text("UID"), event)).collect();
        for event in events {
            // A moved repetition without a name has the texts of its series.
            let is_bare = event.text("SUMMARY").is_empty() && !event.text(RECURRENCE_ID).is_empty();
            let named = series.get(&event.text("UID")).copied().filter(|_| is_bare).unwrap_or(event);
            let is_orphan = reader.orphans.contains(&(event.text("UID"), event.text(RECURRENCE_ID)));
            let (name, description) = (one_line(&named.text("SUMMARY")), named.text("DESCRIPTION"));
            let newest = |id: String| newest.get(&(event.text("UID"), id)).copied().unwrap_or_default();
            let text = format!("{name}\n{description}\n{}\n{}", named.text("CATEGORIES"), named.text("LOCATION"));
            let tags = vec![Tag::new("category", &named.text("CATEGORIES")), Tag::of_description(&description), Tag::of_name(&name)];
            let own = sort_of(event, &name, &description, has_marks, reader.found.choices.takes_windows);
            if event.kind != "VEVENT" {
                reader.found.note("left out, because they are not events", &name);
            } else if is_called_off || version(event).1 || newest(String::new()).1 {
                reader.found.note("left out, because they are cancelled", &name);
            } else if version(event) < newest(event.text(RECURRENCE_ID)) || is_orphan && version(event) < newest(String::new()) {
                reader.found.note("left out, because the file has a newer version with the same UID", &name);
            } else if let Some(sort) = reader.found.admit(Entry { name: &name, text: &text, tags }, own) {
                let replaced = replaced.get(&event.text("UID")).map_or(&[][..], Vec::as_slice);
                reader.event(event, &name, sort, replaced).map_err(|why| (event.line, format!("the event {}: {why}", quoted(&name))))?;
            }
        }
    }
    Ok(())
}

fn sort_of(event: &Component, name: &str, description: &str, has_marks: bool, takes_windows: bool) -> Sort {
    // Google translates "Observance", and adds a line on how to hide them: "… Google Calendar Settings > Holidays in …".
    let has_hint =
        description.lines().skip(1).any(|line| line.contains("Google") && line.contains(['>', '＞', '›', '→']) && !line.contains('<'));
    // Some feeds give a make-up working day its working hours.
    let can_open = !takes_windows || event.all("DTSTART").any(|line| Stamp::of(line).is_ok_and(|start| is_all_day(event, &start)));
    match () {
        () if event.is(SPECIAL_DAY, "WORK-HOLIDAY") => Sort::Closed,
        () if can_open && (event.is(SPECIAL_DAY, "ALTERNATE-WORKDAY") || Sort::by_name(name) == Sort::Open) => Sort::Open,
        () if has_marks || has_hint || description.lines().next() == Some("Observance") => Sort::Observance,
        () => Sort::Closed,
    }
}

fn is_all_day(event: &Component, start: &Stamp) -> bool {
    start.is_date || event.is(ALL_DAY, "TRUE") && start.local_s % DAY_S == 0
}

impl Reader<'_, '_> {
    fn spend(&mut self, steps: i64) -> Result<(), String> {
        *self.steps += steps;
        if *self.steps > STEPS_MAX { Err(format!("the events have more than {STEPS_MAX} days, which is the limit")) } else { Ok(()) }
    }

    /// `replaced` names the repetitions that have their own events.
    fn event(&mut self, event: &Component, name: &str, sort: Sort, replaced: &[&IcalLine]) -> Result<(), String> {
        let start = Stamp::of(event.one("DTSTART")?.ok_or("it has no DTSTART")?)?;
        let length = match (event.one("DTEND")?, event.one("DURATION")?) {
            (Some(end), _) => self.length(&start, start.local_s, &Stamp::of(end)?)?,
            (None, Some(line)) => duration(&line.raw_value_str())?,
            (None, None) => Length::default(),
        };
        if event.all("EXRULE").next().is_some() || replaced.iter().any(|id| parameter(id, "RANGE").is_some()) {
            return Err("EXRULE and RANGE=THISANDFUTURE are not supported. Split the series, or leave it out with --except".into());
        }
        let is_days = is_all_day(event, &start) || sort == Sort::Open;
        let is_window = self.found.choices.takes_windows && !is_days && !event.is(ALL_DAY, "TRUE");
        let is_taken = is_days || self.found.choices.takes_windows;
        if !is_taken && self.whole_days(&start, start.local_s, length).is_none() && event.all("RDATE").next().is_none() {
            return self.window(name, &start, start.local_s, length);
        }
        let mut starts = BTreeMap::from([(start.local_s, length)]);
        if event.one(RECURRENCE_ID)?.is_none() {
            self.series(event, name, &start, replaced, &mut starts)?;
        }
        let mut has_days = false;
        for (from_s, length) in starts {
            // The end is not included, but some feeds set it equal to the start.
            let touched = (day(from_s), day(from_s + (length.local_s + length.exact_s - 1).max(0)));
            let days = self.whole_days(&start, from_s, length).filter(|_| !is_window).or(is_days.then_some(touched));
            has_days |= days.is_some();
            match days {
                Some((first, last)) => self.found.add_days(name, sort, first, last).and(self.spend((last.0 - first.0).into()))?,
                None => self.window(name, &start, from_s, length)?,
            }
        }
        if has_days {
            self.found.note_doubts(name, &[&event.text("DESCRIPTION")], sort);
        }
        Ok(())
    }

    fn length(&mut self, clock: &Stamp, from_s: i64, end: &Stamp) -> Result<Length, String> {
        let until_s = if clock.is_date { end.local_s } else { self.zones.local_s(clock, end)? };
        if until_s < from_s { Err("it ends before it starts".into()) } else { Ok(Length { local_s: until_s - from_s, exact_s: 0 }) }
    }

    /// Adds the repetitions to the first start, and removes the exceptions.
    fn series(
        &mut self,
        event: &Component,
        name: &str,
        start: &Stamp,
        replaced: &[&IcalLine],
        starts: &mut BTreeMap<i64, Length>,
    ) -> Result<(), String> {
        let length = starts[&start.local_s];
        for line in event.all("RRULE").filter(|line| !line.raw_value().is_empty()) {
            starts.extend(self.repeat(line, name, start)?.into_iter().map(|from_s| (from_s, length)));
        }
        let ((first, last), count) = (self.found.choices.horizon(), starts.len());
        starts.retain(|from_s, _| count == 1 || day(from_s + (length.local_s + length.exact_s - 1).max(0)) >= first);
        if starts.len() < count {
            self.found.note(&format!("repeated only from {first}, which --from changes"), name);
        }
        for line in event.all("RDATE") {
            for value in words::list(&line.raw_value_str()) {
                let (from, end) = value.split_once('/').unwrap_or((value, ""));
                let from_s = self.start_s(start, &Stamp::within(line, from)?)?;
                let length = match end {
                    "" => length,
                    _ if end.contains('P') => duration(end)?,
                    _ => self.length(start, from_s, &Stamp::within(line, end)?)?,
                };
                starts.insert(from_s, length);
            }
        }
        for line in event.all("EXDATE").chain(replaced.iter().copied()) {
            for value in words::list(&line.raw_value_str()) {
                let from_s = self.start_s(start, &Stamp::within(line, value)?)?;
                let is_absent = starts.remove(&from_s).is_none() && (first..=last).contains(&day(from_s));
                self.orphans.extend(is_absent.then(|| (event.text("UID"), value.to_owned())));
                if is_absent && starts.range(from_s - DAY_S / 2..from_s + DAY_S / 2).next().is_some() {
                    self.found.note("an exception has no effect, because its time differs from that of its event", name);
                }
            }
        }
        self.spend(replaced.len() as i64)
    }

    /// The start of the repetition that a stamp names.
    fn start_s(&mut self, start: &Stamp, stamp: &Stamp) -> Result<i64, String> {
        Ok(self.zones.local_s(start, stamp)? + if stamp.is_date { start.local_s.rem_euclid(DAY_S) } else { 0 })
    }

    /// The starts by one rule, up to the horizon.
    fn repeat(&mut self, line: &IcalLine, name: &str, start: &Stamp) -> Result<Vec<i64>, String> {
        let (text, mut until_s) = (line.raw_value_str().to_uppercase(), i64::MAX);
        let wrong = |why: &str| format!("the rule {} {why}", quoted(&text));
        let mut unused: Vec<&str> = RULE_PARTS.split(' ').collect();
        for part in text.split(';').map(str::trim).filter(|part| !part.is_empty()) {
            let known = part.split_once('=').filter(|(key, value)| unused.contains(key) && !value.is_empty());
            let (key, value) = known.ok_or_else(|| wrong(&format!("has {}, which is repeated or not supported", quoted(part))))?;
            unused.retain(|other| *other != key);
            if key == "UNTIL" {
                let until = Stamp::within(line, value)?;
                until_s = self.zones.local_s(start, &until)? + if until.is_date { DAY_S - 1 } else { 0 };
            }
        }
        let mut rule =
            IcalRecurRule::parse(&text).map_err(|error| wrong(&format!("is not valid: {}", error.to_string().to_lowercase())))?;
        let times: usize = [&rule.by_hour, &rule.by_minute, &rule.by_second].iter().map(|list| list.len().max(1)).product();
        if times > TIMES_OF_DAY_MAX || matches!(rule.freq, IcalRecurFreq::Secondly | IcalRecurFreq::Minutely | IcalRecurFreq::Hourly) {
            return Err(wrong("repeats too often for a calendar of days"));
        }
        if start.is_date {
            (rule.by_hour, rule.by_minute, rule.by_second) = Default::default();
        }
        let count = rule.count.map_or(usize::MAX, |count| count as usize);
        let mut all =
            IcalRecurExpand::new(IcalRecurRule { until: None, ..rule }, IcalRecurDateTime::from_seconds(start.local_s)).peekable();
        all.peek().ok_or_else(|| wrong("matches no day"))?;
        let (mut starts, last) = (Vec::new(), self.found.choices.horizon().1);
        // The first start counts, even if the rule does not have it.
        let later = all.map(|from| from.seconds()).filter(|from_s| *from_s != start.local_s).take(count.saturating_sub(1));
        for from_s in later.take_while(|from_s| *from_s <= until_s) {
            if day(from_s) > last {
                self.found.note_cut(name);
                break;
            }
            self.spend(1)?;
            starts.push(from_s);
        }
        Ok(starts)
    }

    /// The days of an event from midnight to midnight or 23:59. Times in UTC count on the clock of the calendar, if that is known.
    fn whole_days(&self, clock: &Stamp, from_s: i64, length: Length) -> Option<(Date, Date)> {
        let local = |at_s: i64| self.zones.at_home_s(at_s).filter(|_| clock.is_utc()).unwrap_or(at_s);
        let (from_s, until_s) = (local(from_s), local(from_s + length.local_s + length.exact_s));
        (from_s % DAY_S == 0 && (until_s + 60).rem_euclid(DAY_S) <= 60 && until_s > from_s).then(|| (day(from_s), day(until_s - 1)))
    }

    fn window(&mut self, name: &str, clock: &Stamp, from_s: i64, length: Length) -> Result<(), String> {
        if !self.found.choices.takes_windows {
            self.found.note("left out, because they have a time of day. --windows imports them", name);
            return Ok(());
        }
        let until_s = self.zones.instant_s(clock, from_s + length.local_s)? + length.exact_s;
        self.found.add_window(name, UnixMs(self.zones.instant_s(clock, from_s)? * SECOND_MS), UnixMs(until_s * SECOND_MS))
    }
}

fn duration(text: &str) -> Result<Length, String> {
    let span = jiff::fmt::temporal::SpanParser::new().parse_span(text.trim().trim_end_matches('T')).ok();
    let span = span.filter(|span| !span.is_negative() && span.get_years() == 0 && span.get_months() == 0);
    let span = span.ok_or_else(|| format!("{} is not a duration such as P2D or PT90M", quoted(text)))?;
    let exact_s = i64::from(span.get_hours()) * HOUR_S + span.get_minutes() * MINUTE_S + span.get_seconds();
    Ok(Length { local_s: i64::from(span.get_weeks() * 7 + span.get_days()) * DAY_S, exact_s })
}

fn day(local_s: i64) -> Date {
    Date(local_s.div_euclid(DAY_S) as i32)
}
