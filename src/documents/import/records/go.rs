//! Formats that schedulers in Go share: schedules of robfig/cron 3, and durations.
//!
//! Those schedules look like ours, but differ: the week ends at 6, a step can be longer than its field, and a day field counts as a star if
//! any item is `*` or `?` without a step above 1. So each field becomes a set of values. Its text stays only if we read the same set.

use crate::import::carried::Carried;
use crate::import::fields::{Times, all};
use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::{Schedule, names_zone};

const DESCRIPTORS: &[&str] = &["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"];
const MONTH_NAMES: &[&str] = &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAY_NAMES: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const MONTH_DAYS_MAX: [u32; 12] = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

struct Field {
    name: &'static str,
    first: u32,
    last: u32,
    names: &'static [&'static str],
}

const FIELDS: [Field; 6] = [
    Field { name: "second", first: 0, last: 59, names: &[] },
    Field { name: "minute", first: 0, last: 59, names: &[] },
    Field { name: "hour", first: 0, last: 23, names: &[] },
    Field { name: "day-of-month", first: 1, last: 31, names: &[] },
    Field { name: "month", first: 1, last: 12, names: MONTH_NAMES },
    Field { name: "day-of-week", first: 0, last: 6, names: WEEKDAY_NAMES },
];
const DAYS: usize = 3;
const WEEKDAYS: usize = 5;

/// The meaning of a field.
#[derive(Clone, Copy)]
struct Set {
    mask: u64,
    is_star: bool,
    /// Whether our parser gets the same values from the text.
    is_portable: bool,
}

/// Sets `schedule` and `time_zone` from a schedule with `count` fields: five, or six that begin with seconds. A zone in the text wins.
pub fn set_schedule(job: &mut Carried, text: &str, count: usize, zone: &str) -> Result<(), String> {
    let (prefix, text) = match text.trim().split_once(char::is_whitespace) {
        Some((prefix, rest)) if names_zone(prefix) => (format!("{prefix} "), rest.trim()),
        _ => (String::new(), text.trim()),
    };
    let expression = if text.starts_with('@') { Some(descriptor(text)?) } else { expression(text, count)? };
    match expression {
        Some(expression) => job.set("schedule", format!("{prefix}{expression}")),
        // People use such a date for jobs that they start by hand.
        None => job.note(format!("The job has no schedule, because the date in `{text}` does not exist.")),
    }
    if prefix.is_empty() {
        job.set("time_zone", zone);
    }
    Ok(())
}

fn descriptor(text: &str) -> Result<String, String> {
    let text = text.to_ascii_lowercase();
    let Some(period) = text.strip_prefix("@every ") else {
        let allowed = || format!("found `{text}`; allowed: {}, or @every with a duration", DESCRIPTORS.join(", "));
        return if DESCRIPTORS.contains(&text.as_str()) { Ok(text) } else { Err(allowed()) };
    };
    let seconds = duration_s(period).ok_or_else(|| format!("found `{period}`; allowed: a duration such as `1h30m`"))?;
    let is_portable = !period.contains('.') && Schedule::parse(&text, None, 0, UnixMs(0)).is_ok();
    Ok(if is_portable { text } else { format!("@every {}s", seconds.floor().max(1.0)) })
}

/// None if the expression never matches.
fn expression(text: &str, count: usize) -> Result<Option<String>, String> {
    let mut words: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
    if words.len() != count {
        let first = FIELDS[FIELDS.len() - count].name;
        return Err(format!("found {} fields; allowed: {count} fields that begin with the {first}", words.len()));
    }
    if count < FIELDS.len() {
        words.insert(0, "0".to_owned());
    }
    let sets = words.iter().zip(&FIELDS).map(|(word, field)| field.parse(word)).collect::<Result<Vec<Set>, String>>()?;
    let [seconds, minutes, hours, days, months, weekdays] = std::array::from_fn(|index| sets[index].mask);
    let has_date = MONTH_DAYS_MAX.iter().zip(1..).any(|(length, month)| months >> month & 1 == 1 && days & all(1, *length) != 0);
    if !has_date && sets[WEEKDAYS].is_star {
        return Ok(None);
    }
    // `Times` requires both day fields to match, so it writes one of them at a time.
    let dates = Times { seconds, minutes, hours, days, months, ..Times::ALL };
    for (index, set) in sets.iter().enumerate() {
        if !set.is_portable || set.is_star && !words[index].starts_with(['*', '?']) {
            let written = if index == WEEKDAYS { Times { weekdays, ..Times::ALL } } else { dates }.expression()?;
            words[index] = written.rsplit(' ').nth(WEEKDAYS - index).unwrap_or("0").to_owned();
        }
    }
    // Without a star, one of the day fields is enough. Here, that holds only if neither begins with a star.
    if !sets[DAYS].is_star && !sets[WEEKDAYS].is_star {
        for index in [DAYS, WEEKDAYS] {
            if let Some(rest) = words[index].strip_prefix(['*', '?']) {
                words[index] = format!("{}-{}{rest}", FIELDS[index].first, FIELDS[index].last);
            }
        }
    }
    Ok(Some(words[usize::from(seconds == 1)..].join(" ")))
}

impl Field {
    fn parse(&self, text: &str) -> Result<Set, String> {
        let wrong = |found: &str| {
            let (Field { name, first, last, .. }, found) = (self, found.chars().take(60).collect::<String>());
            format!("{name}: found `{found}`; allowed: {first}-{last} or `*`, in lists, ascending ranges and steps")
        };
        let mut set = Set { mask: 0, is_star: false, is_portable: !text.contains('+') && !text.split(',').any(str::is_empty) };
        for item in text.split(',').filter(|item| !item.is_empty()) {
            let Set { mask, is_star, is_portable } = self.item(item).ok_or_else(|| wrong(item))?;
            set = Set { mask: set.mask | mask, is_star: set.is_star || is_star, is_portable: set.is_portable && is_portable };
        }
        if set.mask == 0 { Err(wrong(text)) } else { Ok(set) }
    }

    fn item(&self, text: &str) -> Option<Set> {
        let (range, step) = match text.split_once('/') {
            Some((range, step)) => (range, Some(step.parse::<usize>().ok().filter(|step| *step > 0)?)),
            None => (text, None),
        };
        let (from, to) = range.split_once('-').map_or((range, None), |(from, to)| (from, Some(to)));
        let is_all = matches!(from, "*" | "?");
        let (first, last) = match to {
            // The library ignores the end in `*-5`.
            _ if is_all => (self.first, self.last),
            Some(to) => (self.value(from)?, self.value(to)?),
            None if step.is_some() => (self.value(from)?, self.last),
            None => (self.value(from)?, self.value(from)?),
        };
        let mask = (first..=last).step_by(step.unwrap_or(1)).fold(0, |mask, value| mask | 1 << value);
        let is_too_long = step.is_some_and(|step| step > (self.first..=self.last).count());
        // Our week ends at 7, so `1/2` would include Sunday.
        let reaches_7 = |step: usize| self.names == WEEKDAY_NAMES && first > 0 && (7 - first as usize).is_multiple_of(step);
        let is_portable = !is_too_long && if to.is_some() { !is_all } else { !step.is_some_and(reaches_7) };
        (mask != 0).then_some(Set { mask, is_star: is_all && step.unwrap_or(1) == 1, is_portable })
    }

    fn value(&self, text: &str) -> Option<u32> {
        let named = self.names.iter().zip(self.first..).find(|(name, _)| name.eq_ignore_ascii_case(text)).map(|(_, value)| value);
        named.or_else(|| text.parse().ok()).filter(|value| (self.first..=self.last).contains(value))
    }
}

/// Parses durations such as `1h30m`, `1.5h` or `100ms`.
pub fn duration_s(text: &str) -> Option<f64> {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut nanoseconds) = (text.trim(), 0.0);
    while !rest.is_empty() {
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let unit_ns = match unit {
            "h" => 3_600e9,
            "m" => 60e9,
            "s" => 1e9,
            "ms" => 1e6,
            "us" | "µs" | "μs" => 1e3,
            "ns" => 1.0,
            _ => return None,
        };
        nanoseconds += (number.parse::<f64>().ok()? * unit_ns).round();
        rest = tail;
    }
    (!text.trim().is_empty()).then_some(nanoseconds / 1e9)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(text: &str, count: usize) -> Result<Option<String>, String> {
        let mut job = Carried::new("", "");
        set_schedule(&mut job, text, count, "UTC")?;
        Ok(job.fields.get("schedule").and_then(|schedule| schedule.as_str()).map(str::to_owned))
    }

    #[test]
    fn a_text_that_means_the_same_stays() {
        for text in ["*/5 * * * *", "0 0 */2 * *", "0 0 ? jan-mar */2", "0 9 1-31 * 2/2", "@daily", "@every 1h30m", "TZ=Japan 0 6 * * ?"] {
            assert_eq!(converted(text, 5), Ok(Some(text.to_owned())));
        }
    }

    #[test]
    fn only_the_fields_with_another_meaning_change() {
        for (text, count, here) in [
            ("0 0 */2 * FRI", 5, "0 0 1-31/2 * FRI"),
            ("00 9 * * 1/2", 5, "00 9 * * MON,WED,FRI"),
            ("0 9 1,* * MON", 5, "0 9 * * MON"),
            ("*/90 */48 */45 * *", 5, "0 0 1 * *"),
            ("0 */15 * * * *", 6, "*/15 * * * *"),
            ("30 0 0 */3 * *", 6, "30 0 0 */3 * *"),
            ("@every 1.5h", 5, "@every 5400s"),
            ("@every 1900ms", 5, "@every 1s"),
        ] {
            assert_eq!(converted(text, count), Ok(Some(here.to_owned())));
        }
        assert_eq!(converted("0 0 31 2 *", 5), Ok(None));
    }

    #[test]
    fn the_schedules_that_the_library_refuses_are_refused() {
        for text in ["0 0 *", "0 0 0 * * *", "0 0 * * 7", "0 22-2 * * *", "0 0 L * *", "H * * * *", "@reboot", "@every 1d", ", * * * *"] {
            assert!(converted(text, 5).is_err(), "{text}");
        }
        assert_eq!((duration_s("1h30m10s"), duration_s("250ms"), duration_s(""), duration_s("5")), (Some(5410.0), Some(0.25), None, None));
    }
}
