//! Refuses a repair that could do work twice, do other work than the first time, or hide a failure.

use chrono_flow_ledger::{Ledger, RepairAction};
use chrono_flow_model::occurrences::history::{Family, parts_of};
use chrono_flow_model::{JobId, OccurrenceResult, On, RepairRequest, Run, WorkerId};

use super::draft::{Draft, Step};
use super::past::handles_failure_of_marked;
use super::plan::Objection;
use super::planner::{Origin, Planner};

impl Planner<'_> {
    /// The occurrence must have ended, be that of one time, and be on record well enough.
    pub(super) fn check_occurrence(&self, run: &Run, asked: &RepairRequest) -> Result<(), Objection> {
        if self.root.result == OccurrenceResult::Open || self.has_step_that_outlives_flow() {
            return Err(Objection::Open);
        }
        if let Some(count) = run.skipped_count {
            return Err(Objection::SeveralTimes(count));
        }
        if self.lacks_row_of_root() {
            return Err(Objection::StepsUnknown);
        }
        // A user who names the root in `from` has decided that the later steps shall run.
        let asks_for_later_steps = matches!(asked, RepairRequest::RepeatFrom(jobs) if jobs.contains(&self.root.job_id));
        if self.may_have_lost_steps() && !asks_for_later_steps {
            return Err(Objection::FlowUnknown);
        }
        // A repeat of a run for `CUSTOMER=42` would get the default customer. A mark does not run that command.
        if self.may_have_lost_values() && !asked.is_mark() {
            return Err(Objection::ValuesUnknown);
        }
        Ok(())
    }

    /// Whether a worker still runs a step for this time, although its flow was lost with a ledger (PROTOCOL C7). The occurrence of
    /// the root does not show that run.
    pub(super) fn has_step_that_outlives_flow(&self) -> bool {
        let mut open = self.ledger.later_steps(self.root.job_id).into_iter().flat_map(|step| self.ledger.open_runs_of(step));
        open.any(|run| run.scheduled_at == self.root.due_at && self.ledger.earlier_ledger().is_adopted(run.id))
    }

    /// Whether the family begins with a later step, as it does when retention has deleted the run of the root.
    pub(super) fn lacks_row_of_root(&self) -> bool {
        let Some(first) = self.counted_run(self.root.job_id) else { return false };
        first.flow.as_ref().is_some_and(|place| place.step > 0)
    }

    /// The named jobs must exist, and a repeat must not need a message that is gone.
    pub(super) fn check_action(&self, action: &RepairAction) -> Result<(), Objection> {
        if !action.jobs().iter().all(|job| self.ledger.has_job(*job)) {
            return Err(Objection::JobDeleted);
        }
        if !matches!(action, RepairAction::MarkDone { .. })
            && let Some(target) = self.target_that_may_have_started_it()
        {
            return Err(Objection::MessageGone(target));
        }
        Ok(())
    }

    /// A target can start a job for each message, such as `open-ticket` for each failure. The history shows that as a manual run, and
    /// lacks the variables of the message.
    fn target_that_may_have_started_it(&self) -> Option<String> {
        match self.origin() {
            Origin::Schedule | Origin::Timer => None,
            Origin::Manual => {
                let name = self.ledger.packed_job(self.root.job_id)?.head().name;
                let (target, _) = self.ledger.targets().find(|(_, target)| target.job.as_deref() == Some(name))?;
                Some(target.to_owned())
            }
        }
    }

    /// A mark starts the steps after it. Those may have run elsewhere: `load` had failed at the backup, and the original server has
    /// since repaired it and sent the mail. A mark of `load` on the restored server would send it again.
    pub(super) fn check_steps_after_mark(&self, draft: &Draft) -> Result<(), Objection> {
        if !draft.is_mark() || !self.root.may_be_done() {
            return Ok(());
        }
        let is_undone = |step: Step<'_>| !step.is_final() && !self.is_done(step.job()) && !self.was_not_needed(step.job());
        let leaves_work_undone = draft.steps().any(|step| !draft.action.marks(step.job()) && is_undone(step));
        for step in draft.steps_to_run() {
            let does_harm = match step.member.after.first().map(|edge| edge.on) {
                // A clean-up runs after each repair anyway.
                Some(On::FlowEnd) => false,
                // A roll-back runs only if work is left. It would then undo what the original has repaired.
                Some(On::FlowFailure) => leaves_work_undone,
                Some(On::Failure) => !handles_failure_of_marked(draft, step),
                Some(On::Success | On::Done) | None => true,
            };
            if does_harm {
                return Err(Objection::StepsMayHaveRun);
            }
        }
        Ok(())
    }

    /// A fan-out leaves out drained workers. If its part has failed on `web-3`, and somebody has drained `web-3` since, a repeat would
    /// be done without that part.
    pub(super) fn check_drained_workers(&self, draft: &Draft) -> Result<(), Objection> {
        for step in draft.selected() {
            if let Some(worker) = drained_after_failure(self.ledger, self.family, step.job()) {
                return Err(Objection::Drained { step: self.name(step.member), worker });
            }
        }
        Ok(())
    }
}

/// A worker on which a part of this step has failed, and that is drained now. `family` must have all parts.
pub fn drained_after_failure(ledger: &Ledger, family: &Family, step: JobId) -> Option<WorkerId> {
    let whole = family.run(family.of(step)?.run_id).filter(|run| run.job_id == step)?;
    let failed = parts_of(whole, &family.runs).into_values().filter(|part| part.state.is_failure());
    failed.filter_map(|part| part.flow.as_ref()?.worker.clone()).find(|worker| ledger.is_drained(worker))
}
