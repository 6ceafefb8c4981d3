//! Formats times for people, and parses times that users type.

use jiff::civil::{Date, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

use crate::model::UnixMs;

use super::failure::Failure;

const WEEKDAYS: &[(&str, Weekday)] = &[
    ("monday", Weekday::Monday),
    ("tuesday", Weekday::Tuesday),
    ("wednesday", Weekday::Wednesday),
    ("thursday", Weekday::Thursday),
    ("friday", Weekday::Friday),
    ("saturday", Weekday::Saturday),
    ("sunday", Weekday::Sunday),
];

const UNITS: &[(&str, i64)] = &[("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000)];

/// `in 5 s`, `3 min ago`, `now`.
pub fn distance(at: UnixMs, now: UnixMs) -> String {
    let ms = at.since(now);
    match UNITS.iter().find(|(_, unit)| ms.unsigned_abs() >= unit.unsigned_abs()) {
        None => "now".to_owned(),
        Some((name, unit)) if ms > 0 => format!("in {} {name}", ms / unit),
        Some((name, unit)) => format!("{} {name} ago", -(ms / unit)),
    }
}

/// Formats a duration, such as `1.250 s` or `2 min 5 s`.
pub fn span(ms: i64) -> String {
    match ms.max(0) {
        ms @ 0..60_000 => format!("{}.{:03} s", ms / 1_000, ms % 1_000),
        ms @ 60_000..3_600_000 => format!("{} min {} s", ms / 60_000, ms / 1_000 % 60),
        ms => format!("{} h {} min", ms / 3_600_000, ms / 60_000 % 60),
    }
}

pub fn is_utc(zone: &TimeZone) -> bool {
    zone.iana_name().is_some_and(|name| ["UTC", "Etc/UTC", "Etc/Unknown"].contains(&name))
}

/// Formats an instant in a time zone, such as `2026-12-17 14:00:00 CET`. Uses the format of the API for UTC.
pub fn local(at: UnixMs, zone: &TimeZone) -> String {
    match Timestamp::from_millisecond(at.0) {
        Ok(instant) if !is_utc(zone) => instant.to_zoned(zone.clone()).strftime("%Y-%m-%d %H:%M:%S%.f %Z").to_string(),
        _ => at.to_string(),
    }
}

/// The time in this zone in a short form, such as `Mon 2026-12-21 06:00`. Has seconds only if they are not 0.
pub fn short(at: UnixMs, zone: &str) -> String {
    let local = Timestamp::from_millisecond(at.0).and_then(|at| at.in_tz(zone));
    let form = if at.0 % 60_000 == 0 { "%a %Y-%m-%d %H:%M" } else { "%a %Y-%m-%d %H:%M:%S" };
    local.map_or_else(|_| at.to_string(), |local| local.strftime(form).to_string())
}

/// Parses a time in the past: RFC 3339, a span before now such as `90s` or `1h30m`, or a local time such as `yesterday`, `2026-12-17`,
/// `monday 08:00` or `14:00`.
pub fn instant(text: &str, now: UnixMs) -> Result<UnixMs, Failure> {
    instant_in(text, now, &TimeZone::system())
}

fn instant_in(text: &str, now: UnixMs, zone: &TimeZone) -> Result<UnixMs, Failure> {
    if let Ok(instant) = text.parse() {
        return Ok(instant);
    }
    if let Some(ms) = span_ms(text) {
        return Ok(now.plus_ms(-ms));
    }
    let allowed = "`1h30m`, `yesterday`, `2026-12-17`, `2026-12-17 14:00`, `monday 08:00`, `14:00` and RFC 3339";
    passed_reading(text, now, zone).ok_or_else(|| Failure::Usage(format!("`{text}` is not a valid time; allowed: {allowed}")))
}

/// The last time at which a clock in `zone` showed this. A day without a time means its beginning.
fn passed_reading(text: &str, now: UnixMs, zone: &TimeZone) -> Option<UnixMs> {
    let text = Some(text.trim()).filter(|text| !text.is_empty())?;
    let (day, time) = if text.contains(':') { text.rsplit_once([' ', 'T']).unwrap_or(("", text)) } else { (text, "00:00") };
    let time = time_of_day(time)?;
    let now = Timestamp::from_millisecond(now.0).ok()?.to_zoned(zone.clone());
    let on = |date: Date| date.to_datetime(time).to_zoned(zone.clone()).ok();
    let days_ago = |days: i64| now.date().checked_sub(days.days()).ok();
    let has_passed = |date: Date| on(date).filter(|at| *at <= now);
    let at = match (day.to_lowercase().as_str(), weekday(day)) {
        ("today", _) => on(now.date()),
        ("yesterday", _) => on(days_ago(1)?),
        ("", _) => (0..=1).find_map(|days| has_passed(days_ago(days)?)),
        (_, Some(weekday)) => (0..=7).find_map(|days| has_passed(days_ago(days).filter(|date| date.weekday() == weekday)?)),
        (date, None) => on(date.parse().ok()?),
    }?;
    Some(UnixMs(at.timestamp().as_millisecond()))
}

/// `14:00`, `14:00:30`
fn time_of_day(text: &str) -> Option<Time> {
    let parts: Vec<i8> = text.split(':').map(|part| part.parse().ok()).collect::<Option<_>>()?;
    match parts[..] {
        [hour, minute] => Time::new(hour, minute, 0, 0).ok(),
        [hour, minute, second] => Time::new(hour, minute, second, 0).ok(),
        _ => None,
    }
}

fn weekday(day: &str) -> Option<Weekday> {
    WEEKDAYS.iter().find(|(name, _)| day.len() >= 3 && name.starts_with(&day.to_lowercase())).map(|(_, weekday)| *weekday)
}

/// Parses a time in the future: RFC 3339, a span from now, or a local time such as `18:00`, `monday 08:00` or `2026-12-24 08:00`.
pub fn ahead(text: &str, now: UnixMs) -> Result<UnixMs, Failure> {
    ahead_in(text, now, &TimeZone::system())
}

fn ahead_in(text: &str, now: UnixMs, zone: &TimeZone) -> Result<UnixMs, Failure> {
    if let Ok(instant) = text.parse() {
        return Ok(instant);
    }
    if let Some(ms) = span_ms(text) {
        return Ok(now.plus_ms(ms));
    }
    let allowed = "`2h`, `18:00`, `monday 08:00`, `2026-12-24 08:00` and RFC 3339";
    clock_reading(text, now, zone).ok_or_else(|| Failure::Usage(format!("`{text}` is not a valid time; allowed: {allowed}")))
}

/// The next time at which a clock in `zone` shows this.
fn clock_reading(text: &str, now: UnixMs, zone: &TimeZone) -> Option<UnixMs> {
    let text = text.trim();
    let is_date = !text.contains(':') && text.parse::<Date>().is_ok();
    let (day, time) = if is_date { (text, "00:00") } else { text.rsplit_once([' ', 'T']).unwrap_or(("", text)) };
    let time = time_of_day(time)?;
    let now = Timestamp::from_millisecond(now.0).ok()?.to_zoned(zone.clone());
    let is_ahead = |date: Date| date.to_datetime(time).to_zoned(zone.clone()).ok().filter(|at| *at > now);
    let at = match (day, weekday(day)) {
        ("", _) => (0..=1).find_map(|days| is_ahead(now.date().checked_add(days.days()).ok()?)),
        ("tomorrow", _) => is_ahead(now.date().tomorrow().ok()?),
        (_, Some(weekday)) => {
            (0..=7).find_map(|days| is_ahead(now.date().checked_add(days.days()).ok().filter(|date| date.weekday() == weekday)?))
        }
        (date, None) => date.parse::<Date>().ok()?.to_datetime(time).to_zoned(zone.clone()).ok(),
    }?;
    Some(UnixMs(at.timestamp().as_millisecond()))
}

fn span_ms(text: &str) -> Option<i64> {
    let mut rest = text;
    let mut total: i64 = 0;
    while !rest.is_empty() {
        let (digits, tail) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let (name, tail) = tail.split_at(tail.find(|c: char| c.is_ascii_digit()).unwrap_or(tail.len()));
        let unit = match name {
            "w" => 7 * 86_400_000,
            "d" => 86_400_000,
            "h" => 3_600_000,
            "m" | "min" => 60_000,
            "s" => 1_000,
            "ms" => 1,
            _ => return None,
        };
        total = total.checked_add(digits.parse::<i64>().ok()?.checked_mul(unit)?)?;
        rest = tail;
    }
    (!text.is_empty()).then_some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distances_and_spans_have_one_or_two_units() {
        let now = UnixMs(1_790_000_000_000);
        for (ms, text) in
            [(5_400, "in 5 s"), (-180_000, "3 min ago"), (999, "now"), (-999, "now"), (7_200_000, "in 2 h"), (-86_400_000, "1 d ago")]
        {
            assert_eq!(distance(now + ms, now), text);
        }
        for (ms, text) in [(0, "0.000 s"), (1_250, "1.250 s"), (125_000, "2 min 5 s"), (3_660_000, "1 h 1 min"), (-5, "0.000 s")] {
            assert_eq!(span(ms), text);
        }
    }

    #[test]
    fn a_future_time_can_be_given_in_local_time() {
        let zone = TimeZone::get("Europe/Berlin").unwrap();
        let now: UnixMs = "2026-12-17T15:00:00Z".parse().unwrap(); // Thursday, 16:00 in Berlin.
        for (text, at) in [
            ("18:00", "2026-12-17T17:00:00Z"),
            ("08:00", "2026-12-18T07:00:00Z"),
            ("tomorrow 18:00", "2026-12-18T17:00:00Z"),
            ("Monday 08:00", "2026-12-21T07:00:00Z"),
            ("thu 08:00", "2026-12-24T07:00:00Z"),
            ("2027-07-01 08:00", "2027-07-01T06:00:00Z"),
            ("2027-07-01", "2027-06-30T22:00:00Z"),
            ("2h", "2026-12-17T17:00:00Z"),
            ("2026-12-24T08:00:00+01:00", "2026-12-24T07:00:00Z"),
        ] {
            assert_eq!(ahead_in(text, now, &zone).map(|at| at.to_string()), Ok(at.to_owned()), "{text}");
        }
        for bad in ["", "8", "25:00", "moonday 08:00", "monday", "-2h"] {
            assert_eq!(ahead_in(bad, now, &zone).map_err(|failure| failure.exit_code()), Err(2), "{bad}");
        }
    }

    #[test]
    fn times_are_shown_and_read_on_the_local_clock() {
        let zone = TimeZone::get("Europe/Berlin").unwrap();
        let now: UnixMs = "2026-12-17T15:00:00Z".parse().unwrap(); // Thursday, 16:00 in Berlin.
        for (text, at) in [
            ("yesterday", "2026-12-15T23:00:00Z"),
            ("today", "2026-12-16T23:00:00Z"),
            ("2026-12-17", "2026-12-16T23:00:00Z"),
            ("2026-07-17 14:00", "2026-07-17T12:00:00Z"),
            ("2026-07-17T14:00", "2026-07-17T12:00:00Z"),
            ("14:00", "2026-12-17T13:00:00Z"),
            ("18:00:30", "2026-12-16T17:00:30Z"),
            ("Monday", "2026-12-13T23:00:00Z"),
            ("thu 18:00", "2026-12-10T17:00:00Z"),
            ("yesterday 08:00", "2026-12-16T07:00:00Z"),
            ("2h", "2026-12-17T13:00:00Z"),
        ] {
            assert_eq!(instant_in(text, now, &zone).map(|at| at.to_string()), Ok(at.to_owned()), "{text}");
        }
        assert_eq!(local(now, &zone), "2026-12-17 16:00:00 CET");
        assert_eq!(local(now + 5, &zone), "2026-12-17 16:00:00.005 CET");
        assert_eq!(local(now, &TimeZone::UTC), "2026-12-17T15:00:00Z");
    }

    #[test]
    fn a_time_can_be_given_as_a_duration_ago() {
        let now = UnixMs(1_790_000_000_000);
        for (text, ms) in [("90s", 90_000), ("1h30m", 5_400_000), ("2d", 172_800_000), ("1min", 60_000), ("0s", 0)] {
            assert_eq!(instant(text, now), Ok(now - ms), "{text}");
        }
        assert_eq!(instant("2026-09-21T14:13:20Z", now), Ok(now));
        for bad in ["", "h", "5", "1x", "-1h", "1h 2m", "99999999999999d", "yesteryear", "25:00", "2026-13-01"] {
            assert_eq!(instant(bad, now).map_err(|failure| failure.exit_code()), Err(2), "{bad}");
        }
    }
}
