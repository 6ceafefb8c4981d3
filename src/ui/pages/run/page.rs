//! The data of the page of a run.

use crate::output::Sheet;
use crate::pages::runs::attempts;
use chrono_flow_model::{AuditRecord, Deadline, Flow, Job, JobSpec, Occurrence, Run, Step};

pub struct RunPage<'a> {
    pub run: &'a Run,
    /// The revision that ran, if it is known.
    pub spec: Option<&'a JobSpec>,
    /// The job as it is now. None if it was deleted.
    pub job: Option<&'a Job>,
    /// The runs of the job that were due at the same instant. The other attempts are among them.
    pub of_instant: &'a [Run],
    /// The audit records about starting and cancelling it.
    pub audit: &'a [AuditRecord],
    /// The earlier run for which it waits.
    pub waits_for: Option<&'a Run>,
    /// For a manual run: the warning about an older run that still waits.
    pub still_waiting: Option<String>,
    /// A part of its output, or the reason why it can't be read.
    pub output: Result<&'a Sheet, &'a str>,
    /// The reason why a calendar has moved it.
    pub move_cause: Option<&'a str>,
    /// Whether a backfill would make up for this skipped run.
    pub is_open_to_backfill: bool,
    /// The text of the search field.
    pub find: &'a str,
    /// The flow or fan-out that it belongs to, or the reason why that can't be read.
    pub flow: Result<Option<&'a Flow>, &'a str>,
    /// Those of the root and its steps that the reader may see, in the order of the steps.
    pub occurrences: &'a [Occurrence],
    /// The deadlines of these jobs that are overdue now. Empty if a failure is shown, or if this work is done.
    pub overdue: Vec<Deadline>,
    pub excerpt: Option<Excerpt>,
}

/// The output that the page begins with: that of the run itself, of a failed part, or of the failed step of its flow.
pub struct Excerpt {
    pub run: Run,
    /// The end of its output. None if that can't be read now.
    pub end: Option<Sheet>,
}

impl<'a> RunPage<'a> {
    pub(super) fn occurrence(&self) -> Option<&'a Occurrence> {
        self.occurrences.iter().find(|it| it.job_id == self.run.job_id)
    }

    /// The flow, with the number and the step of the run.
    pub(super) fn step(&self) -> Option<(&'a Flow, usize, &'a Step)> {
        let (flow, number) = (self.flow.ok()??, self.run.flow.as_ref()?.step as usize);
        Some((flow, number, flow.steps.get(number)?))
    }

    /// Whether the run has parts in place of an output, or is about to get them.
    pub(super) fn is_fan_out(&self) -> bool {
        let may_spread = !self.run.is_part() && self.run.worker_id.is_none() && self.spec.is_some_and(|spec| spec.fan_out.is_some());
        self.run.has_parts() || may_spread
    }
}

/// The attempts after this one.
pub fn later<'a>(page: &RunPage<'a>) -> impl Iterator<Item = &'a Run> + use<'a> {
    attempts::later(page.run, page.of_instant.iter())
}
