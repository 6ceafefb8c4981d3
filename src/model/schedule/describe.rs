//! Describes schedules in plain English, such as "Weekdays at 08:00, Berlin time".

use crate::WhenClosed;
use crate::text::capital;

use super::ScheduleError;
use super::canonical::Fields;
use super::field::Field;
use super::item::{DayRule, Values};
use super::parse::{self, Plain};

const WEEKDAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
const MONTHS: [&str; 12] =
    ["January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November", "December"];
/// Monday to Friday.
const WORKDAYS: u64 = 0b0111110;
/// How many times of day are listed separately.
const TIMES_MAX: usize = 6;

/// Describes when a schedule fires. `zone` is the time zone of the job, and `seed` determines `H`.
pub fn in_words(text: &str, zone: &str, seed: u64) -> Result<String, ScheduleError> {
    let parts = parse::expressions(parse::prefix(text)?.1)?.into_iter().map(|piece| parse::plain(piece, seed).map(expression));
    let (parts, need_zone): (Vec<String>, Vec<bool>) = parts.collect::<Result<_, _>>()?;
    let said = capital(&parts.join("; "));
    let zone = if zone == "UTC" { "UTC".to_owned() } else { format!("{} time", zone.rsplit('/').next().unwrap_or(zone).replace('_', " ")) };
    Ok(if need_zone.contains(&true) { format!("{said}, {zone}") } else { said })
}

/// Describes one expression. Also returns whether the time zone matters.
fn expression(plain: Plain<'_>) -> (String, bool) {
    let fields = match plain {
        Plain::Every(period) => return (format!("every {}", period.trim()), false),
        Plain::Fields(fields) => fields,
    };
    let (times, is_list) = times(&fields);
    let months =
        if fields.months == Field::Month.full() { String::new() } else { format!(" in {}", join(&names(fields.months, 1, &MONTHS))) };
    let days = days(&fields);
    let is_of_the_clock = is_list || days.is_some() || !months.is_empty() || fields.hours.mask != Field::Hour.full();
    let said = match (days, is_list) {
        (None, true) => format!("every day{months} at {times}"),
        (Some(days), true) => format!("{days}{months} at {times}"),
        (None, false) => format!("{times}{months}"),
        (Some(days), false) => format!("{times}, {days}{months}"),
    };
    (said, is_of_the_clock)
}

/// The clause that follows [`in_words`] for a job with a calendar or `business_days`, with its comma. Empty for other jobs.
pub fn days_in_words(calendar: Option<&str>, when_closed: WhenClosed, business_days: &[i8]) -> String {
    let mut days = business_days.to_vec();
    days.sort_by_key(|day| (*day < 0, *day));
    days.dedup();
    let name = |day: &i8| match day {
        -1 => "last".to_owned(),
        ..0 => format!("{} to last", ordinal(day.unsigned_abs().into())),
        _ => ordinal(day.unsigned_abs().into()),
    };
    let days = join(&days.iter().map(name).collect::<Vec<_>>());
    match (calendar, when_closed) {
        (None, _) if days.is_empty() => String::new(),
        (None, _) => format!(", only on the {days} weekday of the month"),
        (Some(name), _) if !days.is_empty() => format!(", only on the {days} working day of the month in the calendar `{name}`"),
        (Some(name), WhenClosed::Skip) => format!(", unless the calendar `{name}` is closed"),
        (Some(name), WhenClosed::Next) => format!(", or on the next working day if the calendar `{name}` is closed"),
        (Some(name), WhenClosed::Previous) => format!(", or on the previous working day if the calendar `{name}` is closed"),
    }
}

fn values(mask: u64) -> Vec<u32> {
    (0..64).filter(|value| mask & (1 << value) != 0).collect()
}

/// `a, b and c`
fn join(words: &[impl AsRef<str>]) -> String {
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    match words.as_slice() {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

fn names(mask: u64, first: u32, names: &[&str]) -> Vec<String> {
    values(mask).into_iter().filter_map(|value| Some((*names.get((value - first) as usize)?).to_owned())).collect()
}

/// Returns `n` if the values are 0, n, 2n and so on, and continue evenly in the next round.
fn step(mask: u64, count: u32) -> Option<u32> {
    let values = values(mask);
    let step = *values.get(1)?;
    let is_even = values.iter().enumerate().all(|(index, value)| *value == index as u32 * step);
    (is_even && count.is_multiple_of(step) && values.len() as u32 == count / step).then_some(step)
}

/// The first and the last value, if there are no gaps between them.
fn range(mask: u64) -> Option<(u32, u32)> {
    let values = values(mask);
    let (first, last) = (*values.first()?, *values.last()?);
    (values.len() as u32 == last - first + 1).then_some((first, last))
}

fn every(count: u32, unit: &str) -> String {
    if count == 1 { format!("every {unit}") } else { format!("every {count} {unit}s") }
}

/// Describes the times of day. Also returns whether these are single times.
fn times(fields: &Fields) -> (String, bool) {
    let (minutes, hours) = (values(fields.minutes), values(fields.hours.mask));
    let all_hours = fields.hours.mask == Field::Hour.full();
    let seconds = values(fields.seconds);
    if hours.len() * minutes.len() * seconds.len() <= TIMES_MAX {
        let mut times = Vec::from_iter(hours.iter().flat_map(|hour| minutes.iter().map(move |minute| format!("{hour:02}:{minute:02}"))));
        if seconds != [0] {
            times = times.iter().flat_map(|time| seconds.iter().map(move |second| format!("{time}:{second:02}"))).collect();
        }
        return (join(&times), true);
    }
    if seconds != [0] {
        let seconds = match step(fields.seconds, 60) {
            Some(step) => every(step, "second"),
            None => format!("at {} {}", if fields.seconds.count_ones() == 1 { "second" } else { "seconds" }, numbers(fields.seconds)),
        };
        let of = match (fields.minutes == Field::Minute.full(), all_hours) {
            (true, true) if seconds.starts_with("every") => String::new(),
            (true, true) => " of every minute".to_owned(),
            (true, false) => of_hours(fields.hours.mask, 0, 59),
            (false, true) => format!(" of {} of every hour", minutes_named(fields.minutes)),
            (false, false) => {
                format!(" of {}{}", minutes_named(fields.minutes), of_hours(fields.hours.mask, minutes[0], minutes[minutes.len() - 1]))
            }
        };
        return (format!("{seconds}{of}"), false);
    }
    if let ([minute], true) = (minutes.as_slice(), all_hours) {
        return (if *minute == 0 { "every hour".to_owned() } else { format!("every hour at minute {minute}") }, false);
    }
    let (first, last) = (minutes[0], minutes[minutes.len() - 1]);
    if let ([0], Some(step)) = (minutes.as_slice(), step(fields.hours.mask, 24)) {
        return (every(step, "hour"), false);
    }
    let often = match step(fields.minutes, 60) {
        Some(step) => every(step, "minute"),
        None if minutes.len() == 1 && range(fields.hours.mask).is_some() => "every hour".to_owned(),
        None => format!("at {}", minutes_named(fields.minutes)),
    };
    let of = if all_hours && often.starts_with("at") { " of every hour".to_owned() } else { String::new() };
    (if all_hours { format!("{often}{of}") } else { format!("{often}{}", of_hours(fields.hours.mask, first, last)) }, false)
}

fn numbers(mask: u64) -> String {
    match range(mask) {
        Some((first, last)) if last > first + 1 => format!("{first} to {last}"),
        _ => join(&values(mask).iter().map(u32::to_string).collect::<Vec<_>>()),
    }
}

fn minutes_named(mask: u64) -> String {
    format!("{} {}", if mask.count_ones() == 1 { "minute" } else { "minutes" }, numbers(mask))
}

fn of_hours(mask: u64, first_minute: u32, last_minute: u32) -> String {
    match range(mask) {
        Some((first, last)) => format!(" from {first:02}:{first_minute:02} to {last:02}:{last_minute:02}"),
        None => format!(" of the hours {}", numbers(mask)),
    }
}

/// `None` means every day.
fn days(fields: &Fields) -> Option<String> {
    let is_any = |values: &Values, field: Field| values.rule.is_none() && values.mask == field.full();
    let (month, week) = (&fields.days, &fields.weekdays);
    let (any_month, any_week) = (is_any(month, Field::DayOfMonth), is_any(week, Field::DayOfWeek));
    let is_either = !month.star && !week.star;
    match (any_month, any_week) {
        (true, true) => None,
        (true, false) | (false, true) if is_either => None, // One field matches every day, so both together do.
        (true, false) => Some(of_week(week)),
        (false, true) => Some(format!("on {}", of_month(month))),
        (false, false) if is_either => Some(format!("on {} and {}", of_month(month), of_week(week))),
        (false, false) => Some(format!("on {}, if that is one of: {}", of_month(month), of_week(week))),
    }
}

fn ordinal(day: u32) -> String {
    let ending = match (day % 10, day / 10) {
        (_, 1) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    format!("{day}{ending}")
}

fn of_month(values: &Values) -> String {
    match values.rule {
        Some(DayRule::Last { before: 0 }) => "the last day of the month".to_owned(),
        Some(DayRule::Last { before: 1 }) => "the last day but one of the month".to_owned(),
        Some(DayRule::Last { before }) => format!("the day {before} days before the last of the month"),
        Some(DayRule::LastWorkday) => "the last weekday of the month".to_owned(),
        Some(DayRule::NearestWorkday(day)) => format!("the weekday nearest to the {} of the month", ordinal(day.into())),
        Some(DayRule::LastNamed(_) | DayRule::Nth(..)) | None => match range(values.mask) {
            Some((first, last)) if last > first + 1 => format!("the {} to the {} of the month", ordinal(first), ordinal(last)),
            _ => format!("the {} of the month", join(&self::values(values.mask).into_iter().map(ordinal).collect::<Vec<_>>())),
        },
    }
}

fn of_week(values: &Values) -> String {
    let name = |day: u8| WEEKDAYS[usize::from(day) % 7];
    match values.rule {
        Some(DayRule::LastNamed(day)) => format!("on the last {} of the month", name(day)),
        Some(DayRule::Nth(day, nth)) => format!("on the {} {} of the month", ordinal(nth.into()), name(day)),
        _ if values.mask == WORKDAYS => "weekdays".to_owned(),
        _ => join(&names(values.mask, 0, &WEEKDAYS).into_iter().map(|name| name + "s").collect::<Vec<_>>()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schedule_is_described_in_natural_language() {
        for (text, words) in [
            ("0 8 * * MON-FRI", "Weekdays at 08:00, Berlin time"),
            ("30 2 * * *", "Every day at 02:30, Berlin time"),
            ("@daily", "Every day at 00:00, Berlin time"),
            ("@hourly", "Every hour"),
            ("5 * * * *", "Every hour at minute 5"),
            ("* * * * *", "Every minute"),
            ("*/15 * * * *", "Every 15 minutes"),
            ("*/15 2-22 * * *", "Every 15 minutes from 02:00 to 22:45, Berlin time"),
            ("*/30 6-20 * * MON-FRI", "Every 30 minutes from 06:00 to 20:30, weekdays, Berlin time"),
            ("0 10,14 * * MON-FRI", "Weekdays at 10:00 and 14:00, Berlin time"),
            ("0 */6 * * *", "Every day at 00:00, 06:00, 12:00 and 18:00, Berlin time"),
            ("0 */2 * * *", "Every 2 hours, Berlin time"),
            ("0 0 1,15 * *", "On the 1st and 15th of the month at 00:00, Berlin time"),
            ("0 0 L * *", "On the last day of the month at 00:00, Berlin time"),
            ("0 9 * * 1#2", "On the 2nd Monday of the month at 09:00, Berlin time"),
            ("0 0 13 * FRI", "On the 13th of the month and Fridays at 00:00, Berlin time"),
            ("0 12 1 JAN *", "On the 1st of the month in January at 12:00, Berlin time"),
            ("*/10 * * * * *", "Every 10 seconds"),
            ("* * * * * *", "Every second"),
            ("30 * * * * *", "At second 30 of every minute"),
            ("4 10 20 * * *", "Every day at 20:10:04, Berlin time"),
            ("0,30 0 8 * * MON", "Mondays at 08:00:00 and 08:00:30, Berlin time"),
            ("7,22 * * * *", "At minutes 7 and 22 of every hour"),
            ("@every 1h30m", "Every 1h30m"),
            ("CRON_TZ=Europe/Berlin 0 0 * * SUN", "Sundays at 00:00, Berlin time"),
        ] {
            assert_eq!(in_words(text, "Europe/Berlin", 0).unwrap(), words, "{text}");
        }
        assert_eq!(in_words("0 1 * * *", "UTC", 0).unwrap(), "Every day at 01:00, UTC");
        assert!(in_words("0 25 * * *", "UTC", 0).is_err());
    }
}
