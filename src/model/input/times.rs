//! Reads times: RFC 3339, `2h`, `tomorrow 08:00`, `2026-12-17 14:00 +01:00`, and all that our tables and pages print.
//!
//! Each word of the text fills one part of a time. A word that fits no part, or a part that is filled twice, refuses the whole text.

use jiff::civil::{Date, Time};
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, ToSpan, Zoned};

use crate::UnixMs;

use super::numbers::duration_ms;

const ALLOWED: &str = "`2026-12-24 08:00`, `2026-12-24 08:00 +01:00`, `tomorrow 08:00`, `monday`, `18:00`, `in 2h`, `1h ago` and RFC 3339";
pub(super) const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
pub(super) const MONTHS: [&str; 12] =
    ["january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november", "december"];
/// The abbreviations that have only one meaning, by their offset in hours. CST, IST, BST and PST have several.
const ABBREVIATIONS: &[(i8, &[&str])] = &[
    (-7, &["pdt", "mst"]),
    (-6, &["mdt"]),
    (-5, &["est"]),
    (-4, &["edt"]),
    (0, &["z", "utc", "gmt", "wet"]),
    (1, &["cet", "west"]),
    (2, &["cest", "eet"]),
    (3, &["eest", "msk"]),
    (9, &["jst", "kst"]),
    (10, &["aest"]),
    (11, &["aedt"]),
    (12, &["nzst"]),
    (13, &["nzdt"]),
];

/// The direction in which `2h`, `monday` or `18:00` lie.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Toward {
    Past,
    Future,
}

/// How long a text keeps its meaning.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Lasts {
    Forever,
    /// Such as `tomorrow 08:00`.
    ForNow,
    /// Such as `2h`.
    Never,
}

/// The present in a time zone, for [`read`].
pub fn present(now: UnixMs, zone: TimeZone) -> Zoned {
    Timestamp::from_millisecond(now.0).unwrap_or_default().to_zoned(zone)
}

/// Reads a time. Without an offset or a zone, it is in the zone of `now`. The error continues "allowed: ".
pub fn read(text: &str, now: &Zoned, toward: Toward) -> Result<(UnixMs, Lasts), String> {
    let text = super::encoding::trim(text);
    if let Ok(at) = text.parse() {
        return Ok((at, Lasts::Forever));
    }
    if let Some(ms) = distance_ms(text, toward) {
        let at = UnixMs(now.timestamp().as_millisecond()).plus_ms(ms);
        return (UnixMs::MIN..=UnixMs::MAX).contains(&at).then_some((at, Lasts::Never)).ok_or_else(|| ALLOWED.to_owned());
    }
    let parts = Parts::of(text).ok_or(ALLOWED)?;
    let lasts = if parts.year.is_some() { Lasts::Forever } else { Lasts::ForNow };
    Ok((UnixMs(parts.instant(now, toward)?.as_millisecond()), lasts))
}

/// Like [`read`], with a whole sentence as the error.
pub fn instant(text: &str, now: &Zoned, toward: Toward) -> Result<UnixMs, String> {
    let shown: String = text.chars().take(64).collect();
    read(text, now, toward).map(|(at, _)| at).map_err(|allowed| format!("`{shown}` is not a valid time; allowed: {allowed}"))
}

fn distance_ms(text: &str, toward: Toward) -> Option<i64> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let (sign, span) = match words.as_slice() {
        [word] if word.eq_ignore_ascii_case("now") => return Some(0),
        [word, span @ ..] if word.eq_ignore_ascii_case("in") => (1, span),
        [span @ .., word] if word.eq_ignore_ascii_case("ago") => (-1, span),
        span => (if toward == Toward::Future { 1 } else { -1 }, span),
    };
    duration_ms(&span.join(" ")).map(|ms| sign * ms)
}

#[derive(Default)]
struct Parts {
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    /// 1 for `tomorrow`.
    days_ahead: Option<i64>,
    /// From 0 for Monday.
    weekday: Option<i8>,
    time: Option<Time>,
    is_pm: Option<bool>,
    offset: Option<Offset>,
    zone: Option<TimeZone>,
    abbreviation: Option<String>,
}

fn fill<T>(part: &mut Option<T>, value: T) -> Option<()> {
    part.replace(value).is_none().then_some(())
}

fn digits<T: std::str::FromStr>(text: &str, lengths: std::ops::RangeInclusive<usize>) -> Option<T> {
    (lengths.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())).then(|| text.parse().ok())?
}

impl Parts {
    fn of(text: &str) -> Option<Parts> {
        let (text, mut parts) = (text.to_lowercase(), Parts::default());
        let mut words = text.split(|c: char| c.is_whitespace() || ",()[]".contains(c)).filter(|word| !["", "at"].contains(word));
        words.try_for_each(|word| parts.add(word))?;
        if let Some(is_pm) = parts.is_pm {
            let time = parts.time.filter(|time| (1..=12).contains(&time.hour()))?;
            parts.time = time.with().hour(time.hour() % 12 + if is_pm { 12 } else { 0 }).build().ok();
        }
        let is_whole = match (parts.year, parts.month, parts.day) {
            (None, None, None) => parts.time.is_some() || parts.weekday.is_some() || parts.days_ahead.is_some(),
            (_, Some(_), Some(_)) => parts.days_ahead.is_none(),
            _ => false,
        };
        is_whole.then_some(parts)
    }

    fn add(&mut self, word: &str) -> Option<()> {
        let named = |names: &[&str]| names.iter().position(|name| word.len() >= 3 && name.starts_with(word)).map(|index| index as i8);
        match word {
            "" => Some(()),
            "yesterday" => fill(&mut self.days_ahead, -1),
            "today" => fill(&mut self.days_ahead, 0),
            "tomorrow" => fill(&mut self.days_ahead, 1),
            "am" | "pm" => fill(&mut self.is_pm, word == "pm"),
            _ if word.starts_with(|c: char| c.is_ascii_digit()) => self.add_number(word),
            _ if let Some(weekday) = named(&WEEKDAYS) => fill(&mut self.weekday, weekday),
            _ if let Some(month) = named(&MONTHS) => fill(&mut self.month, month + 1),
            _ if let Some(offset) = offset(word.strip_prefix("utc").or(word.strip_prefix("gmt")).unwrap_or(word)) => {
                fill(&mut self.offset, offset)
            }
            _ if word.contains('/') => fill(&mut self.zone, TimeZone::get(word).ok()?),
            _ if word.len() <= 5 && word.bytes().all(|byte| byte.is_ascii_alphabetic()) => fill(&mut self.abbreviation, word.to_owned()),
            _ => None,
        }
    }

    /// A date, a time of day, a day or a year. The next part may follow without a blank, as in `2026-12-17t14:00+01:00`.
    fn add_number(&mut self, word: &str) -> Option<()> {
        let (date, time) = word.split_once('t').filter(|(date, _)| !date.contains(':')).unwrap_or((word, ""));
        // `2026/12/17` is clear, because the year comes first.
        if let Some(date) = Some(date).filter(|date| !date.contains(':')).and_then(|date| date.replace('/', "-").parse::<Date>().ok()) {
            fill(&mut self.year, date.year()).and(fill(&mut self.month, date.month())).and(fill(&mut self.day, date.day()))?;
            return self.add(time);
        }
        let (number, rest) = word.split_at(word.find(|c: char| !c.is_ascii_digit() && !":.".contains(c)).unwrap_or(word.len()));
        if number.contains(':') || ["am", "pm"].contains(&rest) {
            return fill(&mut self.time, time_of_day(number)?).and(self.add(rest));
        }
        // `31 Dec 2330` means a time of day.
        if word.len() == 4 {
            fill(&mut self.year, digits(word, 4..=4).filter(|year| (1970..2100).contains(year))?)
        } else {
            fill(&mut self.day, digits(word, 1..=2)?)
        }
    }

    fn instant(&self, now: &Zoned, toward: Toward) -> Result<Timestamp, String> {
        let zone = self.zone.as_ref().unwrap_or(now.time_zone());
        let known = self.abbreviation.as_deref().and_then(offset_of_abbreviation);
        let today = now.with_time_zone(self.offset.or(known).map_or_else(|| zone.clone(), TimeZone::fixed)).date();
        let sign: i64 = if toward == Toward::Future { 1 } else { -1 };
        let after = |days: i64| today.checked_add(days.days()).ok();
        let (dates, is_open): (Vec<Option<Date>>, bool) = match (self.year, self.month.zip(self.day), self.days_ahead) {
            (Some(year), Some((month, day)), _) => (vec![Date::new(year, month, day).ok()], false),
            // Pages leave out this year, whether the time has passed or not. Their weekday tells the year.
            (None, Some((month, day)), _) => {
                ([0, sign as i16].map(|years| Date::new(today.year() + years, month, day).ok()).into(), self.weekday.is_none())
            }
            (_, None, Some(days)) => (vec![after(days)], false),
            (_, None, None) => ((0..=7).map(|days| after(sign * days)).collect(), true),
        };
        let dates: Vec<Date> = dates.into_iter().flatten().collect();
        let fits = |date: &&Date| self.weekday.is_none_or(|weekday| weekday == date.weekday().to_monday_zero_offset());
        for date in dates.iter().filter(fits) {
            let at = self.on(*date, zone)?;
            if !is_open || (at > now.timestamp()) == (toward == Toward::Future) {
                return Ok(at);
            }
        }
        Err(match dates.first() {
            Some(date) => format!("a weekday that fits the date. {date} is a {}", date.strftime("%A")),
            None => "a day that exists".to_owned(),
        })
    }

    /// The instant on this date. If the text has several of offset, zone and abbreviation, they must agree.
    fn on(&self, date: Date, zone: &TimeZone) -> Result<Timestamp, String> {
        let local = date.to_datetime(self.time.unwrap_or_default());
        let ambiguous = zone.to_ambiguous_timestamp(local);
        // In the hour that occurs twice, these differ.
        let in_zone = [ambiguous.compatible(), ambiguous.later()].into_iter().flatten();
        let is_named = |at: Timestamp, name: &str| zone.to_offset_info(at).abbreviation().eq_ignore_ascii_case(name);
        let mut offset = self.offset;
        if let Some(name) = &self.abbreviation {
            let own = in_zone.clone().find(|at| is_named(*at, name)).map(|at| zone.to_offset(at));
            // People write CET in summer too, and then mean their own clock. London's GMT is also a name of UTC.
            let half_a_year = |at: Timestamp| at.checked_add((182 * 24).hours()).ok();
            let is_of_other_season = name != "gmt" && in_zone.clone().filter_map(half_a_year).any(|at| is_named(at, name));
            let named = own.or(offset_of_abbreviation(name).filter(|_| !is_of_other_season));
            let unclear = || format!("an offset such as `+01:00` or a zone such as `Europe/Berlin` in place of `{name}`, or {ALLOWED}");
            offset = Some(named.filter(|named| offset.is_none_or(|offset| offset == *named)).ok_or_else(unclear)?);
        }
        match offset {
            None => in_zone.clone().next(),
            Some(offset) => offset.to_timestamp(local).ok().filter(|at| self.zone.is_none() || zone.to_offset(*at) == offset),
        }
        .ok_or_else(|| "an offset and a zone that agree".to_owned())
    }
}

fn offset_of_abbreviation(name: &str) -> Option<Offset> {
    ABBREVIATIONS.iter().find(|(_, names)| names.contains(&name)).and_then(|(hours, _)| Offset::from_hours(*hours).ok())
}

/// `+01:00`, `-0530`, `+1`
fn offset(word: &str) -> Option<Offset> {
    let (sign, rest) = word.strip_prefix('+').map(|rest| (1, rest)).or_else(|| word.strip_prefix(['-', '−']).map(|rest| (-1, rest)))?;
    let (hours, minutes) = rest.split_once(':').or_else(|| rest.split_at_checked(2).filter(|_| rest.len() == 4)).unwrap_or((rest, "00"));
    let (hours, minutes): (i32, i32) = (digits(hours, 1..=2)?, digits(minutes, 2..=2)?);
    (hours <= 14 && minutes < 60).then(|| Offset::from_seconds(sign * (hours * 3_600 + minutes * 60)).ok())?
}

/// `8`, `8:00`, `14:00:30.250`
fn time_of_day(text: &str) -> Option<Time> {
    let mut parts = text.splitn(3, ':');
    let (hour, minute, second) = (parts.next()?, parts.next().unwrap_or("0"), parts.next().unwrap_or("0"));
    let (second, fraction) = second.split_once('.').unwrap_or((second, "0"));
    let nanoseconds = digits(&format!("{fraction:0<9}"), 9..=9)?;
    Time::new(digits(hour, 1..=2)?, digits(minute, 1..=2)?, digits(second, 1..=2)?, nanoseconds).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Thursday, 16:00 in Berlin.
    fn in_berlin(text: &str, toward: Toward) -> Result<String, String> {
        let now = present("2026-12-17T15:00:00Z".parse().unwrap(), TimeZone::get("Europe/Berlin").unwrap());
        instant(text, &now, toward).map(|at| at.to_string())
    }

    #[test]
    fn a_time_has_many_spellings() {
        for text in [
            "2026-12-18T17:00:00Z",
            "2026-12-18 18:00",
            "2026-12-18T18:00",
            "2026/12/18 6:00 PM",
            "2026-12-18 18:00 +01:00",
            "2026-12-19 02:00:00 +0900",
            "2026-12-18 12:00 UTC-5",
            "2026-12-18 12:00 EST",
            "2026-12-18 18:00:00 +0100 CET",
            "2026-12-19 02:00 asia/tokyo",
            "Fri Dec 18 17:00:00 UTC 2026",
            "Fri, 18 Dec 2026 17:00:00 GMT",
            " Tomorrow\u{a0}at 6pm ",
            "tomorrow 17:00Z",
            "in 1 day 2 hours",
        ] {
            for toward in [Toward::Past, Toward::Future] {
                assert_eq!(in_berlin(text, toward).as_deref(), Ok("2026-12-18T17:00:00Z"), "{text}");
            }
        }
    }

    #[test]
    fn an_open_time_is_the_last_or_the_next_one() {
        for (text, past, future) in [
            ("2h", "2026-12-17T13:00:00Z", "2026-12-17T17:00:00Z"),
            ("1h ago", "2026-12-17T14:00:00Z", "2026-12-17T14:00:00Z"),
            ("now", "2026-12-17T15:00:00Z", "2026-12-17T15:00:00Z"),
            ("18:00:30", "2026-12-16T17:00:30Z", "2026-12-17T17:00:30Z"),
            ("08:00", "2026-12-17T07:00:00Z", "2026-12-18T07:00:00Z"),
            ("Monday", "2026-12-13T23:00:00Z", "2026-12-20T23:00:00Z"),
            ("thu 08:00", "2026-12-17T07:00:00Z", "2026-12-24T07:00:00Z"),
            ("yesterday", "2026-12-15T23:00:00Z", "2026-12-15T23:00:00Z"),
            ("1 Jul", "2026-06-30T22:00:00Z", "2027-06-30T22:00:00Z"),
            ("Wed 16 Sep, 14:00", "2026-09-16T12:00:00Z", "2026-09-16T12:00:00Z"),
            ("00:30 +09:00", "2026-12-16T15:30:00Z", "2026-12-17T15:30:00Z"),
        ] {
            assert_eq!([Toward::Past, Toward::Future].map(|toward| in_berlin(text, toward).unwrap()), [past, future], "{text}");
        }
    }

    #[test]
    fn a_time_that_is_only_partly_understood_is_refused() {
        let refused = |text: &str| in_berlin(text, Toward::Future).expect_err(text);
        for text in ["", "8", "25:00", "moonday 08:00", "-2h", "2026-12-17 1400", "2026-12-17 14", "2026-12-17T14", "01/02/2027", "13pm"] {
            refused(text);
        }
        for text in [
            "14:00 15:00",
            "14:00 -15:00",
            "next monday",
            "Dec 31 2330",
            "today 2026-12-17",
            "2026-02-30",
            "99999999999d",
            "2026-12-17 14.30",
        ] {
            refused(text);
        }
        assert!(refused("Mon 2026-12-17").contains("is a Thursday"));
        assert!(refused("2027-07-01 08:00 CET").contains("`cet`") && refused("14:00 IST").contains("`ist`"));
        assert!(refused("2026-12-17 14:00 +09:00 Europe/Berlin").contains("agree"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 500, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn printed_times_read_back(
            // Half of them lie around the hour that Berlin has twice.
            ms in prop_oneof![1_700_000_000_000..1_900_000_000_000_i64, 1_792_886_000_000..1_792_894_000_000_i64],
            zone in prop::sample::select(&["Europe/Berlin", "America/Chicago", "Asia/Kolkata", "Asia/Kathmandu", "America/Sao_Paulo"][..]),
            form in prop::sample::select(&["%Y-%m-%d %H:%M:%S%.f %Z", "%a %Y-%m-%d %H:%M:%S%.f %:z", "%-d %b %Y, %H:%M:%S%.f %z"][..]),
        ) {
            let at = present(UnixMs(ms), TimeZone::get(zone).unwrap());
            prop_assert_eq!(read(&at.strftime(form).to_string(), &at, Toward::Past), Ok((UnixMs(ms), Lasts::Forever)));
        }

        #[test]
        fn no_text_panics(text in "([0-9]{1,4}|[-+:./t ]|mon|dec|pm|cet|é|−){0,12}") {
            drop(in_berlin(&text, Toward::Future));
        }
    }
}
