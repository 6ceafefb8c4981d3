//! Chooses the settings that go into the database, and names those that a new ledger did not get from it (PROTOCOL A5, F8).
//! `open_runs` and `backfills` carry the work that has not ended.

pub mod backfills;
pub mod open_runs;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::settings::named::{Settings, in_words};
use chrono_flow_model::settings::{Backup, UNREADABLE_JOBS, backup_of};
use chrono_flow_model::text::lists::first_of;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{Trouble, TroubleCode, UnixMs, WorkerInfo};

use super::troubles::trouble;

pub const IMPORTING: &str = "the leader is still reading the settings from the database";
pub const ON_HOLD: &str = "the cluster is on hold after a restore. An admin ends the hold with `chrono-flow cluster resume`";
/// A message names at most this many settings.
const NAMED_MAX: usize = 20;
/// For this time, a new ledger names the settings that it could not import, and the workers that have not returned.
const MISSING_SHOWN_MS: i64 = DAY_MS;

fn is_recorded(kind: &str) -> bool {
    backup_of(kind) != Backup::Never
}

pub fn has_settings(ledger: &Ledger) -> bool {
    ledger.all_settings().keys().any(|(kind, _)| is_recorded(kind))
}

pub fn settings(ledger: &Ledger) -> Settings {
    ledger.all_settings().iter().filter(|((kind, _), _)| is_recorded(kind)).map(|(name, text)| (name.clone(), text.clone())).collect()
}

/// The settings that this ledger could not import, and that nobody has set again.
pub fn missing(ledger: &Ledger, now: UnixMs) -> Vec<String> {
    let origin = (now.since(ledger.founded_at()) < MISSING_SHOWN_MS).then(|| ledger.earlier_ledger().settings_origin()).flatten();
    origin.iter().flat_map(|origin| &origin.missing).filter(|(kind, key)| ledger.setting(kind, key).is_none()).map(in_words).collect()
}

/// The ids of the jobs that this ledger could not import, in its first week.
pub fn unreadable_jobs(ledger: &Ledger, now: UnixMs) -> Option<String> {
    ledger.setting(UNREADABLE_JOBS.name, "").filter(|_| now.since(ledger.founded_at()) < 7 * MISSING_SHOWN_MS).map(|ids| ids.to_string())
}

/// The invited workers of a backup that have not come to the resumed cluster. `takes_workers` is false for a server without a port.
pub fn not_returned(ledger: &Ledger, known: &[WorkerInfo], takes_workers: bool, now: UnixMs) -> Option<Trouble> {
    ledger.restored()?.resumed_after.filter(|after| (0..MISSING_SHOWN_MS).contains(&now.since(*after)))?;
    let invited = ledger.workers().members_by_invitation().filter(|(_, invited)| invited.stay != Some(Stay::Temporary)).map(|(id, _)| id);
    let away = invited.filter(|id| !known.iter().any(|worker| worker.id == *id));
    let names = listed(&away.map(|id| id.0).collect::<Vec<_>>())?;
    let advice =
        if takes_workers { "Start them, with --controllers if the address has changed" } else { "Start this server with --rpc-listen" };
    let found = trouble(TroubleCode::WorkersNotReturned, &format!("these invited workers are not connected after the restore: {names}"))
        .means("They get no runs. Commands that still run there are unknown, so a new run may start beside them.")
        .advise_command(&format!("{advice}. If one is gone for good"), "worker forget NAME");
    Some(Trouble { since: now, ..found })
}

/// None if there are no names.
pub fn listed(names: &[String]) -> Option<String> {
    if names.is_empty() { None } else { Some(first_of(names, NAMED_MAX)) }
}
