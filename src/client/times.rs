//! Formats times for people, and reads typed times on the clock of this machine.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use chrono_flow_model::UnixMs;
use chrono_flow_model::input::times::{self, Toward};
use chrono_flow_model::time::{DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS};

use super::failure::Failure;

const UNITS: &[(&str, i64)] = &[("d", DAY_MS), ("h", HOUR_MS), ("min", MINUTE_MS), ("s", SECOND_MS)];

/// `in 5 s`, `3 min ago`, `now`.
pub fn distance(at: UnixMs, now: UnixMs) -> String {
    let ms = at.since(now);
    match UNITS.iter().find(|(_, unit)| ms.unsigned_abs() >= unit.unsigned_abs()) {
        None => "now".to_owned(),
        Some((name, unit)) if ms > 0 => format!("in {} {name}", ms / unit),
        Some((name, unit)) => format!("{} {name} ago", -(ms / unit)),
    }
}

/// Formats a duration, such as `1.250 s` or `2 min 5 s`.
pub fn span(ms: i64) -> String {
    match ms.max(0) {
        ms @ 0..MINUTE_MS => format!("{}.{:03} s", ms / SECOND_MS, ms % SECOND_MS),
        ms @ MINUTE_MS..HOUR_MS => format!("{} min {} s", ms / MINUTE_MS, ms / SECOND_MS % 60),
        ms => format!("{} h {} min", ms / HOUR_MS, ms / MINUTE_MS % 60),
    }
}

/// The time since an instant in whole seconds or minutes, such as `12 s` or `2 min 5 s`.
pub fn age(at: UnixMs, now: UnixMs) -> String {
    match now.since(at).max(0) {
        ms @ 0..MINUTE_MS => format!("{} s", ms / SECOND_MS),
        ms => span(ms),
    }
}

pub fn is_utc(zone: &TimeZone) -> bool {
    zone.iana_name().is_some_and(|name| ["UTC", "Etc/UTC", "Etc/Unknown"].contains(&name))
}

/// Formats an instant in a time zone, such as `2026-12-17 14:00:00 CET`. Uses the format of the API for UTC.
pub fn local(at: UnixMs, zone: &TimeZone) -> String {
    match Timestamp::from_millisecond(at.0) {
        Ok(instant) if !is_utc(zone) => instant.to_zoned(zone.clone()).strftime("%Y-%m-%d %H:%M:%S%.f %Z").to_string(),
        _ => at.to_string(),
    }
}

/// The time in the zone with this name, such as `Thu 2026-12-17 14:00:00 +01:00`.
pub fn on_the_wall(at: UnixMs, zone: &str) -> String {
    let local = Timestamp::from_millisecond(at.0).and_then(|at| at.in_tz(zone));
    local.map_or_else(|_| at.to_string(), |local| local.strftime("%a %Y-%m-%d %H:%M:%S %:z").to_string())
}

/// Reads a time. `2h` and `monday` lie in the past.
pub fn instant(text: &str, now: UnixMs) -> Result<UnixMs, Failure> {
    instant_in(text, now, None)
}

/// Like [`instant`], in this zone if there is such a zone.
pub fn instant_in(text: &str, now: UnixMs, zone: Option<&str>) -> Result<UnixMs, Failure> {
    read(text, now, zone, Toward::Past)
}

fn read(text: &str, now: UnixMs, zone: Option<&str>, toward: Toward) -> Result<UnixMs, Failure> {
    let zone = zone.and_then(|zone| TimeZone::get(zone).ok()).unwrap_or_else(TimeZone::system);
    times::instant(text, &times::present(now, zone), toward).map_err(Failure::Usage)
}

/// Reads a time. `2h` and `monday` lie in the future.
pub fn ahead(text: &str, now: UnixMs) -> Result<UnixMs, Failure> {
    ahead_in(text, now, None)
}

pub fn ahead_in(text: &str, now: UnixMs, zone: Option<&str>) -> Result<UnixMs, Failure> {
    read(text, now, zone, Toward::Future)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distances_and_spans_have_one_or_two_units() {
        let now = UnixMs(1_790_000_000_000);
        for (ms, text) in
            [(5_400, "in 5 s"), (-180_000, "3 min ago"), (999, "now"), (-999, "now"), (7_200_000, "in 2 h"), (-86_400_000, "1 d ago")]
        {
            assert_eq!(distance(now + ms, now), text);
        }
        for (ms, text) in [(0, "0.000 s"), (1_250, "1.250 s"), (125_000, "2 min 5 s"), (3_660_000, "1 h 1 min"), (-5, "0.000 s")] {
            assert_eq!(span(ms), text);
        }
    }

    #[test]
    fn times_are_shown_on_the_local_clock() {
        let zone = TimeZone::get("Europe/Berlin").unwrap();
        let now: UnixMs = "2026-12-17T15:00:00Z".parse().unwrap();
        assert_eq!(local(now, &zone), "2026-12-17 16:00:00 CET");
        assert_eq!(local(now + 5, &zone), "2026-12-17 16:00:00.005 CET");
        assert_eq!(local(now, &TimeZone::UTC), "2026-12-17T15:00:00Z");
    }

    #[test]
    fn a_distance_reads_back() {
        let now = UnixMs(1_790_000_000_000);
        for ms in [0, 5_000, -180_000, 7_200_000, -86_400_000] {
            assert_eq!(instant(&distance(now + ms, now), now), Ok(now + ms));
        }
        assert_eq!(ahead("soon", now).map_err(|failure| failure.exit_code()), Err(2));
    }
}
