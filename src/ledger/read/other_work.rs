//! Compares manual runs, timers and deliveries with the due times of their job, so that they hide none (PROTOCOL K2, K3).

use std::collections::BTreeMap;

use crate::groups::Group;
use crate::kind::RunOrigin;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, RunId, Trigger, UnixMs, Values, level};

use super::occurrences::Occurrences;

/// Work that is open or waits, and is for no due time.
pub(crate) struct OtherWork {
    pub due: UnixMs,
    /// It runs all steps, with the parameters of the schedule.
    pub is_like_fire: bool,
}

impl Occurrences<'_> {
    /// Whether the root of this job has due times.
    pub fn has_schedule(self, job: JobId) -> bool {
        self.ledger.job(self.ledger.graph().root_of(job)).is_some_and(|root| root.spec.schedule.is_some() || root.spec.at.is_some())
    }

    /// Whether a run with these values does other work than a due time, which gets the defaults.
    pub fn has_other_parameters(self, job: JobId, values: &Values) -> bool {
        if values.is_empty() {
            return false;
        }
        // A manual flow can have values that only later steps declare. The job's own defaults come last, and so count.
        let mut defaults = BTreeMap::new();
        for declaring in self.ledger.later_steps(job).into_iter().chain([job]) {
            if let Some(declaring) = self.ledger.packed_job(declaring) {
                defaults.extend(declaring.parameters());
            }
        }
        values.iter().any(|(name, value)| defaults.get(name).is_some_and(|default| default.as_ref() != Some(value)))
    }

    /// Whether this manual run or flow has other parameters than the schedule's, while a due time of the job is open or undone.
    pub fn is_beside_due_time(self, job: JobId, manual: RunId, now: UnixMs) -> bool {
        let ledger = self.ledger;
        if ledger.level() < level::UNDONE_DUE_TIMES || mutation::is(Mutation::OtherParametersRecover) {
            return false;
        }
        let Some((first_job, values)) = values_of(ledger, job, manual) else { return false };
        let keeps_trouble = |due: UnixMs| ledger.health.is_undone(job, due) && !ledger.health.is_overtaken(job, due);
        let has_undone = ledger.undone_times.of(job).any(keeps_trouble);
        // A job without a schedule can have thousands of open runs. A fire that is only staged is not due yet.
        let has_open = || self.has_schedule(job) && self.open_work(job).any(|work| work.times.last <= now);
        (has_undone || has_open()) && self.has_other_parameters(first_job, values)
    }

    /// Whether this is a manual flow of a job with a schedule, and has other parameters than that.
    pub(crate) fn may_be_beside_due_time(self, id: RunId, flow: &Group) -> bool {
        let ledger = self.ledger;
        if ledger.level() < level::UNDONE_DUE_TIMES || ledger.origin_of_flow(id) != RunOrigin::Manual || !self.has_schedule(flow.job()) {
            return false;
        }
        flow.parameters.as_ref().is_some_and(|values| self.has_other_parameters(flow.job(), values))
    }

    /// The due times of roots and plain jobs that have recently ended undone, and that their health no longer names.
    pub fn passed_undone_times(self) -> impl Iterator<Item = (JobId, UnixMs)> {
        let ledger = self.ledger;
        let recent = ledger.undone_times.recent(ledger.watermark());
        recent.filter(move |(job, due)| !ledger.graph().is_step(*job) && !ledger.health.is_undone(*job, *due))
    }

    /// The fires that have given way to other work, and wait for `OccurrenceCommand::Displaced`: job, due time, and when they gave way.
    pub fn displaced_fires(self) -> impl Iterator<Item = (JobId, UnixMs, UnixMs)> {
        self.ledger.displaced_fires.ready().map(|fire| (fire.report.run.job_id, fire.report.run.scheduled_at, fire.at))
    }

    /// The manual runs, timers and deliveries for which `overlap` of this job can skip or stop a fire.
    pub(crate) fn other_work(self, job: JobId) -> Vec<OtherWork> {
        let ledger = self.ledger;
        let mut found = Vec::new();
        for waiting in ledger.waiting_of(job).filter(|waiting| waiting.trigger == Trigger::Manual) {
            found.push((waiting.id, waiting.scheduled_at));
        }
        for run in ledger.gate().whole_runs_of(job).filter(|run| !ledger.kind_of(run).origin.is_for_due_time()) {
            found.push((run.id, run.scheduled_at));
        }
        for (id, flow) in ledger.flows_of(job).filter(|(id, _)| !self.is_of_due_time(*id)) {
            found.push((id, flow.scheduled_at));
        }

        let is_like_fire = |id: RunId| {
            let has_other_parameters = values_of(ledger, job, id).is_some_and(|(first, values)| self.has_other_parameters(first, values));
            // Its root has got its result already: a step has failed, and only a handler or another branch still runs.
            let has_failed = ledger.flows.round(ledger.flows.flow_or_run(id)).is_some_and(|round| round.judged.contains(&0));
            runs_all_steps(ledger, job, id) && !has_other_parameters && !has_failed
        };
        found.into_iter().map(|(id, due)| OtherWork { due, is_like_fire: is_like_fire(id) }).collect()
    }
}

/// The values with which a run of this job, or its flow, was started, and the job that got them.
fn values_of(ledger: &Ledger, job: JobId, id: RunId) -> Option<(JobId, &Values)> {
    let Some(flow) = ledger.group(ledger.flows.flow_or_run(id)) else {
        return Some((job, &**ledger.parameters(id)?));
    };
    // The flow gets those values when its root ends.
    let values = match &flow.parameters {
        Some(values) => values,
        None => ledger.parameters(flow.members.first()?.run?)?,
    };
    Some((flow.job(), &**values))
}

/// Whether a run of this job, or its flow, begins at the root, and goes on with the later steps.
fn runs_all_steps(ledger: &Ledger, job: JobId, id: RunId) -> bool {
    let (first_job, has_steps) = match ledger.group(ledger.flows.flow_or_run(id)) {
        Some(flow) => (flow.job(), flow.members.len() > 1),
        None => (job, ledger.flows.wants_flow(id)),
    };
    !ledger.graph().is_step(first_job) && (has_steps || !ledger.graph().has_children(first_job))
}
