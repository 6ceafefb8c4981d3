//! The stored secrets (PROTOCOL L4). They are settings, and the ledger has no key to them.

use imbl::ordmap::DiffItem;

use crate::packed::PackedJob;
use crate::state::{Ledger, SettingsMap};
use chrono_flow_model::JobSpec;
use chrono_flow_model::secrets::{named_by, places};
use chrono_flow_model::settings::{SECRET, sealed_at};

/// Finds the stored secrets that jobs name.
#[derive(Clone, Copy)]
pub struct Secrets<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn secrets(&self) -> Secrets<'_> {
        Secrets { ledger: self }
    }
}

impl<'a> Secrets<'a> {
    pub fn has_secrets(self) -> bool {
        self.ledger.settings_of(SECRET.name).next().is_some()
    }

    pub fn has_secret(self, path: &str) -> bool {
        self.ledger.setting(SECRET.name, path).is_some()
    }

    /// The path of the nearest stored secret with this name. A file on the worker may be nearer.
    pub fn nearest_secret(self, job_name: &str, name: &str) -> Option<String> {
        places(job_name, name).find(|path| self.has_secret(path))
    }

    /// Whether a run of this job gets a value from the leader. Only a worker of level 7 can take it.
    pub fn uses_stored_secrets(self, job: &JobSpec) -> bool {
        named_by(job).iter().any(|name| self.nearest_secret(&job.name, name).is_some())
    }

    /// The paths of the stored secrets that this revision of a job names.
    pub fn secrets_of(self, job: &PackedJob) -> Vec<String> {
        if !job.may_have_secrets() {
            return Vec::new();
        }
        named_by(&job.unpack().spec).iter().filter_map(|name| self.nearest_secret(job.head().name, name)).collect()
    }

    /// The paths that differ from those in an earlier `all_settings`. They include the keys of hooks.
    pub fn secrets_changed_since(self, earlier: &'a SettingsMap) -> impl Iterator<Item = &'a str> {
        earlier.diff(&self.ledger.settings).filter_map(|change| {
            let (DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. }) = change;
            (*key.0 == *sealed_at(&key.1).name).then_some(&*key.1)
        })
    }
}
