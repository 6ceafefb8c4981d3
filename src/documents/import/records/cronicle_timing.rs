//! Converts the `timing` of a Cronicle event: a list of values for each field. All fields must match, also the date and the weekday.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::reader::Node;
use crate::import::carried::Carried;
use crate::import::fields::Times;
use chrono_flow_model::UnixMs;
use chrono_flow_model::schedule::Schedule;

pub fn set(job: &mut Carried, timing: &Node, zone: &str) {
    // `false` means on demand. An empty object means every minute.
    if !timing.is_object() {
        if timing.flag() == Some(true) {
            timing.refuse::<()>("it is switched on, but has no times; allowed: an object, or false");
        }
        return;
    }
    let mask = |name: &str, range: RangeInclusive<u64>| {
        let values = values(&timing.get(name), range.clone()).unwrap_or_else(|| range.collect());
        values.iter().fold(0, |mask: u64, value| mask | 1 << value)
    };
    let times = Times {
        minutes: mask("minutes", 0..=59),
        hours: mask("hours", 0..=23),
        days: mask("days", 1..=31),
        months: mask("months", 1..=12),
        weekdays: mask("weekdays", 0..=6),
        ..Times::ALL
    };
    job.set("schedule", times.expression().map_or_else(|why| timing.refuse(why), Some));
    job.set("time_zone", zone);
    let years = values(&timing.get("years"), 1971..=9997).unwrap_or_default();
    if let Some((first, last)) = years.first().zip(years.last()) {
        if last - first >= years.len() as u64 {
            timing.get("years").refuse::<()>("the years have a gap. Create a job for each period, with `starts_at` and `ends_at`");
        }
        job.set("starts_at", start_of(*first, zone));
        job.set("ends_at", start_of(last + 1, zone));
    }
}

/// None stands for every value.
fn values(list: &Node, range: RangeInclusive<u64>) -> Option<BTreeSet<u64>> {
    let (items, mut values) = (list.items(), BTreeSet::new());
    for item in &items {
        match item.required().count() {
            Some(value) if range.contains(&value) => _ = values.insert(value),
            Some(value) => item.warn(format!("it is not converted, because {value} never matches")),
            None => {}
        }
    }
    if values.is_empty() && !items.is_empty() {
        return list.refuse(format!("the event never runs; allowed: {} to {}", range.start(), range.end()));
    }
    Some(values).filter(|values| !values.is_empty())
}

/// None if the zone does not exist, for which the job fails later.
fn start_of(year: u64, zone: &str) -> Option<String> {
    let before: UnixMs = format!("{}-07-01T00:00:00Z", year - 1).parse().ok()?;
    Some(Schedule::parse("@yearly", Some(zone), 0, before).ok()?.next_after(before)?.to_string())
}
