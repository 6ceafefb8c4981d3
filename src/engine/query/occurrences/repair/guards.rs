//! Refuses a repeat that would probably do work twice, or other work than its user expects. Only a request with `guards` gets these.
//!
//! `run repeat` has always refused exactly these cases, so they are fewer than the doubts of a repair.

use chrono_flow_model::occurrences::history::parts_of;
use chrono_flow_model::occurrences::repair::RepeatGuards;
use chrono_flow_model::{OccurrenceResult, RepairRequest, Run, RunId, RunState, Trigger};

use super::planner::{Origin, Planner};

/// The reason why a guard refuses a repeat.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Guard {
    /// This run has repaired the work, and the request shows that its user does not know that.
    RepairedSince(RunId),
    /// A repair has done the work. The user may know that, and want it once more.
    Repaired,
    /// This later run may do or have done the same work.
    Redone(RunId),
    /// The result is unknown, or from a backup.
    Unknown,
    /// An edit has put another job before the root.
    RootIsStep,
    /// A repeat of the rest would run parts that were lost.
    LostParts,
}

impl Planner<'_> {
    /// `run` is the one that the request names. The root must have its `redone_by`. The user sees only the first refusal.
    pub fn check_guards(&self, run: &Run, asked: &RepairRequest, guards: RepeatGuards) -> Result<(), Guard> {
        self.check_second_repair(run, asked, guards)?;
        if !guards.allow_unknown {
            // The 02:00 import has failed, and a colleague has run it by hand at 07:00.
            if let Some(later) = self.root.redone_by {
                return Err(Guard::Redone(later));
            }
            if self.root.may_be_done() {
                return Err(Guard::Unknown);
            }
        }
        // Without a flow, the rest is all of it.
        let is_rest = *asked == RepairRequest::RepeatRest;
        let is_whole = *asked == RepairRequest::Repeat || (is_rest && self.root.flow_id.is_none());
        if is_whole && self.has_root_become_step() {
            return Err(Guard::RootIsStep);
        }
        // A repeat of the rest promises to run nothing twice, but the command of a lost part may have finished.
        if is_rest && !guards.allow_unknown && self.has_lost_parts() {
            return Err(Guard::LostParts);
        }
        Ok(())
    }

    /// Two people get the same alert, and both paste its command. The first repeat has succeeded when the second arrives.
    fn check_second_repair(&self, run: &Run, asked: &RepairRequest, guards: RepeatGuards) -> Result<(), Guard> {
        // `only` picks one step, done or not, and `rest` never runs done work.
        let runs_done_work = matches!(asked, RepairRequest::Repeat | RepairRequest::RepeatFrom(_));
        if !runs_done_work || self.root.result != OccurrenceResult::Done || !self.root.is_repaired {
            return Ok(());
        }
        // The user names the run that had failed, or takes the result for unknown.
        let takes_work_for_undone = guards.allow_unknown || run.state != RunState::Succeeded;
        // The refusal tells the user to name the run that counts, so that must pass.
        if takes_work_for_undone && run.id != self.root.run_id {
            return Err(Guard::RepairedSince(self.root.run_id));
        }
        if guards.allow_repaired { Ok(()) } else { Err(Guard::Repaired) }
    }

    /// An edit has put `download` before `extract`. A whole repeat would begin with `extract`, without the values of `download`.
    fn has_root_become_step(&self) -> bool {
        // Other work can begin at any step, so a parent is no sign of an edit.
        let (Origin::Schedule, Some(run)) = (self.origin(), self.counted_run(self.root.job_id)) else { return false };
        let was_root = match &run.flow {
            Some(place) => place.step == 0,
            // These always have a flow. If the run lacks it, it was lost with a ledger, and the run may be any step of it.
            None => !matches!(run.trigger, Trigger::After | Trigger::Resume | Trigger::Repeat | Trigger::FanOut),
        };
        let today = self.ledger.job_flow(run.job_id, self.now);
        was_root && today.steps.iter().any(|step| step.job_id == Some(run.job_id) && !step.after.is_empty())
    }

    fn has_lost_parts(&self) -> bool {
        let counted = self.family.occurrences.iter().filter_map(|occurrence| self.counted_run(occurrence.job_id));
        let unfinished = counted.filter(|whole| whole.state != RunState::Succeeded);
        unfinished.flat_map(|whole| parts_of(whole, &self.family.runs).into_values()).any(|part| part.state == RunState::Lost)
    }
}
