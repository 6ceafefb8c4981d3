//! A simulated engine: it has a ledger for the jobs, and the runs, output and troubles that a test sets.
//!
//! It is written against the released library, like the engine of another program. `src/interface/released.rs` answers the other calls.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use chrono_flow::engine::api::{
    Asker, AuditEnd, Changed, ClusterInfo, Coming, Engine, EngineError, JobChange, JobList, JobMeasures, LiveOutput, Measures, MemberInfo,
    Notifications, NotificationsChange, Triggered,
};
use chrono_flow::engine::plan::{self, Plan};
use chrono_flow::engine::search::{self, FolderCounts};
use chrono_flow::ledger::{
    ACCESS, ANNOUNCEMENTS, Begin, Change, Command, Definition, FOLDER, INVITATION, Import, Ledger, Reply, Request, TARGET, TOKEN, Write,
};
use chrono_flow::model::{
    AccessRule, ClusterId, Folder, FolderInfo, Invitation, Job, JobId, JobRecord, NodeId, OutputPart, PausedBy, Run, RunId, RunState,
    Stream, Token, Trigger, Trouble, UnixMs, WorkerId, WorkerInfo, WorkerState,
};
use chrono_flow::store::{JobFilter, RunCursor, RunFilter, Store};
use tokio::sync::Notify;
use uuid::Uuid;

pub const CLUSTER: ClusterId = ClusterId(Uuid::from_u128(7));
pub const NOW: UnixMs = UnixMs::from_secs(1_790_000_000);

#[derive(Default)]
pub struct State {
    ledger: Ledger,
    /// The error of the next calls that need the leader.
    pub trouble: Option<EngineError>,
    pub troubles: Vec<Trouble>,
    pub live: BTreeMap<RunId, Run>,
    /// The output of live runs, and whether it is complete.
    pub output: BTreeMap<RunId, (Vec<OutputPart>, bool)>,
    /// There is no leader, so reads may be outdated.
    pub is_behind: bool,
    pub pending: u32,
    /// The requests about workers and members, and the resulting members.
    pub wishes: Vec<String>,
    pub member_trouble: Option<EngineError>,
    /// How many readers are waiting for output.
    pub waiting: usize,
    /// How far the time has advanced.
    pub later_ms: i64,
}

impl State {
    pub fn declare_lock(&mut self, name: &str) {
        let request = named(&Asker::default());
        self.apply(Command::Put { request, kind: chrono_flow::ledger::LOCK.into(), key: name.into(), value: Some("{}".into()) });
    }

    pub fn token(&self, id: &str) -> Option<Token> {
        self.ledger.token(id)
    }

    /// Stores a token without checks.
    pub fn put_token(&mut self, id: &str, token: &Token) {
        let value = Some(serde_json::to_string(token).unwrap().into());
        self.apply(Command::Put { request: named(&Asker::default()), kind: TOKEN.into(), key: id.into(), value });
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.ledger.apply(self.ledger.applied() + 1, vec![command], &mut Vec::new()).remove(0)
    }
}

pub struct TestEngine {
    state: Mutex<State>,
    store: Arc<dyn Store>,
    printed: Notify,
}

impl TestEngine {
    pub fn new(store: Arc<dyn Store>) -> TestEngine {
        let begin = Some(Begin { next_job: 1, watermark: NOW });
        let import = Import { after: JobId(0), up_to: JobId(0), jobs: Vec::new(), begin };
        let mut state = State::default();
        state.apply(Command::Found { cluster: CLUSTER, number: 1 });
        state.apply(Command::Import(import));
        TestEngine { state: Mutex::new(state), store, printed: Notify::new() }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Adds output to a live run. `is_end` completes it.
    pub fn print(&self, run: RunId, stream: Stream, text: &str, is_end: bool) {
        {
            let mut state = self.state();
            let (parts, is_complete) = state.output.entry(run).or_default();
            let offset = parts.last().map_or(0, OutputPart::end);
            if !text.is_empty() {
                parts.push(OutputPart { offset, stream, bytes: text.as_bytes().to_vec() });
            }
            *is_complete = is_end;
            if is_end && let Some(run) = state.live.get_mut(&run) {
                (run.state, run.exit_code, run.finished_at) = (RunState::Succeeded, Some(0), Some(NOW + 5));
            }
        }
        self.printed.notify_waiters();
    }

    fn page(&self, run: RunId, from: u64, bytes_max: u32) -> Option<LiveOutput> {
        let state = self.state();
        let live = state.live.get(&run)?;
        let none = (Vec::new(), live.state.is_final());
        let (parts, is_complete) = state.output.get(&run).unwrap_or(&none);
        let mut page = Vec::new();
        let mut room = bytes_max as usize;
        for part in parts.iter().filter(|part| part.end() > from) {
            if room == 0 {
                break;
            }
            room = room.saturating_sub(part.bytes.len());
            page.push(part.clone());
        }
        let next = page.last().map_or(from, OutputPart::end);
        let is_last = parts.last().is_none_or(|last| last.end() <= next);
        Some(LiveOutput { parts: page, next, is_complete: *is_complete && is_last })
    }
}

/// Counts a waiting reader until it has its page or is dropped.
struct Waiting<'a>(&'a TestEngine);

impl Waiting<'_> {
    fn new(engine: &TestEngine) -> Waiting<'_> {
        engine.state().waiting += 1;
        Waiting(engine)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.state().waiting -= 1;
    }
}

/// A run with this state. `number` is also its instant, in seconds after `NOW`.
pub fn run(number: u128, job: i64, state: RunState) -> Run {
    let at = NOW.plus_secs(number as i64);
    let has_started = !matches!(state, RunState::Queued | RunState::Staged | RunState::Skipped);
    Run {
        moved_from: None,
        backfill_id: None,
        key: None,
        id: RunId::at(at, number),
        job_id: JobId(job),
        job_name: "job".into(),
        job_revision: 1,
        trigger: Trigger::Schedule,
        retry_of: None,
        scheduled_at: at,
        attempt: 1,
        state,
        reason: None,
        worker_id: has_started.then(|| WorkerId("worker-1".into())),
        decided_at: None,
        staged_at: None,
        waits_for: None,
        cpu_ms: None,
        memory_peak_bytes: None,
        secrets: Vec::new(),
        image_digest: None,
        started_at: has_started.then_some(at),
        finished_at: state.is_final().then_some(at + 1),
        exit_code: (state == RunState::Succeeded).then_some(0),
        signal: None,
        error: None,
        output_bytes: 0,
        output_truncated: false,
        output_missing: None,
        skipped_from: None,
        skipped_count: None,
        flow: None,
        parameters: Default::default(),
    }
}

#[async_trait]
impl Engine for TestEngine {
    fn now(&self) -> Result<UnixMs, EngineError> {
        Ok(NOW + self.state().later_ms)
    }

    async fn checked_now(&self) -> Result<UnixMs, EngineError> {
        self.now()
    }

    async fn catch_up(&self) -> bool {
        !self.state().is_behind
    }

    async fn change(&self, change: JobChange, asker: Asker) -> Result<Changed, EngineError> {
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

    fn is_repeated(&self, asker: &Asker) -> bool {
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

    async fn set_folder(&self, path: String, folder: Folder, asker: Asker) -> Result<(), EngineError> {
        let value = (folder != Folder::default()).then(|| serde_json::to_string(&folder).unwrap().into());
        let put = Command::Put { request: named(&asker), kind: FOLDER.into(), key: path.into(), value };
        self.state().apply(put);
        Ok(())
    }

    fn paused_by(&self, name: &str) -> Option<PausedBy> {
        self.state().ledger.paused_by(name)
    }

    async fn trigger(&self, job: JobId, _parameters: BTreeMap<String, String>, asker: Asker) -> Result<Triggered, EngineError> {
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

    async fn cancel(&self, id: RunId, _: Asker) -> Result<Run, EngineError> {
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

    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, _: Asker) -> Result<(), EngineError> {
        self.state().wishes.push(format!("drain {worker} {is_drained}"));
        if worker.0 == "worker-1" { Ok(()) } else { Err(EngineError::NoSuchWorker) }
    }

    async fn forget_worker(&self, worker: WorkerId, _: Asker) -> Result<(), EngineError> {
        self.state().wishes.push(format!("forget {worker}"));
        Err(EngineError::Conflict("it may still be running".into()))
    }

    async fn invite_worker(&self, invitation: Invitation, asker: Asker) -> Result<String, EngineError> {
        let value = Some(serde_json::to_string(&invitation).unwrap().into());
        let key = format!("hash for {}", invitation.worker).into();
        self.state().apply(Command::Put { request: named(&asker), kind: INVITATION.into(), key, value });
        Ok("cflow_join_x".into())
    }

    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        self.state().ledger.invitations_with_workers()
    }

    async fn revoke_worker(&self, worker: WorkerId, _: Asker) -> Result<(), EngineError> {
        self.state().wishes.push(format!("revoke {worker}"));
        if worker.0 == "worker-1" { Ok(()) } else { Err(EngineError::NoSuchWorker) }
    }

    async fn token(&self, id: &str) -> Result<Option<Token>, EngineError> {
        let state = self.state();
        if state.is_behind { Err(EngineError::NoLeader("a test asked for it".into())) } else { Ok(state.ledger.token(id)) }
    }

    fn tokens(&self) -> Vec<(String, Token)> {
        self.state().ledger.tokens().map(|(id, token)| (id.to_owned(), token)).collect()
    }

    async fn put_token(&self, id: &str, token: Option<Token>, asker: Asker) -> Result<(), EngineError> {
        let value = token.map(|token| serde_json::to_string(&token).unwrap().into());
        self.state().apply(Command::Put { request: named(&asker), kind: TOKEN.into(), key: id.into(), value });
        Ok(())
    }

    fn notifications(&self) -> Notifications {
        let ledger = self.state().ledger.clone();
        let targets = ledger.targets().map(|(name, target)| (name.to_owned(), target, ledger.standing(name))).collect();
        Notifications { targets, announcements: ledger.announcements() }
    }

    async fn change_notifications(&self, change: NotificationsChange, asker: Asker) -> Result<(), EngineError> {
        let (kind, key, value) = match change {
            NotificationsChange::Target { name, target } => (TARGET, name, target.map(|target| serde_json::to_string(&target).unwrap())),
            NotificationsChange::DeleteUnnamed { name } => (TARGET, name, None),
            NotificationsChange::Announcements(all) => (ANNOUNCEMENTS, String::new(), Some(serde_json::to_string(&all).unwrap())),
        };
        self.state().apply(Command::Put { request: named(&asker), kind: kind.into(), key: key.into(), value: value.map(Into::into) });
        Ok(())
    }

    async fn test_target(&self, name: &str, _: Asker) -> Result<(), EngineError> {
        self.state().wishes.push(format!("test {name}"));
        Ok(())
    }

    async fn access_rules(&self) -> Result<Vec<AccessRule>, EngineError> {
        Ok(self.state().ledger.access_rules().collect())
    }

    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, asker: Asker) -> Result<(), EngineError> {
        let value = rule.map(|rule| serde_json::to_string(&rule).unwrap().into());
        self.state().apply(Command::Put { request: named(&asker), kind: ACCESS.into(), key: name.into(), value });
        Ok(())
    }

    fn audit(&self) -> AuditEnd {
        let state = self.state();
        let (number, hash) = state.ledger.audit_newest();
        AuditEnd { newest: (state.ledger.number(), number, hash.to_owned()), waiting: state.ledger.audit().collect() }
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

    async fn add_member(&self, id: NodeId, address: String, _: Asker) -> Result<(), EngineError> {
        self.state().wishes.push(format!("add {id} {address}"));
        self.state().member_trouble.clone().map_or(Ok(()), Err)
    }

    async fn remove_member(&self, id: NodeId, _: Asker) -> Result<(), EngineError> {
        self.state().wishes.push(format!("remove {id}"));
        self.state().member_trouble.clone().map_or(Ok(()), Err)
    }

    async fn forgive_clock(&self, _: UnixMs, _: Asker) -> Result<(), EngineError> {
        Ok(())
    }

    async fn transfer_leadership(&self, to: Option<NodeId>, _: Asker) -> Result<(), EngineError> {
        self.state().wishes.push(format!("transfer {to:?}"));
        self.state().member_trouble.clone().map_or(Ok(()), Err)
    }
}

fn named(asker: &Asker) -> Request {
    match &asker.key {
        Some(key) => Request { id: Uuid::new_v5(&CLUSTER.0, key.as_bytes()), is_named: true },
        None => Request { id: Uuid::new_v4(), is_named: false },
    }
}
