//! Finds the jobs that would fire at other times with newer time zone data. Pure.

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::Ledger;
use chrono_flow_model::schedule::{OtherRules, Schedule, ZoneDataVersion, seed};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{JobId, UnixMs};

/// The check looks 90 days ahead, which is time enough for an upgrade.
const AHEAD_MS: i64 = 90 * DAY_MS;

/// The effect of newer time zone data on the jobs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewerZones {
    pub version: ZoneDataVersion,
    /// The first instant at which a job fires by only one of the two versions.
    pub first: UnixMs,
    pub zones: BTreeSet<String>,
    pub jobs: Vec<String>,
}

/// None if all jobs fire at the same times with `version`. `file_of` returns the TZif file of a zone in that version.
pub fn compare(ledger: &Ledger, now: UnixMs, version: ZoneDataVersion, file_of: impl Fn(&str) -> Option<Vec<u8>>) -> Option<NewerZones> {
    let mut found = NewerZones { version, first: UnixMs::MAX, zones: BTreeSet::new(), jobs: Vec::new() };
    let (mut rules, mut differences) = (BTreeMap::new(), BTreeMap::new());
    for job in ledger.jobs_after(JobId(i64::MIN)).filter(|job| job.head().is_enabled).map(|job| job.unpack()) {
        let (Some(text), zone) = (&job.spec.schedule, &*job.spec.time_zone) else { continue };
        let read = || OtherRules::read(zone, &file_of(zone)?, now, now + AHEAD_MS);
        let Some(rules) = rules.entry(zone.to_owned()).or_insert_with(read) else { continue };
        // Jobs with the same text share one result, although `H` gives each its own time.
        let first = *differences
            .entry((zone.to_owned(), text.clone()))
            .or_insert_with(|| rules.first_difference(&Schedule::parse(text, Some(zone), seed(&job.spec.name), job.anchor()).ok()?));
        let is_active = |first: &UnixMs| {
            job.spec.ends_at.is_none_or(|end| *first < end) && job.spec.starts_at.is_none_or(|start| start < now + AHEAD_MS)
        };
        let Some(first) = first.filter(is_active) else { continue };
        found.first = found.first.min(first);
        found.zones.insert(zone.to_owned());
        found.jobs.push(job.spec.name.to_string());
    }
    (!found.jobs.is_empty()).then_some(found)
}
