//! Turns the sealed settings of the database into the settings and the first rows of a new ledger (PROTOCOL A5, A6, F8). Pure.

use serde::Serialize;

use chrono_flow_engine::query::recorded::open_runs;
use chrono_flow_ledger::{Restored, SettingsOrigin};
use chrono_flow_model::fates::step_of;
use chrono_flow_model::settings::{AUDIT_NEWEST, Backup, RESTORED, SETTINGS_ORIGIN, backup_of};
use chrono_flow_model::{AuditRecord, Trigger, UnixMs};
use chrono_flow_store::seal::Opened;
use chrono_flow_store::{RestoreMark, RunRecord};

/// The settings of a new ledger, in the order of their import. `audit` is the newest record in the database.
pub(super) fn to_import(opened: Opened, mark: Option<RestoreMark>, audit: Option<&AuditRecord>) -> Vec<(Box<str>, Box<str>, Box<str>)> {
    let own = |kind: &str, text: String| (kind.into(), "".into(), text.into());
    let restored = mark.map(|mark| own(RESTORED.name, json(&Restored { backup_at: mark.backup_at, resumed_after: None })));
    // Each ledger counts its records from 1. The first one gets this hash as that of its predecessor.
    let audit = audit.map(|newest| own(AUDIT_NEWEST.name, format!("0 {}", newest.hash)));
    let origin = SettingsOrigin { ledger: opened.place.map(|(ledger, _)| ledger), missing: opened.missing };
    let settings = opened.settings.into_iter().filter_map(|((kind, key), text)| match backup_of(&kind) {
        Backup::Whole | Backup::Credential => Some((kind, key, Box::from(&*text))),
        Backup::ResetTo(text) => Some((kind, key, text.into())),
        Backup::NotImported | Backup::Never => None,
    });
    restored.into_iter().chain(audit).chain(settings).chain([own(SETTINGS_ORIGIN.name, json(&origin))]).collect()
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("it has only numbers and texts")
}

/// The rows of the runs that had not ended at the backup. They have the lowest index, so the report of a worker replaces them
/// (PROTOCOL F1).
pub(super) fn open_rows(opened: &Opened, backup_at: UnixMs) -> Vec<RunRecord> {
    let mut rows = Vec::new();
    for run in open_runs::unknown(&opened.settings, backup_at) {
        let mut row = RunRecord::new(0, run);
        if matches!(row.run.trigger, Trigger::Schedule | Trigger::CatchUp) {
            row.fires.push((step_of(row.run.scheduled_at), 1));
        }
        rows.push(row);
    }
    rows
}
