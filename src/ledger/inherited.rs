//! The work that a lost ledger had begun, and that workers bring to this one (PROTOCOL C7, F9). Formats of level 7.

use std::collections::BTreeSet;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{JobId, RunId, UnixMs};

/// More due times than workers can have runs for.
const LOST_TIMES_MAX: usize = 100_000;

/// The open runs that a lost ledger has begun, and their retries.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AdoptedRuns(#[serde(deserialize_with = "read_map")] OrdMap<RunId, ()>);

impl AdoptedRuns {
    pub fn contains(&self, run: RunId) -> bool {
        self.0.contains_key(&run)
    }

    pub fn runs(&self) -> impl Iterator<Item = RunId> {
        self.0.keys().copied()
    }

    pub fn add(&mut self, run: RunId) {
        self.0.insert(run, ());
    }

    pub fn forget(&mut self, run: RunId) {
        // Looks first, because a write copies a part of the map.
        if self.contains(run) {
            self.0.remove(&run);
        }
    }
}

/// The jobs and due times of the timers that a lost ledger may have started. Workers bring their runs without keys.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LostTimers(#[serde(deserialize_with = "read_map")] OrdMap<(JobId, UnixMs), ()>);

impl LostTimers {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, job: JobId, due: UnixMs) -> bool {
        self.0.contains_key(&(job, due))
    }

    pub fn add(&mut self, job: JobId, due: UnixMs) {
        if self.0.len() < LOST_TIMES_MAX {
            self.0.insert((job, due), ());
        }
    }

    /// Forgets those for whose times no worker has brought a run.
    pub fn retain_adopted(&mut self, adopted: &AdoptedRuns) {
        let times: BTreeSet<UnixMs> = adopted.runs().map(RunId::instant).collect();
        self.0 = std::mem::take(&mut self.0).into_iter().filter(|((_, due), ())| times.contains(due)).collect();
    }
}
