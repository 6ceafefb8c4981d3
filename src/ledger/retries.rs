//! The facts that each open retry has from the attempts before it.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{Run, RunId, WorkerId};

/// By the id of the retry. A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Retries {
    /// The row of the attempt before it. That counts if the retry never starts.
    #[serde(deserialize_with = "read_map")]
    rows_before: OrdMap<RunId, Arc<Run>>,
    #[serde(deserialize_with = "read_map")]
    failed_on: OrdMap<RunId, Vec<WorkerId>>,
    /// For a request that may have had its effect: the attempt whose id stays its idempotency key.
    #[serde(deserialize_with = "read_map")]
    idempotency_keys: OrdMap<RunId, RunId>,
}

impl Retries {
    /// The workers on which the earlier attempts of a retry have failed, the latest last.
    pub fn failed_on(&self, retry: RunId) -> &[WorkerId] {
        self.failed_on.get(&retry).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn row_before(&self, retry: RunId) -> Option<&Arc<Run>> {
        self.rows_before.get(&retry)
    }

    pub(crate) fn idempotency_key(&self, retry: RunId) -> Option<RunId> {
        self.idempotency_keys.get(&retry).copied()
    }

    pub(crate) fn set_row_before(&mut self, retry: RunId, row: Arc<Run>) {
        self.rows_before.insert(retry, row);
    }

    pub(crate) fn set_idempotency_key(&mut self, retry: RunId, key: RunId) {
        self.idempotency_keys.insert(retry, key);
    }

    pub(crate) fn note_failure_on(&mut self, worker: WorkerId, failed: RunId, retry: RunId) {
        let mut workers = self.failed_on(failed).to_vec();
        workers.retain(|other| *other != worker);
        workers.push(worker);
        self.failed_on.insert(retry, workers);
    }

    pub(crate) fn forget(&mut self, retry: RunId) {
        self.rows_before.remove(&retry);
        self.failed_on.remove(&retry);
        self.idempotency_keys.remove(&retry);
    }

    pub(crate) fn runs(&self) -> impl Iterator<Item = RunId> {
        self.rows_before.keys().chain(self.failed_on.keys()).chain(self.idempotency_keys.keys()).copied()
    }
}
