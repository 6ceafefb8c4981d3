//! The indexes behind the policies of folders. They follow from the settings and the open runs, so no snapshot has them.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use uuid::Uuid;

use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::{Accounts, JobId, Policy, RunId, WorkerId};

#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Teams {
    pub policies: OrdMap<Box<str>, Arc<Policy>>,
    /// For each folder with `runs_max`: the assigned runs, by the names of their revisions.
    pub runs: OrdMap<Box<str>, OrdSet<RunId>>,
    /// The number of jobs in each folder with a policy.
    pub jobs: OrdMap<Box<str>, u64>,
    /// The labels that admins have granted, by an invitation or later.
    pub granted: OrdMap<WorkerId, Arc<BTreeMap<String, String>>>,
    /// By data directory.
    pub accounts: OrdMap<Uuid, Arc<Accounts>>,
    /// The tokens and access rules that rest on something, by kind and key.
    pub holders: OrdSet<(Basis, &'static str, Box<str>)>,
}

/// Something with which a right ends.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Basis {
    Job(JobId),
    Token(Box<str>),
    Rule(Box<str>),
}

impl Teams {
    pub fn take_place(&mut self, job: &str, run: RunId) {
        for folder in folders_of(job) {
            self.runs.get_mut(folder).and_then(|runs| runs.insert(run));
        }
    }

    pub fn free_place(&mut self, job: &str, run: RunId) {
        for folder in folders_of(job) {
            self.runs.get_mut(folder).and_then(|runs| runs.remove(&run));
        }
    }
}
