//! Adds the result of all the work for the instant, and the repair that fits it.

use chrono_flow_api::cautions::{Caution, advice_on_defaults, new_parent};
use chrono_flow_api::resume::{Obstacle, half_done, has_lost_parts, lost_steps_warning, parts_done};
use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::occurrences::occurrence::{MAY_BE_REPAIRED, redone_warning};
use chrono_flow_model::text::shell::operand;
use chrono_flow_model::{Cause, Flow, Occurrence, OccurrenceResult, Reason, Run, Trigger, Verdict};

use super::facts::Facts;

/// Whether a flow can be resumed, and no other flow does its work, or has done it. `occurrences` are in the order of the steps.
pub fn is_worth_resuming(flow: &Flow, occurrences: &[Occurrence]) -> bool {
    let is_replaced = |it: &Occurrence| it.flow_id != Some(flow.id) && matches!(it.result, OccurrenceResult::Done | OccurrenceResult::Open);
    flow.is_resumable && !occurrences.first().is_some_and(is_replaced)
}

pub fn explain_occurrence(facts: &Facts, explanation: &mut Explanation) {
    let own = facts.occurrence();
    explanation.occurrence = own.map(|own| Occurrence { redone_by: None, ..own.clone() });
    let Some(run) = facts.single_run() else { return };
    let of_run = Verdict::of_run(run);
    let mut told = facts.run().into_iter().chain(facts.backfilled());
    if let Some(own) = own.filter(|own| told.any(|run| Verdict::of_run(run).result != own.result || run.reason == Some(Reason::FlowLost))) {
        explanation.answer += &format!(" The result for this time is `{}`. {}", own.result.name(), own.text);
    } else if own.is_some_and(|own| own.may_be_repaired) {
        explanation.answer += &format!(" {MAY_BE_REPAIRED}");
    }
    advise(facts, explanation, run, own.map_or(of_run, Occurrence::verdict));
}

fn advise(facts: &Facts, explanation: &mut Explanation, run: &Run, verdict: Verdict) {
    let is_open = verdict == Verdict::OPEN || facts.occurrences.iter().any(|it| it.result == OccurrenceResult::Open);
    let has_work_left = verdict.has_work_left() && verdict != Verdict::new(OccurrenceResult::Excused, Cause::Superseded);
    // Times that were skipped together take a backfill.
    let can_repair = has_work_left && !is_open && run.skipped_count.is_none() && facts.present.is_some() && facts.at <= facts.now;
    if can_repair && facts.needs_operator {
        explanation.advice.push("Ask somebody with the role `operator` for a repair.".to_owned());
    }
    // The flow that counts knows best which work is left.
    let counting = facts.backfilled_flow.as_ref().filter(|flow| facts.occurrence().is_some_and(|it| it.flow_id == Some(flow.id)));
    let mut flows = counting.zip(facts.backfilled()).into_iter().chain(facts.flow.as_ref().zip(Some(run)));
    let broken = counting.or(facts.flow.as_ref()).filter(|_| can_repair);
    let steps = Vec::from_iter(broken.iter().flat_map(|flow| &flow.steps).filter_map(|step| Some((step.job_name.as_deref()?, step))));
    explanation.advice.extend(facts.occurrences.first().filter(|_| can_repair).and_then(lost_steps_warning));
    explanation.advice.extend(facts.occurrences.first().and_then(|root| root.redone_by).map(redone_warning));
    for (name, _) in steps.iter().filter(|(_, step)| has_lost_parts(step)) {
        explanation
            .advice
            .push(format!("Parts of `{name}` were lost, and may be done. Every repair runs them again, so check them first."));
    }
    explanation.advice.extend(broken.iter().flat_map(|flow| Caution::all(flow, &facts.today, None)).map(|it| it.advice(run.id)));
    explanation.advice.extend(new_parent(run, &facts.today).filter(|_| can_repair && broken.is_none()));
    if let Some((flow, run)) = flows.find(|(flow, _)| is_worth_resuming(flow, &facts.occurrences)) {
        explanation.advice.extend(advice_on_defaults(flow, run.id));
        let obstacle = facts.obstacles.iter().find(|(id, _)| *id == flow.id).map(|(_, obstacle)| obstacle);
        let changed = facts.lacks_values.changed_for.clone().map(|step| Obstacle::ValuesChanged { step });
        let obstacle = obstacle.filter(|it| !matches!(it, Obstacle::HalfDone { .. })).or(changed.as_ref()).or(obstacle);
        explanation.advice.push(if let Some(obstacle) = obstacle {
            obstacle.advice(run.id)
        } else if flow.has_run_final_step() {
            format!(
                "A final step may have undone earlier steps. Name the first to repeat: `chrono-flow run resume {} --from STEP`.",
                run.id
            )
        } else {
            format!("To repeat what did not succeed: `chrono-flow run resume {}`.", run.id)
        });
    } else if can_repair {
        if facts.lacks_values.from {
            explanation.advice.push("The values of earlier steps are no longer kept, so a repair must run those steps too.".to_owned());
        }
        explanation.advice.push(advice_to_repeat(facts, run));
        for (name, done) in steps.iter().filter_map(|(name, step)| Some((name, parts_done(step)?))) {
            explanation.advice.push(format!("That also runs the parts of `{name}` that have succeeded ({done})."));
        }
        if let Some(root) = facts.occurrences.first().filter(|root| root.result != OccurrenceResult::Unknown)
            && broken.and_then(half_done).is_some()
            && !facts.lacks_values.rest
        {
            let unknown = if root.may_be_done() || steps.iter().any(|(_, step)| has_lost_parts(step)) { " --unknown" } else { "" };
            explanation.advice.push(format!("To run only what is left: `chrono-flow run repeat {} --rest{unknown}`.", run.id));
        }
    }
    if let Some(pause) = facts.paused_by.as_ref().filter(|_| can_repair && facts.occurrences.len() > 1) {
        explanation.advice.push(format!("The folder `{}` is paused. End that first, or a repair skips the steps in it.", pause.folder));
    }
    let has_lost_flow = run.trigger == Trigger::After && run.flow.is_none();
    if can_repair && verdict.result == OccurrenceResult::Failed && verdict.step == 0 && !has_lost_flow {
        explanation.advice.push(format!("If somebody did the work by hand: `chrono-flow run mark-done {} --reason TEXT`.", run.id));
    }
}

fn advice_to_repeat(facts: &Facts, run: &Run) -> String {
    let root = facts.occurrences.first();
    let first_step = root.and_then(|root| match root.result {
        // Only a whole repeat makes it done. Nobody knows whether a manual run began a flow, so its repeat must say so.
        OccurrenceResult::Unknown => (root.is_manual && run.flow.is_none()).then_some(&*root.job_name),
        _ if facts.lacks_values.from => None,
        _ => root.step.as_ref()?.job_name.as_deref(),
    });
    let from = first_step.map_or(String::new(), |name| format!(" --from {}", operand(name)));
    let command = format!("chrono-flow run repeat {}{from}", run.id);
    if root.is_some_and(Occurrence::may_be_done) {
        format!("This work may be done, so check it first. To run it for this time: `{command} --unknown`.")
    } else {
        format!("To run it for this time: `{command}`.")
    }
}
