//! Reads the edges between jobs, and keeps their index.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdSet;

use crate::maps::within;
use crate::packed::PackedJob;
use crate::state::Ledger;
use crate::ties::Ties;
use chrono_flow_model::jobs::folder::{lies_in, split};
use chrono_flow_model::{JobFlow, JobId, JobStep, Stage, StepEdge, UnixMs, limits};

impl Ledger {
    pub fn ties(&self, job: JobId) -> Option<&Arc<Ties>> {
        self.flows.ties.get(&job)
    }

    pub fn tied_jobs(&self) -> impl Iterator<Item = (JobId, &Arc<Ties>)> {
        self.flows.ties.iter().map(|(job, ties)| (*job, ties))
    }

    /// The jobs that name this one in `after`.
    pub fn children_of(&self, job: JobId) -> impl Iterator<Item = JobId> {
        below(&self.flows.children, job)
    }

    /// The first jobs of all flows.
    pub fn roots(&self) -> BTreeSet<JobId> {
        self.flows.children.iter().map(|(parent, _)| *parent).filter(|job| self.has_job(*job) && !self.is_step(*job)).collect()
    }

    /// The jobs that name this one in `after` or `needs`.
    pub fn dependants_of(&self, job: JobId) -> impl Iterator<Item = JobId> + use<> {
        self.children_of(job).chain(below(&self.flows.needers, job)).collect::<BTreeSet<_>>().into_iter()
    }

    /// Whether a job exists, and another one names it in `needs`.
    pub fn is_needed(&self, job: JobId) -> bool {
        // Each end of a run asks, and even an empty range is slow to build.
        !self.flows.needers.is_empty() && below(&self.flows.needers, job).next().is_some() && self.has_job(job)
    }

    pub fn needed_jobs(&self) -> impl Iterator<Item = JobId> + use<> {
        self.flows.needers.iter().map(|(job, _)| *job).filter(|job| self.has_job(*job)).collect::<BTreeSet<_>>().into_iter()
    }

    /// The names in `after` and `needs` whose jobs were deleted.
    pub fn deleted_links(&self, job: JobId) -> Vec<String> {
        let links = self.ties(job).into_iter().flat_map(|ties| ties.links());
        links.filter(|link| !self.has_job(link.id)).map(|link| link.name.to_string()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The descendants of a job.
    pub fn later_steps(&self, job: JobId) -> Vec<JobId> {
        reached([job], |job| self.children_of(job)).into_iter().filter(|step| *step != job).collect()
    }

    /// The descendants that a job would have if `step` had these parents.
    #[doc(hidden)]
    pub fn later_steps_with(&self, job: JobId, step: JobId, parents: &[JobId]) -> Vec<JobId> {
        let children = |job| self.children_of(job).filter(|child| *child != step).chain(parents.contains(&job).then_some(step));
        reached([job], children).into_iter().filter(|later| *later != job).collect()
    }

    #[doc(hidden)]
    pub fn with_ancestors(&self, jobs: impl IntoIterator<Item = JobId>) -> Vec<JobId> {
        reached(jobs, |job| self.parents_of(job)).into_iter().collect()
    }

    /// All jobs that edges in `after` connect with this one, including itself.
    pub fn job_flow(&self, job: JobId, now: UnixMs) -> JobFlow {
        let jobs = reached([job], |job| self.children_of(job).chain(self.parents_of(job)));
        let step = |(id, after): (JobId, Vec<StepEdge>)| {
            let parents = self.ties(id).into_iter().flat_map(|ties| &ties.after);
            Some(JobStep {
                job_id: Some(id),
                job_name: Some(self.jobs.get(&id)?.head().name.to_owned()),
                after,
                deleted_parents: parents.filter(|(link, _)| !self.has_job(link.id)).map(|(link, _)| link.name.to_string()).collect(),
                is_paused: self.is_paused(self.jobs.get(&id)?, now),
                fan_out: self.ties(id).and_then(|ties| ties.fan_out),
            })
        };
        JobFlow { steps: self.in_order(&jobs).into_iter().filter_map(step).collect() }
    }

    /// Names a job in a text that the readers of another job see. They may have no rights outside its folder.
    pub fn name_for(&self, reader: JobId, name: &str) -> String {
        let folder = self.jobs.get(&reader).map(|job| split(job.head().name).0);
        let is_linked = self.ties(reader).is_some_and(|ties| ties.links().any(|link| *link.name == *name));
        let is_seen = is_linked || folder.is_some_and(|folder| folder.is_empty() || lies_in(name, folder));
        if is_seen { format!("`{name}`") } else { "a job of another folder".into() }
    }

    /// The job that all ancestors of this one go back to, or the job itself.
    #[doc(hidden)]
    pub fn root_of(&self, job: JobId) -> JobId {
        // The limit ends a circle in a database that somebody has changed by hand.
        std::iter::successors(Some(job), |job| self.parents_of(*job).next()).take(limits::STEPS_MAX + 1).last().unwrap_or(job)
    }

    /// A step has been in its flow since this time, or longer.
    pub(crate) fn joined_at(&self, step: JobId) -> Option<UnixMs> {
        self.work.joined.get(&step).copied().or_else(|| Some(self.jobs.get(&step)?.head().effective_from))
    }

    /// Whether a run of this job for that time surely had later steps.
    pub(crate) fn had_steps_at(&self, job: JobId, due: UnixMs) -> bool {
        let had_joined = |child: JobId| self.joined_at(child).is_some_and(|since| since < due);
        !self.flows.children.is_empty() && self.children_of(job).any(had_joined) && self.parents_of(job).next().is_none()
    }

    /// The flow that a root would have started at this time, by today's edges. Steps that did not exist yet have no job.
    #[doc(hidden)]
    pub fn steps_at(&self, root: JobId, due: UnixMs) -> Vec<JobStep> {
        if !self.had_steps_at(root, due) {
            return Vec::new();
        }
        let step = |(id, after): (JobId, Vec<StepEdge>)| {
            let head = self.jobs.get(&id).map(PackedJob::head).filter(|head| head.created_at < due);
            JobStep {
                job_id: head.map(|head| head.id),
                job_name: head.map(|head| head.name.to_owned()),
                after,
                deleted_parents: Vec::new(),
                is_paused: false,
                fan_out: None,
            }
        };
        // Nobody can tell whether a step after a deleted one was needed.
        let has_all_parents = |job: &JobId| self.ties(*job).is_none_or(|ties| ties.parents().all(|parent| self.has_job(parent)));
        self.in_order(&reached([root], |job| self.children_of(job).filter(has_all_parents))).into_iter().map(step).collect()
    }

    /// Whether a job has `after`, even if its parents were deleted.
    #[doc(hidden)]
    pub fn is_step(&self, job: JobId) -> bool {
        self.ties(job).is_some_and(|ties| !ties.after.is_empty())
    }

    pub(super) fn stage_of(&self, job: JobId) -> Stage {
        self.ties(job).map_or(Stage::Ordinary, |ties| ties.stage())
    }

    /// The parents that still exist.
    pub fn parents_of(&self, job: JobId) -> impl Iterator<Item = JobId> {
        self.ties(job).into_iter().flat_map(|ties| ties.parents()).filter(|parent| self.has_job(*parent))
    }

    /// Puts each job after its parents and the earlier stages, and numbers the edges among them.
    pub(super) fn in_order(&self, jobs: &BTreeSet<JobId>) -> Vec<(JobId, Vec<StepEdge>)> {
        let parents = |job: JobId| self.parents_of(job).filter(|parent| jobs.contains(parent)).count();
        let mut missing: BTreeMap<JobId, usize> = jobs.iter().map(|job| (*job, parents(*job))).collect();
        let rank = |job: JobId| (self.stage_of(job), job);
        let mut ready = BTreeSet::from_iter(missing.iter().filter(|(_, count)| **count == 0).map(|(job, _)| rank(*job)));
        let (mut numbers, mut steps) = (BTreeMap::new(), Vec::new());
        while let Some((_, job)) = ready.pop_first() {
            let edges = self.ties(job).into_iter().flat_map(|ties| &ties.after);
            let edges = edges.filter_map(|(link, on)| Some(StepEdge { step: *numbers.get(&link.id)?, on: *on })).collect();
            numbers.insert(job, steps.len() as u32);
            steps.push((job, edges));
            for child in self.children_of(job) {
                let Some(count) = missing.get_mut(&child).filter(|count| **count > 0) else { continue };
                *count -= 1;
                ready.extend((*count == 0).then(|| rank(child)));
            }
        }
        steps
    }

    /// Updates the index after a job was written or deleted.
    pub(crate) fn index_ties(&mut self, id: JobId, job: Option<&PackedJob>) {
        let old = self.flows.ties.remove(&id);
        for link in old.iter().flat_map(|old| old.links()) {
            self.flows.children.remove(&(link.id, id));
            self.flows.needers.remove(&(link.id, id));
        }
        if let Some(ties) = job.and_then(Ties::of) {
            self.flows.children.extend(ties.parents().map(|parent| (parent, id)));
            self.flows.needers.extend(ties.needs.iter().map(|(link, _)| (link.id, id)));
            self.flows.ties.insert(id, Arc::new(ties));
        }
        for other in old.iter().flat_map(|old| old.links()).map(|link| link.id).chain(job.is_none().then_some(id)) {
            if !self.is_needed(other) {
                self.flows.successes.remove(&other);
                self.work.needed.forget_job(other);
            }
        }
    }
}

fn below(edges: &OrdSet<(JobId, JobId)>, job: JobId) -> impl Iterator<Item = JobId> {
    within(edges, (job, JobId(i64::MIN))..=(job, JobId(i64::MAX))).map(|(_, child)| *child)
}

/// These jobs, and all that `next` leads to.
pub(super) fn reached<I: Iterator<Item = JobId>>(first: impl IntoIterator<Item = JobId>, next: impl Fn(JobId) -> I) -> BTreeSet<JobId> {
    let (mut seen, mut rest) = (BTreeSet::new(), Vec::from_iter(first));
    while let Some(job) = rest.pop() {
        if seen.insert(job) {
            rest.extend(next(job));
        }
    }
    seen
}
