//! Plans `repair`: it keeps what is done, and runs every other step of today's flow (PROTOCOL K8).
//!
//! If the flow still has today's edges, the repair is its next round. Otherwise it gets a new flow, into which the done steps are carried.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono_flow_ledger::{End, Group, Member, PastFlow, QueuedRepair, RepairAction, RepairTerms, Request, Rivals};
use chrono_flow_model::occurrences::doubt::Doubt;
use chrono_flow_model::{JobId, OccurrenceResult, RunId};

use super::choice::Choice;
use super::doubts::Context;
use super::draft::{Draft, Source, new_flow_id};
use super::past::GoneValue;
use super::plan::Objection;
use super::planner::{Origin, Planner, is_split_time};

/// The request of a user, for one occurrence.
pub struct Wish<'a> {
    /// These steps and all after them run, even if they are done.
    pub from: &'a [JobId],
    /// It applies to work that is done, too.
    pub is_again: bool,
    pub request: Request,
}

pub enum Decision {
    Done,
    Open,
    Repair(Box<WorkLeft>),
}

/// A repair that can begin, unless it has doubts.
pub struct WorkLeft {
    /// The steps that run if all goes well, and those that are kept.
    pub run: Vec<String>,
    pub keep: Vec<String>,
    /// All steps that may run, with the handlers. The caller needs the role `operator` on each.
    pub selected: Vec<String>,
    pub doubts: Vec<Doubt>,
    pub command: QueuedRepair,
}

/// The flow that gave the result.
struct Earlier {
    id: RunId,
    source: Source,
    flow: Group,
}

/// The flow in which a repair runs. All numbers of steps are those of `draft`.
struct Round {
    draft: Draft,
    /// None if the ledger has that flow.
    past: Option<PastFlow>,
    gone: Option<GoneValue>,
    carried: BTreeSet<u32>,
}

impl Planner<'_> {
    /// The caller adds what needs more reads of the database: `Repair::overtaken`, `Repair::defaults` and `RepairTerms::last_success`.
    pub fn decide(&self, wish: &Wish<'_>, context: &Context<'_>) -> Result<Decision, Objection> {
        if self.is_open() {
            return Ok(Decision::Open);
        }
        if self.root.result == OccurrenceResult::Done && !wish.is_again {
            return Ok(Decision::Done);
        }
        let today = self.todays_flow()?;
        if !wish.from.iter().all(|job| today.members.iter().any(|step| step.job == *job)) {
            return Err(Objection::NoSuchStep);
        }
        let earlier = self.earlier_flow();
        let is_same_flow = earlier.as_ref().is_some_and(|earlier| has_same_edges(&earlier.flow, &today));
        let steps = match &earlier {
            Some(earlier) if is_same_flow => &earlier.flow,
            _ => &today,
        };
        let choice = self.choose(steps, wish.from);
        self.check_choice(&choice, is_same_flow)?;

        let Round { draft, past, gone, carried } = match &earlier {
            Some(earlier) if is_same_flow => self.next_round(earlier, &choice),
            earlier => self.round_in_new_flow(today.clone(), earlier.as_ref(), &choice, wish.request),
        };
        self.check_old_edges(&draft)?;
        self.check_drained_workers(&draft)?;
        self.check_old_values(&draft, past.as_ref())?;

        let doubts = self.doubts(&choice, gone.as_ref(), past.as_ref(), context);
        let rivals = if self.root.result == OccurrenceResult::Done { Rivals::default() } else { self.rivals(&choice, context) };
        let terms = RepairTerms { carried, last_success: None, rivals };
        Ok(Decision::Repair(Box::new(WorkLeft {
            run: choice.expected().map(|step| self.name(step.member)).collect(),
            keep: choice.kept().map(|step| self.name(step.member)).collect(),
            selected: self.selected_steps(&draft),
            doubts,
            command: QueuedRepair { repair: self.command(draft, past, wish.request), terms },
        })))
    }

    /// The ledger also knows of a repair that has not left a run in the history yet.
    fn is_open(&self) -> bool {
        let root = self.root;
        let is_open_in_ledger = match self.origin() {
            Origin::Schedule | Origin::Timer => self.ledger.occurrences().is_open_with(root.job_id, root.due_at, root.key.as_deref()),
            Origin::Manual => false,
        };
        root.result == OccurrenceResult::Open || is_open_in_ledger || self.has_step_that_outlives_flow()
    }

    fn todays_flow(&self) -> Result<Group, Objection> {
        let root = self.root.job_id;
        if self.root.count > 1 {
            return Err(Objection::SeveralTimes(self.root.count));
        }
        if !self.ledger.has_job(root) {
            return Err(Objection::JobDeleted);
        }
        if self.lacks_row_of_root() {
            return Err(Objection::StepsUnknown);
        }
        // The due time now belongs to the new root, which has no record of it.
        if matches!(self.origin(), Origin::Schedule) && self.ledger.graph().is_step(root) {
            return Err(Objection::RootIsStep);
        }
        self.check_action(&self.whole_repeat())?;
        self.new_flow(&self.whole_repeat())
    }

    /// None for a job that ran alone, and if the record lacks a step.
    fn earlier_flow(&self) -> Option<Earlier> {
        let id = self.root.flow_id?;
        match self.ledger.group(id) {
            Some(kept) => Some(Earlier { id, source: Source::Ledger, flow: Group::clone(kept) }),
            None => Some(Earlier { id, source: Source::History, flow: self.recorded_flow(id).ok()? }),
        }
    }

    fn check_choice(&self, choice: &Choice<'_>, is_same_flow: bool) -> Result<(), Objection> {
        // In a new flow, the work can be complete without a command: the step that failed was deleted.
        if is_same_flow && choice.expected().next().is_none() {
            return Err(Objection::NothingWouldRun);
        }
        for step in choice.expected() {
            // The pause of a root stops only its schedule.
            if step.member.job != self.root.job_id && self.is_paused(step.member.job) {
                return Err(Objection::Paused(self.name(step.member)));
            }
            if step.member.missing_parent.is_some() {
                return Err(Objection::ParentDeleted(self.name(step.member)));
            }
        }
        Ok(())
    }

    fn next_round(&self, earlier: &Earlier, choice: &Choice<'_>) -> Round {
        let draft = earlier.draft(choice);
        if earlier.source == Source::Ledger {
            return Round { draft, past: None, gone: None, carried: BTreeSet::new() };
        }
        let (past, gone) = self.past_flow(&draft);
        Round { draft, past: Some(past), gone: gone.into_iter().next(), carried: BTreeSet::new() }
    }

    fn round_in_new_flow(&self, today: Group, earlier: Option<&Earlier>, choice: &Choice<'_>, request: Request) -> Round {
        let (flow, carried) = self.carry_over(today, earlier, choice);
        let draft = Draft::new(new_flow_id(self.root, request), Source::TodaysEdges, flow, choice.action());
        let (mut past, _) = self.past_flow(&draft);
        let Some(earlier) = earlier else {
            return Round { gone: self.value_gone_for_new_step(choice), draft, past: Some(past), carried };
        };

        let (mut before, gone_before) = self.past_flow(&earlier.draft(choice));
        let gone = if earlier.source == Source::Ledger {
            // A kept flow has all its parts, and its steps have their values.
            let steps = 0..earlier.flow.members.len() as u32;
            before.parts = steps.filter_map(|step| Some((step, Group::clone(self.ledger.parts_of(earlier.id, step)?)))).collect();
            None
        } else {
            // A step that has left the flow does not run, so it lacks nothing.
            gone_before.into_iter().find(|value| choice.has(value.job)).or_else(|| self.value_gone_for_new_step(choice))
        };
        hand_on(before, &mut past, &draft);
        Round { draft, past: Some(past), gone, carried }
    }

    /// Gives today's flow the results and values of the steps that are kept, and returns their numbers with it.
    fn carry_over(&self, mut today: Group, earlier: Option<&Earlier>, choice: &Choice<'_>) -> (Group, BTreeSet<u32>) {
        let mut carried = BTreeSet::new();
        if let Some(earlier) = earlier {
            today.parameters = earlier.flow.parameters.clone();
        }
        for ((member, step), number) in today.members.iter_mut().zip(choice.steps()).zip(0..) {
            let member = Arc::make_mut(member);
            let before = earlier.and_then(|earlier| earlier.flow.members.iter().find(|before| before.job == member.job));
            // The good parts of a fan-out have written values, too.
            member.values = before.map(|before| before.values.clone()).unwrap_or_default();
            if step.is_kept_success()
                && let Some(run) = self.counted_run(member.job)
            {
                let attempt = member.last.map_or(run.attempt, |last| last.attempt);
                member.last = Some(End { attempt, ..End::of(run) });
                carried.insert(number);
            }
        }
        // The new run of the root names the old one in `retry_of`. A time that was skipped together with others has no run of its own.
        if self.counted_run(self.root.job_id).is_some_and(is_split_time) {
            Arc::make_mut(&mut today.members[0]).last = None;
        }
        (today, carried)
    }

    /// A step that the history does not know follows one that is kept. That may have written a value for it, which no row shows.
    fn value_gone_for_new_step(&self, choice: &Choice<'_>) -> Option<GoneValue> {
        choice.kept().next()?;
        let mut new_steps = choice.expected().map(|step| step.member.job).filter(|job| self.counted_run(*job).is_none());
        new_steps.find_map(|job| Some(GoneValue { job, parameter: self.declared(job).into_keys().next()? }))
    }
}

impl Earlier {
    fn draft(&self, choice: &Choice<'_>) -> Draft {
        Draft::new(self.id, self.source, self.flow.clone(), choice.action())
    }
}

/// Moves the parts and values of the earlier flow to the numbers that their steps have in the new one.
fn hand_on(mut before: PastFlow, past: &mut PastFlow, draft: &Draft) {
    for (member, old_number) in before.steps.members.iter().zip(0..) {
        let Some(step) = draft.steps().find(|step| step.job() == member.job) else { continue };
        if let Some(parameters) = before.parameters.remove(&old_number) {
            past.parameters.insert(step.number, parameters);
        }
        if step.is_selected()
            && let Some(parts) = before.parts.remove(&old_number)
        {
            past.parts.insert(step.number, parts);
        }
    }
}

impl Choice<'_> {
    fn action(&self) -> RepairAction {
        let selected = || self.steps().filter(|step| step.is_selected());
        RepairAction::Steps {
            jobs: selected().map(|step| step.member.job).collect(),
            anew: selected().filter(|step| step.runs_anew()).map(|step| step.member.job).collect(),
        }
    }
}

/// Whether two flows have the same steps, each with the same parents. The numbers of the steps may differ.
fn has_same_edges(one: &Group, other: &Group) -> bool {
    let edges = |flow: &Group| {
        let of_step = |step: &Arc<Member>| {
            let parents = step.after.iter().filter_map(|edge| Some((flow.members.get(edge.step as usize)?.job, edge.on as u8)));
            (step.job, (BTreeSet::from_iter(parents), step.missing_parent.is_some()))
        };
        flow.members.iter().map(of_step).collect::<BTreeMap<_, _>>()
    };
    edges(one) == edges(other)
}
