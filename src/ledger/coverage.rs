//! The due time of the newest scheduled success of each job whose runs can't overlap (PROTOCOL J6).

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{JobId, UnixMs};

/// A format of level 6.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Coverage {
    #[serde(deserialize_with = "read_map")]
    covered: OrdMap<JobId, UnixMs>,
    /// The changes of `covered` that the database lacks, by index.
    #[serde(deserialize_with = "read_map")]
    unrecorded: OrdMap<(u64, JobId), UnixMs>,
    /// The jobs whose history may have a newer success than `covered`.
    #[serde(deserialize_with = "read_map")]
    unasked: OrdMap<JobId, ()>,
}

impl Coverage {
    /// The values that the entries in (`after`, `to`] have set, oldest first, unless the database has them.
    pub fn between(&self, after: u64, to: u64) -> impl Iterator<Item = (JobId, UnixMs)> {
        let later = self.unrecorded.range((after, JobId(i64::MAX))..);
        later.take_while(move |((index, _), _)| *index <= to).map(|((_, job), due)| (*job, *due))
    }

    pub(crate) fn of(&self, job: JobId) -> Option<UnixMs> {
        self.covered.get(&job).copied()
    }

    pub(crate) fn jobs_beyond(&self, time: UnixMs) -> Vec<JobId> {
        self.covered.iter().filter(|(_, due)| **due > time).map(|(job, _)| *job).collect()
    }

    pub(crate) fn unasked(&self) -> impl Iterator<Item = JobId> {
        self.unasked.keys().copied()
    }

    pub(crate) fn is_unasked(&self, job: JobId) -> bool {
        self.unasked.contains_key(&job)
    }

    pub(crate) fn cover(&mut self, index: u64, job: JobId, due: UnixMs) {
        if self.of(job) < Some(due) {
            self.covered.insert(job, due);
            self.unrecorded.insert((index, job), due);
        }
    }

    /// Drops the value of a job. If it needs one, the leader looks into the history.
    pub(crate) fn reset(&mut self, job: JobId, needs_value: bool) {
        self.covered.remove(&job);
        if needs_value {
            self.unasked.insert(job, ());
        } else {
            self.unasked.remove(&job);
        }
    }

    /// Notes an answer from the history. Returns false if the job was not waiting for one.
    pub(crate) fn note_asked(&mut self, job: JobId) -> bool {
        self.unasked.remove(&job).is_some()
    }

    pub(crate) fn note_recorded(&mut self, up_to: u64) {
        while let Some((key, _)) = self.unrecorded.get_min().filter(|((index, _), _)| *index <= up_to).copied() {
            self.unrecorded.remove(&key);
        }
    }
}
