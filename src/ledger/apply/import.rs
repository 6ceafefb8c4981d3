//! Imports the settings and jobs of the database when a new ledger begins. There are none, or those of a lost ledger (PROTOCOL A5).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::command::{Import, Imported, Reply};
use crate::maps::densely;
use crate::packed::{Head, PackedJob};
use crate::state::Ledger;
use chrono_flow_model::JobId;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::settings::{AUDIT_NEWEST, SETTINGS_ORIGIN};
use chrono_flow_model::testing::mutation::{self, Mutation};

use super::turn::Turn;

#[derive(Serialize, Deserialize)]
pub struct SettingsOrigin {
    /// The ledger that had the imported settings.
    pub ledger: Option<u64>,
    /// The kinds and keys of settings that it had, and the database has lost.
    pub missing: Vec<(Box<str>, Box<str>)>,
}

impl Ledger {
    #[doc(hidden)]
    pub fn settings_origin(&self) -> Option<SettingsOrigin> {
        serde_json::from_str(self.setting(SETTINGS_ORIGIN.name, "")?).ok()
    }

    /// Whether the import of settings is over.
    #[doc(hidden)]
    pub fn has_its_settings(&self) -> bool {
        self.has_begun || self.setting(SETTINGS_ORIGIN.name, "").is_some()
    }

    pub(super) fn import_settings(&mut self, settings: Vec<(Box<str>, Box<str>, Box<str>)>) -> Reply {
        if self.has_its_settings() {
            return Reply::Refused;
        }
        for (kind, key, value) in settings {
            let is_set = if *kind == *AUDIT_NEWEST.name { self.audit.newest.is_some() } else { self.setting(&kind, &key).is_some() };
            if !is_set {
                self.keep(&kind, &key, Some(value.into()));
            }
        }
        self.count_jobs();
        Reply::Done
    }

    pub(super) fn renumber(&mut self, number: u64) -> Reply {
        if self.has_begun || self.imported != JobId(0) || number <= self.number {
            return Reply::Refused;
        }
        self.number = number;
        Reply::Done
    }

    pub(super) fn import(&mut self, turn: &mut Turn, import: Import) -> Reply {
        if self.has_begun || import.after != self.imported {
            return Reply::Refused;
        }
        // Two jobs with the same name: somebody changed the database by hand. The first one keeps the name.
        let mut names = BTreeSet::new();
        let jobs = import.jobs.iter().filter(|job| names.insert(&job.definition.name) && self.job_named(&job.definition.name).is_none());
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
            self.hold(turn, PackedJob::new(&head, &definition.text));
            self.reset_coverage(id);
        }
        self.imported = import.up_to;
        self.has_begun = import.begin.is_some() || mutation::is(Mutation::DecidesWhileImporting);
        if let Some(begin) = import.begin {
            (self.next_job, self.watermark) = (begin.next_job, begin.watermark);
            if self.level() >= OCCURRENCES && !self.jobs.is_empty() {
                self.work.health.is_recalling = true;
                self.work.health.heir_after = Some(begin.watermark);
            }
        }
        self.last_change = turn.index;
        Reply::Done
    }
}
