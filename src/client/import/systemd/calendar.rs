//! Converts calendar expressions of systemd.time(7) to schedules.

use crate::client::import::fields::{Times, all};

const SHORTHANDS: &[(&str, &str)] = &[
    ("minutely", "*-*-* *:*:00"),
    ("hourly", "*-*-* *:00:00"),
    ("daily", "*-*-* 00:00:00"),
    ("weekly", "Mon *-*-* 00:00:00"),
    ("monthly", "*-*-01 00:00:00"),
    ("quarterly", "*-01,04,07,10-01 00:00:00"),
    ("semiannually", "*-01,07-01 00:00:00"),
    ("yearly", "*-01-01 00:00:00"),
    ("annually", "*-01-01 00:00:00"),
];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// The schedule, and the time zone if the expression has one.
pub fn schedule(text: &str) -> Result<(String, Option<String>), String> {
    let text = text.trim();
    let mut words: Vec<&str> = text.split_whitespace().collect();
    let begins_with_letter = |word: &&str| word.starts_with(|c: char| c.is_ascii_alphabetic());
    let zone = (words.len() > 1).then(|| words.pop_if(|word| begins_with_letter(&&**word))).flatten().map(str::to_owned);
    if let Some((_, meaning)) = SHORTHANDS.iter().find(|(name, _)| name.eq_ignore_ascii_case(&words.join(" "))) {
        words = meaning.split(' ').collect();
    }
    let mut times = Times { hours: 1, minutes: 1, ..Times::ALL };
    let mut last_day = None;
    for (index, word) in words.into_iter().enumerate() {
        if index == 0 && begins_with_letter(&word) {
            times.weekdays = weekdays(word.trim_end_matches(','))?;
        } else if word.contains(':') {
            let parts: Vec<&str> = word.split(':').collect();
            times.hours = component(parts[0], 0, 23)?;
            times.minutes = component(parts.get(1).copied().unwrap_or("0"), 0, 59)?;
            times.seconds = component(parts.get(2).copied().unwrap_or("0"), 0, 59)?;
        } else {
            last_day = date(word, &mut times)?;
        }
    }
    let expression = times.expression()?;
    let Some(before) = last_day else { return Ok((expression, zone)) };
    if times.weekdays != Times::ALL.weekdays {
        return Err(format!("`{text}` counts weekdays from the end of the month. Write `FRIL` for the last Friday"));
    }
    let mut fields: Vec<String> = expression.split(' ').map(str::to_owned).collect();
    let place = fields.len() - 3;
    fields[place] = if before == 0 { "L".to_owned() } else { format!("L-{before}") };
    Ok((fields.join(" "), zone))
}

/// Parses a date such as `2027-01-31`, `*-*-1..7` or `*-02~01`. In the last form, returns the number of days before the last day of the
/// month.
fn date(word: &str, times: &mut Times) -> Result<Option<u32>, String> {
    let (rest, days, is_from_end) = match (word.rsplit_once('~'), word.rsplit_once('-')) {
        (Some((rest, days)), _) => (rest, days, true),
        (None, Some((rest, days))) => (rest, days, false),
        (None, None) => return Err(format!("`{word}` is not a date")),
    };
    let (year, month) = rest.split_once('-').unwrap_or(("*", rest));
    if year != "*" {
        return Err(format!("it runs only in the year {year}. Use `at`, or `starts_at` and `ends_at`"));
    }
    times.months = component(month, 1, 12)?;
    if !is_from_end {
        times.days = component(days, 1, 31)?;
        return Ok(None);
    }
    let day = days.parse::<u32>().ok().filter(|day| (1..=31).contains(day));
    day.map(|day| Some(day - 1)).ok_or_else(|| format!("`{word}` names several days from the end of the month"))
}

/// Parses `*`, `1,5`, `1..7`, `0/15` or `8..18/2`.
fn component(text: &str, first: u32, last: u32) -> Result<u64, String> {
    let number = |text: &str| {
        text.parse::<u32>()
            .ok()
            .filter(|number| (first..=last).contains(number))
            .ok_or_else(|| format!("`{text}` is not from {first} to {last}"))
    };
    text.split(',').try_fold(0, |mask, item| {
        let (range, step) = item.split_once('/').map_or((item, None), |(range, step)| (range, Some(step)));
        let (from, to) = match range.split_once("..") {
            _ if range == "*" => (first, last),
            Some((from, to)) => (number(from)?, number(to)?),
            None if step.is_some() => (number(range)?, last),
            None => (number(range)?, number(range)?),
        };
        if from > to {
            return Err(format!("`{range}` is a backward range"));
        }
        let step = step
            .map_or(Some(1), |step| step.parse::<u32>().ok().filter(|step| *step > 0))
            .ok_or_else(|| format!("`{item}` has no valid step"))?;
        let values = (from..=to).step_by(step as usize).fold(0, |mask, value| mask | 1 << value);
        Ok(mask | values)
    })
}

fn weekdays(text: &str) -> Result<u64, String> {
    let day = |name: &str| {
        let name = name.to_lowercase();
        let known = WEEKDAYS.iter().position(|day| name.starts_with(day)).map(|day| day as u32);
        known.ok_or_else(|| format!("`{name}` is not a day of the week"))
    };
    text.split(',').try_fold(0, |mask, item| {
        let Some((from, to)) = item.split_once("..").or_else(|| item.split_once('-')) else { return Ok(mask | 1 << day(item)?) };
        let (from, to) = (day(from)?, day(to)?);
        // The week begins on Monday.
        Ok(mask | if from <= to { all(from, to) } else { all(from, 6) | all(0, to) })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calendar_expressions_become_schedules() {
        for (text, here) in [
            ("daily", "0 0 * * *"),
            ("weekly", "0 0 * * MON"),
            ("quarterly", "0 0 1 1,4,7,10 *"),
            ("minutely", "* * * * *"),
            ("*:0/15", "*/15 * * * *"),
            ("Mon..Fri 08:30", "30 8 * * MON-FRI"),
            ("Sat,Sun *-*-* 6,18:00:00", "0 6,18 * * SUN,SAT"),
            ("Sat *-*-1..7 18:00:00", "0 18 * * SAT#1"),
            ("*-*-* 00:00:30", "30 0 0 * * *"),
            ("*-*~01 23:00", "0 23 L * *"),
            ("*-02~03", "0 0 L-2 2 *"),
            ("12-24", "0 0 24 12 *"),
            ("Fri..Mon 00:00", "0 0 * * SUN,MON,FRI,SAT"),
        ] {
            assert_eq!(schedule(text), Ok((here.to_owned(), None)), "{text}");
        }
        assert_eq!(schedule("*-*-* 06:00 Europe/Berlin"), Ok(("0 6 * * *".to_owned(), Some("Europe/Berlin".to_owned()))));
        for bad in ["2027-01-01", "25:00", "Foo 10:00", "*-*-*/0", "Mon *-*~07/1", "5..1:00:30"] {
            assert!(schedule(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_shorthand_can_have_a_time_zone() {
        assert_eq!(schedule("daily UTC"), Ok(("0 0 * * *".to_owned(), Some("UTC".to_owned()))));
    }
}
