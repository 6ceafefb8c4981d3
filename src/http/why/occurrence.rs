//! Adds the result of all the work for the instant to an answer about one run, and advises its repair.

use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::occurrences::advice::{Advice, Work};
use chrono_flow_model::occurrences::occurrence::MAY_BE_REPAIRED;
use chrono_flow_model::occurrences::repairs::RepairState;
use chrono_flow_model::{Cause, Occurrence, OccurrenceResult, Reason, Run, Trigger, Verdict};

use super::facts::Facts;

pub fn explain_occurrence(facts: &Facts, explanation: &mut Explanation) {
    let occurrence = facts.occurrence();
    // The API sends `redone_by` only on request.
    explanation.occurrence = occurrence.map(|occurrence| Occurrence { redone_by: None, ..occurrence.clone() });
    let Some(run) = facts.single_run() else { return };

    let mut verdict = Verdict::of_run(run);
    if let Some(occurrence) = occurrence {
        verdict = occurrence.verdict();
        if runs_suggest_other_result(facts, occurrence) {
            // The text of a result from a backup says so itself.
            explanation.answer += &format!(" The result for this time is `{}`. {}", occurrence.result.name(), occurrence.text);
        } else if occurrence.may_be_repaired {
            explanation.answer += &format!(" {MAY_BE_REPAIRED}");
        }
    }
    explanation.advice.extend(advise(facts, verdict));
}

/// The answer so far tells of the run of the instant, and of its last backfill. Those can mislead: `extract` has succeeded, but its
/// occurrence has failed in `load`. Nor does the state of a run say much if its flow was lost.
fn runs_suggest_other_result(facts: &Facts, occurrence: &Occurrence) -> bool {
    let mut told = facts.run().into_iter().chain(facts.backfilled());
    told.any(|run| Verdict::of_run(run).result != occurrence.result || run.reason == Some(Reason::FlowLost))
}

/// The run of the instant, if its work or that of its flow has ended and is not done.
pub fn run_to_repair(facts: &Facts) -> Option<&Run> {
    // Times that were skipped together take a backfill.
    let run = facts.single_run().filter(|run| run.skipped_count.is_none())?;
    if facts.at > facts.now || facts.present.is_none() {
        return None;
    }

    let mut verdicts = Vec::from_iter(facts.occurrences.iter().map(Occurrence::verdict));
    if verdicts.is_empty() {
        // While the database is down, only the run is known.
        verdicts.push(Verdict::of_run(run));
    }
    let is_open = verdicts.iter().any(|verdict| verdict.result == OccurrenceResult::Open);
    // A newer run stands for a superseded one.
    let is_left = |verdict: &Verdict| verdict.has_work_left() && *verdict != Verdict::new(OccurrenceResult::Excused, Cause::Superseded);
    if !is_open && verdicts.iter().any(is_left) { Some(run) } else { None }
}

/// `verdict` is that on the job in question. It may be done while its flow is not.
fn advise(facts: &Facts, verdict: Verdict) -> Vec<String> {
    let (Some(run), Some(present)) = (run_to_repair(facts), &facts.present) else { return Vec::new() };
    let mut lines = Vec::new();
    if facts.needs_operator {
        lines.push("Ask somebody with the role `operator` for a repair.".to_owned());
    }

    let work = facts.occurrences.first().map_or(Work::Run(run.id), |root| Work::of(root, facts.root_job.as_ref()));
    let mut commands = vec![Advice::repair(&present.job.spec.name, work)];
    if can_be_marked(run, verdict) {
        commands.push(Advice::mark_done(run.id));
    }
    if let Some(plan) = &facts.repair {
        lines.extend(plan.refusal.iter().map(|refusal| refusal.text.clone()));
        lines.extend(plan.doubts.iter().map(|doubt| doubt.text.clone()));
        if plan.state == RepairState::InDoubt {
            // A plain repair would only stop at these doubts.
            commands = plan.doubts.iter().flat_map(|doubt| doubt.ways_out.clone()).collect();
        }
    }

    // Several doubts can have the same way out.
    for (place, advice) in commands.iter().enumerate() {
        if commands[..place].iter().all(|earlier| earlier.command != advice.command) {
            lines.push(advice.in_prose());
        }
    }
    lines
}

/// A mark names the run that has failed. So it does not fit a root whose later step has the cause.
fn can_be_marked(run: &Run, verdict: Verdict) -> bool {
    let has_failed_itself = verdict.result == OccurrenceResult::Failed && verdict.step == 0;
    // The server refuses to mark a step that has outlived its flow (PROTOCOL C7).
    let has_lost_flow = run.trigger == Trigger::After && run.flow.is_none();
    has_failed_itself && !has_lost_flow
}
