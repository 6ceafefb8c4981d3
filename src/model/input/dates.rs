//! Reads dates without a time of day, as people and spreadsheets write them, and days of the week.

use std::collections::BTreeSet;

use jiff::civil;

use crate::{Date, Weekday};

use super::encoding::trim;
use super::times::{MONTHS, WEEKDAYS};
use super::words;

/// The meaning of `03/04/2027`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum DateOrder {
    DayFirst,
    MonthFirst,
}

/// Continues a sentence that begins with the text.
#[derive(Clone, PartialEq, Debug, thiserror::Error)]
pub enum NoDate {
    #[error("is not a date such as 2027-12-25")]
    Unknown,
    #[error("is ambiguous: {0}. Write dates as 2027-12-25")]
    Ambiguous(String),
    #[error("{0}")]
    Wrong(String),
    #[error("looks like the serial number of a spreadsheet, which counts from 1900 or from 1904. Format the cells as dates")]
    Serial,
}

pub fn read(text: &str, order: Option<DateOrder>) -> Result<Date, NoDate> {
    let text = trim(text).to_lowercase();
    let (text, has_time) = without_time(&text);
    let (mut numbers, mut month, mut day_of_week) = (Vec::new(), None, None);
    for word in text.split(|c: char| c.is_whitespace() || "-/.,()年月日".contains(c)).filter(|word| !word.is_empty()) {
        let digits = ["st", "nd", "rd", "th"].iter().find_map(|end| word.strip_suffix(end)).unwrap_or(word);
        match (named(&MONTHS, word), weekday(word)) {
            _ if (1..=8).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit()) => numbers.push(digits),
            (Some(index), _) if month.is_none() => month = Some((index + 1).to_string()),
            (_, Some(day)) if day_of_week.is_none() => day_of_week = Some(day),
            _ => return Err(NoDate::Unknown),
        }
    }
    let date = match (&numbers[..], month.as_deref()) {
        ([all], None) if all.len() == 8 => date_of(&all[..4], &all[4..6], &all[6..]),
        ([days] | [days, _], None) if days.len() == 5 => return Err(NoDate::Serial),
        (&[year, month, day], None) | (&[year, day], Some(month)) if year.len() == 4 => date_of(year, month, day),
        ([_, _, year], None) | ([_, year], Some(_)) if year.len() == 2 && order.is_none() => {
            return Err(NoDate::Ambiguous("its year has only two digits".into()));
        }
        ([day, year], Some(month)) => date_of(year, month, day),
        ([first, second, year], None) => match (order, date_of(year, second, first), date_of(year, first, second)) {
            (Some(DateOrder::DayFirst), date, _) | (Some(DateOrder::MonthFirst), _, date) => date,
            // Spreadsheets write dots only where the day comes first.
            (None, date, _) if text.contains('.') && !text.contains(['/', '-']) => date,
            (None, Some(one), Some(other)) if one != other => {
                return Err(NoDate::Ambiguous(format!("it can be {} or {}", one.in_words(), other.in_words())));
            }
            (None, one, other) => one.or(other),
        },
        ([day], Some(_)) if day.len() <= 2 => return Err(NoDate::Wrong("has no year".into())),
        _ => return Err(NoDate::Unknown),
    };
    match date {
        None => Err(NoDate::Wrong("is not a day that exists".into())),
        Some(_) if has_time => Err(NoDate::Wrong("has a time of day, but a whole day is wanted".into())),
        Some(date) if day_of_week.is_none_or(|day| day == date.weekday()) => Ok(date),
        Some(date) => Err(NoDate::Wrong(format!("has the wrong weekday: {date} is a {}", date.weekday().in_words()))),
    }
}

/// The text before a time of day, and whether that is another time than midnight.
fn without_time(text: &str) -> (&str, bool) {
    let colon = text.find(':').filter(|colon| text[colon + 1..].starts_with(|c: char| c.is_ascii_digit()));
    let Some(start) = colon.and_then(|colon| text[..colon].rfind([' ', 't'])) else { return (text, false) };
    let (time, offset) = text[start + 1..].split_once(['+', '-', 'z']).unwrap_or((&text[start + 1..], ""));
    let time = time.strip_suffix("am").and_then(|time| time.strip_prefix("12")).unwrap_or(time);
    (&text[..start], !time.trim().chars().all(|c| "0:.".contains(c)) || !offset.chars().all(|c| c.is_ascii_digit() || c == ':'))
}

fn date_of(year: &str, month: &str, day: &str) -> Option<Date> {
    let year = year.parse::<i16>().ok()? + if year.len() == 2 { 2000 } else { 0 };
    civil::Date::new(year, month.parse().ok()?, day.parse().ok()?).ok().filter(|_| year >= 1900).map(Date::of)
}

fn named(names: &[&str], word: &str) -> Option<usize> {
    names.iter().position(|name| word.len() >= 3 && name.starts_with(word))
}

/// `mon` or `Monday`.
pub fn weekday(word: &str) -> Option<Weekday> {
    named(&WEEKDAYS, &trim(word).to_lowercase()).map(|index| Weekday::ALL[index])
}

/// `Mar` or `March`.
pub fn is_month(word: &str) -> bool {
    named(&MONTHS, &trim(word).to_lowercase()).is_some()
}

/// `mon-fri`, `sun-thu` or `mon,wed,sat`.
pub fn weekdays(text: &str) -> Option<BTreeSet<Weekday>> {
    let mut days = BTreeSet::new();
    for item in words::list(text) {
        let (first, last) = item.split_once(['-', '–']).unwrap_or((item, item));
        let (first, last) = (weekday(first)? as usize, weekday(last)? as usize);
        days.extend(Weekday::ALL.into_iter().cycle().skip(first).take((last + 7 - first) % 7 + 1));
    }
    Some(days).filter(|days| !days.is_empty())
}
