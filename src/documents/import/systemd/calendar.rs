//! Converts calendar expressions of systemd.time(7) to schedules. Refuses what systemd refuses, because such a timer never ran.

use std::collections::BTreeSet;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::import::fields::{Times, WEEKDAY_NAMES, all};

const SHORTHANDS: &[(&[&str], &str)] = &[
    (&["minutely"], "*:*"),
    (&["hourly"], "*:00"),
    (&["daily"], "00:00"),
    (&["weekly"], "Mon"),
    (&["monthly"], "*-01"),
    (&["quarterly"], "01/3-01"),
    (&["semiannually", "semi-annually", "biannually", "bi-annually"], "01,07-01"),
    (&["yearly", "annually", "anually"], "01-01"),
];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// The name, the first and the last value of a part of an expression.
#[derive(Clone, Copy, PartialEq)]
struct Component(&'static str, u32, u32);

const YEAR: Component = Component("year", 1970, 2199);
const MONTH: Component = Component("month", 1, 12);
const DAY: Component = Component("day", 1, 31);
/// 1 is the last day of the month.
const DAY_FROM_END: Component = Component("day from the end of the month", 1, 28);
const HOUR: Component = Component("hour", 0, 23);
const MINUTE: Component = Component("minute", 0, 59);
const SECOND: Component = Component("second", 0, 59);

/// What all schedules of an expression have in common.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Calendar {
    pub zone: Option<String>,
    pub first_year: Option<i16>,
    pub last_year: Option<i16>,
}

/// One of the schedules of an expression. No two of them have a common time.
#[derive(Debug, PartialEq)]
pub struct Part {
    pub schedule: String,
    /// If the schedule can't say the weekdays: their digits. Sunday is 0.
    pub weekdays: Option<String>,
}

pub fn parse(text: &str) -> Result<(Calendar, Vec<Part>), String> {
    let (mut calendar, mut text) = (Calendar::default(), text.trim().to_owned());
    if let Some((rest, zone)) = text.rsplit_once(' ').filter(|(_, zone)| zone.starts_with(char::is_alphabetic)) {
        let zone = TimeZone::get(zone).map_err(|_| format!("`{zone}` is not a time zone such as UTC or Europe/Berlin"))?;
        (calendar.zone, text) = (zone.iana_name().map(str::to_owned), rest.trim_end().to_owned());
    }
    if let Some(seconds) = text.strip_prefix('@') {
        let time = seconds.parse().ok().and_then(|seconds| Timestamp::from_second(seconds).ok());
        let time = time.ok_or_else(|| format!("`{seconds}` is not a number of seconds since 1970"))?;
        (calendar.zone, text) = (Some("UTC".to_owned()), time.strftime("%Y-%m-%d %H:%M:%S").to_string());
    }
    let shorthand = SHORTHANDS.iter().find(|(names, _)| names.iter().any(|name| name.eq_ignore_ascii_case(&text)));
    let mut words = shorthand.map_or(text.as_str(), |(_, meaning)| meaning).split(' ').filter(|word| !word.is_empty()).peekable();
    let (mut times, mut is_from_end) = (Times { hours: 1, minutes: 1, ..Times::ALL }, false);
    if words.peek().is_none() {
        return Err("it is empty".to_owned());
    }
    if let Some(word) = words.next_if(|word| word.starts_with(char::is_alphabetic)) {
        times.weekdays = weekdays(word)?;
    }
    if let Some(word) = words.next_if(|word| !word.contains(':')) {
        is_from_end = date(word, &mut times, &mut calendar)?;
    }
    if let Some(word) = words.next() {
        let (hours, rest) = word.split_once(':').ok_or_else(|| format!("`{word}` is not a time such as 06:30"))?;
        let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "0"));
        (times.hours, times.minutes, times.seconds) = (HOUR.mask(hours)?, MINUTE.mask(minutes)?, SECOND.mask(seconds)?);
    }
    match words.next() {
        Some(word) => Err(format!("`{word}` is after the time. The order is: weekdays, date, time, time zone")),
        None => Ok((calendar, parts(&times, is_from_end))),
    }
}

/// In systemd, both the date and the weekday must match. `L` and `#` can't be in a list, so each needs its own schedule.
fn parts(times: &Times, is_from_end: bool) -> Vec<Part> {
    let exact = |schedule| Part { schedule, weekdays: None };
    if let Some(schedule) = times.expression().ok().filter(|_| !is_from_end) {
        return vec![exact(schedule)];
    }
    let weekdays = || (0..7).filter(|day| times.weekdays & 1 << day != 0);
    let has_all_weekdays = times.weekdays == Times::ALL.weekdays;
    let week = |number: u32| all(7 * number - 6, (7 * number).min(DAY.2));
    let weeks: Vec<u32> = (1..=if is_from_end { 1 } else { 5 }).filter(|number| times.days & week(*number) == week(*number)).collect();
    if !has_all_weekdays && weeks.iter().map(|number| week(*number)).sum::<u64>() == times.days {
        let rule = |number: &u32| if is_from_end { "L".to_owned() } else { format!("#{number}") };
        let days = weeks.iter().map(rule).flat_map(|rule| weekdays().map(move |day: usize| format!("{}{rule}", WEEKDAY_NAMES[day])));
        return days.map(|day| exact(times.on("*", &day))).collect();
    }
    let schedules: Vec<String> = if is_from_end {
        let days = (1..=DAY_FROM_END.2).filter(|day| times.days & 1 << day != 0);
        days.map(|day| times.on(&if day == 1 { "L".to_owned() } else { format!("L-{}", day - 1) }, "*")).collect()
    } else {
        Times { weekdays: Times::ALL.weekdays, ..*times }.expression().into_iter().collect()
    };
    let weekdays: Option<String> = (!has_all_weekdays).then(|| weekdays().map(|day| day.to_string()).collect());
    schedules.into_iter().map(|schedule| Part { schedule, weekdays: weekdays.clone() }).collect()
}

/// Parses a date such as `2027-01-31`, `*-*-1..7` or `02~01`. Returns whether the days count from the end of the month.
fn date(word: &str, times: &mut Times, calendar: &mut Calendar) -> Result<bool, String> {
    let (rest, days) = word.rsplit_once(['-', '~']).ok_or_else(|| format!("`{word}` is not a date such as *-12-31"))?;
    let is_from_end = word[rest.len()..].starts_with('~') && days != "*";
    let (years, months) = rest.split_once('-').unwrap_or(("*", rest));
    (times.months, times.days) = (MONTH.mask(months)?, if is_from_end { DAY_FROM_END } else { DAY }.mask(days)?);
    let years = YEAR.values(years)?;
    let (first, last) = (years.first().copied().unwrap_or(YEAR.1), years.last().copied().unwrap_or(YEAR.2));
    if last - first >= years.len() as u32 {
        return Err("its years have gaps, which a job can't have. Write one OnCalendar for each year".to_owned());
    }
    (calendar.first_year, calendar.last_year) = ((first > YEAR.1).then_some(first as i16), (last < YEAR.2).then_some(last as i16));
    Ok(is_from_end)
}

impl Component {
    fn mask(self, text: &str) -> Result<u64, String> {
        Ok(self.values(text)?.into_iter().fold(0, |mask, value| mask | 1 << value))
    }

    /// Parses `*`, or a list of items such as `1`, `1..7`, `0/15` and `8..18/2`.
    fn values(self, text: &str) -> Result<BTreeSet<u32>, String> {
        let Component(name, first, last) = self;
        if text == "*" {
            return Ok((first..=last).collect());
        }
        let mut values = BTreeSet::new();
        for item in text.split(',') {
            let allowed = || format!("{first} to {last}, `a..b` from low to high, and `a/step` if it has a second value; `*` only alone");
            values.extend(self.item(item).ok_or_else(|| format!("`{item}` is not a valid {name} in systemd; allowed: {}", allowed()))?);
        }
        Ok(values)
    }

    fn item(self, item: &str) -> Option<impl Iterator<Item = u32>> {
        let Component(_, first, last) = self;
        let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let step = if let Some(step) = step { Some(self.number(step).filter(|step| *step > 0)?) } else { None };
        let (from, to) = match (range.split_once(".."), step) {
            (Some((from, to)), _) => (self.value(from)?, self.value(to)?),
            (None, None) => (self.value(range)?, self.value(range)?),
            // From the end of the month, the steps lead to its last day.
            (None, Some(step)) if self == DAY_FROM_END => {
                self.value(range).filter(|start| *start > step).map(|start| ((start - 1) % step + 1, start))?
            }
            (None, Some(step)) => (self.value(range).filter(|from| from.saturating_add(step) <= last)?, last),
        };
        let step = step.unwrap_or(1);
        let to = to - to.checked_sub(from)? % step;
        (first <= from && to <= last).then(|| (from..=to).step_by(step as usize))
    }

    fn value(self, text: &str) -> Option<u32> {
        match self.number(text)? {
            year @ 0..70 if self == YEAR => Some(2000 + year),
            year @ 70..100 if self == YEAR => Some(1900 + year),
            value => Some(value),
        }
    }

    /// Seconds can have decimals, but a schedule can't.
    fn number(self, text: &str) -> Option<u32> {
        let is_zero = |decimals: &str| self == SECOND && !decimals.is_empty() && decimals.bytes().all(|digit| digit == b'0');
        let whole = text.split_once('.').filter(|(_, decimals)| is_zero(decimals)).map_or(text, |(whole, _)| whole);
        whole.parse().ok().filter(|_| !whole.starts_with('+'))
    }
}

fn weekdays(text: &str) -> Result<u64, String> {
    let day = |name: &str| {
        let known = WEEKDAYS.iter().position(|day| name.eq_ignore_ascii_case(day) || name.eq_ignore_ascii_case(&day[..3]));
        known.ok_or_else(|| format!("`{name}` is neither a weekday such as Mon, nor a word such as daily"))
    };
    text.strip_suffix(',').unwrap_or(text).split(',').try_fold(0, |mask, item| {
        let (from, to) = item.split_once("..").or_else(|| item.split_once('-')).unwrap_or((item, item));
        let days = day(from)?..=day(to)?;
        if days.is_empty() {
            return Err(format!("`{item}` is a backward range, because the week of systemd begins on Monday. Split it into two ranges"));
        }
        Ok(days.fold(mask, |mask, day| mask | 1 << ((day + 1) % 7)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calendar_expressions_become_schedules() {
        for (text, here) in [
            ("daily", "0 0 * * *"),
            ("Weekly", "0 0 * * MON"),
            ("quarterly", "0 0 1 1,4,7,10 *"),
            ("semi-annually", "0 0 1 1,7 *"),
            ("minutely", "* * * * *"),
            ("*:0/15", "*/15 * * * *"),
            ("Mon..Fri 08:30", "30 8 * * MON-FRI"),
            ("Sat,Sunday, *-*-* 6,18:00:00.000", "0 6,18 * * SUN,SAT"),
            ("Sat *-*-1..7 18:00:00", "0 18 * * SAT#1"),
            ("*-*-* 00:00:30", "30 0 0 * * *"),
            ("*-*~01 23:00", "0 23 L * *"),
            ("*-02~03", "0 0 L-2 2 *"),
            ("12-24", "0 0 24 12 *"),
            ("Fri *-*~07/1", "0 0 * * FRIL"),
            ("*-*~1,3", "0 0 L * * | 0 0 L-2 * *"),
            ("Tue *-*-8..14,29..31", "0 0 * * TUE#2 | 0 0 * * TUE#5"),
            ("Mon *-*-2..8", "0 0 2-8 * * on 1"),
        ] {
            let shown = |part: Part| part.schedule + &part.weekdays.map(|days| format!(" on {days}")).unwrap_or_default();
            let (calendar, parts) = parse(text).unwrap();
            assert_eq!((calendar, parts.into_iter().map(shown).collect::<Vec<_>>().join(" | ")), (Calendar::default(), here.to_owned()));
        }
        for bad in
            ["", "25:00", "Foo 10:00", "*:*/5", "*:0/60", "Fri..Mon", "5..1:00:30", "1:2:3:4", "1:00 2:00", "2027/2-1-1", "1:2:3.5", "Monk"]
        {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_expression_can_have_a_time_zone_and_years() {
        let calendar = |zone: &str, first_year, last_year| Calendar { zone: Some(zone.to_owned()), first_year, last_year };
        assert_eq!(parse("daily utc").unwrap().0, calendar("UTC", None, None));
        assert_eq!(parse("27..2029-*-* 06:00 Europe/Berlin").unwrap().0, calendar("Europe/Berlin", Some(2027), Some(2029)));
        let (once, parts) = parse("@1800000000").unwrap();
        assert_eq!((once, parts[0].schedule.as_str()), (calendar("UTC", Some(2027), Some(2027)), "0 8 15 1 *"));
    }
}
