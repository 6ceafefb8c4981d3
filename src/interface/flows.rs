//! Flows, the edges between jobs, and locks.

use std::collections::BTreeMap;

use async_trait::async_trait;

use chrono_flow_api::views::runs::FailedFlows;
use chrono_flow_model::{Flow, Job, JobFlow, JobId, JobSpec, Lock, LockInfo, RunId, UnixMs, Values, Warning};

use super::error::{EngineError, FlowError};
use super::requester::Requester;
use super::runs::Triggered;

#[async_trait]
pub trait FlowsApi: Send + Sync + 'static {
    /// The flow with this id, or with this run.
    async fn flow(&self, run: RunId) -> Result<Option<Flow>, EngineError>;
    /// Like `RunsApi::trigger`, and the later steps follow.
    async fn trigger_flow(&self, job: JobId, parameters: Values, requester: Requester) -> Result<Triggered, EngineError>;
    /// Repeats the steps that did not succeed. With `from`, also that step and all after it.
    async fn resume_flow(&self, flow: &Flow, from: Option<JobId>, requester: Requester) -> Result<(), EngineError>;
    /// A flow that has ended does not change.
    async fn cancel_flow(&self, flow: &Flow, requester: Requester) -> Result<(), EngineError>;
    /// By root. It counts only flows that can still be resumed.
    async fn failed_flows(&self, since: UnixMs) -> BTreeMap<JobId, FailedFlows>;

    fn job_flow(&self, job: JobId) -> JobFlow;
    /// The names of related jobs.
    fn related(&self, relation: Relation<'_>) -> Vec<String>;

    /// For the editor of a step: its new rules can refuse the values of another folder. The ledger may have either version.
    fn warning_of_rules(&self, old: Option<&Job>, new: &JobSpec) -> Option<Warning>;
    /// For the readers of a job: a step in another folder has refused its values.
    fn warning_of_refusals(&self, job: JobId) -> Option<Warning>;
    /// Tells the readers of a job, if a step in another folder is the cause of this error of its timer.
    async fn note_refused_timer(&self, job: JobId, error: &FlowError);
    /// The same for the waiting timers of earlier steps, after a forced change of this one.
    async fn note_forced_rules(&self, step: JobId);

    /// All locks, by name.
    fn locks(&self) -> Vec<LockInfo>;
    /// None deletes the lock.
    async fn set_lock(&self, name: String, lock: Option<Lock>, requester: Requester) -> Result<(), EngineError>;
}

pub enum Relation<'a> {
    /// The jobs that name this one in `after` or `needs`.
    Dependants(JobId),
    /// The deleted jobs that this one still names.
    Deleted(JobId),
    /// The descendants of this job.
    Later(JobId),
    /// The jobs with these names, and their ancestors.
    UpTo(&'a [&'a str]),
    /// The ancestors of this job in open and resumable flows, which keep the edges that they began with.
    EarlierInKnownFlows(JobId),
}
