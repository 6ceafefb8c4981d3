//! The fields of a job that tie it to other jobs and to locks. Few jobs have any, so the ledger keeps them parsed.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::maps::{read_map, within};
use crate::packed::PackedJob;
use chrono_flow_model::{FanOut, JobId, On, Stage, UnixMs};

#[derive(Clone, PartialEq, Debug, Default)]
pub struct Ties {
    pub after: Vec<(Link, On)>,
    /// Each with its `within_s`, or 0.
    pub needs: Vec<(Link, u32)>,
    pub locks: Vec<Box<str>>,
    pub fan_out: Option<FanOut>,
    pub priority: i32,
    pub wait_max_s: u32,
    pub queue_max: u32,
    pub same_worker: bool,
}

/// Another job. It may be deleted.
#[derive(Clone, PartialEq, Debug)]
pub struct Link {
    pub id: JobId,
    pub name: Box<str>,
}

impl Ties {
    pub(super) fn of(job: &PackedJob) -> Option<Ties> {
        if !job.may_have_ties() {
            return None;
        }
        let (spec, links) = (job.unpack().spec, job.text().links());
        let link = |name: Box<str>| Link { id: links.get(&name).copied().unwrap_or_default(), name };
        Some(Ties {
            after: spec.after.into_iter().map(|edge| (link(edge.job), edge.on)).collect(),
            needs: spec.needs.into_iter().map(|need| (link(need.job), need.within_s)).collect(),
            locks: spec.locks,
            fan_out: spec.fan_out,
            priority: spec.priority,
            wait_max_s: spec.wait_max_s,
            queue_max: spec.queue_max,
            same_worker: spec.same_worker,
        })
    }

    pub fn parents(&self) -> impl Iterator<Item = JobId> {
        self.after.iter().map(|(link, _)| link.id)
    }

    pub fn stage(&self) -> Stage {
        self.after.first().map_or(Stage::Ordinary, |(_, on)| on.stage())
    }

    pub fn links(&self) -> impl Iterator<Item = &Link> {
        self.after.iter().map(|(link, _)| link).chain(self.needs.iter().map(|(link, _)| link))
    }

    /// Whether a run may have to wait for other jobs, so that it can't be admitted ahead of its time.
    pub fn waits(&self) -> bool {
        !self.locks.is_empty() || !self.needs.is_empty()
    }
}

/// The ties of all jobs, and the way back along their edges. It follows from the jobs, except for `joined`, which is a format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TieIndex {
    /// The time since which a step has had its parents, if that is before its revision.
    #[serde(deserialize_with = "read_map")]
    joined: OrdMap<JobId, UnixMs>,
    #[serde(skip)]
    ties: OrdMap<JobId, Arc<Ties>>,
    /// Parent and child, by `after`.
    #[serde(skip)]
    children: OrdSet<(JobId, JobId)>,
    /// The same by `needs`.
    #[serde(skip)]
    needers: OrdSet<(JobId, JobId)>,
}

impl TieIndex {
    pub fn of(&self, job: JobId) -> Option<&Arc<Ties>> {
        self.ties.get(&job)
    }

    pub fn iter(&self) -> impl Iterator<Item = (JobId, &Arc<Ties>)> {
        self.ties.iter().map(|(job, ties)| (*job, ties))
    }

    pub fn children_of(&self, job: JobId) -> impl Iterator<Item = JobId> {
        below(&self.children, job)
    }

    pub fn needers_of(&self, job: JobId) -> impl Iterator<Item = JobId> {
        below(&self.needers, job)
    }

    /// The jobs that others name in `after`, once for each edge. They may be deleted.
    pub fn parents(&self) -> impl Iterator<Item = JobId> {
        self.children.iter().map(|(parent, _)| *parent)
    }

    /// The same for `needs`.
    pub fn needed(&self) -> impl Iterator<Item = JobId> {
        self.needers.iter().map(|(needed, _)| *needed)
    }

    pub fn joined_at(&self, step: JobId) -> Option<UnixMs> {
        self.joined.get(&step).copied()
    }

    pub fn set_joined_at(&mut self, step: JobId, since: Option<UnixMs>) {
        match since {
            Some(since) => drop(self.joined.insert(step, since)),
            // Looks first, because a write copies a part of the map.
            None if self.joined.contains_key(&step) => drop(self.joined.remove(&step)),
            None => {}
        }
    }

    /// Follows a job that was written or deleted. Returns its earlier ties.
    pub fn update(&mut self, id: JobId, job: Option<&PackedJob>) -> Option<Arc<Ties>> {
        let old = self.ties.remove(&id);
        for link in old.iter().flat_map(|old| old.links()) {
            self.children.remove(&(link.id, id));
            self.needers.remove(&(link.id, id));
        }
        if let Some(ties) = job.and_then(Ties::of) {
            self.children.extend(ties.parents().map(|parent| (parent, id)));
            self.needers.extend(ties.needs.iter().map(|(link, _)| (link.id, id)));
            self.ties.insert(id, Arc::new(ties));
        }
        old
    }
}

fn below(edges: &OrdSet<(JobId, JobId)>, job: JobId) -> impl Iterator<Item = JobId> {
    within(edges, (job, JobId(i64::MIN))..=(job, JobId(i64::MAX))).map(|(_, child)| *child)
}
