//! Describes how the start and end of daylight-saving time affect a schedule, and finds what other rules for its zone would change.
//!
//! A clock change affects a schedule with times that are skipped or happen twice. It does not affect an interval that stays even: every ten
//! minutes remains every ten minutes.

use std::collections::BTreeMap;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::UnixMs;
use crate::time::{DAY_S, MINUTE_S, SECOND_MS};

use super::resolve::Clock;
use super::zone::{CYCLE_S, LAST_S, REPEATS_FROM_S, Stretch, Zone};
use super::{Schedule, second};

/// How many times a sentence lists separately.
const TIMES_MAX: usize = 4;
/// The fires of a dense schedule are compared with those by other rules once in this many seconds.
const PROBE_EVERY_S: i64 = 3_600;

/// A clock change (daylight saving time) that affects a schedule.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ClockChange {
    /// When the clock changes.
    pub at: UnixMs,
    /// The effect on the schedule.
    pub in_words: String,
}

impl Schedule {
    /// The next clock changes after an instant that affect this schedule, at most `max`.
    pub fn clock_changes(&self, after: UnixMs, max: usize) -> Vec<ClockChange> {
        let (intervals, walls): (Vec<_>, Vec<_>) = self.clocks().partition(|clock| clock.interval);
        if intervals.is_empty() && walls.is_empty() {
            return Vec::new();
        }
        let mut stretch = self.zone.stretch_at(second(after));
        // Time zones and the calendar repeat together. A change that does not happen in one cycle never does.
        let last = (stretch.start.max(REPEATS_FROM_S) + CYCLE_S).min(LAST_S);
        let mut changes = Vec::new();
        while stretch.end <= last && changes.len() < max {
            let before = stretch;
            stretch = self.zone.stretch_at(before.end);
            let effect = change(&walls, &intervals, &before, &stretch);
            changes.extend(effect.map(|in_words| ClockChange { at: UnixMs::from_secs(stretch.start), in_words }));
        }
        changes
    }
}

/// The effect of the change between two periods on the wall-clock and interval expressions of a schedule. None if there is no effect.
fn change(walls: &[Clock<'_>], intervals: &[Clock<'_>], before: &Stretch, after: &Stretch) -> Option<String> {
    let (shown, then) = (before.end_reading(), after.first_reading());
    let (is_forward, from, to) = (then > shown, shown.min(then), shown.max(then));
    // For a wall-clock job, times that the clock has already shown don't fire again.
    let (mut once, mut each) = (readings(walls, if is_forward { after.seen } else { from }, to), readings(intervals, from, to));
    once.retain(|reading| is_forward || each.binary_search(reading).is_err());
    // The intervals stay even if their fires after the change are the same as without it.
    let span = to - from;
    if !each.is_empty() && span < DAY_S && each.iter().map(|reading| reading + span).eq(readings(intervals, to, to + span)) {
        each.clear();
    }
    let does = match (is_forward, once.is_empty(), each.is_empty()) {
        (_, true, true) => return None,
        (true, true, false) => format!("does not run {}", named(&each, from)),
        (true, false, _) => {
            once.extend(each);
            once.sort_unstable();
            once.dedup();
            let (named, instead) = (named(&once, from), time(then, then));
            match walls.iter().chain(intervals).any(|clock| clock.calendar.count_within(then, then) > 0) {
                true => format!("does not run {named}, as it runs at {instead} anyway"),
                false if once.len() > 1 => format!("runs once, at {instead}, and not {named}"),
                false => format!("runs at {instead} and not {named}"),
            }
        }
        (false, false, true) => format!("runs {} the first time only", named(&once, from)),
        (false, true, false) => format!("runs {} both times", named(&each, from)),
        (false, false, false) => format!("runs {} the first time only, and {} both times", named(&once, from), named(&each, from)),
    };
    let verb = if is_forward { "jumps" } else { "goes back" };
    let day = Timestamp::from_second(shown).ok()?.strftime("%-d %B %Y").to_string();
    Some(format!("On {day} at {} the clock {verb} to {}: this job {does}.", time(shown, shown), time(then, shown)))
}

/// The readings in `from..to` that match any of the clocks, in order.
fn readings(clocks: &[Clock<'_>], from: i64, to: i64) -> Vec<i64> {
    let mut minutes = BTreeMap::<i64, u64>::new();
    for Clock { calendar, .. } in clocks {
        let mut end = to;
        while let Some(reading) = calendar.last_within(from, end - 1) {
            end = reading - reading.rem_euclid(MINUTE_S);
            *minutes.entry(end).or_default() |= calendar.seconds_in(end.rem_euclid(DAY_S) / MINUTE_S);
        }
    }
    let all = minutes.into_iter().flat_map(|(start, mask)| {
        (mask.trailing_zeros()..=mask.ilog2()).filter(move |second| mask >> second & 1 == 1).map(move |second| start + i64::from(second))
    });
    all.filter(|reading| (from..to).contains(reading)).collect()
}

/// Such as "at 02:00 and 02:30".
fn named(readings: &[i64], from: i64) -> String {
    let time = |reading: &i64| time(*reading, from);
    match readings {
        [] => String::new(),
        [one] => format!("at {}", time(one)),
        [first, .., last] if readings.len() > TIMES_MAX => {
            format!("at the {} times from {} to {}", readings.len(), time(first), time(last))
        }
        [most @ .., last] => format!("at {} and {}", most.iter().map(time).collect::<Vec<_>>().join(", "), time(last)),
    }
}

/// Formats a reading as `02:30`. Adds the seconds if they are not 0, and the day if it differs from that of `other`.
fn time(reading: i64, other: i64) -> String {
    let form = match (reading % MINUTE_S == 0, reading.div_euclid(DAY_S) == other.div_euclid(DAY_S)) {
        (true, true) => "%H:%M",
        (false, true) => "%H:%M:%S",
        (true, false) => "%H:%M on %-d %B",
        (false, false) => "%H:%M:%S on %-d %B",
    };
    Timestamp::from_second(reading).map(|at| at.strftime(form).to_string()).unwrap_or_default()
}

/// The offsets of a zone by the data of a leader. A later leader with other data compares them with its own. A format.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ZoneRules {
    pub version: super::ZoneDataVersion,
    /// The fires after this instant were decided by these rules.
    pub since: UnixMs,
    /// From each of these instants on, the offset in seconds. The last one lasts until `until`.
    pub offsets: Vec<(UnixMs, i64)>,
    pub until: UnixMs,
}

impl ZoneRules {
    /// The rules of this program from `from` to `until`. None if it does not know the zone.
    pub fn bundled(name: &str, since: UnixMs, from: UnixMs, until: UnixMs) -> Option<ZoneRules> {
        let zone = Zone::named(name)?;
        let starts = std::iter::successors(Some(second(from)), |at| Some(zone.stretch_at(*at).end)).take_while(|at| *at <= second(until));
        let offsets = starts.map(|at| (UnixMs::from_secs(at), zone.stretch_at(at).offset)).collect();
        Some(ZoneRules { version: super::ZoneDataVersion::BUNDLED, since, offsets, until })
    }

    /// By how much the clock of this program is ahead of these rules at an instant. 0 if that is unknown.
    pub fn jump_ms(&self, name: &str, at: UnixMs) -> i64 {
        let old = self.offsets.iter().rfind(|(from, _)| *from <= at).filter(|_| at <= self.until);
        old.zip(Zone::named(name)).map_or(0, |((_, old), zone)| (zone.stretch_at(second(at)).offset - old) * SECOND_MS)
    }
}

/// The rules of a zone in another version of the data, within a time span.
pub struct OtherRules {
    zone: Zone,
    from_s: i64,
    to_s: i64,
}

impl OtherRules {
    /// Reads a TZif file (RFC 9636). None if it is not valid, or if it has the bundled offsets from `from` to `to`.
    pub fn read(name: &str, file: &[u8], from: UnixMs, to: UnixMs) -> Option<OtherRules> {
        let (bundled, zone) = (Zone::named(name)?, Zone::of(&TimeZone::tzif(name, file).ok()?));
        let (from_s, to_s) = (second(from), second(to));
        let starts = std::iter::successors(Some(from_s), |at| Some(bundled.stretch_at(*at).end.min(zone.stretch_at(*at).end)));
        let differs = starts.take_while(|at| *at <= to_s).any(|at| bundled.stretch_at(at).offset != zone.stretch_at(at).offset);
        differs.then_some(OtherRules { zone, from_s, to_s })
    }

    /// The first instant at which a schedule of this zone fires by only one of the two versions.
    pub fn first_difference(&self, schedule: &Schedule) -> Option<UnixMs> {
        let next = |zone: &Zone, after| schedule.clocks().filter_map(|clock| Clock { zone, ..clock }.next_after(after)).min();
        let mut after = self.from_s;
        loop {
            let (ours, theirs) = (next(schedule.zone, after)?, next(&self.zone, after)?);
            let first = Some(ours.min(theirs)).filter(|first| *first <= self.to_s)?;
            if ours != theirs {
                return Some(UnixMs::from_secs(first));
            }
            after = first.max(after + PROBE_EVERY_S);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(text: &str, zone: &str, from: &str) -> Vec<String> {
        let from = from.parse().unwrap();
        let schedule = Schedule::parse(text, Some(zone), 0, from).unwrap();
        schedule.clock_changes(from, 2).into_iter().map(|change| change.in_words).collect()
    }

    #[test]
    fn the_effect_of_a_clock_change_is_described_correctly() {
        let forward = "On 29 March 2026 at 02:00 the clock jumps to 03:00: this job";
        let back = "On 25 October 2026 at 03:00 the clock goes back to 02:00: this job";
        for (text, spring, autumn) in [
            ("30 2 * * *", "runs at 03:00 and not at 02:30.", "runs at 02:30 the first time only."),
            (
                "*/20 2 * * *",
                "runs once, at 03:00, and not at 02:00, 02:20 and 02:40.",
                "runs at 02:00, 02:20 and 02:40 the first time only.",
            ),
            ("0 2,3 * * *", "does not run at 02:00, as it runs at 03:00 anyway.", "runs at 02:00 the first time only."),
            ("30 */2 * * *", "does not run at 02:30.", "runs at 02:30 both times."),
            (
                "* 2 * * *",
                "runs once, at 03:00, and not at the 60 times from 02:00 to 02:59.",
                "runs at the 60 times from 02:00 to 02:59 the first time only.",
            ),
            ("5 30 2 * * *", "runs at 03:00 and not at 02:30:05.", "runs at 02:30:05 the first time only."),
        ] {
            let expected = [format!("{forward} {spring}"), format!("{back} {autumn}")];
            assert_eq!(told(text, "Europe/Berlin", "2026-01-01T00:00:00Z"), expected, "{text}");
        }
        for untouched in ["0 9 * * *", "*/10 * * * *", "0 * * * *", "* * * * * *", "@every 1h", "30 2 * * MON"] {
            assert_eq!(told(untouched, "Europe/Berlin", "2026-01-01T00:00:00Z"), [""; 0], "{untouched}");
        }
        assert_eq!(told("30 2 * * *", "UTC", "2026-01-01T00:00:00Z"), [""; 0]);
    }

    #[test]
    fn rare_changes_are_found_however_distant_and_odd_ones_name_their_days() {
        // The first clock change on a 25 March after 2029 is in 2035.
        let rare = told("30 2 25 3 *", "Europe/Berlin", "2030-01-01T00:00:00Z");
        assert!(rare[0].starts_with("On 25 March 2035") && rare[1].starts_with("On 25 March 2040"), "{rare:?}");
        // Samoa skipped a whole day.
        let apia = told("0 12 * * *", "Pacific/Apia", "2011-12-01T00:00:00Z");
        assert_eq!(
            apia[0],
            "On 30 December 2011 at 00:00 the clock jumps to 00:00 on 31 December: this job runs at 00:00 and not at 12:00."
        );
        let cairo = told("30 23 * * *", "Africa/Cairo", "2026-06-01T00:00:00Z");
        assert!(
            cairo[0].contains("at 00:00 the clock goes back to 23:00 on 29 October: this job runs at 23:30 the first time only"),
            "{cairo:?}"
        );
        assert!(told("0 * * * *", "Australia/Lord_Howe", "2026-06-01T00:00:00Z")[0].contains("does not run at 02:00"));
    }
}
