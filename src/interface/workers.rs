//! Workers and their invitations.

use async_trait::async_trait;

use chrono_flow_model::worker::LabelChange;
use chrono_flow_model::{Invitation, JobSpec, Warning, WorkerId, WorkerInfo};

use super::error::EngineError;
use super::requester::Requester;

#[async_trait]
pub trait WorkersApi: Send + Sync + 'static {
    fn workers(&self) -> Vec<WorkerInfo>;
    /// The warning about a job that follows from the `--containers` of its workers, and from their rules.
    fn container_warning(&self, job: &JobSpec) -> Option<Warning>;
    /// Starts or ends draining a worker: it gets no new runs, and returns those that it has not started.
    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Result<(), EngineError>;
    /// Changes the labels of a worker. The change outlasts its restarts.
    async fn label_worker(&self, worker: WorkerId, change: LabelChange, requester: Requester) -> Result<(), EngineError>;
    /// Declares a worker as lost for good. Its open runs end as `lost`. Refused while the worker may be alive.
    async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError>;

    /// Creates an invitation for a worker, and returns its text.
    async fn invite_worker(&self, invitation: Invitation, requester: Requester) -> Result<String, EngineError>;
    /// All invitations, with the workers that have joined by them. They don't contain the secrets.
    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)>;
    /// The keys of the authorities whose invitations work, in hexadecimal. Empty: unknown.
    fn authorities(&self) -> Vec<String>;
    /// Like `revoke_worker`, but other workers can still join by the invitation that they share with this one.
    async fn revoke_only_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError>;
    /// Revokes an invited worker and its invitation. It can be invited again.
    async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError>;
}
