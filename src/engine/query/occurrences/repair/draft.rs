//! Finds the flow in which a repair runs, and selects its steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono_flow_ledger::{End, Group, Member, PastFlow, Repair, RepairAction, Request, Selection};
use chrono_flow_model::occurrences::history::has_steps;
use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::{JobId, Occurrence, Reason, Run, RunId, RunState, Values};

use super::plan::Objection;
use super::planner::{Origin, Planner};
use super::request_keys;

/// An action with its flow, before the checks that need both.
pub(super) struct Draft {
    pub id: RunId,
    pub source: Source,
    pub flow: Group,
    pub action: RepairAction,
    /// One for each member of `flow`.
    selections: Vec<Selection>,
}

/// The place from which the steps of a draft come.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Source {
    /// The ledger still keeps the flow, with the values that its steps have written.
    Ledger,
    /// The flow is rebuilt from the rows of its runs. It has its old edges.
    History,
    /// The flow is new: for a whole repeat, or for an occurrence that has no flow.
    TodaysEdges,
}

/// A member of the flow, with its part in the repair.
#[derive(Clone, Copy)]
pub(super) struct Step<'a> {
    pub number: u32,
    pub member: &'a Member,
    pub selection: Selection,
}

impl Step<'_> {
    pub fn job(self) -> JobId {
        self.member.job
    }

    /// Whether the repair runs or marks it.
    pub fn is_selected(self) -> bool {
        self.selection.is_selected()
    }

    /// Whether it has a result in this flow. No step of a new flow has one.
    pub fn has_ended(self) -> bool {
        self.member.end.is_some()
    }

    pub fn is_final(self) -> bool {
        self.member.stage().is_final()
    }

    /// Whether it has succeeded, and the repair builds on that.
    pub fn is_kept_success(self) -> bool {
        self.member.has_succeeded() && !self.is_selected()
    }
}

impl Draft {
    pub fn new(id: RunId, source: Source, flow: Group, action: RepairAction) -> Draft {
        // A lost step that has turned out to be a success counts as one from here on.
        let flow = action.base(flow);
        let selections = action.select(&flow);
        Draft { id, source, flow, action, selections }
    }

    /// Parents come before their children.
    pub fn steps(&self) -> impl Iterator<Item = Step<'_>> {
        let numbered = self.flow.members.iter().zip(&self.selections).zip(0..);
        numbered.map(|((member, &selection), number)| Step { number, member, selection })
    }

    pub fn selected(&self) -> impl Iterator<Item = Step<'_>> {
        self.steps().filter(|step| step.is_selected())
    }

    /// The selected steps that the action does not mark as done.
    pub fn steps_to_run(&self) -> impl Iterator<Item = Step<'_>> {
        self.selected().filter(|step| !self.action.marks(step.job()))
    }

    pub fn is_selected(&self, number: u32) -> bool {
        self.selections.get(number as usize).is_some_and(|selection| selection.is_selected())
    }

    pub fn has_selected_parent(&self, step: Step<'_>) -> bool {
        step.member.after.iter().any(|edge| self.is_selected(edge.step))
    }

    pub fn is_mark(&self) -> bool {
        matches!(self.action, RepairAction::MarkDone { .. })
    }
}

impl Planner<'_> {
    pub(super) fn draft(&self, mut action: RepairAction, request: Request) -> Result<Draft, Objection> {
        let continued = if action == self.whole_repeat() { None } else { self.root.flow_id };
        let id = continued.unwrap_or(new_flow_id(self.root, request));

        let (source, flow) = if let Some(kept) = self.ledger.group(id) {
            (Source::Ledger, Group::clone(kept))
        } else if !self.ledger.has_job(self.root.job_id) {
            // The day of the work follows from the zone and the calendar of the root, and those are gone with it.
            return Err(Objection::JobDeleted);
        } else if continued.is_some() {
            (Source::History, self.recorded_flow(id)?)
        } else {
            (Source::TodaysEdges, self.new_flow(&action)?)
        };

        let is_in_flow = |job: &JobId| flow.members.iter().any(|member| member.job == *job);
        if !action.jobs().iter().all(is_in_flow) {
            return Err(Objection::NoSuchStep);
        }
        if matches!(action, RepairAction::RepeatOnly(_)) {
            action = RepairAction::RepeatOnly(with_steps_between(&flow, &action));
        }
        Ok(Draft::new(id, source, flow, action))
    }

    pub(super) fn command(&self, draft: Draft, past: Option<PastFlow>, request: Request) -> Repair {
        Repair {
            at: self.now,
            request,
            flow: draft.id,
            action: draft.action,
            past,
            checked_at: Some(self.ledger.applied()),
            overtaken: Vec::new(),
            request_keys: request_keys::kept(self.ledger, &self.family.runs),
            defaults: BTreeMap::new(),
        }
    }

    /// Rebuilds a flow from the runs that count. The history must have one for each step.
    pub(super) fn recorded_flow(&self, id: RunId) -> Result<Group, Objection> {
        let root = self.counted_run(self.root.job_id).ok_or(Objection::StepsUnknown)?;
        let mut steps = Vec::new();
        for occurrence in self.family.occurrences.iter().filter(|occurrence| occurrence.flow_id == Some(id)) {
            let Some(run) = self.counted_run(occurrence.job_id) else { continue };
            let mut end = End::of(run);
            if self.is_rolled_back(run.job_id) {
                end = end.rolled_back();
            } else if run.state == RunState::Succeeded && !self.is_done(run.job_id) {
                // Release 3 has stored fan-outs as successes although they lack parts. The repair must not keep those as done.
                end.state = RunState::Cancelled;
            }
            steps.push(ended_member(run, end));
        }
        let Some(place) = &root.flow else { return Err(Objection::StepsUnknown) };
        if steps.len() != place.steps as usize {
            return Err(Objection::StepsUnknown);
        }
        let places = self.family.runs.iter().filter_map(|run| run.flow.as_ref());
        let last_round = places.filter(|place| place.id == id).map(|place| place.resumes).max();
        Ok(Group { resumes: last_round.unwrap_or(0), ..self.group_of(steps, root) })
    }

    pub(super) fn new_flow(&self, action: &RepairAction) -> Result<Group, Objection> {
        let root = self.counted_run(self.root.job_id).ok_or(Objection::StepsUnknown)?;
        let has_later_steps = match self.origin() {
            Origin::Schedule | Origin::Timer => true,
            // Somebody who ran `extract` alone does not want `mail` in its repeat.
            Origin::Manual => self.family.runs.iter().any(has_steps) || self.may_have_lost_steps(),
        };
        let mut steps = self.ledger.graph().new_steps(root.job_id, has_later_steps);

        // A new flow has no results to keep. So the action must begin at the root, and leave out no step.
        let begins_at_root = action.jobs().contains(&root.job_id);
        let leaves_out_steps = steps.len() != 1 && matches!(action, RepairAction::RepeatOnly(_));
        if !begins_at_root || leaves_out_steps {
            let names_a_step = steps.iter().any(|step| Some(step.job) == action.job());
            return Err(if names_a_step { Objection::StepsUnknown } else { Objection::NoSuchStep });
        }

        // The new run of the root follows `last` as its next attempt, and names it in `retry_of`. By that chain, the history knows
        // that a repeat belongs to the old manual run, and is no occurrence of its own.
        let tries = self.family.runs.iter().filter(|run| run.job_id == root.job_id && !run.is_part());
        let attempt = tries.map(|run| run.attempt).max().unwrap_or(1);
        Arc::make_mut(&mut steps[0]).last = Some(End { attempt, ..End::of(root) });
        Ok(self.group_of(steps, root))
    }

    /// A flow or a fan-out, with the parameters that `first` had. That is the run of the root, or of the whole fan-out.
    pub(super) fn group_of(&self, members: Vec<Arc<Member>>, first: &Run) -> Group {
        let mut parameters = first.parameters.clone();
        let has_edges = members.iter().any(|member| !member.after.is_empty());
        // The row of an unknown timer has no defaults, but only the values that it was given.
        if has_edges && first.reason != Some(Reason::Unknown) {
            self.drop_defaults_of_root(&mut parameters, first.job_id, &members);
        }
        if let Some(key) = &self.root.key {
            parameters.insert(KEY_ENTRY.to_owned(), key.clone());
        }
        let mut group = Group::new(self.root.due_at, members);
        group.parameters = if parameters.is_empty() { None } else { Some(Arc::new(parameters)) };
        group
    }

    /// A row has given values and defaults alike, but the parameters of a flow reach all its steps. If `extract` has the default
    /// `LIMIT=10` and `load` has `LIMIT=99`, a repeat must not give 10 to `load`. If `load` did get 10 in a manual flow, somebody gave
    /// that value, so it stays.
    fn drop_defaults_of_root(&self, parameters: &mut Values, root: JobId, members: &[Arc<Member>]) {
        let defaults = self.declared(root);
        let has_reached_later_step = |name: &String, value: &String| {
            let mut later_runs = members.iter().skip(1).filter_map(|member| self.counted_run(member.job));
            later_runs.any(|run| run.parameters.get(name) == Some(value))
        };
        parameters.retain(|name, value| {
            let is_default = defaults.get(name).and_then(Option::as_ref) == Some(value);
            !is_default || (self.root.is_manual && has_reached_later_step(name, value))
        });
    }
}

/// The id of the flow that a repair begins if it continues none. A request that arrives twice gets the same id (PROTOCOL A3).
pub fn new_flow_id(root: &Occurrence, request: Request) -> RunId {
    RunId::at(root.due_at, request.id.as_u128())
}

/// The named steps, and all on a path between two of them. A repeat of only `extract` and `mail` also runs `load`, because `mail`
/// would otherwise not wait for `extract`.
fn with_steps_between(flow: &Group, action: &RepairAction) -> Vec<JobId> {
    let mut selections = action.select(flow);
    let mut jobs = Vec::new();
    for (number, step) in flow.members.iter().enumerate().rev() {
        // A final step is selected after any work, so that says nothing about a path to it.
        let is_on_path = selections[number].is_selected() && !step.stage().is_final();
        if !is_on_path && !action.jobs().contains(&step.job) {
            continue;
        }
        jobs.push(step.job);
        // A stale parent comes after a named step, and before this one.
        for edge in &step.after {
            if let Some(parent @ Selection::Stale) = selections.get_mut(edge.step as usize) {
                *parent = Selection::Anew;
            }
        }
    }
    jobs.reverse();
    jobs
}

/// The step or part of a run in the history.
pub(super) fn ended_member(run: &Run, end: End) -> Arc<Member> {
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
