//! The parsed form of frequent jobs, for the decisions of a leader. Parsing takes half the time of a decision.

use std::borrow::Cow;
use std::collections::BTreeMap;

use chrono_flow_ledger::Ledger;
use chrono_flow_model::{Job, JobId};

use super::{FREQUENT_MAX, NextFires};

/// Larger jobs are not kept. A parsed job needs about 1 kB more than its size.
const JOB_BYTES_MAX: usize = 1_024;

#[derive(Default)]
pub struct ParsedJobs(BTreeMap<JobId, Box<Job>>);

impl ParsedJobs {
    /// The current revision of a job.
    pub fn get(&mut self, ledger: &Ledger, next_fires: &NextFires, id: JobId) -> Option<Cow<'_, Job>> {
        if !self.0.contains_key(&id) {
            let packed = ledger.packed_job(id)?;
            if !next_fires.frequent.contains_key(&id) || packed.bytes() > JOB_BYTES_MAX {
                return Some(Cow::Owned(packed.unpack()));
            }
            // It is full only if it has jobs that are no longer frequent.
            if self.0.len() >= FREQUENT_MAX {
                self.0.clear();
            }
            self.0.insert(id, Box::new(packed.unpack()));
        }
        self.0.get(&id).map(|job| Cow::Borrowed(&**job))
    }

    /// Must be called when a job is changed or deleted.
    pub fn forget(&mut self, id: JobId) {
        self.0.remove(&id);
    }
}
