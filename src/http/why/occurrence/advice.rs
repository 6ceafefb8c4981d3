//! Advises the repair of an occurrence: first the warnings, then one way to run the work, and last the mark.
//!
//! A resume is the first choice, because it keeps what has succeeded. Otherwise the advice is a repeat. People paste these commands,
//! so each must have the options without which the client or the server would refuse it.

use chrono_flow_api::cautions::{Caution, advice_on_defaults, new_parent};
use chrono_flow_api::resume::{Obstacle, half_done, has_lost_parts, lost_steps_warning, parts_done};
use chrono_flow_model::occurrences::occurrence::redone_warning;
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{Cause, Flow, Occurrence, OccurrenceResult, Run, Step, Trigger, Verdict};

use crate::why::facts::Facts;

/// `verdict` is that on the occurrence of `run`.
pub(super) fn for_run(facts: &Facts, run: &Run, verdict: Verdict) -> Vec<String> {
    let mut advice = Vec::new();
    let resume = Resume::find(facts, run);
    let redone = facts.occurrences.first().and_then(|root| root.redone_by).map(redone_warning);
    let Some(undone) = Undone::find(facts, run, verdict) else {
        // The job in question needs no repair, but its flow may: `load` is done, and `mail` after it has failed.
        advice.extend(redone);
        if let Some(resume) = resume {
            advice.extend(resume.advice(facts));
        }
        return advice;
    };

    if facts.needs_operator {
        advice.push("Ask somebody with the role `operator` for a repair.".to_owned());
    }
    advice.extend(undone.root.and_then(lost_steps_warning));
    advice.extend(redone);
    advice.extend(undone.lost_parts());
    advice.extend(undone.cautions());
    match resume {
        Some(resume) => advice.extend(resume.advice(facts)),
        None => advice.extend(undone.repeat()),
    }
    advice.extend(undone.paused_folder());
    advice.extend(undone.mark());
    advice
}

/// Whether a flow can be resumed, and no other flow does its work, or has done it. `occurrences` are in the order of the steps.
pub fn is_worth_resuming(flow: &Flow, occurrences: &[Occurrence]) -> bool {
    let Some(root) = occurrences.first() else { return flow.is_resumable };
    let is_replaced = root.flow_id != Some(flow.id) && matches!(root.result, OccurrenceResult::Done | OccurrenceResult::Open);
    flow.is_resumable && !is_replaced
}

/// The flow of the last backfill, if that gives the result. It then knows better than the first flow which work is left.
fn counting_backfill(facts: &Facts) -> Option<&Flow> {
    let flow = facts.backfilled_flow.as_ref()?;
    if facts.occurrence()?.flow_id == Some(flow.id) { Some(flow) } else { None }
}

/// A flow that is worth resuming.
struct Resume<'a> {
    flow: &'a Flow,
    /// The member that the command names.
    run: &'a Run,
}

impl<'a> Resume<'a> {
    fn find(facts: &'a Facts, run: &'a Run) -> Option<Resume<'a>> {
        if let Some(flow) = counting_backfill(facts)
            && let Some(run) = facts.backfilled()
            && is_worth_resuming(flow, &facts.occurrences)
        {
            return Some(Resume { flow, run });
        }
        let flow = facts.flow.as_ref()?;
        if is_worth_resuming(flow, &facts.occurrences) { Some(Resume { flow, run }) } else { None }
    }

    fn advice(&self, facts: &Facts) -> Vec<String> {
        let mut advice = Vec::new();
        advice.extend(advice_on_defaults(self.flow, self.run.id));
        advice.push(self.command(facts));
        advice
    }

    fn command(&self, facts: &Facts) -> String {
        let run = self.run.id;
        let obstacle = facts.obstacles.iter().find(|(flow, _)| *flow == self.flow.id).map(|(_, obstacle)| obstacle);
        match (obstacle, &facts.lacks_values.changed_for) {
            // Changed values rule out a plain resume, and also the `--rest` that `HalfDone` would advise.
            (None | Some(Obstacle::HalfDone { .. }), Some(fan_out)) => Obstacle::ValuesChanged { step: fan_out.clone() }.advice(run),
            (Some(obstacle), _) => obstacle.advice(run),
            (None, None) if self.flow.has_run_final_step() => {
                format!("A final step may have undone earlier steps. Name the first to repeat: `chrono-flow run resume {run} --from STEP`.")
            }
            (None, None) => format!("To repeat what did not succeed: `chrono-flow run resume {run}`."),
        }
    }
}

/// Work of the job in question that is not done, and that a repair can take up now.
struct Undone<'a> {
    facts: &'a Facts,
    run: &'a Run,
    verdict: Verdict,
    /// The occurrence of the root, which may be the job itself.
    root: Option<&'a Occurrence>,
    /// The flow that has the work that is left.
    flow: Option<&'a Flow>,
}

impl<'a> Undone<'a> {
    fn find(facts: &'a Facts, run: &'a Run, verdict: Verdict) -> Option<Undone<'a>> {
        // A newer run stands for a superseded one.
        let has_work_left = verdict.has_work_left() && verdict != Verdict::new(OccurrenceResult::Excused, Cause::Superseded);
        let is_open = verdict == Verdict::OPEN || facts.occurrences.iter().any(|step| step.result == OccurrenceResult::Open);
        // Times that were skipped together take a backfill.
        let is_one_past_time = run.skipped_count.is_none() && facts.at <= facts.now;
        let job_exists = facts.present.is_some();
        if !has_work_left || is_open || !is_one_past_time || !job_exists {
            return None;
        }
        let flow = counting_backfill(facts).or(facts.flow.as_ref());
        Some(Undone { facts, run, verdict, root: facts.occurrences.first(), flow })
    }

    /// The steps that the caller may see, with their names.
    fn visible_steps(&self) -> impl Iterator<Item = (&'a str, &'a Step)> {
        let steps = self.flow.into_iter().flat_map(|flow| &flow.steps);
        steps.filter_map(|step| Some((step.job_name.as_deref()?, step)))
    }

    fn lost_parts(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, step) in self.visible_steps() {
            if has_lost_parts(step) {
                warnings.push(format!("Parts of `{name}` were lost, and may be done. Every repair runs them again, so check them first."));
            }
        }
        warnings
    }

    fn cautions(&self) -> Vec<String> {
        match self.flow {
            Some(flow) => Caution::all(flow, &self.facts.today, None).iter().map(|caution| caution.advice(self.run.id)).collect(),
            // Only this one applies to a job that ran alone.
            None => new_parent(self.run, &self.facts.today).into_iter().collect(),
        }
    }

    fn repeat(&self) -> Vec<String> {
        let mut advice = Vec::new();
        if self.facts.lacks_values.from {
            advice.push("The values of earlier steps are no longer kept, so a repair must run those steps too.".to_owned());
        }
        advice.push(self.repeat_command());
        for (name, step) in self.visible_steps() {
            if let Some(done) = parts_done(step) {
                advice.push(format!("That also runs the parts of `{name}` that have succeeded ({done})."));
            }
        }
        advice.extend(self.repeat_of_rest());
        advice
    }

    fn repeat_command(&self) -> String {
        let from = match self.first_step_to_repeat() {
            Some(name) => format!(" --from {}", operand(name)),
            None => String::new(),
        };
        let command = format!("chrono-flow run repeat {}{from}", self.run.id);
        if self.root.is_some_and(Occurrence::may_be_done) {
            format!("This work may be done, so check it first. To run it for this time: `{command} --unknown`.")
        } else {
            format!("To run it for this time: `{command}`.")
        }
    }

    /// Usually the later step that has failed. None for a whole repeat.
    fn first_step_to_repeat(&self) -> Option<&'a str> {
        let root = self.root?;
        // Only a whole repeat makes unknown work done. But nobody knows whether a manual run without a flow on record had later steps,
        // so the server wants its job in `--from`.
        if root.result == OccurrenceResult::Unknown {
            let may_have_lost_flow = root.is_manual && self.run.flow.is_none();
            return if may_have_lost_flow { Some(&root.job_name) } else { None };
        }
        if self.facts.lacks_values.from {
            return None;
        }
        root.step.as_ref()?.job_name.as_deref()
    }

    /// The alternative for a fan-out that is half done: `--rest` keeps its good parts.
    fn repeat_of_rest(&self) -> Option<String> {
        let root = self.root?;
        let would_be_refused = root.result == OccurrenceResult::Unknown || self.facts.lacks_values.rest;
        if would_be_refused || half_done(self.flow?).is_none() {
            return None;
        }
        let may_be_done = root.may_be_done() || self.visible_steps().any(|(_, step)| has_lost_parts(step));
        let unknown = if may_be_done { " --unknown" } else { "" };
        Some(format!("To run only what is left: `chrono-flow run repeat {} --rest{unknown}`.", self.run.id))
    }

    /// A repair runs a paused root, so the pause matters only if there are later steps.
    fn paused_folder(&self) -> Option<String> {
        let pause = self.facts.paused_by.as_ref()?;
        if self.facts.occurrences.len() <= 1 {
            return None;
        }
        Some(format!("The folder `{}` is paused. End that first, or a repair skips the steps in it.", pause.folder))
    }

    /// A mark names the run that has failed. So it does not fit a root whose later step has the cause.
    fn mark(&self) -> Option<String> {
        let has_failed_itself = self.verdict.result == OccurrenceResult::Failed && self.verdict.step == 0;
        // The server refuses to mark a step that has outlived its flow (PROTOCOL C7).
        let has_lost_flow = self.run.trigger == Trigger::After && self.run.flow.is_none();
        if !has_failed_itself || has_lost_flow {
            return None;
        }
        Some(format!("If somebody did the work by hand: `chrono-flow run mark-done {} --reason TEXT`.", self.run.id))
    }
}
