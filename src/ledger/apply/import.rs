//! Begins a new ledger, with the settings and jobs of the database. There are none, or those of a lost ledger or a backup (PROTOCOL A5,
//! A6).

use std::collections::BTreeSet;

use crate::apply::{changes, coverage, settings};
use crate::command::{Import, Imported, Reply};
use crate::maps::densely;
use crate::packed::{Head, PackedJob};
use crate::read::earlier_ledger::Restored;
use crate::state::Ledger;
use chrono_flow_model::settings::{AUDIT_NEWEST, RESTORED};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{ClusterId, JobId, UnixMs, level};

use super::turn::Turn;

pub(super) fn resume(ledger: &mut Ledger, after: Option<UnixMs>) -> Reply {
    if !ledger.has_begun || after.is_none() {
        return Reply::NotYet;
    }
    let Some(backup_at) = ledger.on_hold_since() else { return Reply::Refused };
    settings::keep(ledger, RESTORED.name, "", serde_json::to_string(&Restored { backup_at, resumed_after: after }).ok());
    Reply::Done
}

pub(super) fn import_settings(ledger: &mut Ledger, settings: Vec<(Box<str>, Box<str>, Box<str>)>) -> Reply {
    if ledger.earlier_ledger().has_its_settings() {
        return Reply::Refused;
    }
    for (kind, key, value) in settings {
        let is_set = if *kind == *AUDIT_NEWEST.name { ledger.audit.newest.is_some() } else { ledger.setting(&kind, &key).is_some() };
        if !is_set {
            settings::keep(ledger, &kind, &key, Some(value.into()));
        }
    }
    settings::count_jobs(ledger);
    Reply::Done
}

pub(super) fn renumber(ledger: &mut Ledger, number: u64) -> Reply {
    if ledger.has_begun || ledger.imported != JobId(0) || number <= ledger.number {
        return Reply::Refused;
    }
    ledger.number = number;
    Reply::Done
}

pub(super) fn import(ledger: &mut Ledger, turn: &mut Turn, import: Import) -> Reply {
    if ledger.has_begun || import.after != ledger.imported {
        return Reply::Refused;
    }
    // Two jobs with the same name: somebody changed the database by hand. The first one keeps the name.
    let mut names = BTreeSet::new();
    let jobs = import.jobs.iter().filter(|job| names.insert(&job.definition.name) && ledger.job_named(&job.definition.name).is_none());
    for &Imported { id, revision, created_at, updated_at, effective_from, ref definition } in densely(Vec::from_iter(jobs)) {
        let head = Head {
            id,
            revision,
            created_at,
            updated_at,
            effective_from,
            is_enabled: definition.is_enabled,
            overlap: definition.overlap,
            on_worker_lost: definition.on_worker_lost,
            name: &definition.name,
        };
        changes::hold_job(ledger, turn, PackedJob::new(&head, &definition.text));
        coverage::reset_coverage(ledger, id);
    }
    ledger.imported = import.up_to;
    ledger.has_begun = import.begin.is_some() || mutation::is(Mutation::DecidesWhileImporting);
    if let Some(begin) = import.begin {
        (ledger.next_job, ledger.watermark) = (begin.next_job, begin.watermark);
        if ledger.level() >= level::LOST_FLOWS && !ledger.jobs.is_empty() {
            ledger.health.set_recalling(true);
            ledger.health.set_replacing_since(Some(begin.watermark));
        }
    }
    ledger.last_change = turn.index;
    Reply::Done
}

pub(super) fn found(ledger: &mut Ledger, cluster: ClusterId, number: u64) -> Reply {
    if ledger.cluster.is_none() {
        ledger.cluster = Some(cluster);
        ledger.number = number;
    }
    Reply::Done
}
