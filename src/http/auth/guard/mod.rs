//! Restricts engine and store to the rights of the caller. Handlers call them as usual. They get only what the caller may see, and a
//! refusal for everything that the caller may not do.
//!
//! Invariants:
//! - The current folder of a job counts, according to the ledger, not the folder in the request. To move a job, the caller needs the right
//!   in both folders. A deleted job is in no folder, so only callers with rights on everything can see it.
//! - An object that the caller may not see does not exist for the caller.
//! - Only editors see secrets. If others send back the placeholder of a secret, the secret stays.
//! - An answer never depends on a value that the caller may not see.

pub mod store;
pub mod targets;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use crate::engine::api::{
    AuditEnd, Changed, ClockWait, ClusterInfo, Coming, Engine, EngineError, JobChange, JobList, LiveOutput, Measures, Notifications,
    NotificationsChange, Plan, Requester, Triggered,
};
use crate::model::jobs::folder::{folders_of, lies_in};
use crate::model::jobs::namer::Namer;
use crate::model::notifications::target::HIDDEN;
use crate::model::{
    AccessRule, Folder, FolderInfo, Invitation, Job, JobId, JobRecord, JobSpec, NodeId, PausedBy, Revision, Role, Run, RunId, SpecText,
    Token, UnixMs, WorkerId, WorkerInfo,
};
use crate::store::{JobFilter, RunCursor, RunFilter, Store};

use super::caller::Caller;

/// How many runs of the ledger are searched for those that the caller may see.
const LIVE_MAX: usize = 10_000;
/// The troubles that name or count the jobs of any folder.
const TROUBLES_OF_JOBS: [&str; 3] = ["target_unreached", "jobs_unreadable", "runs_unexplained"];

pub struct Guard {
    pub engine: Arc<dyn Engine>,
    pub store: Arc<dyn Store>,
    pub caller: Arc<Caller>,
}

type Outcome<T> = Result<T, EngineError>;

/// The revision for a change. It must be the one whose folder was checked, because the next one may be in another folder.
fn pinned(job: &Job, expected: Option<Revision>) -> Outcome<Option<Revision>> {
    match expected {
        Some(expected) if expected != job.revision => Err(EngineError::Stale { current: job.revision }),
        _ => Ok(Some(job.revision)),
    }
}

impl Guard {
    /// The role on an existing or deleted job. None if the caller must not know that it exists.
    pub fn on_job(&self, id: JobId) -> Option<Role> {
        match self.engine.job(id) {
            Some(job) => self.caller.rights.on_job(&job.spec.name),
            None => self.caller.rights.everywhere(),
        }
    }

    pub fn sees_all(&self) -> bool {
        self.caller.rights.everywhere().is_some()
    }

    /// The folders that the caller may see. None for all.
    pub fn within(&self) -> Option<Vec<String>> {
        Some(self.caller.rights.folders()?.into_iter().map(str::to_owned).collect())
    }

    pub fn need(&self, own: Option<Role>, needed: Role, on: &str) -> Outcome<()> {
        if own >= Some(needed) {
            return Ok(());
        }
        Err(EngineError::Forbidden(format!("this needs the role `{}` on {on}, which {} does not have", needed.name(), self.caller.name)))
    }

    fn need_on_job(&self, id: JobId, needed: Role) -> Outcome<Job> {
        let own = self.on_job(id).ok_or(EngineError::NoSuchJob)?;
        let job = self.engine.job(id).ok_or(EngineError::NoSuchJob)?;
        self.need(Some(own), needed, &format!("the job `{}`", job.spec.name)).map(|()| job)
    }

    fn need_name(&self, name: &str) -> Outcome<()> {
        let folder = folders_of(name).next().map_or("jobs outside of all folders".to_owned(), |folder| format!("the folder `{folder}`"));
        self.need(self.caller.rights.on_job(name), Role::Editor, &folder)
    }

    fn need_all(&self) -> Outcome<()> {
        self.need(self.caller.rights.everywhere(), Role::Admin, "everything")
    }

    /// The job without the parts that the caller may not see.
    fn show(&self, job: Job) -> Option<Job> {
        match self.caller.rights.on_job(&job.spec.name)? {
            Role::Viewer | Role::Operator => Some(Job { spec: job.spec.without_secrets(), ..job }),
            Role::Editor | Role::Admin => Some(job),
        }
    }

    /// A version from the time before a move needs the role on its own folder, too.
    pub fn show_records(&self, job: JobId, records: Vec<JobRecord>) -> Vec<JobRecord> {
        let Some(role) = self.on_job(job) else { return Vec::new() };
        let show = |record: JobRecord| {
            // A text that can't be read is not shown.
            let blank = || SpecText::from_text("");
            let text = |spec: JobSpec| Some(SpecText::of(&spec).unwrap_or_else(|_| blank()));
            let spec = match record.spec.as_ref().map(SpecText::read) {
                None => return record,
                Some(Err(_)) => return JobRecord { spec: Some(blank()), ..record },
                Some(Ok(spec)) => spec,
            };
            match self.caller.rights.on_job(&spec.name).min(Some(role)) {
                None => JobRecord { spec: text(spec.without_content()), author: HIDDEN.into(), ..record },
                Some(Role::Viewer | Role::Operator) => JobRecord { spec: text(spec.without_secrets()), ..record },
                Some(Role::Editor | Role::Admin) => record,
            }
        };
        records.into_iter().map(show).collect()
    }

    pub fn show_runs(&self, mut runs: Vec<Run>) -> Vec<Run> {
        let mut seen = HashMap::new();
        runs.retain(|run| *seen.entry(run.job_id).or_insert_with(|| self.on_job(run.job_id).is_some()));
        runs
    }

    /// Returns a run from the ledger or the database, if the caller may see it.
    async fn run_seen(&self, id: RunId) -> Outcome<Run> {
        let run = match self.engine.live_run(id) {
            Some(run) => Some(run),
            None => self.store.run(id).await.map_err(|error| EngineError::Unavailable(error.to_string()))?,
        };
        run.filter(|run| self.on_job(run.job_id).is_some()).ok_or(EngineError::NoSuchRun)
    }

    /// The specification that the caller may write. An operator can only pause and resume a job, so the other fields don't change.
    async fn allowed(&self, job: Job, spec: JobSpec) -> Outcome<JobSpec> {
        let paused = JobSpec { is_enabled: spec.is_enabled, ..job.spec };
        match self.need_name(&paused.name) {
            Ok(()) => self.need_write(&spec, Some(&paused)).await.map(|()| spec),
            // Compares with the job as the caller sees it. Otherwise the answer would confirm a guess of a hidden value.
            Err(_) if spec == paused.clone().without_secrets() => Ok(paused),
            Err(refusal) => Err(refusal),
        }
    }

    async fn need_write(&self, spec: &JobSpec, old: Option<&JobSpec>) -> Outcome<()> {
        self.need_name(&spec.name)?;
        self.need_targets(Namer::Job(spec.name.clone()), &spec.notify, old.map(|old| &old.notify)).await
    }
}

#[async_trait]
impl Engine for Guard {
    fn now(&self) -> Outcome<UnixMs> {
        self.engine.now()
    }
    async fn checked_now(&self) -> Outcome<UnixMs> {
        self.engine.checked_now().await
    }
    async fn catch_up(&self) -> bool {
        self.engine.catch_up().await
    }

    async fn change(&self, change: JobChange, requester: Requester) -> Outcome<Changed> {
        let change = match change {
            JobChange::Create(spec) => self.need_write(&spec, None).await.map(|()| JobChange::Create(spec))?,
            JobChange::PutByName { expected, spec } => {
                let old = self.engine.job_named(&spec.name).map(|job| job.spec);
                self.need_write(&spec, old.as_ref()).await.map(|()| JobChange::PutByName { expected, spec })?
            }
            JobChange::Replace { id, expected, spec } => {
                let job = self.need_on_job(id, Role::Operator)?;
                JobChange::Replace { id, expected: pinned(&job, expected)?, spec: self.allowed(job, spec).await? }
            }
            JobChange::Delete { id, expected } => {
                let job = self.need_on_job(id, Role::Editor)?;
                JobChange::Delete { id, expected: pinned(&job, expected)? }
            }
        };
        let changed = self.engine.change(change, requester).await?;
        Ok(Changed { job: changed.job.and_then(|job| self.show(job)), ..changed })
    }

    fn is_repeated(&self, requester: &Requester) -> bool {
        self.engine.is_repeated(requester)
    }
    fn job(&self, id: JobId) -> Option<Job> {
        self.engine.job(id).and_then(|job| self.show(job))
    }
    fn job_named(&self, name: &str) -> Option<Job> {
        self.engine.job_named(name).and_then(|job| self.show(job))
    }
    fn job_existed(&self, id: JobId) -> bool {
        self.engine.job_existed(id) && self.on_job(id).is_some()
    }

    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Outcome<JobList> {
        let list = self.engine.jobs(&JobFilter { within: self.within(), ..filter.clone() }, after, limit).await?;
        Ok(JobList { jobs: list.jobs.into_iter().filter_map(|job| self.show(job)).collect(), ..list })
    }

    fn pending(&self, job: JobId) -> u32 {
        self.engine.pending(job)
    }
    fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord> {
        self.show_records(job, self.engine.unrecorded_changes(job))
    }

    async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Outcome<Vec<Coming>> {
        let is_seen = |folder: &String| self.caller.rights.on_folder(folder).is_some();
        let folders = match (self.within(), folder) {
            (None, folder) => vec![folder],
            (_, Some(folder)) if is_seen(&folder) => vec![Some(folder)],
            (Some(own), folder) => {
                own.into_iter().filter(|own| folder.as_ref().is_none_or(|folder| lies_in(own, folder))).map(Some).collect()
            }
        };
        let mut coming = Vec::new();
        for folder in folders {
            coming.extend(self.engine.coming(folder, now, count).await?);
        }
        coming.sort_unstable();
        coming.dedup();
        coming.truncate(count);
        Ok(coming)
    }

    async fn plan(&self, now: UnixMs) -> Outcome<Plan> {
        self.need(self.caller.rights.everywhere(), Role::Viewer, "everything")?;
        self.engine.plan(now).await
    }

    async fn folders(&self) -> Outcome<Vec<FolderInfo>> {
        let mut folders = self.engine.folders().await?;
        folders.retain(|folder| self.caller.rights.on_folder(&folder.path).is_some());
        Ok(folders)
    }
    async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Outcome<()> {
        let known = self.engine.folders().await?.into_iter().find(|known| known.path == path);
        let old = known.map(|known| known.notify).unwrap_or_default();
        let needed = if old == folder.notify { Role::Operator } else { Role::Editor };
        self.need(self.caller.rights.on_folder(&path), needed, &format!("the folder `{path}`"))?;
        self.need_targets(Namer::Folder(path.as_str().into()), &folder.notify, Some(&old)).await?;
        self.engine.set_folder(path, folder, requester).await
    }
    fn paused_by(&self, name: &str) -> Option<PausedBy> {
        self.engine.paused_by(name)
    }

    async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Outcome<Triggered> {
        self.need_on_job(job, Role::Operator)?;
        self.engine.trigger(job, parameters, requester).await
    }
    async fn cancel(&self, run: RunId, requester: Requester) -> Outcome<Run> {
        let job = self.run_seen(run).await?.job_id;
        self.need(self.on_job(job), Role::Operator, "the job of this run")?;
        self.engine.cancel(run, requester).await
    }

    fn live_run(&self, id: RunId) -> Option<Run> {
        self.engine.live_run(id).filter(|run| self.on_job(run.job_id).is_some())
    }
    async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run> {
        let limit_looked_at = if self.sees_all() { limit } else { limit.max(LIVE_MAX) };
        let mut runs = self.show_runs(self.engine.live_runs(filter, after, limit_looked_at).await);
        runs.truncate(limit);
        runs
    }
    async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run> {
        self.show_runs(self.engine.live_last_runs(jobs).await)
    }
    async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Outcome<Option<LiveOutput>> {
        if self.sees_all() {
            return self.engine.live_output(run, from, bytes_max, wait).await;
        }
        let job = match self.engine.live_run(run) {
            Some(run) => run.job_id,
            None => self.store.run(run).await?.ok_or(EngineError::NoSuchRun)?.job_id,
        };
        // The job may move to another folder between two pages of a stream, or during the wait.
        let need = || self.need(self.on_job(job), Role::Viewer, "the job of this run");
        need()?;
        let output = self.engine.live_output(run, from, bytes_max, wait).await;
        need().and(output)
    }

    fn workers(&self) -> Vec<WorkerInfo> {
        self.engine.workers()
    }
    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.drain_worker(worker, is_drained, requester).await
    }
    async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.forget_worker(worker, requester).await
    }

    async fn invite_worker(&self, invitation: Invitation, requester: Requester) -> Outcome<String> {
        self.need_all()?;
        self.engine.invite_worker(invitation, requester).await
    }
    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        if self.need_all().is_ok() { self.engine.invitations() } else { Vec::new() }
    }
    async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.revoke_worker(worker, requester).await
    }

    async fn token(&self, id: &str) -> Outcome<Option<Token>> {
        self.engine.token(id).await
    }
    fn tokens(&self) -> Vec<(String, Token)> {
        if self.need_all().is_ok() { self.engine.tokens() } else { Vec::new() }
    }
    /// Callers without the right to do everything can only begin and end their own sessions.
    async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Outcome<()> {
        let is_own = match &token {
            Some(Token { subject: Some(subject), .. }) => self.caller.identity.as_ref().is_some_and(|who| *who.subject() == **subject),
            Some(token) => token.session_of.is_some() && token.session_of == self.caller.token,
            None => self.caller.is_session && self.caller.token.as_deref() == Some(id),
        };
        if !is_own {
            self.need_all()?;
        }
        self.engine.put_token(id, token, requester).await
    }

    /// Authors of jobs must know the targets.
    fn notifications(&self) -> Notifications {
        if self.caller.rights.somewhere() < Some(Role::Editor) {
            return Notifications::default();
        }
        self.show_notifications(self.engine.notifications())
    }
    async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.change_notifications(change, requester).await
    }
    async fn test_target(&self, name: &str, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.test_target(name, requester).await
    }

    async fn access_rules(&self) -> Outcome<Vec<AccessRule>> {
        self.need_all()?;
        self.engine.access_rules().await
    }
    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.set_access_rule(name, rule, requester).await
    }

    fn audit(&self) -> AuditEnd {
        if self.need_all().is_ok() { self.engine.audit() } else { AuditEnd::default() }
    }

    fn cluster(&self) -> ClusterInfo {
        let mut cluster = self.engine.cluster();
        cluster.troubles.retain(|trouble| self.sees_all() || !TROUBLES_OF_JOBS.contains(&trouble.code));
        cluster
    }
    fn clock_wait(&self) -> Option<ClockWait> {
        self.need_all().ok().and_then(|()| self.engine.clock_wait())
    }
    fn forgiven_after(&self) -> Option<UnixMs> {
        self.engine.forgiven_after()
    }
    async fn forgive_clock(&self, until: UnixMs, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.forgive_clock(until, requester).await
    }
    async fn measure(&self, jobs_max: usize) -> Measures {
        let mut measures = self.engine.measure(jobs_max).await;
        measures.of_jobs.retain(|job| self.caller.rights.on_job(&job.name).is_some());
        if self.sees_all() {
            return measures;
        }
        let own = Engine::jobs(self, &JobFilter::default(), None, 1).await;
        let jobs = own.map_or(measures.of_jobs.len() as u64, |own| own.total);
        Measures { is_leader: measures.is_leader, jobs, of_jobs: measures.of_jobs, ..Measures::default() }
    }
    async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.add_member(id, address, requester).await
    }
    async fn remove_member(&self, id: NodeId, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.remove_member(id, requester).await
    }
    async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Outcome<()> {
        self.need_all()?;
        self.engine.transfer_leadership(to, requester).await
    }
}
