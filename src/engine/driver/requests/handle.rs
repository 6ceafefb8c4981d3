//! The engine's interface for the HTTP server: implements `engine::api`.

use std::collections::{BTreeMap, HashMap};
use std::sync::PoisonError;
use std::time::Duration;

use async_trait::async_trait;

use crate::engine::api::{
    AuditEnd, Changed, ClockWait, ClusterInfo, Coming, Engine, EngineError, JobChange, JobList, LiveOutput, Measures, Notifications,
    NotificationsChange, Requester, Triggered,
};
use crate::engine::driver::state::shared::{EngineHandle, EngineState};
use crate::engine::driver::volatile::clocks::reading;
use crate::engine::query::plan::{self, Plan};
use crate::engine::query::{live_runs, search};
use crate::ledger::{ACCESS, Command, DRAINED, FOLDER, Forgive, Ledger, Reply};
use crate::model::jobs::namer::Namer;
use crate::model::rights::folder_change;
use crate::model::{
    AccessRule, Folder, FolderInfo, Invitation, Job, JobId, JobRecord, NodeId, PausedBy, Reason, Run, RunId, RunState, Token, UnixMs,
    WorkerId, WorkerInfo,
};
use crate::rpc::services::peer::MembersWish;
use crate::store::{JobFilter, RunCursor, RunFilter, StoreError};

use super::reads::in_turn;

/// How many jobs one query for usual durations returns.
const USUAL_PAGE: u32 = 10_000;
/// How long a request waits until the clock is compared, and the pause between checks.
const CLOCK_WAIT: Duration = Duration::from_secs(2);
const CLOCK_LOOK: Duration = Duration::from_millis(10);

impl EngineHandle {
    /// Runs and changes that are not in the database yet.
    pub fn unrecorded(&self) -> u64 {
        let ledger = self.inner.shared.ledger();
        ledger.unrecorded_len() + ledger.changes().count() as u64
    }

    fn overlay(&self, ledger: &Ledger, run: Run) -> Run {
        let run = self.inner.volatile.timeline.complete(ledger.with_parameters(run));
        if run.state.is_final() {
            return run;
        }
        let EngineState { volatile, clock, .. } = &*self.inner;
        let assigned = ledger.open_run(run.id).and_then(|open| open.assigned.as_ref());
        volatile.runs.overlay(run, assigned.is_some_and(|assigned| volatile.workers.is_silent(assigned.session, clock.boot_ms())))
    }

    /// Finds a run in the ledger or in the database.
    async fn find_run(&self, id: RunId) -> Result<Run, EngineError> {
        if let Some(run) = self.live_run(id) {
            return Ok(run);
        }
        self.inner.store.run(id).await?.ok_or(EngineError::NoSuchRun)
    }
}

#[async_trait]
impl Engine for EngineHandle {
    fn now(&self) -> Result<UnixMs, EngineError> {
        let reading = reading(&self.inner.clock);
        match self.inner.volatile.clocks.trouble() {
            None if self.inner.volatile.clocks.has_jumped(reading) => {
                Err(EngineError::Unavailable("the clock of this machine was changed just now".into()))
            }
            None => Ok(reading.wall),
            Some(trouble) => Err(EngineError::Unavailable(trouble)),
        }
    }

    async fn checked_now(&self) -> Result<UnixMs, EngineError> {
        let settled = async {
            while self.now().is_err() && !self.inner.volatile.clocks.is_outvoted() {
                tokio::time::sleep(CLOCK_LOOK).await;
            }
        };
        let _ = tokio::time::timeout(CLOCK_WAIT, settled).await;
        self.now()
    }

    async fn catch_up(&self) -> bool {
        self.inner.catch_up().await
    }

    // ---- jobs

    async fn change(&self, change: JobChange, requester: Requester) -> Result<Changed, EngineError> {
        self.inner.change(change, requester).await
    }

    fn is_repeated(&self, requester: &Requester) -> bool {
        requester.key.is_some() && self.inner.shared.ledger().has_made(&self.inner.request(requester))
    }

    fn job(&self, id: JobId) -> Option<Job> {
        let ledger = self.inner.shared.ledger();
        ledger.packed_job(id).map(|job| search::as_it_fires(&ledger, job))
    }

    fn job_named(&self, name: &str) -> Option<Job> {
        let ledger = self.inner.shared.ledger();
        ledger.job_named(name).map(|job| search::as_it_fires(&ledger, job))
    }

    fn job_existed(&self, id: JobId) -> bool {
        self.inner.shared.ledger().job_existed(id)
    }

    async fn jobs(&self, filter: &JobFilter, after: Option<JobId>, limit: u32) -> Result<JobList, EngineError> {
        self.inner.jobs(filter, after, limit).await
    }

    fn pending(&self, job: JobId) -> u32 {
        self.inner.pending(job)
    }

    fn unrecorded_changes(&self, job: JobId) -> Vec<JobRecord> {
        let ledger = self.inner.shared.ledger();
        ledger.changes().rev().filter(|(_, change)| change.id == job).map(|(_, change)| JobRecord::clone(change)).collect()
    }

    async fn coming(&self, folder: Option<String>, now: UnixMs, count: usize) -> Result<Vec<Coming>, EngineError> {
        let inner = self.inner.clone();
        let look = move |ledger: &Ledger| match folder {
            Some(folder) => search::coming(ledger, Some(&folder), now, count),
            None => inner.reads.upcoming.lock().unwrap_or_else(PoisonError::into_inner).earliest(ledger, now, count),
        };
        Ok(self.inner.look_aside(self.inner.shared.ledger(), look).await)
    }

    async fn plan(&self, now: UnixMs) -> Result<Plan, EngineError> {
        let mut usual = HashMap::new();
        let mut after = JobId(i64::MIN);
        // Without the database, assumes that all commands are short.
        while let Ok(page) = self.inner.store.usual_ms(&[], after, USUAL_PAGE).await
            && let Some((last, _)) = page.last().copied()
        {
            after = last;
            usual.extend(page);
        }
        let (ledger, workers) = (self.inner.shared.ledger(), self.workers());
        Ok(in_turn(&self.inner.reads.plans, move || plan::plan(&ledger, &usual, &workers, now)).await)
    }

    // ---- folders

    async fn folders(&self) -> Result<Vec<FolderInfo>, EngineError> {
        let inner = self.inner.clone();
        let look = move |ledger: &Ledger| {
            // No code that can panic runs under this lock.
            let mut counts = inner.reads.folder_counts.lock().unwrap_or_else(PoisonError::into_inner);
            counts.update(ledger);
            search::folders(ledger, &counts)
        };
        Ok(self.inner.look_aside(self.inner.shared.ledger(), look).await)
    }

    async fn set_folder(&self, path: String, folder: Folder, requester: Requester) -> Result<(), EngineError> {
        let old = |ledger: &Ledger| serde_json::from_str::<Folder>(ledger.setting(FOLDER, &path)?).ok()?.notify.to;
        self.inner.check_targets(Namer::Folder(path.as_str().into()), folder.notify.to.as_deref(), old).await?;
        let value = (folder != Folder::default()).then_some(&folder);
        let put = self.inner.put(FOLDER, &path, value, &requester)?;
        let audit = self.inner.audited(&requester, folder_change::ACTION, folder_change::object(&path, folder.pause.as_ref()));
        self.inner.keep([put].into_iter().chain(audit).collect()).await
    }

    fn paused_by(&self, name: &str) -> Option<PausedBy> {
        self.inner.shared.ledger().paused_by(name)
    }

    // ---- runs

    async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Result<Triggered, EngineError> {
        let at = match self.checked_now().await {
            Ok(at) => at,
            // The leader sets its own time.
            Err(_) if !self.inner.shared.status().is_leader() => self.inner.clock.wall(),
            Err(error) => return Err(error),
        };
        let request = self.inner.request(&requester);
        let run = RunId::at(at, request.id.as_u128());
        let name = self.job(job).map_or(String::new(), |job| job.spec.name.into());
        let mut commands = vec![Command::Trigger { at, request, job, run, session: None }];
        commands.extend(self.inner.audited(&requester, "run_job", format!("job {job} {name}, run {run}")));
        if !parameters.is_empty() {
            commands.push(Command::SetParameters { run, parameters });
        }
        match self.inner.propose_all(commands).await? {
            Reply::Triggered { run, is_new } => {
                let wait = self.inner.wait_of_manual_run(run).await;
                let run = self.find_run(run).await?;
                let error = wait.filter(|_| run.state == RunState::Queued).or_else(|| run.error.clone());
                Ok(Triggered { run: Run { error, ..run }, is_new })
            }
            _ => Err(EngineError::NoSuchJob),
        }
    }

    async fn cancel(&self, run: RunId, requester: Requester) -> Result<Run, EngineError> {
        if self.live_run(run).is_none() {
            self.catch_up().await;
        }
        if self.inner.shared.ledger().run(run).is_some_and(|run| !run.state.is_final()) {
            let cancel = Command::Cancel { at: self.inner.clock.wall(), run, reason: Reason::Requested };
            let audit = self.inner.audited(&requester, "cancel_run", run.to_string());
            self.inner.propose_all([cancel].into_iter().chain(audit).collect()).await?;
        }
        self.find_run(run).await
    }

    fn live_run(&self, id: RunId) -> Option<Run> {
        let ledger = self.inner.shared.ledger();
        ledger.run(id).map(|run| self.overlay(&ledger, run))
    }

    async fn live_runs(&self, filter: &RunFilter, after: Option<RunCursor>, limit: usize) -> Vec<Run> {
        let (ledger, filter) = (self.inner.shared.ledger(), filter.clone());
        // The worker may know a newer state of a run.
        let states = filter.states.clone();
        let runs = self.inner.look(ledger.clone(), move |ledger| live_runs::runs(ledger, &filter, after, limit)).await;
        let runs = runs.into_iter().map(|run| self.overlay(&ledger, run));
        runs.filter(|run| states.is_empty() || states.contains(&run.state)).take(limit).collect()
    }

    async fn live_last_runs(&self, jobs: &[JobId]) -> Vec<Run> {
        let (ledger, jobs, now) = (self.inner.shared.ledger(), jobs.to_vec(), self.inner.clock.wall());
        let runs = self.inner.look(ledger.clone(), move |ledger| live_runs::last_runs(ledger, &jobs, now)).await;
        runs.into_iter().map(|run| self.overlay(&ledger, run)).collect()
    }

    async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Result<Option<LiveOutput>, EngineError> {
        self.inner.outputs.live(run, from, bytes_max, wait).await
    }

    // ---- workers and controllers

    fn workers(&self) -> Vec<WorkerInfo> {
        self.inner.volatile.workers.list(&self.inner.shared.ledger(), self.inner.is_led(), self.inner.clock.boot_ms())
    }

    async fn drain_worker(&self, worker: WorkerId, is_drained: bool, requester: Requester) -> Result<(), EngineError> {
        if !self.workers().iter().any(|known| known.id == worker) {
            return Err(EngineError::NoSuchWorker);
        }
        let request = self.inner.request(&Requester::default());
        let audit = self.inner.audited(&requester, if is_drained { "drain_worker" } else { "undrain_worker" }, worker.0.clone());
        let put = Command::Put { request, kind: DRAINED.into(), key: worker.0.into(), value: is_drained.then(|| "true".into()) };
        self.inner.propose_all([put].into_iter().chain(audit).collect()).await.map(drop)
    }

    async fn forget_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError> {
        if !self.workers().iter().any(|known| known.id == worker) {
            return Err(EngineError::NoSuchWorker);
        }
        let name = worker.0.clone();
        let audit = self.inner.audited(&requester, "forget_worker", name.clone());
        let forget = Command::ForgetWorker { at: self.inner.clock.wall(), worker, author: requester.author.into() };
        match self.inner.propose_all([forget].into_iter().chain(audit).collect()).await? {
            Reply::Refused => {
                let why = format!("worker {name} may still be running. Stop it, and try again after 20 s");
                Err(EngineError::Conflict(why))
            }
            _ => Ok(()),
        }
    }

    async fn invite_worker(&self, invitation: Invitation, requester: Requester) -> Result<String, EngineError> {
        let now = self.checked_now().await?;
        self.inner.invite_worker(invitation, now, requester).await
    }

    fn invitations(&self) -> Vec<(Invitation, Vec<WorkerId>)> {
        self.inner.shared.ledger().invitations_with_workers()
    }

    async fn revoke_worker(&self, worker: WorkerId, requester: Requester) -> Result<(), EngineError> {
        self.inner.revoke_worker(worker, requester).await
    }

    // ---- tokens

    async fn token(&self, id: &str) -> Result<Option<Token>, EngineError> {
        self.inner.token(id).await
    }

    fn tokens(&self) -> Vec<(String, Token)> {
        self.inner.shared.ledger().tokens().map(|(id, token)| (id.to_owned(), token)).collect()
    }

    async fn put_token(&self, id: &str, token: Option<Token>, requester: Requester) -> Result<(), EngineError> {
        self.inner.put_token(id, token, requester).await
    }

    fn notifications(&self) -> Notifications {
        self.inner.notifications()
    }

    async fn change_notifications(&self, change: NotificationsChange, requester: Requester) -> Result<(), EngineError> {
        self.inner.change_notifications(change, requester).await
    }

    async fn test_target(&self, name: &str, requester: Requester) -> Result<(), EngineError> {
        self.inner.test_target(name, requester).await
    }

    async fn access_rules(&self) -> Result<Vec<AccessRule>, EngineError> {
        self.inner.needs_leader()?;
        Ok(self.inner.shared.ledger().access_rules().collect())
    }

    async fn set_access_rule(&self, name: &str, rule: Option<AccessRule>, requester: Requester) -> Result<(), EngineError> {
        let action = if rule.is_some() { "set_access_rule" } else { "delete_access_rule" };
        self.inner.change_setting(ACCESS, name, rule.as_ref(), action, requester).await
    }

    fn audit(&self) -> AuditEnd {
        let ledger = self.inner.shared.ledger();
        let (number, hash) = ledger.audit_newest();
        AuditEnd { newest: (ledger.number(), number, hash.to_owned()), waiting: ledger.audit().collect() }
    }

    fn cluster(&self) -> ClusterInfo {
        self.inner.standing()
    }

    fn clock_wait(&self) -> Option<ClockWait> {
        let (ledger, now) = (self.inner.shared.ledger(), self.inner.clock.wall());
        let until = ledger.waits_until(now)?;
        Some(ClockWait { until, jobs: ledger.all_jobs().keys().filter(|job| ledger.floor(**job) > now).count() as u64 })
    }

    fn forgiven_after(&self) -> Option<UnixMs> {
        self.inner.shared.ledger().forgiven().map(|forgiven| forgiven.from)
    }

    async fn forgive_clock(&self, until: UnixMs, requester: Requester) -> Result<(), EngineError> {
        let forgive = Forgive { request: self.inner.request(&requester), author: requester.author.as_str().into(), until, times: None };
        let audit = self.inner.audited(&requester, "forgive_clock", format!("until {until}"));
        if self.inner.propose_all([Command::ForgiveClock(forgive)].into_iter().chain(audit).collect()).await? == Reply::Refused {
            let other = self.clock_wait().map(|wait| wait.until).filter(|other| *other != until);
            return Err(EngineError::Conflict(match other {
                Some(other) => format!("jobs wait until {other}, not until {until}. Look at the wait again"),
                None => "no job waits because of a clock, or the wait is about to end".to_owned(),
            }));
        }
        log::warn!(
            "{} has forgiven the clock that was ahead. Jobs run again, also for times up to {until} that have a run",
            requester.author
        );
        Ok(())
    }

    async fn measure(&self, jobs_max: usize) -> Measures {
        self.inner.measure(jobs_max).await
    }

    async fn add_member(&self, id: NodeId, address: String, requester: Requester) -> Result<(), EngineError> {
        self.inner.wish(MembersWish::Add { id, address: address.clone() }).await?;
        self.inner.note_done(&requester, "add_controller", format!("{id} {address}")).await;
        Ok(())
    }

    async fn remove_member(&self, id: NodeId, requester: Requester) -> Result<(), EngineError> {
        self.inner.wish(MembersWish::Remove { id }).await?;
        self.inner.note_done(&requester, "remove_controller", id.to_string()).await;
        Ok(())
    }

    async fn transfer_leadership(&self, to: Option<NodeId>, requester: Requester) -> Result<(), EngineError> {
        self.inner.wish(MembersWish::Transfer { to }).await?;
        self.inner.note_done(&requester, "transfer_leadership", to.map_or(String::new(), |to| to.to_string())).await;
        Ok(())
    }
}

/// Converts an error of the database to an error of the engine.
impl From<StoreError> for EngineError {
    fn from(error: StoreError) -> EngineError {
        EngineError::Unavailable(error.to_string())
    }
}
