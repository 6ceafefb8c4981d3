//! Tests that descriptions of schedules are true and complete: they match the fires, and equal descriptions mean equal fires.

use std::collections::{BTreeSet, HashMap};

use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::in_words;

use crate::random::{Random, cases, seed};
use crate::{at, fires, parse};

const SECONDS: &[&str] = &["0", "0", "0", "*", "*/10", "30", "5,50", "*/7"];
const MINUTES: &[&str] = &["0", "5", "*", "*/15", "*/7", "7,22", "10-20", "0-30/10", "59"];
const HOURS: &[&str] = &["*", "0", "6-20", "*/2", "1-23/2", "8,10", "1,3,5,7,9,11,13", "22-23", "*/5"];
const DAYS: &[&str] = &["*", "*", "*", "1", "1,15", "L", "L-1", "L-3", "LW", "15W", "10-20", "*/2", "31"];
const MONTHS: &[&str] = &["*", "*", "*", "1", "2-4", "*/3"];
const WEEKDAYS: &[&str] = &["*", "*", "*", "1-5", "MON-FRI", "0", "7", "6,0", "5L", "5#2", "*/2", "1-6"];

#[test]
fn expressions_with_the_same_description_have_the_same_fires() {
    let (seed, mut seen, mut alike) = (seed(), HashMap::new(), 0);
    let mut random = Random::new(seed);
    for _ in 0..cases(20_000) {
        let text = [SECONDS, MINUTES, HOURS, DAYS, MONTHS, WEEKDAYS].map(|values| *random.pick(values)).join(" ");
        // For example the 31st of February.
        let Ok(schedule) = parse(&text, "Europe/Berlin") else { continue };
        let words = in_words(&text, "Europe/Berlin", 0).unwrap();
        let other: &String = seen.entry(words.clone()).or_insert_with(|| text.clone());
        if *other != text {
            alike += 1;
            let other_schedule = parse(other, "Europe/Berlin").unwrap();
            for from in ["2026-01-01T00:00:00Z", "2026-03-28T12:00:00Z", "2026-10-24T23:30:00Z"] {
                let next = |schedule| fires(schedule, at(from), 30);
                assert_eq!(next(&schedule), next(&other_schedule), "CHRONO_FLOW_SEED={seed}: `{text}` and `{other}` are both: {words}");
            }
        }
    }
    assert!(alike > 100, "only {alike} expressions read like another");
}

const DAY_MS: i64 = 86_400_000;
const DAY_NAMES: &str = "Monday Tuesday Wednesday Thursday Friday Saturday Sunday";
const MONTH_NAMES: &str = "January February March April May June July August September October November December";

/// A list of up to `count_max` values of a field.
fn list(random: &mut Random, from: i64, to: i64, count_max: i64) -> String {
    let count = random.within(1, count_max);
    let values: BTreeSet<i64> = (0..count).map(|_| random.within(from, to)).collect();
    values.iter().map(i64::to_string).collect::<Vec<_>>().join(",")
}

/// An expression whose description lists its times, or names the first and the last one.
fn expression(random: &mut Random) -> String {
    let times = if random.chance(75) {
        format!("{} {}", list(random, 0, 59, 2), list(random, 0, 23, 3))
    } else {
        format!("*/15 {}-{}", random.within(1, 11), random.within(12, 23))
    };
    let months = if random.chance(10) { "*".to_owned() } else { list(random, 1, 12, 3) };
    let weekdays = match random.within(0, 9) {
        0 => "*".to_owned(),
        1 => "MON-FRI".to_owned(),
        2 => format!("{}L", random.within(0, 6)),
        3 => format!("{}#{}", random.within(0, 6), random.within(1, 4)),
        _ => list(random, 0, 7, 4),
    };
    format!("{times} * {months} {weekdays}")
}

/// The names that a description contains. If it has none, it means all.
fn named(words: &str, names: &str) -> BTreeSet<String> {
    let (said, others): (BTreeSet<String>, BTreeSet<String>) =
        names.split(' ').map(str::to_owned).partition(|name| words.contains(name.as_str()));
    if said.is_empty() { others } else { said }
}

/// Formats instants in UTC. The names come from the calendar library, not from the code under test.
fn formatted(instants: &[UnixMs], format: &str) -> BTreeSet<String> {
    instants.iter().map(|instant| jiff::Timestamp::from_millisecond(instant.0).unwrap().strftime(format).to_string()).collect()
}

#[test]
fn the_weekdays_months_and_times_in_the_words_are_those_of_the_fires() {
    let seed = seed();
    let mut random = Random::new(seed);
    let (before_year, next_year) = (at("2025-12-31T23:59:59Z"), at("2027-01-01T00:00:00Z"));
    let end_of_day = |fire: UnixMs| UnixMs((fire.0 / DAY_MS + 1) * DAY_MS - 1);
    for _ in 0..cases(3_000) {
        let text = expression(&mut random);
        let schedule = parse(&text, "UTC").unwrap();
        let words = in_words(&text, "UTC", 0).unwrap();
        let case = format!("CHRONO_FLOW_SEED={seed}: `{text}` is: {words}");

        let first = schedule.next_after(before_year);
        let days = std::iter::successors(first, |fire| schedule.next_after(end_of_day(*fire)));
        let days: Vec<UnixMs> = days.take_while(|fire| *fire < next_year).collect();
        let weekdays = if words.to_lowercase().contains("weekdays") { "Monday Tuesday Wednesday Thursday Friday" } else { words.as_str() };
        assert_eq!(named(weekdays, DAY_NAMES), formatted(&days, "%A"), "{case}");
        assert_eq!(named(&words, MONTH_NAMES), formatted(&days, "%B"), "{case}");

        let times = std::iter::successors(first, |fire| schedule.next_after(*fire));
        let mut times: Vec<UnixMs> = times.take_while(|fire| *fire <= end_of_day(days[0])).collect();
        if words.contains(" from ") {
            times = vec![times[0], times[times.len() - 1]];
        }
        let said: BTreeSet<String> = words.split([' ', ',']).filter(|word| word.contains(':')).map(str::to_owned).collect();
        assert_eq!(said, formatted(&times, "%H:%M"), "{case}");
    }
}
