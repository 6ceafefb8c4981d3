//! Finds the work that a handler with `undoes: true` has taken back (PROTOCOL I13). The ledger and the history both ask here. Pure.
//!
//! The rows of that work are in the database by then, and stay as they are. The row of the handler has [`Run::rolls_back`], so no later
//! edit of its job changes the past.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Flow, Reason, Run, RunId, RunState, Stage, StepEdge};

use super::verdict::Verdict;

/// [`Run::rolls_back`] is stored among the parameters of the ended run, as `secret_sources` explains. No variable can have this name.
pub const ROLL_BACK_ENTRY: &str = "=rolls_back";

/// Whether a handler with these edges takes back the step with this number. A final step takes all ordinary ones, others their parents.
pub fn takes_back(handler: &[StepEdge], step: u32, stage: Stage) -> bool {
    if Stage::of(handler).is_final() { !stage.is_final() } else { handler.iter().any(|edge| edge.step == step) }
}

/// The last round in which each step of each flow was taken back.
#[derive(Default)]
pub struct RollBacks(BTreeMap<(RunId, u32), u32>);

impl RollBacks {
    pub fn among<'a>(runs: impl Iterator<Item = &'a Run> + Clone) -> RollBacks {
        let steps = runs.clone().filter(|run| !run.is_part()).filter_map(|run| run.flow.as_deref());
        let mut rounds = BTreeMap::new();
        for handler in runs.filter(|run| run.rolls_back).filter_map(|run| run.flow.as_deref()) {
            for place in steps.clone() {
                if place.id == handler.id && takes_back(&handler.after, place.step, Stage::of(&place.after)) {
                    let round = rounds.entry((place.id, place.step)).or_insert(handler.resumes);
                    *round = handler.resumes.max(*round);
                }
            }
        }
        RollBacks(rounds)
    }

    /// Whether this run of a step or a part had done work, and has lost it. Within a round, a handler comes after all that it takes back.
    pub fn have_taken(&self, run: &Run) -> bool {
        let Some(place) = &run.flow else { return false };
        let Some(round) = self.0.get(&(place.id, place.step)) else { return false };
        *round >= place.resumes && Verdict::of_run(run).is_success()
    }
}

/// Shows the work that was rolled back in a flow as `succeeded`, with the reason `rolled_back`. `rows` are those of its runs.
pub fn show_in<'a>(flow: &mut Flow, rows: impl Iterator<Item = &'a Run> + Clone) {
    let roll_backs = RollBacks::among(rows.clone());
    let taken = BTreeSet::from_iter(rows.filter(|run| roll_backs.have_taken(run)).map(|run| run.id));
    // Without its row, a run has the end that the ledger keeps.
    let is_taken = |id: RunId, reason: Option<Reason>| taken.contains(&id) || reason == Some(Reason::RolledBack);
    for step in &mut flow.steps {
        for part in step.parts.iter_mut().filter(|part| part.run_id.is_some_and(|id| is_taken(id, part.reason))) {
            part.state = Some(RunState::Succeeded);
            part.reason = Some(Reason::RolledBack);
        }
        let Some(run) = &mut step.run else { continue };
        if matches!(run.state, RunState::Succeeded | RunState::Skipped) && is_taken(run.id, run.reason) {
            run.state = RunState::Succeeded;
            run.reason = Some(Reason::RolledBack);
            // The loss of a run that succeeded too late has decided about the edges, and stays its state (PROTOCOL F3).
            if step.state == Some(RunState::Skipped) {
                step.state = Some(RunState::Succeeded);
            }
            if flow.state == RunState::Succeeded {
                flow.state = RunState::Failed;
            }
        }
    }
}
