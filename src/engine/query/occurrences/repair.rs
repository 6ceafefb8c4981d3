//! Plans a repeat or a mark: finds the flow to open, and checks that each step will have its values (PROTOCOL K4). Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::query::flow::{ancestors, up_to};
use chrono_flow_ledger::{End, Group, Ledger, Member, Repair, RepairAction, Request, Selection};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::jobs::parameters::Refusal;
use chrono_flow_model::occurrences::history::{Edges, Family, has_steps, parts_of};
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::{
    Cause, JobId, Occurrence, OccurrenceResult, On, OnWorkerLost, Reason, RepairRequest, Run, RunId, RunState, Trigger, UnixMs, Verdict,
    WorkerId,
};

use super::live::Today;

/// A repair that was checked, and has not begun.
#[derive(Clone, Debug)]
pub struct RepairPlan {
    /// The run that the request names.
    pub run: RunId,
    pub flow: RunId,
    pub root: Occurrence,
    /// None if the ledger has this request already.
    pub command: Option<Repair>,
    /// The steps that it runs or marks. The caller needs the role `operator` on each.
    pub selected: Vec<String>,
    pub stale: Vec<String>,
    pub paused: Vec<String>,
    pub reused: Vec<String>,
    pub defaulted: Vec<String>,
    pub old_defaults: Vec<String>,
    pub undone_by: Vec<String>,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Objection {
    Open,
    /// The run stands for this many skipped times.
    SeveralTimes(u64),
    JobDeleted,
    NoSuchStep,
    /// The history lacks the runs of some steps.
    StepsUnknown,
    /// The record does not say whether this manual run had later steps.
    FlowUnknown,
    /// The record does not say which values this manual run was given.
    ValuesUnknown,
    /// A mark would start steps that a lost ledger, or the original of a backup, may have run.
    StepsMayHaveRun,
    /// A step, and its parameter.
    ValueGone(String, String),
    /// A step has added this parameter after it left the steps of another folder.
    ValueForeign(String, String),
    /// This target may have started the run. The history does not keep the variables of its message.
    MessageGone(String),
    ValueMissing(String, String),
    ValueUnused(String),
    /// A step refuses a value of the mark.
    ValueRefused(String, Refusal),
    /// A step refuses a value that it had, because its rules have changed.
    ValueOutdated(String, Refusal),
    /// With the steps that have work left.
    DoneAlready(Vec<String>),
    /// A repeat of the rest would run nothing.
    NoRest,
    IsPart,
    MayStillRun(WorkerId),
    /// A step, and the worker on which its part has failed.
    Drained(String, WorkerId),
}

pub struct Planner<'a> {
    pub ledger: &'a Ledger,
    /// With all parts of the flow that counts.
    pub family: &'a Family,
    pub root: &'a Occurrence,
    pub now: UnixMs,
}

impl Planner<'_> {
    pub fn plan(&self, run: &Run, asked: RepairRequest, request: Request, author: &str) -> Result<RepairPlan, Objection> {
        let root = self.root;
        if root.result == OccurrenceResult::Open || self.has_outliving_step() {
            return Err(Objection::Open);
        } else if let Some(count) = run.skipped_count {
            return Err(Objection::SeveralTimes(count));
        } else if self.counted(root.job_id).and_then(|run| run.flow.as_ref()).is_some_and(|place| place.step > 0) {
            return Err(Objection::StepsUnknown);
        } else if self.may_have_lost_steps() && !matches!(&asked, RepairRequest::RepeatFrom(jobs) if jobs.contains(&root.job_id)) {
            return Err(Objection::FlowUnknown);
        } else if self.may_have_lost_values() && !matches!(asked, RepairRequest::MarkDone { .. }) {
            return Err(Objection::ValuesUnknown);
        }
        let action = match asked {
            RepairRequest::RepeatFrom(jobs) if !jobs.contains(&root.job_id) => RepairAction::RepeatFrom(jobs),
            RepairRequest::Repeat | RepairRequest::RepeatFrom(_) => RepairAction::RepeatFrom(vec![root.job_id]),
            RepairRequest::RepeatOnly(jobs) => RepairAction::RepeatOnly(jobs),
            RepairRequest::RepeatRest => self.rest()?,
            RepairRequest::MarkDone { .. } if run.is_part() => return Err(Objection::IsPart),
            RepairRequest::MarkDone { steps, reason, values } => {
                let jobs = if steps.is_empty() { vec![run.job_id] } else { steps };
                jobs.iter().try_for_each(|job| self.check_mark(*job))?;
                RepairAction::MarkDone { jobs, note: format!("{author} marked it as done: {reason}"), values }
            }
        };
        self.plan_action(run, action, request)
    }

    /// The action that runs only the work that is left.
    fn rest(&self) -> Result<RepairAction, Objection> {
        let root = self.root;
        let left = Vec::from_iter(root.steps.iter().filter(|step| step.verdict().has_work_left()).map(|step| step.job_id));
        match root.flow_id {
            _ if !root.verdict().has_work_left() => Err(Objection::NoRest),
            _ if root.result == OccurrenceResult::Unknown => Err(Objection::StepsUnknown),
            Some(_) if left.is_empty() => Ok(RepairAction::RepeatRest(vec![root.job_id])),
            Some(_) => Ok(RepairAction::RepeatRest(left)),
            None => Ok(RepairAction::RepeatFrom(vec![root.job_id])),
        }
    }

    /// Plans an action for an occurrence that has ended.
    fn plan_action(&self, run: &Run, mut action: RepairAction, request: Request) -> Result<RepairPlan, Objection> {
        let root = self.root;
        if action.jobs().iter().any(|job| !self.ledger.has_job(*job)) {
            return Err(Objection::JobDeleted);
        }
        if let Some(target) = self.starting_target().filter(|_| !matches!(action, RepairAction::MarkDone { .. })) {
            return Err(Objection::MessageGone(target));
        }

        // A whole repeat is a new flow by today's edges. Any other repair goes on in the flow that counts.
        let counting = root.flow_id.filter(|_| action != RepairAction::RepeatFrom(vec![root.job_id]));
        let id = counting.unwrap_or(RunId::at(root.due_at, request.id.as_u128()));
        let kept = self.ledger.group(id);
        let flow = match (kept, counting) {
            (Some(kept), _) => Group::clone(kept),
            // Its zone and its calendar gave the day.
            (None, _) if !self.ledger.has_job(root.job_id) => return Err(Objection::JobDeleted),
            (None, Some(_)) => self.recorded_flow(id)?,
            (None, None) => self.new_flow(&action)?,
        };
        if action.jobs().iter().any(|job| flow.members.iter().all(|member| member.job != *job)) {
            return Err(Objection::NoSuchStep);
        }
        if let RepairAction::RepeatOnly(_) = action {
            action = RepairAction::RepeatOnly(with_steps_between(&flow, &action));
        }
        let flow = action.base(flow);
        if kept.is_none() && counting.is_some() {
            flow.members.iter().try_for_each(|step| self.check_old_edges(&flow, step))?;
        }
        let selections = action.select(&flow);
        if let RepairAction::MarkDone { jobs, .. } = &action {
            let others = || flow.members.iter().zip(&selections).filter(|(step, _)| !jobs.contains(&step.job));
            let has_work_left =
                others().any(|(step, _)| !step.stage().is_final() && !self.is_done(step.job) && !self.is_needless(step.job));
            // A clean-up runs after each repair anyway. But a roll-back would undo what the original has repaired.
            let does_work = |step: &Member| match step.after.first().map(|edge| edge.on) {
                Some(On::FlowEnd) => false,
                Some(On::FlowFailure) => has_work_left,
                _ => true,
            };
            if root.may_be_done() && others().any(|(step, it)| it.is_selected() && does_work(step)) {
                return Err(Objection::StepsMayHaveRun);
            }
        }
        let past = kept.is_none().then(|| self.past(&flow, &selections, &action)).transpose()?;
        let defaulted = if let RepairAction::MarkDone { jobs, values, .. } = &action {
            self.check_values(&flow, &selections, past.as_ref(), jobs, values)?
        } else {
            flow.members.iter().zip(&selections).filter(|(_, it)| it.is_selected()).try_for_each(|(step, _)| self.check_workers(step))?;
            self.check_old_values(&flow, &selections, past.as_ref())?;
            past.iter().flat_map(|_| self.new_parameters(&flow, &selections)).collect()
        };

        let names = |is_so: &dyn Fn(&Member, Selection) -> bool| {
            Vec::from_iter(flow.members.iter().zip(&selections).filter(|(step, it)| is_so(step, **it)).map(|(step, _)| self.name(step)))
        };
        let is_mark = |run: &Run| Verdict::of_run(run).cause == Some(Cause::MarkedDone);
        let are_both_marks = |job| matches!(action, RepairAction::MarkDone { .. }) && self.counted(job).is_some_and(is_mark);
        let mut stale = names(&|step, it| it == Selection::Stale && !self.is_needless(step.job) && !are_both_marks(step.job));
        // The manual run had no later steps, or was dropped before it could start them.
        let left_out = self.ledger.later_steps(root.job_id).into_iter().filter(|_| flow.members.len() == 1);
        stale.extend(left_out.filter_map(|job| Some(self.ledger.packed_job(job)?.head().name.to_owned())));
        let ordinary = || flow.members.iter().zip(&selections).filter(|(step, _)| !step.stage().is_final());
        let keeps_parts = matches!(action, RepairAction::RepeatRest(_));
        let keeps_work = keeps_parts || ordinary().any(|(step, it)| step.has_succeeded() && !it.is_selected());
        let builds_on_work = keeps_work && ordinary().any(|(_, it)| it.is_selected());
        // The roll-back of a fan-out may have undone the parts that had succeeded.
        let may_undo = |step: &Member| step.stage().is_final() || keeps_parts && step.after.iter().any(|edge| edge.on == On::Failure);
        let has_run = |step: &Member| {
            let mut own = self.family.runs.iter().filter(|run| run.job_id == step.job && run.flow.as_ref().is_some_and(|it| it.id == id));
            own.any(|run| run.started_at.is_some())
        };
        Ok(RepairPlan {
            run: run.id,
            flow: id,
            root: root.clone(),
            defaulted,
            old_defaults: Vec::new(),
            undone_by: names(&|step, _| builds_on_work && may_undo(step) && has_run(step)),
            selected: names(&|_, selection| selection.is_selected()),
            stale,
            reused: past.iter().flat_map(|past| self.reused(past, &selections)).collect(),
            paused: names(&|step, selection| {
                selection.is_selected() && step.job != root.job_id && !action.marks(step.job) && self.is_paused(step.job)
            }),
            command: Some(Repair {
                at: self.now,
                request,
                flow: id,
                action,
                past,
                checked_at: Some(self.ledger.applied()),
                overtaken: Vec::new(),
                request_keys: super::request_keys::kept(self.ledger, &self.family.runs),
                defaults: BTreeMap::new(),
            }),
        })
    }

    /// Whether a worker still runs a step for this time, whose flow was lost (PROTOCOL C7).
    fn has_outliving_step(&self) -> bool {
        let mut open = self.ledger.later_steps(self.root.job_id).into_iter().flat_map(|step| self.ledger.open_runs_of(step));
        open.any(|run| run.scheduled_at == self.root.due_at && self.ledger.is_adopted(run.id))
    }

    /// Whether only a backup or a worker has told of this manual run (PROTOCOL A6, C7).
    fn is_hearsay(&self) -> bool {
        let is_from_hearsay = |run: &Run| run.flow.is_none() && (run.trigger != Trigger::Manual || run.decided_at.is_none());
        self.root.is_manual
            && self.root.key.is_none()
            && self.root.due_at < self.ledger.founded_at()
            && self.family.runs.iter().all(is_from_hearsay)
    }

    /// Neither a backup nor a worker knows whether a manual run began a flow.
    fn may_have_lost_steps(&self) -> bool {
        self.is_hearsay() && Today(self.ledger).had_children(self.root.job_id, self.root.due_at)
    }

    /// A backup has the given values of its open runs, but a worker does not report them.
    fn may_have_lost_values(&self) -> bool {
        let is_in_backup = self.ledger.restored().is_some_and(|restored| self.root.due_at <= restored.backup_at);
        self.is_hearsay() && !is_in_backup && self.root.parameters.is_empty() && !self.declared(self.root.job_id).is_empty()
    }

    fn starting_target(&self) -> Option<String> {
        let name = self.ledger.packed_job(self.root.job_id).filter(|_| self.root.is_manual && self.root.key.is_none())?.head().name;
        self.ledger.targets().find(|(_, target)| target.job.as_deref() == Some(name)).map(|(target, _)| target.to_owned())
    }

    pub(super) fn name(&self, step: &Member) -> String {
        self.ledger.packed_job(step.job).map_or(&*step.name, |job| job.head().name).to_owned()
    }

    fn is_paused(&self, job: JobId) -> bool {
        self.ledger
            .packed_job(job)
            .map(|job| job.head())
            .is_some_and(|job| !job.is_enabled || self.ledger.paused_until(job.name) > Some(self.now))
    }

    pub(super) fn is_needless(&self, job: JobId) -> bool {
        self.family.of(job).is_some_and(|it| it.cause == Some(Cause::NotNeeded))
    }

    /// The run of a step that counts.
    pub(super) fn counted(&self, job: JobId) -> Option<&Run> {
        self.family.run(self.family.of(job)?.run_id).filter(|run| run.job_id == job)
    }

    /// Whether the work of a step itself is done, whatever came after it.
    fn is_done(&self, job: JobId) -> bool {
        let is_own = |it: &Occurrence| it.step.is_none() && it.result != OccurrenceResult::Done;
        self.counted(job).is_some_and(|run| run.state == RunState::Succeeded) && !self.family.of(job).is_some_and(is_own)
    }

    fn check_mark(&self, job: JobId) -> Result<(), Objection> {
        // Somebody may have done by hand what the command has not found.
        let is_idle =
            self.counted(job).is_some_and(Run::is_idle) || self.family.of(job).is_some_and(|it| it.verdict() == Verdict::AFTER_IDLE);
        if self.root.result == OccurrenceResult::Unknown && self.root.step.is_some() {
            return Err(Objection::StepsUnknown);
        } else if !is_idle && (self.is_done(job) || self.family.of(job).is_some_and(|it| !it.verdict().has_work_left())) {
            let left = self.family.occurrences.iter().filter(|it| it.job_id != self.root.job_id && it.verdict().has_work_left());
            return Err(Objection::DoneAlready(left.map(|it| it.job_name.clone()).collect()));
        }
        // Only its worker can end such a command, and that is silent.
        let outlives_lease = self.ledger.packed_job(job).is_some_and(|job| job.head().on_worker_lost == OnWorkerLost::Wait);
        let lost = self.family.runs.iter().filter(|it| it.job_id == job && it.reason == Some(Reason::WorkerLost) && outlives_lease);
        let is_silent = |worker: &WorkerId| self.ledger.ended_sessions().any(|session| session.worker == *worker);
        lost.filter_map(|it| it.worker_id.clone()).find(is_silent).map_or(Ok(()), |worker| Err(Objection::MayStillRun(worker)))
    }

    /// A flow from the history has its old edges. The right to add a parameter was checked only for those of today.
    fn check_old_edges(&self, flow: &Group, step: &Member) -> Result<(), Objection> {
        let Some(job) = self.ledger.job(step.job).filter(|job| job.revision != step.revision) else { return Ok(()) };
        let is_new = |name: &&String| self.counted(step.job).is_none_or(|run| !run.parameters.contains_key(*name));
        let Some(name) = job.spec.parameters.keys().find(is_new) else { return Ok(()) };
        let today = up_to(self.ledger, &[&job.spec.name]);
        let is_foreign = |earlier: &Member| !today.contains(&earlier.job) && split(&self.name(earlier)).0 != split(&job.spec.name).0;
        if ancestors(flow, step.job).into_iter().any(is_foreign) {
            Err(Objection::ValueForeign(self.name(step), name.clone()))
        } else {
            Ok(())
        }
    }

    /// A repeat would leave out a drained worker, and so be done without the part that has failed there.
    fn check_workers(&self, step: &Member) -> Result<(), Objection> {
        drained_after_failure(self.ledger, self.family, step.job).map_or(Ok(()), |worker| Err(Objection::Drained(self.name(step), worker)))
    }

    /// A flow for an occurrence that has none, or that runs anew as a whole.
    fn new_flow(&self, action: &RepairAction) -> Result<Group, Objection> {
        let root = self.counted(self.root.job_id).ok_or(Objection::StepsUnknown)?;
        let had_steps =
            !self.root.is_manual || self.root.key.is_some() || self.family.runs.iter().any(has_steps) || self.may_have_lost_steps();
        let mut steps = self.ledger.new_steps(root.job_id, had_steps);
        let is_whole = action.jobs().contains(&root.job_id) && (steps.len() == 1 || !matches!(action, RepairAction::RepeatOnly(_)));
        if !is_whole {
            return Err(if steps.iter().any(|step| Some(step.job) == action.job()) {
                Objection::StepsUnknown
            } else {
                Objection::NoSuchStep
            });
        }
        // That links the new run to the occurrence.
        let attempts = self.family.runs.iter().filter(|run| run.job_id == root.job_id && !run.is_part()).map(|run| run.attempt);
        Arc::make_mut(&mut steps[0]).last = Some(End { attempt: attempts.max().unwrap_or(1), ..End::of(root) });
        Ok(self.group(steps, root))
    }

    fn recorded_flow(&self, id: RunId) -> Result<Group, Objection> {
        let root = self.counted(self.root.job_id).ok_or(Objection::StepsUnknown)?;
        let step = |run: &Run| {
            // Release 3 has stored successes that lack parts.
            let state = if run.state == RunState::Succeeded && !self.is_done(run.job_id) { RunState::Cancelled } else { run.state };
            member_of(run, End { state, ..End::of(run) })
        };
        let steps = Vec::from_iter(
            self.family.occurrences.iter().filter(|it| it.flow_id == Some(id)).filter_map(|it| self.counted(it.job_id)).map(step),
        );
        if root.flow.as_ref().is_none_or(|place| place.steps as usize != steps.len()) {
            return Err(Objection::StepsUnknown);
        }
        let rounds = self.family.runs.iter().filter_map(|run| run.flow.as_ref()).filter(|place| place.id == id).map(|place| place.resumes);
        Ok(Group { resumes: rounds.max().unwrap_or(0), ..self.group(steps, root) })
    }

    pub(super) fn group(&self, members: Vec<Arc<Member>>, with_parameters: &Run) -> Group {
        let mut parameters = with_parameters.parameters.clone();
        // The history does not tell given values from defaults. Those of a root were never meant for later steps.
        // An unknown timer has only the given ones.
        if members.iter().any(|member| !member.after.is_empty()) && with_parameters.reason != Some(Reason::Unknown) {
            let declared = self.declared(with_parameters.job_id);
            let is_handed_on = |name: &String, value: &String| {
                members.iter().skip(1).any(|it| self.counted(it.job).is_some_and(|run| run.parameters.get(name) == Some(value)))
            };
            parameters
                .retain(|name, value| declared.get(name) != Some(&Some(value.clone())) || self.root.is_manual && is_handed_on(name, value));
        }
        parameters.extend(self.root.key.clone().map(|key| (KEY_ENTRY.to_owned(), key)));
        Group { parameters: (!parameters.is_empty()).then(|| Arc::new(parameters)), ..Group::new(self.root.due_at, members) }
    }

    /// The worker of the last try of the root, or else that of the first step that had one.
    pub(super) fn worker(&self) -> Option<WorkerId> {
        let tried = self.family.runs.iter().filter(|run| run.worker_id.is_some() && Verdict::of_run(run).result.has_run());
        let placed = tried.map(|run| (run, run.flow.as_deref())).filter(|(_, place)| place.map(|it| it.id) == self.root.flow_id);
        let free = placed.filter(|(_, place)| place.is_none_or(|it| it.worker.is_none()));
        free.min_by_key(|(run, place)| (place.map(|it| it.step), Reverse(run.attempt)))?.0.worker_id.clone()
    }

    pub(super) fn declared(&self, job: JobId) -> BTreeMap<String, Option<String>> {
        self.ledger.job(job).map(|job| job.spec.parameters).unwrap_or_default()
    }
}

/// A worker on which a part of this step has failed, and that is drained now. `family` must have all parts.
pub fn drained_after_failure(ledger: &Ledger, family: &Family, step: JobId) -> Option<WorkerId> {
    let whole = family.run(family.of(step)?.run_id).filter(|run| run.job_id == step)?;
    let failed = parts_of(whole, &family.runs).into_values().filter(|part| part.state.is_failure());
    failed.filter_map(|part| part.flow.as_ref()?.worker.clone()).find(|worker| ledger.is_drained(worker))
}

/// The named steps, and all on a path between two of them. Without those, the later step would not wait for the earlier one.
fn with_steps_between(flow: &Group, action: &RepairAction) -> Vec<JobId> {
    let mut selections = action.select(flow);
    let mut jobs = Vec::new();
    for (number, step) in flow.members.iter().enumerate().rev() {
        if action.jobs().contains(&step.job) || selections[number].is_selected() && !step.stage().is_final() {
            jobs.push(step.job);
            for edge in &step.after {
                if let Some(parent @ Selection::Stale) = selections.get_mut(edge.step as usize) {
                    *parent = Selection::Anew;
                }
            }
        }
    }
    jobs.reverse();
    jobs
}

pub(super) fn member_of(run: &Run, end: End) -> Arc<Member> {
    Arc::new(Member {
        job: run.job_id,
        name: run.job_name.as_str().into(),
        revision: run.job_revision,
        worker: run.flow.as_ref().and_then(|place| place.worker.clone()),
        after: run.flow.as_ref().map(|place| place.after.clone()).unwrap_or_default(),
        run: Some(run.id),
        end: Some(end),
        last: Some(end),
        ..Member::default()
    })
}
