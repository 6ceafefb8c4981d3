//! Tests of schedules with several expressions.

use std::collections::BTreeSet;

use chrono_flow_model::schedule::{JobFires, Schedule, ScheduleCache, foreign_warning, in_words};
use chrono_flow_model::{Job, JobSpec, SpecText, UnixMs};

use crate::calendar::{DAY_MS, HOUR_MS, PLACES, job};
use crate::random::{Random, cases, seed};
use crate::{at, fires, parse};

#[test]
fn a_union_has_each_fire_of_its_expressions_once() {
    let all = "30 2 * * *|*/20 0-3,23 * * *|0 3 * * *|*/30 * * * *|30 */2 * * *|*/7 0,59 2,3 * * *|H H * * *|@daily|@hourly|0 0 L * *|\
               15 * * * SUN|30 23 * * SAT|@every 1h|@every 90m|@every 1001s|@every 25h|@every 36524d1s|@every 36525d";
    let (all, mut random) = (all.split('|').collect::<Vec<_>>(), Random::new(seed()));
    for _ in 0..cases(1_000) {
        let texts: Vec<&str> = (0..random.within(2, 4)).map(|_| *random.pick(&all)).collect();
        let (zone, day) = *random.pick(&PLACES);
        let mut near =
            |from, to| at(&format!("{day}T00:00:00Z")) + random.within(from, to) * HOUR_MS / 2 + *random.pick(&[0, 0, -1, 7_000]);
        let (anchor, after, to) = (near(-99, 9), near(-60, 9), near(0, 99));
        let (read, max) = (*random.pick(&[JobFires::of, JobFires::since_ever]), random.within(0, 99) as usize);
        let of = |text: &str| read(&Job { created_at: anchor, ..job(text, zone) }).unwrap();
        let expected: BTreeSet<UnixMs> = texts.iter().flat_map(|text| of(text).between(after, to).collect::<Vec<_>>()).collect();
        let (expected, union) = (Vec::from_iter(expected), of(&texts.join(*random.pick(&[";", "\n"]))));
        let case = format!("CHRONO_FLOW_SEED={}: {texts:?} in {zone} since {anchor}, from {after} to {to}", seed());
        assert_eq!(union.between(after, to).collect::<Vec<_>>(), expected, "{case}");
        assert_eq!(union.count_between(after, to), expected.len() as u64, "{case}");
        assert_eq!(union.last_between(after, to, max), expected[expected.len().saturating_sub(max)..], "{case}");
    }
}

#[test]
fn dense_unions_are_counted_over_centuries() {
    for (text, years, of_30_s) in [("*/2 * * * * *; */3 * * * * *", 450, 20), ("*/2 * * * * *; @every 3s; @every 5s", 50, 22)] {
        let (schedule, to) = (parse(text, "Europe/Berlin").unwrap(), UnixMs(years * 365 * DAY_MS));
        assert_eq!(schedule.count_between(UnixMs(0), to), to.0 as u64 / 30_000 * of_30_s, "{text}");
        assert_eq!(schedule.count_between(UnixMs(i64::MAX), UnixMs(i64::MIN)), 0);
        assert_eq!(schedule.count_between(UnixMs::MAX - 30_000, UnixMs(i64::MAX)), of_30_s);
    }
}

#[test]
fn only_separators_need_level_6() {
    let read =
        |text: &str| (fires(&parse(text, "UTC").unwrap(), UnixMs(0), 4), SpecText::of(&JobSpec::new("a", text, "true")).unwrap().level());
    for text in
        ["@daily;0 12 * * *", "\r\n0 0 * * *\r\n \r\n0 12 * * *\r\n", "TZ=UTC\n@daily\n0 12 * * *", "0 0,12 * * *;", "@daily\r@every 12h"]
    {
        assert_eq!(read(text), (read("0 0,12 * * *").0, 6), "{text:?}");
    }
    for text in ["0 0,12\n* * *", "0 0 12 * *\n*", "@Every\r\n12h", "TZ=UTC\n0\n0 12 * * *\n", "TZ=UTC\n@daily\n"] {
        assert_eq!(read(text), (read(&text.replace(['\r', '\n'], " ")).0, 1), "{text:?}");
    }
}

#[test]
fn errors_and_advice_name_their_expression() {
    for (text, column, part) in [
        ("@daily; 0 25 * * *", 11, "found `25`; allowed: 0-23"),
        ("0 1 * * *\r\n0 2 * *", 12, "found `0 2 * *`; allowed: 5 fields"),
        (" ;\n;", 2, "allowed: 5 fields"),
        ("@daily;0 0 30 2 *", 12, "a date that exists"),
        ("@daily;TZ=Japan @hourly", 8, "one time zone for all expressions"),
        ("TZ=UTC @daily; rate(5 minutes)", 16, "write `@every 5m`"),
        (&"@daily;".repeat(101), 701, "at most 100 expressions"),
        (&"@every 1h;".repeat(5), 41, "4 with @every"),
    ] {
        let error = parse(text, "UTC").unwrap_err();
        assert!(error.column() == column && error.to_string().contains(part), "{text:?}: {error}");
    }
    let [one, other] = ["TZ=UTC 0 12 * * ? *", "0 0 7 ? * 2#1"].map(|text| foreign_warning(text).unwrap());
    assert_eq!(foreign_warning("TZ=UTC 0 12 * * ? *; @daily; 0 0 7 ? * 2#1"), Some(format!("{one}. {other}")));
}

#[test]
fn a_union_is_described_as_a_whole() {
    let words = in_words("0 8 * * 1-5; 30 10 * * SAT; @every 7h", "Europe/Berlin", 0).unwrap();
    assert_eq!(words, "Weekdays at 08:00; Saturdays at 10:30; every 7h, Berlin time");
    for (text, expected) in [
        ("30 2 * * *; 0 3 * * *", &["does not run at 02:30, as it runs at 03:00 anyway.", "runs at 02:30 the first time only."][..]),
        (
            "10 2 * * *; 30 */2 * * *",
            &["runs once, at 03:00, and not at 02:10 and 02:30.", "runs at 02:10 the first time only, and at 02:30 both times."],
        ),
        ("0 */2 * * *; @hourly; @every 1h", &[]),
    ] {
        let schedule = Schedule::parse(&format!("TZ=Europe/Berlin {text}"), None, 0, UnixMs(0)).unwrap();
        let changes = schedule.clock_changes(at("2026-01-01T00:00:00Z"), 2);
        assert_eq!(changes.iter().map(|change| change.in_words.split_once("this job ").unwrap().1).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn jobs_do_not_share_the_anchor_of_a_cached_union() {
    let mut cache = ScheduleCache::new(9);
    for created_at in [UnixMs(1), UnixMs(2)] {
        let fires = JobFires::with(&Job { created_at, ..job("@daily; @every 5m", "UTC") }, &mut cache).unwrap();
        assert_eq!(fires.next_after(UnixMs(0)), Some(created_at));
    }
}
