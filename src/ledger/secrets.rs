//! The stored secrets (PROTOCOL L4). They are settings, and the ledger has no key to them.

use std::sync::Arc;

use imbl::ordmap::DiffItem;

use chrono_flow_model::secrets::{SecretSource, join_sources, named_by, places};
use chrono_flow_model::settings::{SECRET, sealed_at};
use chrono_flow_model::{JobSpec, RunId};

use super::command::{Reply, SecretCommand};
use super::packed::PackedJob;
use super::state::{Ledger, SettingsMap};

impl Ledger {
    #[doc(hidden)]
    pub fn has_secrets(&self) -> bool {
        self.settings_of(SECRET.name).next().is_some()
    }

    #[doc(hidden)]
    pub fn has_secret(&self, path: &str) -> bool {
        self.setting(SECRET.name, path).is_some()
    }

    /// The path of the nearest stored secret with this name. A file on the worker may be nearer.
    #[doc(hidden)]
    pub fn nearest_secret(&self, job_name: &str, name: &str) -> Option<String> {
        places(job_name, name).find(|path| self.has_secret(path))
    }

    /// Whether a run of this job gets a value from the leader. Only a worker of level 7 can take it.
    #[doc(hidden)]
    pub fn uses_stored_secrets(&self, job: &JobSpec) -> bool {
        named_by(job).iter().any(|name| self.nearest_secret(&job.name, name).is_some())
    }

    /// The paths of the stored secrets that this revision of a job names.
    #[doc(hidden)]
    pub fn secrets_of(&self, job: &PackedJob) -> Vec<String> {
        if !job.may_have_secrets() {
            return Vec::new();
        }
        named_by(&job.unpack().spec).iter().filter_map(|name| self.nearest_secret(job.head().name, name)).collect()
    }

    /// The paths that differ from those in an earlier `all_settings`. They include the keys of hooks.
    #[doc(hidden)]
    pub fn secrets_changed_since<'a>(&'a self, earlier: &'a SettingsMap) -> impl Iterator<Item = &'a str> {
        earlier.diff(&self.settings).filter_map(|change| {
            let (DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. }) = change;
            (*key.0 == *sealed_at(&key.1).name).then_some(&*key.1)
        })
    }

    pub(super) fn apply_secret(&mut self, index: u64, command: SecretCommand) -> Reply {
        match command {
            SecretCommand::Reseal { path, salt, text } => {
                if self.value(sealed_at(&path), &path).is_some_and(|stored| stored.salt == salt) {
                    self.store(sealed_at(&path).name, &path, Some(text.into()));
                }
            }
            SecretCommand::Used(runs) => runs.iter().for_each(|(run, sources)| self.note_sources(index, *run, sources)),
        }
        Reply::Done
    }

    /// Only a run that has ended gets them, so no retry or later step inherits them with the parameters.
    fn note_sources(&mut self, index: u64, run: RunId, sources: &[SecretSource]) {
        if self.closed_at(run) == Some(index) {
            let parameters = self.parameters.remove(&run).map(Arc::unwrap_or_clone).unwrap_or_default();
            self.parameters.insert(run, Arc::new(join_sources(parameters, sources)));
        }
    }
}
