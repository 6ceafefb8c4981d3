//! The answers of the simulated engine.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use async_trait::async_trait;
use chrono_flow_api::views::jobs::folders::PolicyInfo;
use chrono_flow_engine::query::search::FolderCounts;
use chrono_flow_engine::query::{plan, search};
use chrono_flow_interface::{
    AuditEnd, BackupStart, Changed, ClockApi, ClockWait, ClusterApi, ClusterInfo, Coming, DeadlineQuery, EngineError, JobChange, JobList,
    JobMeasures, JobsApi, LiveOutput, Measures, MemberInfo, Notifications, NotificationsApi, NotificationsChange, Plan, Requester,
    RightsApi, RunsApi, SecretInfo, SortedJobs, Sorting, Spellings, Triggered, WorkersApi,
};
use chrono_flow_ledger::{Change, Command, Definition, Reply, Write};
use chrono_flow_model::limits::PAGE_ROWS_MAX;
use chrono_flow_model::schedule::JobFires;
use chrono_flow_model::settings::{ACCESS, ANNOUNCEMENTS, FOLDER, INVITATION, TARGET, TOKEN};
use chrono_flow_model::worker::LabelChange;
use chrono_flow_model::{
    AccessRule, Deadline, Folder, FolderInfo, Invitation, Job, JobFilter, JobId, JobRecord, JobSpec, NodeId, PausedBy, Policy, Rule, Run,
    RunCursor, RunFilter, RunId, RunState, Token, Trigger, UnixMs, Warning, WorkerId, WorkerInfo, WorkerState,
};
use uuid::Uuid;

use super::{CLUSTER, NOW, TestEngine, Waiting, named, refuse, run};

#[async_trait]
impl ClockApi for TestEngine {
    fn now(&self) -> Result<UnixMs, EngineError> {
        Ok(NOW + self.state().later_ms)
    }

    async fn checked_now(&self) -> Result<UnixMs, EngineError> {
        self.now()
    }

    fn clock_wait(&self) -> Option<ClockWait> {
        None
    }

    fn forgiven_after(&self) -> Option<UnixMs> {
        None
    }

    async fn forgive_clock(&self, _: UnixMs, _: Requester) -> Result<(), EngineError> {
        Ok(())
    }
}

#[async_trait]
impl JobsApi for TestEngine {
    async fn change(&self, change: JobChange, asker: Requester) -> Result<Changed, EngineError> {
        let mut state = self.state();
        if let Some(trouble) = state.trouble.clone() {
            return Err(trouble);
        }
        let define = |spec| Definition::of(&spec, None).unwrap();
        let change = match change {
            JobChange::Create(spec) => Change::Create(define(spec)),
            JobChange::Replace { id, expected, spec } => Change::Replace { job: id, expected, definition: define(spec) },
            JobChange::PutByName { expected, spec } => Change::PutByName { expected, definition: define(spec) },
            JobChange::Delete { id, expected } => Change::Delete { job: id, expected },
            JobChange::ForceDelete { id, expected } => Change::ForceDelete { job: id, expected },
        };
        let request = named(&asker);
        match state.apply(Command::Write(Write { request, author: asker.author.into(), at: NOW, beyond: NOW, change, missed: None })) {
            Reply::Written(written) => {
                let job = state.ledger.job(written.job);
                Ok(Changed { job, effective_from: written.effective_from, is_new: written.is_new, pending: state.pending })
            }
            Reply::Stale { current } => Err(EngineError::Stale { current }),
            Reply::NameTaken { by } => Err(EngineError::NameTaken { name: "it".into(), by }),
            Reply::NoSuchJob => Err(EngineError::NoSuchJob),
            other => panic!("{other:?}"),
        }
    }

    fn is_repeated(&self, asker: &Requester) -> bool {
        self.state().ledger.has_made(&named(asker))
    }

    fn job(&self, id: JobId) -> Option<Job> {
        self.state().ledger.job(id)
    }

    fn job_named(&self, name: &str) -> Option<Job> {
        self.state().ledger.job_named(name).map(|job| job.unpack())
    }

    fn job_existed(&self, id: JobId) -> bool {
        self.state().ledger.job_existed(id)
    }

    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobList, EngineError> {
        Ok(search::jobs(&self.state().ledger, filter, after.unwrap_or(JobId(0)), limit as usize))
    }

    fn pending(&self, _job: JobId) -> u32 {
        self.state().pending
    }

    fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord> {
        let state = self.state();
        state.ledger.changes().rev().filter(|(_, change)| change.id == job).map(|(_, change)| JobRecord::clone(change)).collect()
    }

    async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Result<Vec<Coming>, EngineError> {
        Ok(search::coming(&self.state().ledger, folder.as_deref(), now, count))
    }

    async fn plan(&self, now: UnixMs) -> Result<Plan, EngineError> {
        Ok(plan::plan(&self.state().ledger, &HashMap::new(), &self.workers(), now))
    }

    async fn folders(&self) -> Result<Vec<FolderInfo>, EngineError> {
        let (mut counts, state) = (FolderCounts::default(), self.state());
        counts.update(&state.ledger);
        Ok(search::folders(&state.ledger, &counts))
    }

    async fn set_folder(&self, path: String, folder: Folder, asker: Requester) -> Result<(), EngineError> {
        let value = (folder != Folder::default()).then(|| serde_json::to_string(&folder).unwrap().into());
        let put = Command::Put { request: named(&asker), kind: FOLDER.name.into(), key: path.into(), value };
        self.state().apply(put);
        Ok(())
    }

    fn paused_by(&self, name: &str) -> Option<PausedBy> {
        self.state().ledger.paused_by(name)
    }

    async fn create_all(&self, jobs: Vec<(JobSpec, Requester)>) -> Vec<Result<Changed, EngineError>> {
        let mut results = Vec::new();
        for (spec, requester) in jobs {
            results.push(self.change(JobChange::Create(spec), requester).await);
        }
        results
    }

    async fn spellings(&self, _: String) -> Spellings {
        Spellings::default()
    }

    async fn sorted_jobs(&self, sorting: Sorting) -> Result<SortedJobs, EngineError> {
        // There is no index, so this reads all matching jobs.
        let mut all: Vec<Job> = Vec::new();
        loop {
            let page = self.jobs(&sorting.filter, all.last().map(|job| job.id), PAGE_ROWS_MAX).await?;
            all.extend(page.jobs);
            if !page.has_more {
                break;
            }
        }
        let next_run = |job: &Job| {
            if !job.spec.is_enabled || self.paused_by(&job.spec.name).is_some() {
                return None;
            }
            JobFires::of(job).ok()?.next_after(sorting.as_of)
        };
        Ok(sorting.page_of(all, next_run))
    }

    fn job_names(&self, ids: &[JobId]) -> Vec<Box<str>> {
        ids.iter().filter_map(|id| Some(self.job(*id)?.spec.name)).collect()
    }

    fn notification_rule(&self, id: JobId) -> Option<Rule> {
        Rule::of(&[(None, self.job(id)?.spec.notify)])
    }

    fn edit_warnings(&self, _: &Job, _: Option<&JobSpec>) -> Vec<Warning> {
        Vec::new()
    }

    fn policies(&self, _: Option<&str>) -> Vec<PolicyInfo> {
        Vec::new()
    }

    async fn set_policy(&self, _: String, _: Policy, _: Requester) -> Result<(), EngineError> {
        refuse("this server has no policies")
    }
}

#[async_trait]
impl RunsApi for TestEngine {
    async fn trigger(&self, job: JobId, _parameters: BTreeMap<String, String>, asker: Requester) -> Result<Triggered, EngineError> {
        if let Some(trouble) = self.state().trouble.clone() {
            return Err(trouble);
        }
        assert!(!asker.key.as_ref().is_some_and(|key| key.ends_with(" panic")), "a test asked for it");
        self.job(job).ok_or(EngineError::NoSuchJob)?;
        let mut state = self.state();
        let id = match &asker.key {
            Some(key) => RunId::at(NOW, Uuid::new_v5(&CLUSTER.0, key.as_bytes()).as_u128()),
            None => RunId::at(NOW, state.live.len() as u128),
        };
        let is_new = !state.live.contains_key(&id);
        let fresh = Run { id, trigger: Trigger::Manual, scheduled_at: NOW, ..run(0, job.0, RunState::Queued) };
        let run = state.live.entry(id).or_insert(fresh).clone();
        Ok(Triggered { run, is_new })
    }

    async fn cancel(&self, id: RunId, _: Requester) -> Result<Run, EngineError> {
        if let Some(trouble) = self.state().trouble.clone() {
            return Err(trouble);
        }
        if let Some(run) = self.state().live.get_mut(&id) {
            if !run.state.is_final() {
                run.state = RunState::Cancelled;
            }
            return Ok(run.clone());
        }
        let stored = self.store.run(id).await.map_err(|error| EngineError::Unavailable(error.to_string()))?;
        stored.ok_or(EngineError::NoSuchRun)
    }

    fn live_run(&self, id: RunId) -> Option<Run> {
        self.state().live.get(&id).cloned()
    }

    async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run> {
        let is_wanted = |run: &&Run| {
            filter.job.is_none_or(|job| run.job_id == job)
                && (filter.states.is_empty() || filter.states.contains(&run.state))
                && filter.since.is_none_or(|since| run.scheduled_at >= since)
                && filter.until.is_none_or(|until| run.scheduled_at < until)
                && after.is_none_or(|after| RunCursor::of(run) < after)
        };
        let mut runs: Vec<Run> = self.state().live.values().filter(is_wanted).cloned().collect();
        runs.sort_by_key(|run| std::cmp::Reverse((run.scheduled_at, run.attempt, run.id)));
        runs.truncate(limit);
        runs
    }

    async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run> {
        let state = self.state();
        let last = |job: &JobId| {
            let launched = state.live.values().filter(|run| run.job_id == *job && run.state != RunState::Skipped);
            launched.max_by_key(|run| (run.scheduled_at, run.attempt, run.id)).cloned()
        };
        jobs.iter().filter_map(last).collect()
    }

    async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Result<Option<LiveOutput>, EngineError> {
        if let Some(trouble) = self.state().trouble.clone() {
            return Err(trouble);
        }
        let printed = self.printed.notified();
        let page = self.page(run, from, bytes_max);
        if page.as_ref().is_none_or(|page| !page.parts.is_empty() || page.is_complete) {
            return Ok(page);
        }
        let _waiting = Waiting::new(self);
        let _ = tokio::time::timeout(wait, printed).await;
        Ok(self.page(run, from, bytes_max))
    }
}

#[async_trait]
impl WorkersApi for TestEngine {
    fn workers(&self) -> Vec<WorkerInfo> {
        vec![WorkerInfo {
            stay: Default::default(),
            containers: None,
            only_containers: false,
            id: WorkerId("worker-1".into()),
            version: None,
            git_commit: None,
            invited: false,
            changed_labels: Vec::new(),
            refusal: None,
            address: "127.0.0.1:50051".into(),
            labels: BTreeMap::new(),
            folders: Vec::new(),
            slots: 64,
            running: 1,
            staged: 2,
            state: WorkerState::Ready,
            trouble: None,
            lease_expires_at: Some(NOW + 15_000),
        }]
    }

    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, _: Requester) -> Result<(), EngineError> {
        self.state().wishes.push(format!("drain {worker} {is_drained}"));
        if worker.0 == "worker-1" { Ok(()) } else { Err(EngineError::NoSuchWorker) }
    }

    async fn forget_worker(&self, worker: WorkerId, _: Requester) -> Result<(), EngineError> {
        self.state().wishes.push(format!("forget {worker}"));
        Err(EngineError::Conflict("it may still be running".into()))
    }

    async fn invite_worker(&self, invitation: Invitation, asker: Requester) -> Result<String, EngineError> {
        let value = Some(serde_json::to_string(&invitation).unwrap().into());
        let key = format!("hash for {}", invitation.worker).into();
        self.state().apply(Command::Put { request: named(&asker), kind: INVITATION.name.into(), key, value });
        Ok("cflow_join_x".into())
    }

    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        self.state().ledger.invitations_with_workers()
    }

    async fn revoke_worker(&self, worker: WorkerId, _: Requester) -> Result<(), EngineError> {
        self.state().wishes.push(format!("revoke {worker}"));
        if worker.0 == "worker-1" { Ok(()) } else { Err(EngineError::NoSuchWorker) }
    }

    fn container_warning(&self, _: &JobSpec) -> Option<Warning> {
        None
    }

    async fn label_worker(&self, _: WorkerId, _: LabelChange, _: Requester) -> Result<(), EngineError> {
        Err(EngineError::NoSuchWorker)
    }

    fn authorities(&self) -> Vec<String> {
        Vec::new()
    }

    async fn revoke_only_worker(&self, _: WorkerId, _: Requester) -> Result<(), EngineError> {
        Err(EngineError::NoSuchWorker)
    }
}

#[async_trait]
impl RightsApi for TestEngine {
    async fn token(&self, id: &str) -> Result<Option<Token>, EngineError> {
        let state = self.state();
        if state.is_behind { Err(EngineError::NoLeader("a test asked for it".into())) } else { Ok(state.ledger.token(id)) }
    }

    fn tokens(&self) -> Vec<(String, Token)> {
        self.state().ledger.tokens().map(|(id, token)| (id.to_owned(), token)).collect()
    }

    async fn put_token(&self, id: &str, token: Option<Token>, asker: Requester) -> Result<(), EngineError> {
        let value = token.map(|token| serde_json::to_string(&token).unwrap().into());
        self.state().apply(Command::Put { request: named(&asker), kind: TOKEN.name.into(), key: id.into(), value });
        Ok(())
    }

    async fn access_rules(&self) -> Result<Vec<AccessRule>, EngineError> {
        Ok(self.state().ledger.access_rules().collect())
    }

    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, asker: Requester) -> Result<(), EngineError> {
        let value = rule.map(|rule| serde_json::to_string(&rule).unwrap().into());
        self.state().apply(Command::Put { request: named(&asker), kind: ACCESS.name.into(), key: name.into(), value });
        Ok(())
    }

    fn audit(&self) -> AuditEnd {
        let state = self.state();
        let (number, hash) = state.ledger.audit_newest();
        AuditEnd { newest: (state.ledger.number(), number, hash.to_owned()), waiting: state.ledger.audit().collect() }
    }

    fn note_token_use(&self, _: &str, _: &Token) {}

    async fn secrets(&self) -> Vec<SecretInfo> {
        Vec::new()
    }

    async fn set_secret(&self, _: &str, _: Option<&str>, _: Requester) -> Result<(), EngineError> {
        refuse("this server stores no secrets")
    }

    async fn workers_exposing(&self, _: String) -> Vec<WorkerId> {
        Vec::new()
    }

    fn workers_with_file(&self, _: &str) -> Vec<WorkerId> {
        Vec::new()
    }

    fn secrets_instead_of(&self, _: &JobSpec, _: &str) -> Option<Vec<String>> {
        None
    }
}

#[async_trait]
impl NotificationsApi for TestEngine {
    fn notifications(&self) -> Notifications {
        let ledger = self.state().ledger.clone();
        let targets = ledger.targets().map(|(name, target)| (name.to_owned(), target, ledger.standing(name))).collect();
        Notifications { targets, announcements: ledger.announcements() }
    }

    async fn change_notifications(&self, change: NotificationsChange, asker: Requester) -> Result<(), EngineError> {
        let (kind, key, value) = match change {
            NotificationsChange::Target { name, target } => {
                (TARGET.name, name, target.map(|target| serde_json::to_string(&target).unwrap()))
            }
            NotificationsChange::DeleteUnnamed { name } => (TARGET.name, name, None),
            NotificationsChange::Announcements(all) => (ANNOUNCEMENTS.name, String::new(), Some(serde_json::to_string(&all).unwrap())),
        };
        self.state().apply(Command::Put { request: named(&asker), kind: kind.into(), key: key.into(), value: value.map(Into::into) });
        Ok(())
    }

    async fn test_target(&self, name: &str, _: Requester) -> Result<(), EngineError> {
        self.state().wishes.push(format!("test {name}"));
        Ok(())
    }

    async fn deadlines(&self, _: DeadlineQuery) -> Vec<Deadline> {
        Vec::new()
    }

    fn deadline(&self, _: JobId) -> Option<Deadline> {
        None
    }
}

#[async_trait]
impl ClusterApi for TestEngine {
    async fn catch_up(&self) -> bool {
        !self.state().is_behind
    }

    fn cluster(&self) -> ClusterInfo {
        let member = MemberInfo {
            id: 1,
            address: "127.0.0.1:12000".into(),
            role: "leader",
            reachable: true,
            applied: Some(9),
            level: Some(2),
            time_zone_data: None,
            version: None,
            git_commit: None,
        };
        ClusterInfo {
            cluster_id: CLUSTER,
            leader: Some(1),
            term: 2,
            commit: 9,
            applied: 9,
            level: 2,
            members: vec![member],
            standalone: false,
            no_invitations: None,
            database: None,
            troubles: self.state().troubles.clone(),
        }
    }

    async fn measure(&self, _: usize) -> Measures {
        let of_job = |job: Job| JobMeasures {
            id: job.id,
            name: job.spec.name.into(),
            is_overdue: false,
            failures: 2,
            last_success_at: Some(UnixMs::from_secs(1_790_000_000)),
            next_run_at: None,
        };
        let jobs = self.jobs(&JobFilter::default(), None, 100).await.unwrap();
        Measures { is_leader: true, jobs: jobs.total, of_jobs: jobs.jobs.into_iter().map(of_job).collect(), ..Measures::default() }
    }

    async fn add_member(&self, id: NodeId, address: String, _: Requester) -> Result<(), EngineError> {
        self.state().wishes.push(format!("add {id} {address}"));
        self.state().member_trouble.clone().map_or(Ok(()), Err)
    }

    async fn remove_member(&self, id: NodeId, _: Requester) -> Result<(), EngineError> {
        self.state().wishes.push(format!("remove {id}"));
        self.state().member_trouble.clone().map_or(Ok(()), Err)
    }

    async fn transfer_leadership(&self, to: Option<NodeId>, _: Requester) -> Result<(), EngineError> {
        self.state().wishes.push(format!("transfer {to:?}"));
        self.state().member_trouble.clone().map_or(Ok(()), Err)
    }

    fn hold(&self) -> Option<UnixMs> {
        None
    }

    async fn resume(&self, _: Requester) -> Result<UnixMs, EngineError> {
        refuse("the cluster is not on hold")
    }

    async fn begin_backup(&self, _: Requester) -> Result<BackupStart, EngineError> {
        refuse("this server can't make backups")
    }
}
