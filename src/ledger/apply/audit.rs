//! The audit in the ledger: one record for each command that changed something at a user's request, and two for the move of a job. The
//! records stay until the database has them.

use std::sync::Arc;

use crate::audit::DIGITS;
use crate::command::{Audit, Change, Command, FlowCommand, OccurrenceCommand, Reply};
use crate::maps::SettingKey;
use crate::packed::PackedJob;
use crate::state::{Ledger, RequestResult, setting_bytes};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::level::AUDITED_MOVES;
use chrono_flow_model::rights::audit;
use chrono_flow_model::settings::{AUDIT_NEWEST, AUDIT_RECORD, TARGET};
use chrono_flow_model::{AuditObject, AuditRecord};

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
        self.audit.records.values().filter_map(|text| serde_json::from_str(text).ok())
    }

    /// Number and hash of the newest record. The chain in the database must lead to it.
    pub fn audit_newest(&self) -> (u64, &str) {
        let newest = self.audit.newest.as_ref().and_then(|text| text.split_once(' '));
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
            Command::Occurrence(OccurrenceCommand::Repair(repair)) => Before { job: None, is_repeated: self.has_made(&repair.request) },
            Command::Occurrence(OccurrenceCommand::DismissTimers { request, .. }) => {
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
            record.object = AuditObject::Job { job: written.job, name }.to_string().into();
            record.revision_before = before.job.as_ref().map(|job| job.head().revision);
            record.revision = Some(written.revision);
            record.changed = audit::changed_fields(before.job.as_ref().map(PackedJob::spec_text), after.map(PackedJob::spec_text));

            // An owner reads the records with a name in its folder. So the new folder needs one of its own.
            let new_name = after.map_or(name, |job| job.head().name);
            if split(new_name).0 != split(name).0 && self.level() >= AUDITED_MOVES {
                let object = AuditObject::Job { job: written.job, name: new_name }.to_string().into();
                self.append_record(AuditRecord { action: "move_job".into(), object, ..record.clone() });
            }
        }
        self.append_record(record);
        Reply::Done
    }

    fn append_record(&mut self, mut record: AuditRecord) {
        let (number, hash) = self.audit_newest();
        (record.number, record.previous) = (number + 1, hash.into());
        let text = record.seal();
        self.store_record(record.number, Some(text.into()));
        self.store(AUDIT_NEWEST.name, "", Some(format!("{} {}", record.number, record.hash).into()));
        if let Some(old) = record.number.checked_sub(WAITING_MAX).filter(|old| self.audit.records.contains_key(old)) {
            self.store_record(old, None);
        }
    }

    /// Removes the records up to this one, because the database has them.
    pub(super) fn forget_audit(&mut self, up_to: u64) -> Reply {
        while let Some((number, _)) = self.audit.records.first().filter(|(number, _)| *number <= up_to) {
            self.store_record(*number, None);
        }
        Reply::Done
    }

    /// Sets or deletes a setting.
    pub(super) fn keep(&mut self, kind: &str, key: &str, value: Option<String>) {
        let new = value.map(Arc::<str>::from);
        self.store(kind, key, new.clone()).and_then(|old| self.calendars.index(kind, &old, false));
        new.and_then(|new| self.calendars.index(kind, &new, true));
    }

    /// Like `keep`, without the index of the calendars. Returns the old text.
    pub(crate) fn store(&mut self, kind: &str, key: &str, new: Option<Arc<str>>) -> Option<Arc<str>> {
        if let Some(number) = Some(key).filter(|key| kind == AUDIT_RECORD.name && key.len() == DIGITS).and_then(|key| key.parse().ok()) {
            return self.store_record(number, new);
        }
        let bytes = |text: &Option<Arc<str>>| text.as_ref().map_or(0, |text| setting_bytes(kind, key, text));
        self.configured_bytes += bytes(&new);
        self.targets_len += usize::from(kind == TARGET.name && new.is_some());
        let old = match new {
            new if (kind, key) == (AUDIT_NEWEST.name, "") => std::mem::replace(&mut self.audit.newest, new),
            Some(new) => self.settings.insert((kind.into(), key.into()), new),
            None => self.settings.remove(&SettingKey(kind, key)),
        };
        self.configured_bytes -= bytes(&old);
        self.targets_len -= usize::from(kind == TARGET.name && old.is_some());
        self.index_teams(kind, key);
        self.index_holder(kind, key, old.as_deref());
        old
    }

    fn store_record(&mut self, number: u64, new: Option<Arc<str>>) -> Option<Arc<str>> {
        let bytes = |text: &Option<Arc<str>>| text.as_ref().map_or(0, |text| setting_bytes(AUDIT_RECORD.name, "", text) + DIGITS as u64);
        self.configured_bytes += bytes(&new);
        let old = match new {
            Some(new) => self.audit.records.insert(number, new),
            None => self.audit.records.remove(&number),
        };
        self.configured_bytes -= bytes(&old);
        old
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_and_settings_count_with_their_bytes_while_they_are_kept() {
        let mut ledger = Ledger::default();
        let record = format!("{:0DIGITS$}", 1);
        let places = [(AUDIT_RECORD.name, record.as_str()), (AUDIT_NEWEST.name, ""), (TARGET.name, "a")];
        for text in [Some("{}"), Some("{ }"), None, None] {
            for (kind, key) in places {
                ledger.store(kind, key, text.map(Arc::from));
                let settings = ledger.settings.clone().into_iter().map(|((kind, key), text)| (kind, key, text));
                let all = ledger.audit.as_settings().chain(settings);
                assert_eq!(ledger.configured_bytes, all.map(|(kind, key, text)| setting_bytes(&kind, &key, &text)).sum::<u64>());
            }
        }
        assert_eq!(ledger.configured_bytes, 0);
    }
}
