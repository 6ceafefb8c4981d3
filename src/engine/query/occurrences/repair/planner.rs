//! The input of the planner, and the questions that several of its steps ask.

use std::collections::BTreeMap;

use crate::query::occurrences::live::Today;
use chrono_flow_ledger::{Ledger, Member};
use chrono_flow_model::occurrences::history::{Edges, Family};
use chrono_flow_model::{Cause, JobId, Occurrence, OccurrenceResult, Run, RunId, RunState, Trigger, UnixMs, Verdict};
use uuid::Uuid;

#[derive(Clone, Copy)]
pub struct Planner<'a> {
    pub ledger: &'a Ledger,
    /// With all parts of the flow that counts.
    pub family: &'a Family,
    /// The first occurrence of the family. Its result is that of the whole flow.
    pub root: &'a Occurrence,
    pub now: UnixMs,
}

/// The cause of the work that is repaired.
#[derive(Clone, Copy)]
pub(super) enum Origin {
    Schedule,
    /// A person, or a target that starts a job.
    Manual,
    /// A timer, or the delivery of a hook.
    Timer,
}

impl Planner<'_> {
    pub(super) fn origin(&self) -> Origin {
        match self.root {
            Occurrence { key: Some(_), .. } => Origin::Timer,
            Occurrence { key: None, is_manual: true, .. } => Origin::Manual,
            Occurrence { key: None, is_manual: false, .. } => Origin::Schedule,
        }
    }

    /// Today's name of a step. A deleted one keeps the name that it had.
    pub(super) fn name(&self, step: &Member) -> String {
        match self.ledger.packed_job(step.job) {
            Some(job) => job.head().name.to_owned(),
            None => step.name.to_string(),
        }
    }

    /// Today's parameters of a job, with their defaults.
    pub(super) fn declared(&self, job: JobId) -> BTreeMap<String, Option<String>> {
        self.ledger.job(job).map(|job| job.spec.parameters).unwrap_or_default()
    }

    /// The run that gives a step its result (PROTOCOL K1).
    pub(super) fn counted_run(&self, job: JobId) -> Option<&Run> {
        let occurrence = self.family.of(job)?;
        // The occurrence of a step without a run names the run of its root.
        self.family.run(occurrence.run_id).filter(|run| run.job_id == job)
    }

    /// Whether the edges have ruled a step out, such as a roll-back after a success.
    pub(super) fn was_not_needed(&self, job: JobId) -> bool {
        self.family.of(job).is_some_and(|occurrence| occurrence.cause == Some(Cause::NotNeeded))
    }

    /// Whether the work of a step itself is done, whatever came after it.
    pub(super) fn is_done(&self, job: JobId) -> bool {
        let (Some(run), Some(occurrence)) = (self.counted_run(job), self.family.of(job)) else { return false };
        // If `load` fails, the occurrence of `extract` is `failed` too, but names `load` as the cause.
        let blames_later_step = occurrence.step.is_some();
        run.state == RunState::Succeeded && (occurrence.result == OccurrenceResult::Done || blames_later_step) && !self.is_rolled_back(job)
    }

    /// Whether a step has succeeded as a whole, and a handler has taken that back (PROTOCOL I13).
    pub(super) fn is_rolled_back(&self, job: JobId) -> bool {
        self.root.steps.iter().any(|step| step.job_id == job && step.verdict() == Verdict::ROLLED_BACK)
    }

    /// Whether this is a manual run of which nobody knows if it began a flow. Neither a backup nor a worker can tell.
    pub(super) fn may_have_lost_steps(&self) -> bool {
        self.is_unrecorded_manual_run() && Today(self.ledger).had_children(self.root.job_id, self.root.due_at)
    }

    /// Whether this is a manual run of which nobody knows the given values. A worker does not report them.
    pub(super) fn may_have_lost_values(&self) -> bool {
        // A backup has the given values of its open runs.
        let is_in_backup = self.ledger.restored().is_some_and(|restored| self.root.due_at <= restored.backup_at);
        self.is_unrecorded_manual_run() && !is_in_backup && self.root.parameters.is_empty() && !self.declared(self.root.job_id).is_empty()
    }

    /// Whether an earlier ledger began this manual run, and never recorded it. So all that we know of it comes from a backup, or from
    /// the report of its worker (PROTOCOL A6, C7).
    fn is_unrecorded_manual_run(&self) -> bool {
        // Only the ledger that begins a run knows its flow, and the time of the decision.
        let is_recorded = |run: &Run| run.flow.is_some() || (run.trigger == Trigger::Manual && run.decided_at.is_some());
        match self.origin() {
            Origin::Manual => self.root.due_at < self.ledger.founded_at() && !self.family.runs.iter().any(is_recorded),
            Origin::Schedule | Origin::Timer => false,
        }
    }
}

/// Whether a command has started for this run. A mark has a start, but no command and no parameters.
pub(super) fn has_started_command(run: &Run) -> bool {
    run.started_at.is_some() && run.trigger != Trigger::MarkDone
}

/// Stands for the run of one of several times that were skipped together, in plans and requests. The history has one row for all.
pub fn id_of_split_time(job: JobId, due: UnixMs) -> RunId {
    RunId::at(due, Uuid::new_v5(&Uuid::nil(), format!("skipped time of job {job}").as_bytes()).as_u128())
}

pub(super) fn is_split_time(run: &Run) -> bool {
    run.id == id_of_split_time(run.job_id, run.scheduled_at)
}
