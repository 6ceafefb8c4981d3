//! Flows, the edges between jobs, and locks.

use std::collections::BTreeMap;

use async_trait::async_trait;

use chrono_flow_api::views::runs::FailedFlows;
use chrono_flow_model::{Flow, JobFlow, JobId, Lock, LockInfo, RunId, UnixMs, Values};

use super::error::EngineError;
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
