//! Compares the descriptions of clock changes with the fires around them. The same expression in UTC shows the scheduled times.

use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::Schedule;

use crate::random::{Random, cases, seed};
use crate::{at, parse};

const ZONES: &[&str] = &["Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago", "Africa/Cairo", "Asia/Beirut"];
const HOUR_MS: i64 = 3_600_000;

fn fires(schedule: &Schedule, from: UnixMs, to: UnixMs) -> Vec<UnixMs> {
    std::iter::successors(schedule.next_after(from - 1), |fire| schedule.next_after(*fire)).take_while(|fire| *fire < to).collect()
}

/// How far a zone's clock is ahead of UTC.
fn offset_ms(zone: &str, at: UnixMs) -> i64 {
    let zone = jiff::tz::TimeZoneDatabase::bundled().get(zone).unwrap();
    i64::from(zone.to_offset(jiff::Timestamp::from_millisecond(at.0).unwrap()).seconds()) * 1_000
}

/// The clock change of a zone in this hour, if there is one: its instant, and the offsets before and after.
fn change_within(zone: &str, hour: UnixMs) -> Option<(UnixMs, i64, i64)> {
    if offset_ms(zone, hour - 1) == offset_ms(zone, hour + HOUR_MS - 1) {
        return None;
    }
    let minutes = (0..60).map(|minute| hour + minute * 60_000);
    let offsets = |at: UnixMs| (at, offset_ms(zone, at - 1), offset_ms(zone, at));
    minutes.map(offsets).find(|(_, before, after)| before != after)
}

#[test]
fn a_clock_change_is_reported_exactly_if_it_affects_the_fires() {
    let mut random = Random::new(seed());
    let changes: Vec<_> = ZONES
        .iter()
        .flat_map(|zone| {
            (0..2 * 365 * 24).filter_map(|hour| Some((*zone, change_within(zone, at("2026-01-01T00:00:00Z") + hour * HOUR_MS)?)))
        })
        .collect();
    assert!(changes.len() >= 20, "two a year and zone");
    let (mut told_of, mut silent) = (0, 0);
    for _ in 0..cases(1_500) {
        let minutes = ["0", "30", "*/10", "5,35", "*", "15-20"];
        let hours = ["*", "*/2", "*/3", "2", "0,1,2,3", "23", "1-3", "9"];
        let text = format!("{} {} * * {}", random.pick(&minutes), random.pick(&hours), random.pick(&["*", "*", "SUN", "MON-FRI"]));
        let (zone, (change, before, after)) = *random.pick(&changes);
        let (schedule, readings) = (parse(&text, zone).unwrap(), parse(&text, "UTC").unwrap());
        let told = schedule.clock_changes(change - 1_000, 1).into_iter().find(|told| told.at == change);
        // The times that are skipped or happen twice, and their fires.
        let span = (after - before).abs();
        let named = fires(&readings, change + before.min(after), change + before.max(after));
        let context = format!("{text} in {zone} at {change}: {told:?}, {named:?}");
        let words = told.map(|told| told.in_words).unwrap_or_default();
        if words.is_empty() {
            // The instants without the clock change.
            let undisturbed: Vec<UnixMs> =
                fires(&readings, change + before, change + before + span).iter().map(|at| *at - before).collect();
            assert!(named.is_empty() || fires(&schedule, change, change + span) == undisturbed, "{context}");
            silent += 1;
            continue;
        }
        told_of += 1;
        assert!(!named.is_empty(), "{context}");
        if after > before {
            let own = fires(&readings, change + after, change + after + span).into_iter().map(|at| at - after);
            let is_made_up = words.contains(" and not at ");
            let expected: Vec<UnixMs> = is_made_up.then_some(change).into_iter().chain(own).collect();
            assert_eq!(fires(&schedule, change, change + span), expected, "{context}");
            let is_named = !fires(&readings, change + after, change + after + 1).is_empty();
            assert!(!(is_made_up && is_named) && (is_named || !words.contains("anyway")), "{context}");
        } else {
            let both = fires(&schedule, change - span, change + span);
            let times = if words.contains("both times") { 2 } else { 1 };
            assert_eq!(both.len(), named.len() * times, "{context}");
            assert_eq!(times == 1, both.last().is_some_and(|last| *last < change), "{context}");
        }
    }
    assert!(told_of > 200 && silent > 200, "{told_of} {silent}");
}
