//! Keeps new time zone data from doubling a fire, or from losing one without a record. Pure.
//!
//! The ledger has the rules by which the leader decides, for each zone in use. For a leader with other rules, the clock of a zone jumps
//! at the watermark. If it jumps back, some times of day come again, and their fires are skipped. If it jumps ahead, the fires in between
//! get a row as missed. Intervals follow the elapsed time, so nothing changes for them.

use std::collections::BTreeSet;

use serde::Deserialize;
use uuid::Uuid;

use chrono_flow_ledger::{CalendarCommand, Command, Decide, Ledger, Request, Skip};
use chrono_flow_model::level::CALENDARS;
use chrono_flow_model::limits::SKIPS_MAX;
use chrono_flow_model::schedule::{ZoneDataVersion, ZoneRules};
use chrono_flow_model::settings::ZONE_RULES;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Job, JobId, Reason, SkipOrder, UnixMs};

use crate::fires;

/// The stored rules reach this far ahead. They are written again when half of it is over.
const AHEAD_MS: i64 = 800 * DAY_MS;

/// Stores the rules of the zones in use that the ledger lacks. Reads every job, but parses none.
pub fn to_store(ledger: &Ledger, now: UnixMs) -> Vec<Command> {
    let zones = BTreeSet::from_iter(ledger.jobs_after(JobId(i64::MIN)).flat_map(|job| zones_in(job.text().as_str())));
    let renewed = |zone: &String| match ledger.value(ZONE_RULES, zone) {
        None => store(ledger, zone, UnixMs::MIN, now),
        Some(old) if old.version == ZoneDataVersion::BUNDLED && old.until.since(now) < AHEAD_MS / 2 => store(ledger, zone, old.since, now),
        Some(_) => None,
    };
    zones.iter().filter(|zone| *zone != "UTC").filter_map(renewed).collect()
}

fn zones_in(job: &str) -> Vec<String> {
    let value = |rest| String::deserialize(&mut serde_json::Deserializer::from_str(rest)).ok();
    job.split("\"time_zone\":").skip(1).filter_map(value).collect()
}

fn store(ledger: &Ledger, zone: &str, since: UnixMs, now: UnixMs) -> Option<Command> {
    let rules = ZoneRules::bundled(zone, since, ledger.watermark().min(now) - DAY_MS, now + AHEAD_MS)?;
    Command::put(request(ledger, zone), ZONE_RULES, zone, Some(&rules)).ok()
}

fn request(ledger: &Ledger, what: &str) -> Request {
    let name = format!("zone rules {} {} {what}", ledger.number(), ledger.applied());
    Request { id: Uuid::new_v5(&Uuid::nil(), name.as_bytes()), is_named: false }
}

/// The entry that a leader needs before its first decision. Empty if the last one had the same data.
pub fn change_over(ledger: &Ledger, now: UnixMs) -> Vec<Command> {
    let watermark = ledger.watermark();
    let (mut missed, mut commands) = (Vec::new(), Vec::new());
    for (zone, _) in ledger.settings_of(ZONE_RULES.name).take_while(|_| ledger.level() >= CALENDARS) {
        let Some(old) = ledger.value(ZONE_RULES, zone).filter(|old| old.version != ZoneDataVersion::BUNDLED) else { continue };
        commands.push(store(ledger, zone, watermark, now).unwrap_or_else(|| Command::unset(request(ledger, zone), ZONE_RULES, zone)));
        let jump_ms = old.jump_ms(zone, watermark);
        let all = ledger.jobs_after(JobId(i64::MIN)).take_while(|_| jump_ms != 0);
        let of_zone = all.filter(|job| job.text().as_str().contains(zone) && !ledger.is_paused(job, watermark)).map(|job| job.unpack());
        for job in of_zone.filter(|job| *job.spec.time_zone == *zone) {
            // Only the fires since then went by the old rules.
            let since = old.since.max(job.effective_from);
            if jump_ms > 0 {
                missed.extend(runs(ledger, &job, since.max(watermark - jump_ms), watermark).map(|at| lost(&job, at, &old)));
            } else {
                commands.extend(runs(ledger, &job, watermark.max(since - jump_ms), watermark - jump_ms).map(|at| skip(ledger, &job, at)));
            }
        }
    }
    if !missed.is_empty() {
        let decide = Decide { at: now, after: ledger.last_change(), to: watermark, ..Decide::default() };
        commands.insert(0, Command::Calendar(CalendarCommand::Decide { decide, moves: Vec::new(), skips: missed }));
    }
    commands
}

/// The runs at a time of day in (`after`, `to`].
fn runs(ledger: &Ledger, job: &Job, after: UnixMs, to: UnixMs) -> impl Iterator<Item = UnixMs> {
    let agenda = fires::agenda(ledger, job);
    let fires = agenda.fires().clone();
    let due = agenda.due_between(after, to);
    Vec::from_iter(due.between(after, to).filter(|at| fires.is_by_wall_clock(*at)).take(SKIPS_MAX)).into_iter()
}

fn lost(job: &Job, at: UnixMs, old: &ZoneRules) -> (Skip, String) {
    let (old, new) = (old.version, ZoneDataVersion::BUNDLED);
    let cause = format!("the time zone data changed from {old} to {new}, and by the new rules this time had already passed");
    (Skip { job: job.id, from: at, to: at, count: 1, reason: Reason::Missed }, cause)
}

fn skip(ledger: &Ledger, job: &Job, at: UnixMs) -> Command {
    let author = "new time zone data, by which this time of day comes a second time,".into();
    let order = SkipOrder { job_id: job.id, at, moved_from: None, author };
    Command::Calendar(CalendarCommand::Skip { request: request(ledger, &format!("{} {at}", job.id)), order, is_undone: false })
}
