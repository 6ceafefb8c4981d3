//! The time zones that jobs had before an edit. Work for an earlier time keeps its day by them.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::{JobId, UnixMs};

/// A job keeps this many earlier zones.
const ZONES_MAX: usize = 8;

/// By job, and by the time of the change. A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct EarlierZones(#[serde(deserialize_with = "read_map")] OrdMap<(JobId, UnixMs), Box<str>>);

impl EarlierZones {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The zones that a job has given up after this time, the oldest first.
    pub fn since(&self, job: JobId, at: UnixMs) -> impl DoubleEndedIterator<Item = (UnixMs, &str)> {
        self.0.range((job, at + 1)..=(job, UnixMs::MAX)).map(|((_, until), zone)| (*until, &**zone))
    }

    pub fn add(&mut self, job: JobId, until: UnixMs, zone: &str) {
        self.0.entry((job, until)).or_insert_with(|| zone.into());
        self.keep_newest(job, ZONES_MAX);
    }

    pub fn forget_job(&mut self, job: JobId) {
        self.keep_newest(job, 0);
    }

    fn keep_newest(&mut self, job: JobId, count: usize) {
        let older: Vec<UnixMs> = self.since(job, UnixMs::MIN).rev().skip(count).map(|(until, _)| until).collect();
        for until in older {
            self.0.remove(&(job, until));
        }
    }
}
