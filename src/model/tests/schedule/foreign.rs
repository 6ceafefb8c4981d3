//! Tests of the warnings and translations for schedules of AWS EventBridge and Quartz.

use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::{Schedule, foreign_warning};
use jiff::civil::{Date, date};

use crate::parse;
use crate::random::{Random, cases, seed};

/// The warning or the error for an expression.
fn message(text: &str) -> Option<String> {
    Schedule::parse(text, None, 0, UnixMs(0)).map_or_else(|error| Some(error.to_string()), |_| foreign_warning(text))
}

/// The expression that the message suggests.
pub fn suggested(text: &str) -> Option<String> {
    Some(message(text)?.split_once(", write `")?.1.split_once('`')?.0.to_owned())
}

#[test]
fn the_message_has_the_translation() {
    for (theirs, ours) in [
        ("*/10 * * * ? *", "*/10 * * * *"),
        ("0 6 1 * ? *", "0 6 1 * *"),
        ("0 18 ? * MON-FRI *", "0 18 * * MON-FRI"),
        ("TZ=Asia/Tokyo 0 0 7 ? * 2-6", "CRON_TZ=Asia/Tokyo 0 0 7 * * MON-FRI"),
        ("0 0 7 ? * L", "0 0 7 * * SAT"),
        ("0 /5 * * * ? *", "0 */5 * * * *"),
        ("CRON( 0 7 ? * 1 * )", "0 7 * * SUN"),
        ("rate(1 hour)", "@every 1h"),
        ("rate(7 Days)", "@every 7d"),
    ] {
        assert_eq!(suggested(theirs).as_deref(), Some(ours), "{theirs}");
    }
}

#[test]
fn the_message_says_what_cannot_be_kept() {
    for (text, part) in [
        ("0 12 * * ? 2027-2029", "write `0 12 * * *`. The year (2027-2029) can't be kept"),
        ("0 0 12 1 1 ? 2030", "The year (2030) can't be kept"),
        ("cron(0 9 31W * ? *)", "no translation: its day-of-month has `31W`"),
        ("cron(0 9 ? * 0 *)", "no translation: its days of the week are 1-7"),
        ("0 0 9 1 * 2 *", "no translation: one of the two day fields must be `?`"),
        ("rate(5 weeks)", "no translation: a rate is"),
        ("rate(0 days)", "no translation: its period"),
    ] {
        assert!(message(text).is_some_and(|message| message.contains(part)), "{text}: {:?}", message(text));
    }
}

#[test]
fn schedules_with_the_same_meaning_get_no_warning() {
    for text in [
        "0 12 ? * 2",
        "0 0 7 * * 2-6",
        "0 0 7 * * ?",
        "0 0 7 ? * MON-FRI",
        "0 0 7 ? * 1-7",
        "0 0 7 ? * 0-4",
        "0 7 * * ? 5",
        "0 25 * * ? *",
        "@daily",
    ] {
        assert_eq!(message(text), None, "{text}");
    }
    assert_eq!(foreign_warning("0 18 ? * MON-FRI *"), None, "it is an error");
}

/// A random field from `min` to `max`, and its values by the rules of both dialects.
fn field(random: &mut Random, min: i64, max: i64, names: &[&str]) -> (String, Vec<i64>) {
    let (mut items, mut values) = (Vec::new(), Vec::new());
    for _ in 0..random.within(1, 2) {
        let (from, to, step) = (random.within(min, max), random.within(min, max), random.within(1, 6));
        let name = |value: i64| names.get((value - min) as usize).map_or(value.to_string(), |name| (*name).to_owned());
        let (text, from, to, step) = match random.within(0, 7) {
            0 => ("*".to_owned(), min, max, 1),
            1 => (format!("*/{step}"), min, max, step),
            2 => (format!("{from}/{step}"), from, max, step),
            3 => (format!("{from}-{to}"), from, to, 1),
            4 => (format!("{from}-{to}/{step}"), from, to, step),
            5 => (format!("{}-{}", name(from), name(to)), from, to, 1),
            6 => (name(from), from, from, 1),
            _ => (from.to_string(), from, from, 1),
        };
        let count = max - min + 1;
        values.extend((from..=if to < from { to + count } else { to }).step_by(step as usize).map(|value| min + (value - min) % count));
        items.push(text);
    }
    values.sort_unstable();
    values.dedup();
    (items.join(","), values)
}

type Days = Box<dyn Fn(Date) -> bool>;

/// Random fields for the day of the month and the day of the week, and the days that they mean.
fn days(random: &mut Random) -> (String, String, Days) {
    let weekday = |day: Date| i64::from(day.weekday().to_sunday_one_offset());
    let left = |day: Date| i64::from(day.days_in_month() - day.day());
    // The working day of the month that is nearest to a day.
    let nearest = move |day: Date, to: i64| {
        let working = (1..=day.days_in_month()).filter(|other| !matches!(weekday(date(day.year(), day.month(), *other)), 1 | 7));
        working.min_by_key(|other| (i64::from(*other) - to).abs()) == Some(day.day())
    };
    let (named, nth, number) = (random.within(1, 7), random.within(1, 5), random.within(1, 27));
    let of_month = |text: String, days: Days| (text, "?".to_owned(), days);
    let of_week = |text: String, days: Days| ("?".to_owned(), text, days);
    match random.within(0, 11) {
        0 => of_month("L".into(), Box::new(move |day| left(day) == 0)),
        1 => of_month(format!("L-{number}"), Box::new(move |day| left(day) == number)),
        2 => of_month(format!("{number}W"), Box::new(move |day| nearest(day, number))),
        3 => of_month("LW".into(), Box::new(move |day| nearest(day, 31))),
        4 => of_week("L".into(), Box::new(move |day| weekday(day) == 7)),
        5 => of_week(format!("{named}L"), Box::new(move |day| weekday(day) == named && left(day) < 7)),
        6 => of_week(format!("{named}#{nth}"), Box::new(move |day| weekday(day) == named && i64::from(day.day() + 6) / 7 == nth)),
        7 => {
            let (text, values) = field(random, 1, 31, &[]);
            of_month(text, Box::new(move |day| values.contains(&day.day().into())))
        }
        _ => {
            let (text, values) = field(random, 1, 7, &["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"]);
            of_week(text, Box::new(move |day| values.contains(&weekday(day))))
        }
    }
}

/// If there is no suggestion, the expression itself must have the meaning of its dialect.
#[test]
fn a_translation_fires_when_the_original_does_in_its_dialect() {
    let mut random = Random::new(seed());
    for _ in 0..cases(400) {
        let [(second, seconds), (minute, minutes), (hour, hours)] = [59, 59, 23].map(|max| field(&mut random, 0, max, &[]));
        let ((day, weekday, is_day), (month, months)) = (days(&mut random), field(&mut random, 1, 12, &[]));
        let shared = format!("{minute} {hour} {day} {month} {weekday}");
        let (theirs, seconds) = match random.within(0, 3) {
            0 => (format!("{shared} *"), vec![0]),
            1 => (format!("cron({shared} *)"), vec![0]),
            2 => (format!("{second} {shared} *"), seconds),
            _ => (format!("{second} {shared}"), seconds),
        };
        let ours = suggested(&theirs).unwrap_or(theirs.clone());
        let about = format!("seed {}: `{theirs}` as `{ours}`", seed());
        let year = date(2028, 1, 1).series(jiff::Span::new().days(1)).take(366);
        let mut year = year.map(|day| (day, months.contains(&day.month().into()) && is_day(day)));
        let Ok(schedule) = parse(&ours, "UTC") else {
            assert!(year.all(|(_, fires)| !fires), "{about}");
            continue;
        };
        assert_eq!(foreign_warning(&ours), None, "{about}");
        let mut is_first = true;
        for (day, fires) in year {
            let midnight = day.in_tz("UTC").unwrap().timestamp().as_second();
            let (after, to) = (UnixMs::from_secs(midnight - 1), UnixMs::from_secs(midnight + 86_399));
            assert_eq!(schedule.next_after(after).is_some_and(|next| next <= to), fires, "{about}, on {day}");
            if fires && std::mem::take(&mut is_first) {
                assert_eq!(schedule.count_between(after, to), (hours.len() * minutes.len() * seconds.len()) as u64, "{about}");
                for _ in 0..20 {
                    let at = midnight + random.pick(&hours) * 3_600 + random.pick(&minutes) * 60 + random.pick(&seconds);
                    assert_eq!(schedule.next_after(UnixMs::from_secs(at - 1)), Some(UnixMs::from_secs(at)), "{about}");
                }
            }
        }
    }
}
