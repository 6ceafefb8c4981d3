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
    async fn flow(&self, _run: RunId) -> Result<Option<Flow>, EngineError> {
        Ok(None)
    }
    /// Like `RunsApi::trigger`, and the later steps follow.
    async fn trigger_flow(&self, _job: JobId, _parameters: Values, _requester: Requester) -> Result<Triggered, EngineError> {
        unsupported()
    }
    /// Repeats the steps that did not succeed. With `from`, also that step and all after it.
    async fn resume_flow(&self, _flow: &Flow, _from: Option<JobId>, _requester: Requester) -> Result<(), EngineError> {
        unsupported()
    }
    /// A flow that has ended does not change.
    async fn cancel_flow(&self, _flow: &Flow, _requester: Requester) -> Result<(), EngineError> {
        unsupported()
    }
    /// By root. It counts only flows that can still be resumed.
    async fn failed_flows(&self, _since: UnixMs) -> BTreeMap<JobId, FailedFlows> {
        BTreeMap::new()
    }

    fn job_flow(&self, _job: JobId) -> JobFlow {
        JobFlow::default()
    }
    /// The names of related jobs.
    fn related(&self, _relation: Relation<'_>) -> Vec<String> {
        Vec::new()
    }

    /// For the editor of a step: its new rules can refuse the values of another folder. The ledger may have either version.
    fn warning_of_rules(&self, _old: Option<&Job>, _new: &JobSpec) -> Option<Warning> {
        None
    }
    /// For the readers of a job: a step in another folder has refused its values.
    fn warning_of_refusals(&self, _job: JobId) -> Option<Warning> {
        None
    }
    /// Tells the readers of a job, if a step in another folder is the cause of this error of its timer.
    async fn note_refused_timer(&self, _job: JobId, _error: &FlowError) {}
    /// The same for the waiting timers of earlier steps, after a forced change of this one.
    async fn note_forced_rules(&self, _step: JobId) {}

    /// All locks, by name.
    fn locks(&self) -> Vec<LockInfo> {
        Vec::new()
    }
    /// None deletes the lock.
    async fn set_lock(&self, _name: String, _lock: Option<Lock>, _requester: Requester) -> Result<(), EngineError> {
        unsupported()
    }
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

fn unsupported<T>() -> Result<T, EngineError> {
    Err(EngineError::Conflict("this server has no flows and no locks".into()))
}
