//! A placeholder for the engine while the controller is starting, for example while it waits for its peers. The API then answers with the
//! reason. Later, it passes everything on to the real engine.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use uuid::Uuid;

use crate::engine::api::{
    AuditEnd, Changed, ClockWait, ClusterInfo, Coming, Engine, EngineError, JobChange, JobList, LiveOutput, Measures, MemberInfo,
    Notifications, NotificationsChange, Plan, Requester, Triggered,
};
use crate::engine::driver::EngineHandle;
use crate::engine::query::troubles::{Facts, troubles};
use crate::model::{
    AccessRule, ClusterId, Folder, FolderInfo, Invitation, Job, JobId, JobRecord, NodeId, PausedBy, Run, RunId, Token, UnixMs, WorkerId,
    WorkerInfo,
};
use crate::os::clock;
use crate::store::{JobFilter, RunCursor, RunFilter};

#[derive(Default)]
pub struct StartingEngine {
    engine: OnceLock<EngineHandle>,
    waits_for: Mutex<String>,
    members: Vec<MemberInfo>,
}

impl StartingEngine {
    /// `members` are the configured ones. `/cluster` shows them until there is a ledger.
    pub fn new(members: impl IntoIterator<Item = (NodeId, String)>) -> StartingEngine {
        let member = |(id, address)| MemberInfo { id, address, role: "follower", reachable: false, applied: None, level: None };
        StartingEngine { members: members.into_iter().map(member).collect(), ..StartingEngine::default() }
    }

    pub fn waits_for(&self, what: String) {
        *self.waits_for.lock().unwrap_or_else(PoisonError::into_inner) = what;
    }

    /// Sets the engine. Only the first call counts.
    pub fn came(&self, engine: EngineHandle) {
        let _ = self.engine.set(engine);
    }

    /// None until there is an engine.
    pub fn engine(&self) -> Option<&EngineHandle> {
        self.engine.get()
    }

    fn reason(&self) -> String {
        self.waits_for.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn get(&self) -> Result<&EngineHandle, EngineError> {
        self.engine.get().ok_or_else(|| EngineError::NoLeader(format!("this controller is starting: {}", self.reason())))
    }
}

#[async_trait]
impl Engine for StartingEngine {
    fn now(&self) -> Result<UnixMs, EngineError> {
        self.get()?.now()
    }
    async fn checked_now(&self) -> Result<UnixMs, EngineError> {
        self.get()?.checked_now().await
    }
    async fn catch_up(&self) -> bool {
        match self.engine() {
            Some(engine) => engine.catch_up().await,
            None => false,
        }
    }
    async fn change(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError> {
        self.get()?.change(change, requester).await
    }

    fn is_repeated(&self, requester: &Requester) -> bool {
        self.get().is_ok_and(|engine| engine.is_repeated(requester))
    }
    fn job(&self, id: JobId) -> Option<Job> {
        self.engine()?.job(id)
    }
    fn job_named(&self, name: &str) -> Option<Job> {
        self.engine()?.job_named(name)
    }
    fn job_existed(&self, id: JobId) -> bool {
        self.engine().is_some_and(|engine| engine.job_existed(id))
    }
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobList, EngineError> {
        self.get()?.jobs(filter, after, limit).await
    }
    fn pending(&self, job: JobId) -> u32 {
        self.engine().map_or(0, |engine| engine.pending(job))
    }
    fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord> {
        self.engine().map_or(Vec::new(), |engine| engine.unrecorded_changes(job))
    }
    async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Result<Vec<Coming>, EngineError> {
        self.get()?.coming(folder, now, count).await
    }
    async fn plan(&self, now: UnixMs) -> Result<Plan, EngineError> {
        self.get()?.plan(now).await
    }
    async fn folders(&self) -> Result<Vec<FolderInfo>, EngineError> {
        self.get()?.folders().await
    }
    async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Result<(), EngineError> {
        self.get()?.set_folder(path, folder, requester).await
    }
    fn paused_by(&self, name: &str) -> Option<PausedBy> {
        self.engine()?.paused_by(name)
    }
    async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Result<Triggered, EngineError> {
        self.get()?.trigger(job, parameters, requester).await
    }
    async fn cancel(&self, run: RunId, requester: Requester) -> Result<Run, EngineError> {
        self.get()?.cancel(run, requester).await
    }
    fn live_run(&self, id: RunId) -> Option<Run> {
        self.engine()?.live_run(id)
    }
    async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run> {
        match self.engine() {
            Some(engine) => engine.live_runs(filter, after, limit).await,
            None => Vec::new(),
        }
    }
    async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run> {
        match self.engine() {
            Some(engine) => engine.live_last_runs(jobs).await,
            None => Vec::new(),
        }
    }
    async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Result<Option<LiveOutput>, EngineError> {
        self.get()?.live_output(run, from, bytes_max, wait).await
    }
    fn workers(&self) -> Vec<WorkerInfo> {
        self.engine().map(Engine::workers).unwrap_or_default()
    }
    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Result<(), EngineError> {
        self.get()?.drain_worker(worker, is_drained, requester).await
    }
    async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError> {
        self.get()?.forget_worker(worker, requester).await
    }
    async fn invite_worker(&self, invitation: Invitation, requester: Requester) -> Result<String, EngineError> {
        self.get()?.invite_worker(invitation, requester).await
    }
    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        self.engine().map(Engine::invitations).unwrap_or_default()
    }
    async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError> {
        self.get()?.revoke_worker(worker, requester).await
    }
    async fn token(&self, id: &str) -> Result<Option<Token>, EngineError> {
        self.get()?.token(id).await
    }
    fn tokens(&self) -> Vec<(String, Token)> {
        self.engine().map(Engine::tokens).unwrap_or_default()
    }
    async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Result<(), EngineError> {
        self.get()?.put_token(id, token, requester).await
    }
    fn notifications(&self) -> Notifications {
        self.engine().map(Engine::notifications).unwrap_or_default()
    }
    async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Result<(), EngineError> {
        self.get()?.change_notifications(change, requester).await
    }
    async fn test_target(&self, name: &str, requester: Requester) -> Result<(), EngineError> {
        self.get()?.test_target(name, requester).await
    }
    async fn access_rules(&self) -> Result<Vec<AccessRule>, EngineError> {
        self.get()?.access_rules().await
    }
    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Result<(), EngineError> {
        self.get()?.set_access_rule(name, rule, requester).await
    }
    fn audit(&self) -> AuditEnd {
        self.engine().map(Engine::audit).unwrap_or_default()
    }
    fn cluster(&self) -> ClusterInfo {
        let nobody = || ClusterInfo {
            cluster_id: ClusterId(Uuid::nil()),
            leader: None,
            term: 0,
            commit: 0,
            applied: 0,
            level: 0,
            members: self.members.clone(),
            troubles: troubles(&Facts { now: clock::wall_now(), starting: Some(self.reason()), ..Facts::default() }),
        };
        self.engine().map_or_else(nobody, Engine::cluster)
    }
    fn clock_wait(&self) -> Option<ClockWait> {
        self.engine()?.clock_wait()
    }
    fn forgiven_after(&self) -> Option<UnixMs> {
        self.engine()?.forgiven_after()
    }
    async fn forgive_clock(&self, until: UnixMs, requester: Requester) -> Result<(), EngineError> {
        self.get()?.forgive_clock(until, requester).await
    }
    async fn measure(&self, jobs_max: usize) -> Measures {
        match self.engine() {
            Some(engine) => engine.measure(jobs_max).await,
            None => Measures::default(),
        }
    }
    async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Result<(), EngineError> {
        self.get()?.add_member(id, address, requester).await
    }
    async fn remove_member(&self, id: NodeId, requester: Requester) -> Result<(), EngineError> {
        self.get()?.remove_member(id, requester).await
    }
    async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Result<(), EngineError> {
        self.get()?.transfer_leadership(to, requester).await
    }
}
