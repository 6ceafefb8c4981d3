//! The audit in the ledger: one record for each command that changed something at a user's request. The records stay until the database has
//! them.
//!
//! Records, and the hash of the newest one, are settings, so they are part of snapshots.

use crate::ledger::command::{Audit, Change, Command, FlowCommand, Reply};
use crate::ledger::maps::SettingKey;
use crate::ledger::packed::PackedJob;
use crate::ledger::state::{Ledger, RequestResult, setting_bytes};
use crate::model::AuditRecord;
use crate::model::rights::audit;

/// The kinds of settings.
pub(super) const RECORD: &str = "audit";
pub(crate) const NEWEST: &str = "audit_newest";
/// Maximum number of records that wait for the database. Beyond that, the oldest are dropped, and a check of the audit reports the gap.
const WAITING_MAX: u64 = 100_000;

/// The state before a command.
#[derive(Default)]
pub(super) struct Before {
    job: Option<PackedJob>,
    is_repeated: bool,
}

impl Ledger {
    /// Records that are not in the database yet, oldest first.
    pub fn audit(&self) -> impl Iterator<Item = AuditRecord> {
        self.settings_of(RECORD).filter_map(|(_, text)| serde_json::from_str(text).ok())
    }

    /// Number and hash of the newest record. The chain in the database must lead to it.
    pub fn audit_newest(&self) -> (u64, &str) {
        let newest = self.setting(NEWEST, "").and_then(|text| text.split_once(' '));
        newest.and_then(|(number, hash)| Some((number.parse().ok()?, hash))).unwrap_or((0, ""))
    }

    pub(super) fn before(&self, command: &Command) -> Before {
        match command {
            Command::Write(write) => {
                let job = match &write.change {
                    Change::Create(_) => None,
                    Change::Replace { job, .. } | Change::Delete { job, .. } | Change::ForceDelete { job, .. } => self.jobs.get(job),
                    Change::PutByName { definition, .. } => self.job_named(&definition.name),
                };
                Before { job: job.cloned(), is_repeated: self.has_made(&write.request) }
            }
            Command::Put { request, .. } | Command::Flow(FlowCommand::Resume { request, .. }) => {
                Before { job: None, is_repeated: self.has_made(request) }
            }
            Command::Calendar(command) => Before { job: None, is_repeated: command.request().is_some_and(|it| self.has_made(&it)) },
            _ => Before::default(),
        }
    }

    pub(super) fn record_audit(&mut self, before: &Before, reply: &Reply, asked: Audit) -> Reply {
        let has_done = match reply {
            Reply::Done => true,
            Reply::Triggered { is_new, .. } => *is_new,
            Reply::Written(written) => written.is_changed,
            _ => false,
        };
        if !has_done || before.is_repeated || self.result_of(&asked.request).is_some() {
            return Reply::Done;
        }
        self.remember(&asked.request, RequestResult::Done);
        let Audit { at, actor, address, action, object, .. } = asked;
        let mut record = AuditRecord { ledger: self.number, at, actor, address, action, object, ..AuditRecord::default() };
        if let Reply::Written(written) = reply {
            let after = self.jobs.get(&written.job);
            let name = before.job.as_ref().or(after).map_or("", |job| job.head().name);
            record.object = format!("job {} {name}", written.job).into();
            record.revision_before = before.job.as_ref().map(|job| job.head().revision);
            record.revision = Some(written.revision);
            record.changed = audit::changed(before.job.as_ref().map(PackedJob::text).as_ref(), after.map(PackedJob::text).as_ref());
        }
        let (number, hash) = self.audit_newest();
        record.number = number + 1;
        let record = record.behind(hash);
        let newest = format!("{} {}", record.number, record.hash);
        self.keep(RECORD, &key(record.number), serde_json::to_string(&record).ok());
        self.keep(NEWEST, "", Some(newest));
        if let Some(old) = record.number.checked_sub(WAITING_MAX) {
            self.keep(RECORD, &key(old), None);
        }
        Reply::Done
    }

    /// Removes the records up to this one, because the database has them.
    pub(super) fn forget_audit(&mut self, up_to: u64) -> Reply {
        let numbers: Vec<u64> =
            self.settings_of(RECORD).filter_map(|(key, _)| key.parse().ok()).take_while(|number| *number <= up_to).collect();
        numbers.into_iter().for_each(|number| self.keep(RECORD, &key(number), None));
        Reply::Done
    }

    /// Sets or deletes a setting.
    pub(super) fn keep(&mut self, kind: &str, key: &str, value: Option<String>) {
        let (new, bytes) = (value.as_deref(), |text: Option<&str>| text.map_or(0, |text| setting_bytes(kind, key, text)));
        let old = match new {
            Some(new) => self.settings.insert((kind.into(), key.into()), new.into()),
            None => self.settings.remove(&SettingKey(kind, key)),
        };
        self.configured_bytes = self.configured_bytes + bytes(new) - bytes(old.as_deref());
        old.and_then(|old| self.calendars.index(kind, &old, false));
        new.and_then(|new| self.calendars.index(kind, new, true));
    }
}

/// Keeps the numeric order.
fn key(number: u64) -> String {
    format!("{number:020}")
}
