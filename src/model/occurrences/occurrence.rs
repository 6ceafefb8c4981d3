//! An occurrence as users read it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Date, JobId, Run, RunId, UnixMs};

use crate::runs::cause::Cause;
use crate::runs::verdict::{OccurrenceResult, Verdict};

/// The work of one job for one due time, with all its attempts, parts, later steps and repairs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Occurrence {
    /// The job.
    pub job_id: JobId,
    /// The name of the job at that time.
    pub job_name: String,
    /// When the work was due. For several skipped times: the last one.
    pub due_at: UnixMs,
    /// If a calendar has moved it to `due_at`: its time by the schedule.
    pub moved_from: Option<UnixMs>,
    /// The day that the work is for, as in `CHRONO_FLOW_DATE`. null: the job was deleted.
    pub date: Option<Date>,
    /// The result.
    pub result: OccurrenceResult,
    /// The cause for the result, as a code for programs. null: it is open, or its commands have succeeded.
    pub cause: Option<Cause>,
    /// The result and its cause, as a sentence for people.
    pub text: String,
    /// The run of this job that counts. For a step without a run, that of its root.
    pub run_id: RunId,
    /// The flow or fan-out that counts.
    pub flow_id: Option<RunId>,
    /// For a root: the later step that has the cause.
    pub step: Option<CauseStep>,
    /// The key of its timer or delivery. null: it has none.
    pub key: Option<String>,
    /// Whether a person, a timer or a hook started it, and not the schedule.
    pub is_manual: bool,
    /// Whether it was started without other steps of its flow. Its success ends no alarm about the flow.
    pub is_partial: bool,
    /// Whether a resume, a repeat, a backfill or a mark has given the result.
    pub is_repaired: bool,
    /// Whether it was not done at the backup from which this server was restored. The original may have repaired it since.
    pub may_be_repaired: bool,
    /// A later run that may do or have done this work: a manual one with the same parameters, or a timer with the same key. Only with
    /// `redone=true`, and only if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redone_by: Option<RunId>,
    /// The parameters of the run that counts.
    pub parameters: BTreeMap<String, String>,
    /// When its first command started. After a repair: the first command of that.
    pub started_at: Option<UnixMs>,
    /// When its last run ended. For a root, that includes the later steps.
    pub finished_at: Option<UnixMs>,
    /// The number of due times. More than 1 for times that were skipped together, without those that have run since.
    pub count: u64,
    /// If `count` is more than 1: the first of these times.
    pub first_due_at: Option<UnixMs>,
    /// For a root with later steps: its own command, and then each of them. The API sends them only on request.
    #[serde(skip)]
    pub steps: Vec<StepResult>,
}

/// The result of one step, without the steps after it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct StepResult {
    /// The job.
    pub job_id: JobId,
    /// The name of the job at that time.
    pub job_name: String,
    /// The result.
    pub result: OccurrenceResult,
    /// The cause for the result.
    pub cause: Option<Cause>,
    /// The run that counts. For a step without a run, that of its root.
    pub run_id: RunId,
    /// Whether a resume, a repeat, a backfill or a mark has given the result.
    pub is_repaired: bool,
    /// When its command started.
    pub started_at: Option<UnixMs>,
    /// When its last run ended.
    pub finished_at: Option<UnixMs>,
}

impl StepResult {
    /// `it` is that of a step, or of a job that ran alone.
    pub fn of(it: &Occurrence) -> StepResult {
        let Occurrence { job_id, result, cause, run_id, is_repaired, started_at, finished_at, .. } = *it;
        StepResult { job_id, job_name: it.job_name.clone(), result, cause, run_id, is_repaired, started_at, finished_at }
    }

    pub fn verdict(&self) -> Verdict {
        Verdict { result: self.result, cause: self.cause, step: 0 }
    }
}

/// The step that has the cause for the result of a root.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CauseStep {
    /// The number of the step in its flow.
    pub number: u32,
    /// The job. null, like name and run: the caller may not see it, or the history lacks it.
    pub job_id: Option<JobId>,
    /// The name of the job.
    pub job_name: Option<String>,
    /// Its run that counts.
    pub run_id: Option<RunId>,
}

/// Names the occurrence of a timer or a delivery. Many of them can have the same job and due time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TimerName {
    pub job: JobId,
    pub due: UnixMs,
    pub key: String,
}

impl TimerName {
    pub fn of(run: &Run) -> Option<TimerName> {
        Some(TimerName { job: run.job_id, due: run.scheduled_at, key: run.key.clone()? })
    }

    /// Sorts before all names of this job and time, because no key is empty.
    pub fn before(job: JobId, due: UnixMs) -> TimerName {
        TimerName { job, due, key: String::new() }
    }
}

/// The words for [`Occurrence::may_be_repaired`].
pub const MAY_BE_REPAIRED: &str = "This result is from a backup. Check whether the original has repaired it since.";

/// The words for [`Occurrence::redone_by`].
pub fn redone_warning(run: RunId) -> String {
    format!(
        "The newer run {run} may do or have done the same work. Check that first: its commands get the day on which it is due, which \
         can be another one. Only if it is the same work, mark this as done, and don't repeat or resume it."
    )
}

impl Occurrence {
    pub fn verdict(&self) -> Verdict {
        Verdict { result: self.result, cause: self.cause, step: self.step.as_ref().map_or(0, |step| step.number) }
    }

    /// Whether a repair takes it without being named: it is not done, and nobody has cancelled it.
    #[doc(hidden)]
    pub fn needs_repair(&self) -> bool {
        // No later run does the work of a timer, so it counts even if `overlap` has skipped it.
        let is_left_timer = self.key.is_some() && self.verdict().leaves_timer_undone();
        let is_undone = self.result.is_undone() || self.result == OccurrenceResult::Unknown;
        is_left_timer || (is_undone && self.cause != Some(Cause::Requested))
    }

    /// For a root: the steps that have work left. Empty if it has no later steps.
    #[doc(hidden)]
    pub fn steps_left(&self) -> Vec<JobId> {
        self.steps.iter().filter(|step| step.verdict().has_work_left()).map(|step| step.job_id).collect()
    }

    /// Whether the schedule had work for this time. A day that a calendar closes has none.
    #[doc(hidden)]
    pub fn is_due_time(&self) -> bool {
        !self.is_manual && self.cause != Some(Cause::Calendar)
    }

    /// Whether both may have the same parameters. Work that has not started can lack even its defaults.
    #[doc(hidden)]
    pub fn may_have_parameters_of(&self, other: &Occurrence) -> bool {
        let lacks_values = |it: &Occurrence| it.started_at.is_none() && it.parameters.is_empty();
        self.parameters == other.parameters || lacks_values(self) || lacks_values(other)
    }

    /// Whether a repeat could do the work a second time, although this does not show as done.
    pub fn may_be_done(&self) -> bool {
        self.may_be_repaired || self.redone_by.is_some() || self.result == OccurrenceResult::Unknown
    }

    /// The names of its own job and of its later steps, if their runs were lost. Their commands may have done the work.
    pub fn lost_steps(&self) -> Vec<&str> {
        let own = (self.steps.is_empty() && self.step.is_none() && self.cause == Some(Cause::Lost)).then_some(&self.job_name);
        let steps = self.steps.iter().filter(|step| step.cause == Some(Cause::Lost)).map(|step| &step.job_name);
        own.into_iter().chain(steps).map(String::as_str).collect()
    }

    /// Removes all that names the step with the cause.
    pub fn hide_step(&mut self) {
        if let Some(step) = &mut self.step {
            *step = CauseStep { number: step.number, job_id: None, job_name: None, run_id: None };
            self.redone_by = None;
            self.text = self.verdict().sentence(None);
            self.text.extend(self.may_be_repaired.then(|| format!(" {MAY_BE_REPAIRED}")));
        }
    }
}
