//! Reads the edges between jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::groups::Member;
use crate::packed::PackedJob;
use crate::state::Ledger;
use crate::ties::Ties;
use chrono_flow_model::jobs::folder::{lies_in, split};
use chrono_flow_model::{JobFlow, JobId, JobStep, RunId, Stage, StepEdge, UnixMs, limits};

impl Graph<'_> {
    /// The pending steps of a new flow, by today's edges.
    pub fn new_steps(self, root: JobId, has_later_steps: bool) -> Vec<Arc<Member>> {
        self.members_for(root, None, &reached([root], |job| self.ledger.children_of(job).filter(move |_| has_later_steps)))
    }

    pub(crate) fn members_for(self, root: JobId, run: Option<RunId>, jobs: &BTreeSet<JobId>) -> Vec<Arc<Member>> {
        // A manual flow can begin in the middle. It then ignores the edges from other branches.
        let is_whole = self.ledger.ties(root).is_none_or(|ties| ties.after.is_empty());
        let member = |(job, after): (JobId, Vec<StepEdge>)| {
            let is_root = job == root;
            let mut parents = self.ledger.ties(job).filter(|_| !is_root).into_iter().flat_map(|ties| &ties.after).map(|(link, _)| link);
            let missing_parent = parents.find(|link| !jobs.contains(&link.id) && (is_whole || !self.ledger.has_job(link.id)));
            let missing_parent = missing_parent.map(|link| link.name.clone());
            Arc::new(Member { after, missing_parent, run: run.filter(|_| is_root), ..pending(self.ledger, job) })
        };
        self.in_order(jobs).into_iter().map(member).collect()
    }

    /// The descendants that a job would have if `step` had these parents.
    pub fn later_steps_with(self, job: JobId, step: JobId, parents: &[JobId]) -> Vec<JobId> {
        let children = |job| self.ledger.children_of(job).filter(|child| *child != step).chain(parents.contains(&job).then_some(step));
        reached([job], children).into_iter().filter(|later| *later != job).collect()
    }

    pub fn with_ancestors(self, jobs: impl IntoIterator<Item = JobId>) -> Vec<JobId> {
        reached(jobs, |job| self.ledger.parents_of(job)).into_iter().collect()
    }

    /// The job that all ancestors of this one go back to, or the job itself.
    pub fn root_of(self, job: JobId) -> JobId {
        // The limit ends a circle in a database that somebody has changed by hand.
        std::iter::successors(Some(job), |job| self.ledger.parents_of(*job).next()).take(limits::STEPS_MAX + 1).last().unwrap_or(job)
    }

    /// A step has been in its flow since this time, or longer.
    pub(crate) fn joined_at(self, step: JobId) -> Option<UnixMs> {
        self.ledger.ties.joined_at(step).or_else(|| Some(self.ledger.jobs.get(&step)?.head().effective_from))
    }

    /// Whether a run of this job for that time surely had later steps.
    pub(crate) fn had_steps_at(self, job: JobId, due: UnixMs) -> bool {
        let had_joined = |child: JobId| self.joined_at(child).is_some_and(|since| since < due);
        self.ledger.children_of(job).any(had_joined) && self.ledger.parents_of(job).next().is_none()
    }

    /// The flow that a root would have started at this time, by today's edges. Steps that did not exist yet have no job.
    pub fn steps_at(self, root: JobId, due: UnixMs) -> Vec<JobStep> {
        if !self.had_steps_at(root, due) {
            return Vec::new();
        }
        let step = |(id, after): (JobId, Vec<StepEdge>)| {
            let head = self.ledger.jobs.get(&id).map(PackedJob::head).filter(|head| head.created_at < due);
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
        let has_all_parents =
            |job: &JobId| self.ledger.ties(*job).is_none_or(|ties| ties.parents().all(|parent| self.ledger.has_job(parent)));
        self.in_order(&reached([root], |job| self.ledger.children_of(job).filter(has_all_parents))).into_iter().map(step).collect()
    }

    /// Whether a job has `after`, even if its parents were deleted.
    pub fn is_step(self, job: JobId) -> bool {
        self.ledger.ties(job).is_some_and(|ties| !ties.after.is_empty())
    }

    pub(crate) fn stage_of(self, job: JobId) -> Stage {
        self.ledger.ties(job).map_or(Stage::Ordinary, |ties| ties.stage())
    }

    /// Puts each job after its parents and the earlier stages, and numbers the edges among them.
    pub(crate) fn in_order(self, jobs: &BTreeSet<JobId>) -> Vec<(JobId, Vec<StepEdge>)> {
        let parents = |job: JobId| self.ledger.parents_of(job).filter(|parent| jobs.contains(parent)).count();
        let mut missing: BTreeMap<JobId, usize> = jobs.iter().map(|job| (*job, parents(*job))).collect();
        let rank = |job: JobId| (self.stage_of(job), job);
        let mut ready = BTreeSet::from_iter(missing.iter().filter(|(_, count)| **count == 0).map(|(job, _)| rank(*job)));
        let (mut numbers, mut steps) = (BTreeMap::new(), Vec::new());
        while let Some((_, job)) = ready.pop_first() {
            let edges = self.ledger.ties(job).into_iter().flat_map(|ties| &ties.after);
            let edges = edges.filter_map(|(link, on)| Some(StepEdge { step: *numbers.get(&link.id)?, on: *on })).collect();
            numbers.insert(job, steps.len() as u32);
            steps.push((job, edges));
            for child in self.ledger.children_of(job) {
                let Some(count) = missing.get_mut(&child).filter(|count| **count > 0) else { continue };
                *count -= 1;
                ready.extend((*count == 0).then(|| rank(child)));
            }
        }
        steps
    }

    pub(crate) fn has_children(self, job: JobId) -> bool {
        self.ledger.children_of(job).next().is_some()
    }
}

pub(crate) fn pending(ledger: &Ledger, job: JobId) -> Member {
    let (name, revision) = ledger.jobs.get(&job).map_or(("", 0), |job| (job.head().name, job.head().revision));
    Member { job, name: name.into(), revision, ..Member::default() }
}

/// The flows as the jobs define them today.
#[derive(Clone, Copy)]
pub struct Graph<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn graph(&self) -> Graph<'_> {
        Graph { ledger: self }
    }

    pub fn ties(&self, job: JobId) -> Option<&Arc<Ties>> {
        self.ties.of(job)
    }

    pub fn tied_jobs(&self) -> impl Iterator<Item = (JobId, &Arc<Ties>)> {
        self.ties.iter()
    }

    /// The jobs that name this one in `after`.
    pub fn children_of(&self, job: JobId) -> impl Iterator<Item = JobId> {
        self.ties.children_of(job)
    }

    /// The first jobs of all flows.
    pub fn roots(&self) -> BTreeSet<JobId> {
        self.ties.parents().filter(|job| self.has_job(*job) && !self.graph().is_step(*job)).collect()
    }

    /// The jobs that name this one in `after` or `needs`.
    pub fn dependants_of(&self, job: JobId) -> impl Iterator<Item = JobId> + use<> {
        self.children_of(job).chain(self.ties.needers_of(job)).collect::<BTreeSet<_>>().into_iter()
    }

    /// Whether a job exists, and another one names it in `needs`.
    pub fn is_needed(&self, job: JobId) -> bool {
        self.ties.needers_of(job).next().is_some() && self.has_job(job)
    }

    pub fn needed_jobs(&self) -> impl Iterator<Item = JobId> + use<> {
        self.ties.needed().filter(|job| self.has_job(*job)).collect::<BTreeSet<_>>().into_iter()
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
        JobFlow { steps: self.graph().in_order(&jobs).into_iter().filter_map(step).collect() }
    }

    /// Names a job in a text that the readers of another job see. They may have no rights outside its folder.
    pub fn name_for(&self, reader: JobId, name: &str) -> String {
        let folder = self.jobs.get(&reader).map(|job| split(job.head().name).0);
        let is_linked = self.ties(reader).is_some_and(|ties| ties.links().any(|link| *link.name == *name));
        let is_seen = is_linked || folder.is_some_and(|folder| folder.is_empty() || lies_in(name, folder));
        if is_seen { format!("`{name}`") } else { "a job of another folder".into() }
    }

    /// The parents that still exist.
    pub fn parents_of(&self, job: JobId) -> impl Iterator<Item = JobId> {
        self.ties(job).into_iter().flat_map(|ties| ties.parents()).filter(|parent| self.has_job(*parent))
    }
}

/// These jobs, and all that `next` leads to.
pub(crate) fn reached<I: Iterator<Item = JobId>>(first: impl IntoIterator<Item = JobId>, next: impl Fn(JobId) -> I) -> BTreeSet<JobId> {
    let (mut seen, mut rest) = (BTreeSet::new(), Vec::from_iter(first));
    while let Some(job) = rest.pop() {
        if seen.insert(job) {
            rest.extend(next(job));
        }
    }
    seen
}
