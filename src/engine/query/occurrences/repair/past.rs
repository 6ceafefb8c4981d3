//! Rebuilds what the ledger forgets with a flow: the parts of its fan-outs, its worker, and the values for its steps.
//!
//! The history has the parameters that each run got, but not the values that a run wrote. So if `extract` does not run again, `load`
//! gets the parameters of its own last run. If `load` never started, the values for it may be gone, and the repair is refused.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{End, Group, Member, PastFlow, RepairAction};
use chrono_flow_model::jobs::folder::split;
use chrono_flow_model::occurrences::history::parts_of;
use chrono_flow_model::runs::roll_back::RollBacks;
use chrono_flow_model::{JobId, On, Run, Trigger, Values, Verdict, WorkerId};

use super::draft::{Draft, Step, ended_member};
use super::plan::Objection;
use super::planner::{Planner, has_started_command};

/// The parameters that a step had, or would have had.
#[derive(Default)]
struct OldParameters {
    known: Values,
    /// The names of those that the history can't tell.
    gone: Vec<String>,
}

impl OldParameters {
    fn mark_all_as_gone(&mut self) {
        let known = std::mem::take(&mut self.known);
        self.gone.extend(known.into_keys());
    }
}

/// A parameter of a step that may run. An earlier step may have written its value, and the history lacks that.
pub(super) struct GoneValue {
    pub job: JobId,
    pub parameter: String,
}

impl Planner<'_> {
    /// Refuses if a value is gone.
    pub(super) fn complete_past_flow(&self, draft: &Draft) -> Result<PastFlow, Objection> {
        let (past, gone) = self.past_flow(draft);
        let Some(GoneValue { job, parameter }) = gone.into_iter().next() else { return Ok(past) };
        let step = draft.steps().find(|step| step.job() == job).map(|step| self.name(step.member)).unwrap_or_default();
        Err(Objection::ValueGone { step, parameter })
    }

    pub(super) fn past_flow(&self, draft: &Draft) -> (PastFlow, Vec<GoneValue>) {
        let (parameters, gone) = self.parameters_of_steps(draft);
        let undone = self.family.occurrences.iter().filter(|occurrence| occurrence.verdict().leaves_timer_undone());
        let with_work = self.family.runs.iter().filter(|run| Verdict::of_run(run) == Verdict::DONE);
        let past = PastFlow {
            parameters,
            steps: draft.flow.clone(),
            parts: self.unfinished_fan_outs(draft),
            moved_from: self.root.moved_from,
            found_by: self.family.found_by(),
            is_manual: self.root.is_manual,
            worker: self.worker_of_flow(),
            undone: undone.map(|occurrence| occurrence.job_id).collect(),
            had_work: with_work.map(|run| run.job_id).collect(),
        };
        (past, gone)
    }

    /// None in a new flow. In a whole repeat, the history has a run of `load`, but that run belongs to the old flow.
    fn run_in_flow(&self, step: Step<'_>) -> Option<&Run> {
        if step.has_ended() { self.counted_run(step.job()) } else { None }
    }

    /// The parts of each fan-out that has not succeeded, by step. A repair needs them to keep those that are done.
    fn unfinished_fan_outs(&self, draft: &Draft) -> BTreeMap<u32, Group> {
        let mut fan_outs = BTreeMap::new();
        let roll_backs = RollBacks::among(self.family.runs.iter());
        let end_of = |part: &Run| if roll_backs.have_taken(part) { End::of(part).rolled_back() } else { End::of(part) };
        for step in draft.steps() {
            let Some(whole) = self.run_in_flow(step) else { continue };
            if !whole.has_parts() || step.member.has_succeeded() {
                continue;
            }
            let parts: Vec<_> = parts_of(whole, &self.family.runs).values().map(|part| ended_member(part, end_of(part))).collect();
            let has_all_parts = whole.flow.as_ref().and_then(|place| place.parts) == Some(parts.len() as u32);
            if has_all_parts {
                fan_outs.insert(step.number, self.group_of(parts, whole));
            }
        }
        fan_outs
    }

    /// The worker of the last try of the root, or else that of the first step that had one (PROTOCOL I12).
    fn worker_of_flow(&self) -> Option<WorkerId> {
        let is_candidate = |run: &&Run| {
            let place = run.flow.as_deref();
            let is_in_flow = place.map(|place| place.id) == self.root.flow_id;
            // A part of `each_worker` has no choice, so its worker says nothing about the flow.
            let is_bound = place.is_some_and(|place| place.worker.is_some());
            run.worker_id.is_some() && Verdict::of_run(run).result.has_run() && is_in_flow && !is_bound
        };
        let order = |run: &&Run| (run.flow.as_ref().map(|place| place.step), Reverse(run.attempt));
        self.family.runs.iter().filter(is_candidate).min_by_key(order)?.worker_id.clone()
    }

    /// The parameters that stand in for the values of steps that don't run again, by step.
    fn parameters_of_steps(&self, draft: &Draft) -> (BTreeMap<u32, Values>, Vec<GoneValue>) {
        let mut parameters = BTreeMap::new();
        let mut gone = Vec::new();
        // Only a success writes values. If the repair keeps none, no value is lost.
        if !draft.steps().any(Step::is_kept_success) {
            return (parameters, gone);
        }
        // The parameters of the root are those of the flow.
        for step in draft.steps().skip(1) {
            let Some(run) = self.run_in_flow(step) else { continue };
            let mut old = self.old_parameters(&draft.flow, step.member, run);
            // `load` got `ROWS=5`, and then `extract` ran again alone. It may have written `ROWS=7`, so 5 can't stand in for its value.
            if self.has_newer_ancestor(draft, step, run) {
                old.mark_all_as_gone();
            }
            gone.extend(self.missed_by(draft, step, old.gone));
            if !old.known.is_empty() {
                parameters.insert(step.number, old.known);
            }
        }
        (parameters, gone)
    }

    /// One of these parameters, if the step may run, and would then lack it.
    fn missed_by(&self, draft: &Draft, step: Step<'_>, mut gone: Vec<String>) -> Option<GoneValue> {
        // A later resume can run any step that has work left, so it is not enough to look at the selected ones.
        let has_work_left = !step.member.has_succeeded() && !self.was_not_needed(step.job());
        if !step.is_selected() && !has_work_left {
            return None;
        }
        if let RepairAction::MarkDone { values, .. } = &draft.action {
            if draft.action.marks(step.job()) || handles_failure_of_marked(draft, step) {
                return None;
            }
            gone.retain(|name| !values.contains_key(name));
        }
        Some(GoneValue { job: step.job(), parameter: gone.pop()? })
    }

    /// Whether an ancestor that does not run again has run after this step. Somebody has repeated `extract` alone, so it may have
    /// written other values than those that `load` got.
    fn has_newer_ancestor(&self, draft: &Draft, step: Step<'_>, run: &Run) -> bool {
        let round = |run: &Run| run.flow.as_ref().map(|place| place.resumes);
        let mut ancestors: BTreeSet<u32> = step.member.after.iter().map(|edge| edge.step).collect();
        while let Some(number) = ancestors.pop_last() {
            let Some(ancestor) = draft.flow.members.get(number as usize) else { continue };
            if !draft.is_selected(number)
                && let Some(of_ancestor) = self.counted_run(ancestor.job)
                && round(of_ancestor) > round(run)
            {
                return true;
            }
            ancestors.extend(ancestor.after.iter().map(|edge| edge.step).filter(|parent| *parent < number));
        }
        false
    }

    fn old_parameters(&self, flow: &Group, step: &Member, run: &Run) -> OldParameters {
        // A mark has no parameters, but the try before it has.
        let run = match (run.trigger, run.retry_of) {
            (Trigger::MarkDone, Some(before)) => self.family.run(before).unwrap_or(run),
            _ => run,
        };
        if has_started_command(run) { self.own_parameters(step, run) } else { self.inferred_parameters(flow, step, run) }
    }

    /// For a step that has started: its row has what it got.
    fn own_parameters(&self, step: &Member, run: &Run) -> OldParameters {
        let is_unchanged = self.ledger.packed_job(step.job).is_some_and(|job| job.head().revision == run.job_revision);
        let mut old = OldParameters::default();
        for (name, default) in self.declared(step.job) {
            if let Some(value) = run.parameters.get(&name) {
                old.known.insert(name, value.clone());
            } else if !is_unchanged && default.is_none() {
                // An edit may have added it, and no default can stand in.
                old.gone.push(name);
            }
        }
        old
    }

    /// For a step that never started: the rows of other steps may show what it would have got.
    fn inferred_parameters(&self, flow: &Group, step: &Member, run: &Run) -> OldParameters {
        let jobs = steps_with_same_values(flow, step, run);
        let witnesses: Vec<&Run> =
            jobs.into_iter().filter_map(|job| self.counted_run(job)).filter(|run| has_started_command(run)).collect();
        let mut old = OldParameters::default();
        for name in self.declared(step.job).into_keys() {
            match witnesses.iter().find_map(|witness| self.value_other_than_default(witness, &name)) {
                Some(value) => {
                    old.known.insert(name, value.clone());
                }
                None => old.gone.push(name),
            }
        }
        old
    }

    /// The default of one step was never meant for another.
    fn value_other_than_default<'a>(&self, run: &'a Run, name: &str) -> Option<&'a String> {
        let value = run.parameters.get(name)?;
        let is_default = self.declared(run.job_id).get(name).and_then(Option::as_ref) == Some(value);
        if is_default { None } else { Some(value) }
    }
}

/// The steps that were offered the same values as this one, the most reliable first.
fn steps_with_same_values(flow: &Group, step: &Member, run: &Run) -> Vec<JobId> {
    let mut jobs = Vec::new();
    // Final steps of one folder have the same sources. So a roll-back that did not run would have got what the clean-up got.
    if step.stage().is_final() {
        let folder = split(&step.name).0;
        let final_steps = flow.members.iter().filter(|other| other.stage().is_final());
        jobs.extend(final_steps.filter(|other| split(&other.name).0 == folder).map(|other| other.job));
    }
    // A parent that fails writes no values. So its roll-back gets what the parent was given.
    if let [edge] = &step.after[..]
        && edge.on == On::Failure
        && let Some(parent) = flow.members.get(edge.step as usize)
    {
        jobs.push(parent.job);
    }
    // A final step gets the values of the steps before it. The last of those has seen most of them.
    let number = run.flow.as_ref().map_or(0, |place| place.step as usize);
    let sources = flow.sources_of_final(number).rev().filter_map(|source| flow.members.get(source));
    jobs.extend(sources.map(|source| source.job));
    jobs
}

/// Whether this is a roll-back of the flow, or of a step that the draft marks as done. The mark need not give it values.
pub(super) fn handles_failure_of_marked(draft: &Draft, step: Step<'_>) -> bool {
    step.member.after.iter().any(|edge| match edge.on {
        On::FlowFailure => true,
        On::Failure => draft.flow.members.get(edge.step as usize).is_some_and(|parent| draft.action.marks(parent.job)),
        On::Success | On::Done | On::FlowEnd => false,
    })
}
