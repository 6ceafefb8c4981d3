//! Adds the result of all the work for the instant to an answer about one run. `advice` adds the repair that fits it.

mod advice;

use chrono_flow_api::views::runs::Explanation;
use chrono_flow_model::occurrences::occurrence::MAY_BE_REPAIRED;
use chrono_flow_model::{Occurrence, Reason, Verdict};

use super::facts::Facts;
pub use advice::is_worth_resuming;

pub fn explain_occurrence(facts: &Facts, explanation: &mut Explanation) {
    let occurrence = facts.occurrence();
    // The API sends `redone_by` only on request. Here the advice names that run.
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
    explanation.advice.extend(advice::for_run(facts, run, verdict));
}

/// The answer so far tells of the run of the instant, and of its last backfill. Those can mislead: `extract` has succeeded, but its
/// occurrence has failed in `load`. Nor does the state of a run say much if its flow was lost.
fn runs_suggest_other_result(facts: &Facts, occurrence: &Occurrence) -> bool {
    let mut told = facts.run().into_iter().chain(facts.backfilled());
    told.any(|run| Verdict::of_run(run).result != occurrence.result || run.reason == Some(Reason::FlowLost))
}
