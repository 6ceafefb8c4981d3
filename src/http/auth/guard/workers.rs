//! Only admins manage workers and see their invitations.

use chrono_flow_interface::Requester;
use chrono_flow_model::rights::invitation;
use chrono_flow_model::settings::{DRAINED, INVITATION, SECRET, WORKER_LABELS};
use chrono_flow_model::worker::LabelChange;
use chrono_flow_model::{Invitation, JobSpec, Warning, WorkerId, WorkerInfo, WorkerState};

use super::checks::Outcome;
use super::topics::WorkerGuard;

impl WorkerGuard<'_> {
    pub fn workers(&self) -> Vec<WorkerInfo> {
        self.engine.read(|engine| engine.workers())
    }

    /// The number of workers that can take a run of this job now. Policies count even if the caller may not see them.
    pub fn ready_workers(&self, job: &JobSpec) -> usize {
        let (workers, policies) = self.engine.read(|engine| (engine.workers(), engine.policies(Some(&job.name))));
        let is_allowed =
            |worker: &WorkerInfo| invitation::allow(&worker.folders, &job.name) && policies.iter().all(|it| it.allows(&worker.id));
        let ready = workers.iter().filter(|worker| worker.state == WorkerState::Ready);
        ready.filter(|worker| worker.matches(job) && worker.runs_kind_of(job) && is_allowed(worker)).count()
    }

    /// It tells the rules of workers for a folder, so only its editors get it.
    pub fn container_warning(&self, job: &JobSpec) -> Option<Warning> {
        self.to_change(SECRET, &job.name).ok()?.container_warning(job).filter(|warning| !warning.is_among(&job.ignore_warnings))
    }

    pub async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Outcome<()> {
        self.to_change(DRAINED, &worker.0)?.drain_worker(worker, is_drained, requester).await
    }

    pub async fn label_worker(&self, worker: WorkerId, change: LabelChange, requester: Requester) -> Outcome<()> {
        self.to_change(WORKER_LABELS, &worker.0)?.label_worker(worker, change, requester).await
    }

    pub async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()> {
        self.as_admin()?.forget_worker(worker, requester).await
    }

    pub async fn invite_worker(&self, invitation: Invitation, requester: Requester) -> Outcome<String> {
        self.to_change(INVITATION, &invitation.worker)?.invite_worker(invitation, requester).await
    }

    pub fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        self.as_admin().map(|engine| engine.invitations()).unwrap_or_default()
    }

    pub fn authorities(&self) -> Vec<String> {
        self.engine.read(|engine| engine.authorities())
    }

    pub async fn revoke_only_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()> {
        self.to_change(INVITATION, &worker.0)?.revoke_only_worker(worker, requester).await
    }

    pub async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()> {
        self.to_change(INVITATION, &worker.0)?.revoke_worker(worker, requester).await
    }
}
