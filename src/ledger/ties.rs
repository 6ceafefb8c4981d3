//! The fields of a job that tie it to other jobs and to locks. Few jobs have any, so the ledger keeps them parsed.

use chrono_flow_model::{FanOut, JobId, On, Stage};

use super::packed::PackedJob;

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
