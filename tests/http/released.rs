//! Serves the API from the engine and the database of another program, which have only the released traits.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use chrono_flow::engine::api::{
    AuditEnd, Changed, ClusterInfo, Coming, Engine, EngineError, JobChange, JobList, LiveOutput, Measures, Notifications,
    NotificationsChange, Plan, Requester, Triggered,
};
use chrono_flow::http::{Server, Services, Settings, routes};
use chrono_flow::model::{
    AccessRule, Folder, FolderInfo, Invitation, Job, JobId, JobRecord, NodeId, PausedBy, Run, RunId, Token, UnixMs, WorkerId, WorkerInfo,
};
use chrono_flow::store::{JobFilter, RunCursor, RunFilter};
use serde_json::json;

use crate::client::send;
use crate::server::{JSON, TestServer};

type Outcome<T> = Result<T, EngineError>;

/// Has only the methods that `Engine` requires, and hands them to the simulated engine.
struct OtherEngine(Arc<dyn Engine>);

#[async_trait]
impl Engine for OtherEngine {
    fn now(&self) -> Outcome<UnixMs> {
        self.0.now()
    }
    async fn checked_now(&self) -> Outcome<UnixMs> {
        self.0.checked_now().await
    }
    async fn change(&self, change: JobChange, requester: Requester) -> Outcome<Changed> {
        self.0.change(change, requester).await
    }
    fn is_repeated(&self, requester: &Requester) -> bool {
        self.0.is_repeated(requester)
    }
    fn job(&self, id: JobId) -> Option<Job> {
        self.0.job(id)
    }
    fn job_named(&self, name: &str) -> Option<Job> {
        self.0.job_named(name)
    }
    fn job_existed(&self, id: JobId) -> bool {
        self.0.job_existed(id)
    }
    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Outcome<JobList> {
        self.0.jobs(filter, after, limit).await
    }
    fn pending(&self, job: JobId) -> u32 {
        self.0.pending(job)
    }
    fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord> {
        self.0.unrecorded_changes(job)
    }
    async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Outcome<Vec<Coming>> {
        self.0.coming(folder, now, count).await
    }
    async fn plan(&self, now: UnixMs) -> Outcome<Plan> {
        self.0.plan(now).await
    }
    async fn folders(&self) -> Outcome<Vec<FolderInfo>> {
        self.0.folders().await
    }
    async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Outcome<()> {
        self.0.set_folder(path, folder, requester).await
    }
    fn paused_by(&self, name: &str) -> Option<PausedBy> {
        self.0.paused_by(name)
    }
    async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Outcome<Triggered> {
        self.0.trigger(job, parameters, requester).await
    }
    async fn cancel(&self, run: RunId, requester: Requester) -> Outcome<Run> {
        self.0.cancel(run, requester).await
    }
    fn live_run(&self, id: RunId) -> Option<Run> {
        self.0.live_run(id)
    }
    async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run> {
        self.0.live_runs(filter, after, limit).await
    }
    async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run> {
        self.0.live_last_runs(jobs).await
    }
    async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Outcome<Option<LiveOutput>> {
        self.0.live_output(run, from, bytes_max, wait).await
    }
    fn workers(&self) -> Vec<WorkerInfo> {
        self.0.workers()
    }
    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Outcome<()> {
        self.0.drain_worker(worker, is_drained, requester).await
    }
    async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()> {
        self.0.forget_worker(worker, requester).await
    }
    async fn invite_worker(&self, invitation: Invitation, requester: Requester) -> Outcome<String> {
        self.0.invite_worker(invitation, requester).await
    }
    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        self.0.invitations()
    }
    async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()> {
        self.0.revoke_worker(worker, requester).await
    }
    async fn token(&self, id: &str) -> Outcome<Option<Token>> {
        self.0.token(id).await
    }
    fn tokens(&self) -> Vec<(String, Token)> {
        self.0.tokens()
    }
    async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Outcome<()> {
        self.0.put_token(id, token, requester).await
    }
    async fn access_rules(&self) -> Outcome<Vec<AccessRule>> {
        self.0.access_rules().await
    }
    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Outcome<()> {
        self.0.set_access_rule(name, rule, requester).await
    }
    fn audit(&self) -> AuditEnd {
        self.0.audit()
    }
    fn notifications(&self) -> Notifications {
        self.0.notifications()
    }
    async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Outcome<()> {
        self.0.change_notifications(change, requester).await
    }
    async fn test_target(&self, name: &str, requester: Requester) -> Outcome<()> {
        self.0.test_target(name, requester).await
    }
    async fn catch_up(&self) -> bool {
        self.0.catch_up().await
    }
    fn cluster(&self) -> ClusterInfo {
        self.0.cluster()
    }
    async fn measure(&self, jobs_max: usize) -> Measures {
        self.0.measure(jobs_max).await
    }
    async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Outcome<()> {
        self.0.add_member(id, address, requester).await
    }
    async fn remove_member(&self, id: NodeId, requester: Requester) -> Outcome<()> {
        self.0.remove_member(id, requester).await
    }
    async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Outcome<()> {
        self.0.transfer_leadership(to, requester).await
    }
}

/// Starts a second server with the same data. It ends with the runtime of the first one.
fn beside(own: &TestServer) -> SocketAddr {
    let server = own.runtime.block_on(Server::bind("127.0.0.1:0", Settings::default())).unwrap();
    let address = server.local_addr();
    let services = Services { store: own.store.clone(), engine: Arc::new(OtherEngine(own.engine.clone())) };
    own.runtime.spawn(server.run(services, std::future::pending()));
    address
}

#[test]
fn the_engine_of_another_program_answers_every_read() {
    let own = TestServer::start();
    let other = beside(&own);
    let job = json!({"name": "report", "schedule": "0 * * * *", "command": "true"}).to_string();
    assert_eq!(send(other, "POST", "/jobs", &[JSON], job.as_bytes()).status, 201);
    for path in ["/jobs", "/jobs/1"] {
        assert_eq!(send(other, "GET", path, &[], b"").json(), own.get(path).json(), "{path}");
    }
    for (_, pattern, _) in routes().filter(|(method, _, _)| *method == "GET") {
        let parts: Vec<&str> = pattern.split('/').map(|part| if part.starts_with('{') { "1" } else { part }).collect();
        let path = parts.join("/");
        assert_eq!(send(other, "GET", &path, &[], b"").status, own.get(&path).status, "{path}");
    }
}

#[test]
fn the_engine_of_another_program_refuses_a_change_that_it_lacks() {
    let own = TestServer::start();
    let answer = send(beside(&own), "POST", "/cluster/resume", &[], b"");
    assert_eq!(answer.status, 409);
    assert!(answer.text().contains("is not on hold"));
}
