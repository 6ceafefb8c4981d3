//! The due times that are not done (PROTOCOL K2). The health of a job does not tell them from manual runs, and forgets them at a success.
//!
//! A frequent job has at most one, because its next due time makes up for it.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::read_map;
use chrono_flow_model::limits::{FLOW_KEPT_MS, FREQUENT_GAP_MS_MAX};
use chrono_flow_model::{JobId, UnixMs};

/// A job keeps this many. That is more than the overview shows.
const KEPT_MAX: usize = 8;

/// For each job, the oldest first. A format of level 8.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct UndoneTimes(#[serde(deserialize_with = "read_map")] OrdMap<JobId, Vec<UndoneTime>>);

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
struct UndoneTime {
    due: UnixMs,
    ended_at: UnixMs,
}

impl UndoneTime {
    fn is_recent(&self, now: UnixMs) -> bool {
        now.since(self.ended_at) <= FLOW_KEPT_MS
    }
}

impl UndoneTimes {
    pub fn of(&self, job: JobId) -> impl Iterator<Item = UnixMs> {
        self.0.get(&job).into_iter().flatten().map(|time| time.due)
    }

    /// Those that have ended so recently that a flow would still be kept.
    pub fn recent(&self, now: UnixMs) -> impl Iterator<Item = (JobId, UnixMs)> {
        self.0.iter().flat_map(move |(job, times)| times.iter().filter(move |time| time.is_recent(now)).map(|time| (*job, time.due)))
    }

    pub fn note_undone(&mut self, job: JobId, due: UnixMs, ended_at: UnixMs) {
        self.settle(job, due);
        let times = self.0.entry(job).or_default();
        times.insert(times.partition_point(|time| time.due < due), UndoneTime { due, ended_at });
        if times.len() > KEPT_MAX {
            times.remove(0);
        }
    }

    /// Forgets a due time that has a new result, and those of the hour before it.
    pub fn settle(&mut self, job: JobId, due: UnixMs) {
        self.retain(job, |time| time.due > due || due.since(time.due) > FREQUENT_GAP_MS_MAX);
    }

    pub fn forget_old(&mut self, job: JobId, now: UnixMs) {
        self.retain(job, |time| time.is_recent(now));
    }

    pub fn forget_job(&mut self, job: JobId) {
        self.retain(job, |_| false);
    }

    fn retain(&mut self, job: JobId, stays: impl Fn(&UndoneTime) -> bool) {
        // Looks first, because a write copies a part of the map.
        let Some(times) = self.0.get(&job).filter(|times| !times.iter().all(&stays)) else { return };
        let left: Vec<UndoneTime> = times.iter().copied().filter(&stays).collect();
        if left.is_empty() {
            self.0.remove(&job);
        } else {
            self.0.insert(job, left);
        }
    }
}
