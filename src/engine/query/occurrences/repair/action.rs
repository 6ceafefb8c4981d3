//! Turns a request into the action of the ledger, which names its steps.

use chrono_flow_ledger::RepairAction;
use chrono_flow_model::{Cause, JobId, OccurrenceResult, OnWorkerLost, Reason, RepairRequest, Run, Verdict};

use super::plan::Objection;
use super::planner::Planner;

impl Planner<'_> {
    pub(super) fn action_for(&self, run: &Run, asked: RepairRequest, author: &str) -> Result<RepairAction, Objection> {
        match asked {
            RepairRequest::Repeat => Ok(self.whole_repeat()),
            RepairRequest::RepeatFrom(jobs) if jobs.contains(&self.root.job_id) => Ok(self.whole_repeat()),
            RepairRequest::RepeatFrom(jobs) => Ok(RepairAction::RepeatFrom(jobs)),
            RepairRequest::RepeatOnly(jobs) => Ok(RepairAction::RepeatOnly(jobs)),
            RepairRequest::RepeatRest => self.repeat_of_rest(),
            RepairRequest::Guarded(repeat, _) => self.action_for(run, *repeat, author),
            RepairRequest::MarkDone { steps, reason, values } => {
                let jobs = self.steps_to_mark(run, steps)?;
                Ok(RepairAction::MarkDone { jobs, note: format!("{author} marked it as done: {reason}"), values })
            }
            RepairRequest::MarkAllSteps { reason, values } => {
                let steps = self.all_steps_to_mark()?;
                // A job without later steps lists none. In a flow, an empty list would mark the step of the run, and start the others.
                if steps.is_empty() && !self.root.steps.is_empty() {
                    return Err(Objection::DoneAlready(Vec::new()));
                }
                self.action_for(run, RepairRequest::MarkDone { steps, reason, values }, author)
            }
        }
    }

    /// The one action that stands for a repeat of everything.
    pub(super) fn whole_repeat(&self) -> RepairAction {
        RepairAction::RepeatFrom(vec![self.root.job_id])
    }

    /// The action that runs only the work that is left.
    fn repeat_of_rest(&self) -> Result<RepairAction, Objection> {
        let root = self.root;
        if !root.verdict().has_work_left() {
            return Err(Objection::NoRest);
        }
        if root.result == OccurrenceResult::Unknown {
            return Err(Objection::StepsUnknown);
        }
        // Without a flow, no step or part is done. So the rest is all of it.
        if root.flow_id.is_none() {
            return Ok(self.whole_repeat());
        }
        let mut left = root.steps_left();
        // A fan-out without later steps lists no steps.
        if left.is_empty() {
            left.push(root.job_id);
        }
        Ok(RepairAction::RepeatRest(left))
    }

    /// The steps with work left in the flow that the mark goes on with. Any that it left out would start.
    fn all_steps_to_mark(&self) -> Result<Vec<JobId>, Objection> {
        let mut steps = self.root.steps_left();
        if self.root.flow_id.is_some() {
            // The occurrence also lists the steps of its earlier flows.
            steps.retain(|job| self.family.of(*job).is_none_or(|step| step.flow_id == self.root.flow_id));
            return Ok(steps);
        }
        // Work without a flow gets one by today's edges. That also has the steps which were added since.
        let today = self.new_flow(&self.whole_repeat())?.members;
        let unstarted = Verdict::new(OccurrenceResult::Missed, Cause::Upstream);
        let verdicts = Verdict::of_steps(today.iter().map(|step| (unstarted, &step.after[..])));
        for (step, verdict) in today.iter().zip(verdicts) {
            if verdict.has_work_left() && !step.stage().is_final() && !steps.contains(&step.job) {
                steps.push(step.job);
            }
        }
        Ok(steps)
    }

    /// The steps that the request names, or else that of its run.
    fn steps_to_mark(&self, run: &Run, named: Vec<JobId>) -> Result<Vec<JobId>, Objection> {
        if run.is_part() {
            return Err(Objection::IsPart);
        }
        // The history lacks the result of a later step. Only a whole repeat makes such a flow done.
        if self.root.result == OccurrenceResult::Unknown && self.root.step.is_some() {
            return Err(Objection::StepsUnknown);
        }
        let jobs = if named.is_empty() { vec![run.job_id] } else { named };
        for job in &jobs {
            self.check_has_work_to_mark(*job)?;
            self.check_has_stopped(*job)?;
        }
        Ok(jobs)
    }

    fn check_has_work_to_mark(&self, job: JobId) -> Result<(), Objection> {
        let Some(occurrence) = self.family.of(job) else { return Ok(()) };
        // Idle work counts as done, but can be marked: the poll found no file, and somebody has loaded it by hand.
        let is_idle = self.counted_run(job).is_some_and(Run::is_idle);
        if is_idle || occurrence.verdict() == Verdict::AFTER_IDLE {
            return Ok(());
        }
        if occurrence.verdict().has_work_left() && !self.is_done(job) {
            return Ok(());
        }
        let later_steps = self.family.occurrences.iter().filter(|step| step.job_id != self.root.job_id);
        let left = later_steps.filter(|step| step.verdict().has_work_left());
        Err(Objection::DoneAlready(left.map(|step| step.job_name.clone()).collect()))
    }

    /// With `on_worker_lost: wait`, a command goes on when its worker loses contact. After a mark, `mail` would start while `load`
    /// still runs there.
    fn check_has_stopped(&self, job: JobId) -> Result<(), Objection> {
        let outlives_lease = self.ledger.packed_job(job).is_some_and(|job| job.head().on_worker_lost == OnWorkerLost::Wait);
        if !outlives_lease {
            return Ok(());
        }
        for run in self.family.runs.iter().filter(|run| run.job_id == job && run.reason == Some(Reason::WorkerLost)) {
            let Some(worker) = &run.worker_id else { continue };
            let is_silent = self.ledger.ended_sessions().any(|session| session.worker == *worker);
            if is_silent {
                return Err(Objection::MayStillRun(worker.clone()));
            }
        }
        Ok(())
    }
}
