//! The audit in the ledger: one record for each command that changed something at a user's request, and two for the move of a job. The
//! records stay until the database has them.

use crate::apply::requests;
use crate::command::{Audit, Change, Command, FlowCommand, OccurrenceCommand, Reply};
use crate::packed::PackedJob;
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::rights::audit;
use chrono_flow_model::settings::AUDIT_NEWEST;
use chrono_flow_model::{AuditObject, AuditRecord, level};

use super::store::{store, store_record};

/// Maximum number of records that wait for the database. Beyond that, the oldest are dropped, and a check of the audit reports the gap.
const WAITING_MAX: u64 = 100_000;

/// The state before a command.
#[derive(Default)]
pub(crate) struct Before {
    job: Option<PackedJob>,
    is_repeated: bool,
}

pub(crate) fn before(ledger: &Ledger, command: &Command) -> Before {
    match command {
        Command::Write(write) => {
            let job = match &write.change {
                Change::Create(_) => None,
                Change::Replace { job, .. } | Change::Delete { job, .. } | Change::ForceDelete { job, .. } => ledger.jobs.get(job),
                Change::PutByName { definition, .. } => ledger.job_named(&definition.name),
            };
            Before { job: job.cloned(), is_repeated: ledger.has_made(&write.request) }
        }
        Command::Put { request, .. } | Command::Flow(FlowCommand::Resume { request, .. }) => {
            Before { job: None, is_repeated: ledger.has_made(request) }
        }
        Command::Occurrence(OccurrenceCommand::Repair(repair)) => Before { job: None, is_repeated: ledger.has_made(&repair.request) },
        Command::Occurrence(OccurrenceCommand::QueueRepair(queued)) => {
            Before { job: None, is_repeated: ledger.has_made(&queued.repair.request) }
        }
        Command::Occurrence(OccurrenceCommand::DismissTimers { request, .. }) => {
            Before { job: None, is_repeated: ledger.has_made(request) }
        }
        Command::Calendar(command) => Before { job: None, is_repeated: command.request().is_some_and(|it| ledger.has_made(&it)) },
        _ => Before::default(),
    }
}

pub(crate) fn record_audit(ledger: &mut Ledger, before: &Before, reply: &Reply, asked: Audit) -> Reply {
    let has_done = match reply {
        Reply::Done => true,
        Reply::Triggered { is_new, .. } => *is_new,
        Reply::Written(written) => written.is_changed,
        _ => false,
    };
    if !has_done || before.is_repeated || requests::result_of(ledger, &asked.request).is_some() {
        return Reply::Done;
    }
    requests::remember(ledger, &asked.request, RequestResult::Done);
    let Audit { at, actor, address, action, object, .. } = asked;
    let mut record = AuditRecord { ledger: ledger.number, at, actor, address, action, object, ..AuditRecord::default() };
    if let Reply::Written(written) = reply {
        let after = ledger.jobs.get(&written.job);
        let name = before.job.as_ref().or(after).map_or("", |job| job.head().name);
        record.object = AuditObject::Job { job: written.job, name }.to_string().into();
        record.revision_before = before.job.as_ref().map(|job| job.head().revision);
        record.revision = Some(written.revision);
        record.changed = audit::changed_fields(before.job.as_ref().map(PackedJob::spec_text), after.map(PackedJob::spec_text));

        // An owner reads the records with a name in its folder. So the new folder needs one of its own.
        let new_name = after.map_or(name, |job| job.head().name);
        if split(new_name).0 != split(name).0 && ledger.level() >= level::AUDITED_MOVES {
            let object = AuditObject::Job { job: written.job, name: new_name }.to_string().into();
            append_record(ledger, AuditRecord { action: "move_job".into(), object, ..record.clone() });
        }
    }
    append_record(ledger, record);
    Reply::Done
}

fn append_record(ledger: &mut Ledger, mut record: AuditRecord) {
    let (number, hash) = ledger.audit_newest();
    (record.number, record.previous) = (number + 1, hash.into());
    let text = record.seal();
    store_record(ledger, record.number, Some(text.into()));
    store(ledger, AUDIT_NEWEST.name, "", Some(format!("{} {}", record.number, record.hash).into()));
    if let Some(old) = record.number.checked_sub(WAITING_MAX).filter(|old| ledger.audit.records.contains_key(old)) {
        store_record(ledger, old, None);
    }
}

/// Removes the records up to this one, because the database has them.
pub(crate) fn forget_audit(ledger: &mut Ledger, up_to: u64) -> Reply {
    while let Some((number, _)) = ledger.audit.records.first().filter(|(number, _)| *number <= up_to) {
        store_record(ledger, *number, None);
    }
    Reply::Done
}
