//! The oracle's account of one flow, and the rules for its steps and parts (PROTOCOL I1 to I3, I5, I9).

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::Ledger;
use chrono_flow_model::RunState::{Failed, Lost, Skipped, Succeeded, TimedOut};
use chrono_flow_model::{FanOut, JobId, JobSpec, On, Reason, Run, RunId, RunState, UnixMs, Values, WorkerId};

use super::jobs::{Jobs, closure};

#[derive(Debug)]
pub struct Flow {
    pub root: JobId,
    pub due: UnixMs,
    pub steps: BTreeMap<JobId, Step>,
    pub resumes: u32,
    pub is_cancelled: bool,
    /// It is the retry of a lost run that did not fan out, and that has turned out to be a success.
    pub is_needless: bool,
    /// The run without a flow whose retry has begun this one.
    pub retry_of: Option<RunId>,
    /// The steps before a resume that has not run yet.
    pub before: Option<BTreeMap<JobId, Step>>,
}

#[derive(Clone, Debug, Default)]
pub struct Step {
    after: Vec<(JobId, On)>,
    /// It can't run, because an ancestor was deleted before the flow began.
    is_orphan: bool,
    pub whole: Member,
    pub parts: Vec<Member>,
    /// The settings with which the run in `whole` has fanned out.
    pub spread: Option<FanOut>,
    /// The values of the parts.
    pub given: Values,
}

#[derive(Clone, Debug, Default)]
pub struct Member {
    /// The newest attempt since the member was pending.
    pub run: Option<RunId>,
    pub end: Option<End>,
    /// The end of the last attempt that has started.
    pub tried: Option<End>,
    pub values: Values,
    /// The attempt that `end` is from, or the one before a retry.
    pub ended: Option<RunId>,
    /// That attempt was lost, and has turned out to be a success.
    pub is_corrected: bool,
    /// Its values, if that success came while the member waited for its resume.
    pub spared: Option<Values>,
    pub worker: Option<WorkerId>,
}

type End = (RunState, Option<Reason>);

impl Member {
    pub fn has_succeeded(&self) -> bool {
        matches!(self.end, Some((Succeeded, _)))
    }

    pub fn is_done(&self) -> bool {
        self.is_corrected || self.has_succeeded()
    }

    pub fn reopen(&mut self) {
        self.end = self.is_done().then_some((Succeeded, None));
        self.run = self.run.filter(|_| self.end.is_some());
    }

    fn has_failed(&self) -> bool {
        matches!(self.end, Some((Failed | TimedOut | Lost, _)))
    }

    fn is_skipped_for(&self, reason: Reason) -> bool {
        self.end == Some((Skipped, Some(reason)))
    }
}

impl Flow {
    pub fn new(root: &Run, later: BTreeSet<JobId>, jobs: &Jobs) -> Flow {
        let is_from_top = jobs.after(root.job_id).is_empty();
        let step = |job: &JobId| {
            let (after, outside): (Vec<_>, Vec<_>) =
                jobs.after(*job).into_iter().partition(|(it, _)| *it == root.job_id || later.contains(it));
            let is_orphan = outside.iter().any(|(parent, _)| is_from_top || !jobs.specs.contains_key(parent));
            (*job, Step { after, is_orphan, ..Step::default() })
        };
        let steps = later.iter().map(step).chain([(root.job_id, Step::default())]).collect();
        Flow {
            root: root.job_id,
            due: root.scheduled_at,
            steps,
            resumes: 0,
            is_cancelled: false,
            is_needless: false,
            retry_of: root.retry_of,
            before: None,
        }
    }

    pub fn step(&mut self, job: JobId) -> &mut Step {
        self.steps.get_mut(&job).unwrap_or_else(|| violated!(FlowKeepsEdges, "job {job} was no step when its flow began"))
    }

    pub fn member(&mut self, job: JobId, part: Option<u32>) -> &mut Member {
        let step = self.step(job);
        part.map_or(&mut step.whole, |part| &mut step.parts[part as usize])
    }

    pub fn is_open(&self) -> bool {
        self.steps.values().any(|step| step.whole.end.is_none())
    }

    fn ancestors(&self, job: JobId) -> BTreeSet<JobId> {
        closure(job, |it| self.steps[&it].after.iter().map(|(parent, _)| *parent).collect())
    }

    fn is_ready(&self, job: JobId) -> bool {
        self.ancestors(job).iter().all(|it| self.steps[it].whole.end.is_some())
    }

    pub fn resume(&mut self, from: Option<JobId>) {
        check!(ResumeKeepsSuccesses, !self.is_open(), "an open flow is resumed: {self:#?}");
        self.before = Some(self.steps.clone());
        let is_asked = |job: JobId| from.is_some_and(|from| from == job || self.ancestors(job).contains(&from));
        let plan: Vec<_> = self.steps.keys().map(|job| (*job, is_asked(*job), self.is_unfinished(*job))).collect();
        for (job, is_asked, _) in plan.into_iter().filter(|(_, is_asked, is_unfinished)| *is_asked || *is_unfinished) {
            let step = self.step(job);
            step.whole.reopen();
            step.spread = None;
            if is_asked {
                // A worker on which a part has failed keeps its part, and so do the others.
                let is_owed = |part: &Member| part.worker.is_some() && part.tried.is_some() && !part.is_done();
                let anew =
                    |part: &Member| if is_owed(part) { part.clone() } else { Member { worker: part.worker.clone(), ..Member::default() } };
                let parts = if step.parts.iter().any(is_owed) { step.parts.iter().map(anew).collect() } else { Vec::new() };
                (step.whole, step.parts) = (Member::default(), parts);
            }
        }
        (self.resumes, self.is_cancelled) = (self.resumes + 1, false);
    }

    /// A resume that ends without a start, and leaves work, replaces nothing.
    pub fn settle(&mut self) {
        if !self.is_open()
            && let Some(before) = self.before.take().filter(|_| self.steps.keys().any(|job| self.is_unfinished(*job)))
        {
            self.steps = before;
        }
    }

    /// Whether a step for a failure of this one has got its turn.
    pub fn has_rolled_back(&self, job: JobId) -> bool {
        let steps = self.steps.values().chain(self.before.iter().flat_map(BTreeMap::values));
        steps.filter(|step| step.after.contains(&(job, On::Failure))).any(|step| step.whole.run.is_some())
    }

    /// Whether a step did not succeed, or was skipped because of such a step.
    fn is_unfinished(&self, job: JobId) -> bool {
        let Step { whole, after, .. } = &self.steps[&job];
        if whole.is_skipped_for(Reason::Upstream) { after.iter().any(|(it, _)| self.is_unfinished(*it)) } else { !whole.has_succeeded() }
    }

    /// Whether a step that has run would still run, after all resumes.
    fn has_cause(&self, job: JobId) -> bool {
        self.steps[&job].after.iter().all(|(parent, on)| match on {
            On::Success => self.has_cause(*parent),
            On::Failure => self.steps[parent].whole.has_failed(),
            On::Done => true,
            On::FlowFailure | On::FlowEnd => unreachable!("only the histories of the four promises have final steps"),
        })
    }

    /// The values for the parameters of a step. None if ancestors disagree.
    pub fn values_for(&self, job: JobId, spec: &JobSpec) -> Option<Values> {
        let mut values = Values::new();
        for name in spec.parameters.keys() {
            let writers: Vec<JobId> =
                self.ancestors(job).into_iter().filter(|it| self.steps[it].texts(name).count() > 0 && self.has_cause(*it)).collect();
            let nearest = writers.iter().filter(|it| writers.iter().all(|other| !self.ancestors(*other).contains(it)));
            for text in nearest.flat_map(|it| self.steps[it].texts(name)) {
                if values.entry(name.clone()).or_insert_with(|| text.clone()) != text {
                    return None;
                }
            }
        }
        Some(values)
    }

    /// Checks a step that the last command has released, and perhaps skipped.
    pub fn check_release(&self, run: &Run, spec: Option<&JobSpec>) {
        let (job, step) = (run.job_id, &self.steps[&run.job_id]);
        check!(StepAfterParents, self.is_ready(job), "job {job} is released too early: {self:#?}");
        let edges_hold = step.after.iter().all(|(parent, on)| match on {
            On::Success => self.steps[parent].whole.has_succeeded(),
            On::Failure => self.steps[parent].whole.has_failed(),
            On::Done => true,
            On::FlowFailure | On::FlowEnd => unreachable!("only the histories of the four promises have final steps"),
        });
        if !run.state.is_final() {
            check!(EdgesHold, edges_hold && !step.is_orphan && !self.is_cancelled, "job {job} must not run: {self:#?}");
            check!(PausedStepSkipped, spec.is_some_and(|spec| spec.is_enabled || job == self.root), "job {job} is paused or deleted");
        }
        let has_cause = match run.reason {
            Some(Reason::Upstream) => !edges_hold || matches!(self.steps[&self.root].whole.end, Some((Skipped, _))),
            Some(Reason::Deleted) => spec.is_none() || step.is_orphan,
            Some(Reason::Paused) => spec.is_none_or(|spec| !spec.is_enabled || spec.name.contains('/')),
            _ => true,
        };
        check!(EdgesHold, has_cause, "job {job} is skipped as {:?} without a cause: {self:#?}", run.reason);
    }

    /// The rules that hold after each command.
    pub fn check(&self, id: RunId, ledger: &Ledger) {
        for (job, step) in &self.steps {
            check!(FlowGoesOn, step.whole.run.is_some() || !self.is_ready(*job), "job {job} is not released: {self:#?}");
            step.spread.iter().for_each(|fan_out| step.check_parts(fan_out, ledger));
            let open = step.parts.iter().chain([&step.whole]).filter_map(|member| ledger.open_run(member.run?));
            let left = open.filter(|run| self.is_cancelled && run.cancel.is_none()).find(|run| !ledger.is_spread(run.id));
            check_eq!(NoStartAfterStop, left, None, "a member of a cancelled flow is left alone");
        }
        let is_dropped = self.is_needless && !self.is_open() && self.steps[&self.root].whole.tried.is_none();
        let is_kept = self.steps.keys().any(|job| self.is_unfinished(*job)) && !is_dropped;
        let is_open = ledger.group(id).map(|group| group.ended_at.is_none());
        check_eq!(FlowGoesOn, is_open, is_kept.then(|| self.is_open()), "whether the ledger has this flow, and it is open: {self:#?}");
    }
}

impl Step {
    pub fn has_all_parts_done(&self) -> bool {
        self.parts.iter().all(|part| part.is_done() || part.is_skipped_for(Reason::Drained))
    }

    fn texts(&self, name: &str) -> impl Iterator<Item = &String> {
        let members = self.parts.iter().chain([&self.whole]).filter(|member| member.is_done() && self.whole.has_succeeded());
        members.filter_map(move |member| member.values.get(name))
    }

    fn check_parts(&self, fan_out: &FanOut, ledger: &Ledger) {
        let count = |is_it: fn(&Member) -> bool| self.parts.iter().filter(|part| is_it(part)).count();
        let open: Vec<_> = self.parts.iter().filter_map(|part| ledger.open_run(part.run?)).collect();
        let (pending, succeeded) = (count(|part| part.run.is_none()), count(Member::has_succeeded));
        let failed =
            count(|it| it.has_failed() || [Reason::NoWorker, Reason::Missed, Reason::Lock].iter().any(|why| it.is_skipped_for(*why)));

        let window = fan_out.parallel_max.map_or(usize::MAX, |max| max as usize);
        let is_in_order = self.parts.iter().filter(|part| !part.has_succeeded()).is_sorted_by_key(|part| part.run.is_none());
        check!(WindowHolds, open.len() == window.min(open.len() + pending) && is_in_order, "{} parts are open: {self:#?}", open.len());
        let workers = self.parts.iter().filter_map(|part| part.worker.as_ref());
        check!(PartOnItsWorker, workers.is_sorted_by(|one, next| one < next), "the parts are not one for each name: {self:#?}");

        if fan_out.failures_max.is_some_and(|max| failed > max as usize) {
            let is_halted = pending == 0 && open.iter().all(|run| run.recalled.or(run.cancel).is_some());
            check!(FanOutHalts, is_halted, "it goes on after {failed} failures: {self:#?}");
        } else {
            check!(FanOutHalts, count(|part| part.is_skipped_for(Reason::Halted)) == 0, "it halts after {failed} failures: {self:#?}");
        }
        let is_right = match self.whole.end {
            None => !open.is_empty(),
            Some(_) if open.len() + pending > 0 => false,
            // An earlier attempt, which had no parts, has reported its success late.
            Some((Succeeded, _)) if self.whole.ended != self.whole.run && succeeded + failed == 0 => true,
            Some((Succeeded, _)) => failed == count(|part| part.has_failed() && part.is_corrected) && count(Member::is_done) > 0,
            Some(_) => succeeded < self.parts.len(),
        };
        check!(FanOutHasOneResult, is_right, "its result does not fit its parts: {self:#?}");
    }
}
