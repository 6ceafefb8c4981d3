//! Translates single fields of AWS EventBridge and Quartz.

use crate::schedule::field::{DAYS, Field};

/// A field that has the same values here. `?` becomes `*`, and `/5` becomes `*/5`.
pub fn plain(field: &str) -> String {
    let item = |item: &str| match item {
        "?" => "*".to_owned(),
        _ if item.starts_with('/') => format!("*{item}"),
        _ => item.to_owned(),
    };
    field.split(',').map(item).collect::<Vec<_>>().join(",")
}

/// The days of the week as names, which mean the same everywhere. None if the field has an unknown day.
pub fn weekdays(field: &str) -> Option<String> {
    Some(plain(field).split(',').map(weekday_item).collect::<Option<Vec<_>>>()?.join(","))
}

fn weekday_item(item: &str) -> Option<String> {
    let (days, rest) = item.split_at(item.find(['/', '#', 'L', 'l']).unwrap_or(item.len()));
    Some(match days.split_once('-') {
        Some((from, to)) => format!("{}-{}{rest}", weekday(from)?, weekday(to)?),
        None if days == "*" => item.to_owned(),
        // Alone, `L` is the last day of the week.
        None if item.eq_ignore_ascii_case("L") => "SAT".to_owned(),
        // Their steps end on Saturday, ours on Sunday.
        None if rest.starts_with('/') => format!("{}-SAT{rest}", weekday(days)?),
        None => format!("{}{rest}", weekday(days)?),
    })
}

fn weekday(day: &str) -> Option<&'static str> {
    let from_sunday = Field::DayOfWeek.named(day).or_else(|| day.parse::<u8>().ok()?.checked_sub(1))?;
    DAYS.get(usize::from(from_sunday)).copied()
}

/// Whether a field can be the year, which is from 1970 to 2199.
pub fn is_years(field: &str) -> bool {
    let is_year = |text: &str| text.parse::<u16>().is_ok_and(|year| (1970..=2199).contains(&year));
    field.split(',').all(|item| {
        let (years, step) = item.split_once('/').unwrap_or((item, "1"));
        step.parse::<u16>().is_ok() && (years == "*" || years.splitn(2, '-').all(is_year))
    })
}

/// Translates the text in `rate(…)`.
pub fn rate(text: &str) -> Result<String, String> {
    let text = text.trim_ascii().to_ascii_lowercase();
    let (count, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    match unit.strip_suffix('s').unwrap_or(unit).trim_ascii() {
        unit @ ("minute" | "hour" | "day") if !count.is_empty() => Ok(format!("@every {count}{}", &unit[..1])),
        _ => Err("a rate is a whole number with minutes, hours or days. Here, a period looks like `@every 1h30m`".to_owned()),
    }
}
