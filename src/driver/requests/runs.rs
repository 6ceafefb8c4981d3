//! Starts and cancels runs, and shows those that the database does not have yet.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;

use crate::state::shared::{EngineHandle, EngineState};
use chrono_flow_engine::core::MANUAL_WAIT_MS;
use chrono_flow_engine::gate;
use chrono_flow_engine::query::live_runs;
use chrono_flow_engine::wide::Width;
use chrono_flow_interface::{ClockApi, EngineError, JobsApi, LiveOutput, Requester, RunsApi, Triggered};
use chrono_flow_ledger::{Command, FlowCommand, Ledger, Reply, WaitingKind};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::time::MINUTE_MS;
use chrono_flow_model::{AuditObject, JobId, Reason, Run, RunId, RunState, UnixMs, WorkerInfo, WorkerState};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_store::{RunCursor, RunFilter};

/// How long a request waits until the leader has applied `overlap`, and the pause between checks. It takes one more entry.
const RULING_WAIT: Duration = Duration::from_secs(2);
const RULING_LOOK: Duration = Duration::from_millis(5);

/// How often a wide manual run looks whether its turn has come.
const TURN_LOOK: Duration = Duration::from_millis(100);

#[async_trait]
impl RunsApi for EngineHandle {
    async fn trigger(&self, job: JobId, parameters: BTreeMap<String, String>, requester: Requester) -> Result<Triggered, EngineError> {
        self.start_run(job, parameters, false, requester).await
    }

    async fn cancel(&self, run: RunId, requester: Requester) -> Result<Run, EngineError> {
        if self.live_run(run).is_none() {
            self.inner.catch_up().await;
        }
        if self.inner.shared.current().run(run).is_some_and(|run| !run.state.is_final()) {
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
        let (ledger, jobs, now) = (self.inner.shared.current(), jobs.to_vec(), self.inner.clock.wall());
        let runs = self.inner.look(ledger.clone(), move |ledger| live_runs::last_runs(ledger, &jobs, now)).await;
        runs.into_iter().map(|run| self.overlay(&ledger, run)).collect()
    }

    async fn live_output(&self, run: RunId, from: u64, bytes_max: u32, wait: Duration) -> Result<Option<LiveOutput>, EngineError> {
        self.inner.outputs.live(run, from, bytes_max, wait).await
    }
}

impl EngineHandle {
    /// Runs and changes that are not in the database yet.
    pub fn unrecorded(&self) -> u64 {
        let ledger = self.inner.shared.ledger();
        ledger.unrecorded_len() + ledger.changes().count() as u64
    }

    pub(super) async fn request_time(&self) -> Result<UnixMs, EngineError> {
        match self.checked_now().await {
            // The leader sets its own time.
            Err(_) if !self.inner.shared.status().is_leader() => Ok(self.inner.clock.wall()),
            checked => checked,
        }
    }

    pub(super) async fn start_run(
        &self,
        job: JobId,
        parameters: BTreeMap<String, String>,
        is_flow: bool,
        requester: Requester,
    ) -> Result<Triggered, EngineError> {
        let name = self.job(job).map_or(String::new(), |job| job.spec.name.into());
        let width =
            if is_flow { Width::of_flow(&self.inner.shared.current(), job) } else { Width::of_job(&self.inner.shared.current(), job) };
        while width.is_wide() && !self.take_turn(job, &name, width) {
            tokio::time::sleep(TURN_LOOK).await;
        }
        let at = self.request_time().await?;
        let request = self.inner.request(&requester);
        let run = RunId::at(at, request.id.as_u128());
        if self.inner.check_values(job, &parameters, is_flow).is_err() {
            // This ledger may lack a new rule, or the first try of this request.
            self.inner.catch_up().await;
            if !self.inner.shared.current().has_made(&request) {
                self.inner.check_values(job, &parameters, is_flow)?;
            }
        }
        let mut commands = vec![Command::Trigger { at, request, job, run, session: None }];
        let later = if is_flow { ", with its later steps" } else { "" };
        commands.extend(self.inner.audited(&requester, "run_job", AuditObject::Run { job, label: &(name + later), run }));
        commands.extend(is_flow.then_some(Command::Flow(FlowCommand::Start { run })));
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

    /// Whether a wide run may start now. A request books no later turn, because its client may leave.
    fn take_turn(&self, job: JobId, name: &str, width: Width) -> bool {
        let EngineState { volatile, shared, settings, clock, .. } = &*self.inner;
        // While the database is down, the wait would have no end.
        if volatile.database.works() && width.waits_for_database(&shared.current(), job, settings.unrecorded_max) {
            return false;
        }
        volatile.wide_starts.locked().take(name, width, clock.boot_ms())
    }

    pub(super) fn overlay(&self, ledger: &Ledger, run: Run) -> Run {
        let run = self.inner.volatile.timeline.complete(ledger.with_parameters(run));
        if run.state.is_final() {
            return run;
        }
        let EngineState { volatile, clock, .. } = &*self.inner;
        let now = clock.wall();
        let for_upgrade = gate::wait_for_upgrade(ledger, run.id, now).filter(|_| !volatile.workers.below(ledger, OCCURRENCES).is_empty());
        let wait = for_upgrade.or_else(|| gate::wait_of(ledger, run.id, now));
        let run = Run { error: wait.as_ref().map(gate::clause).or(run.error), waits_for: wait.map(Box::new), ..run };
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

impl EngineState {
    /// Waits until `overlap` has decided about a new run. If the run then waits, returns what it waits for.
    async fn wait_of_manual_run(&self, run: RunId) -> Option<String> {
        let until = Instant::now() + RULING_WAIT;
        while self.shared.current().waiting_run(run).is_some_and(|fire| fire.kind == WaitingKind::Deferred) && Instant::now() < until {
            tokio::time::sleep(RULING_LOOK).await;
        }
        let ledger = self.shared.ledger();
        match ledger.waiting_run(run).map(|fire| fire.kind) {
            Some(WaitingKind::Deferred) => Some("another run of the job is open, so `overlap` may still skip this one".into()),
            Some(WaitingKind::Queued) => Some("it starts when the earlier runs of the job have ended".into()),
            Some(WaitingKind::Replacing) => Some("it starts when the previous run has stopped, unless a newer run replaces it".into()),
            None => wait_for_worker(&ledger, run, || self.volatile.workers.list(&ledger, self.is_led(), self.clock.boot_ms())),
        }
    }
}

/// Says that no worker can take a run. None if one has it, or will get it.
fn wait_for_worker(ledger: &Ledger, run: RunId, workers: impl FnOnce() -> Vec<WorkerInfo>) -> Option<String> {
    let spec = ledger.job(ledger.open_run(run).filter(|run| run.assigned.is_none() && !ledger.is_gated(run))?.job)?.spec;
    let matching = Vec::from_iter(workers().into_iter().filter(|worker| worker.state == WorkerState::Ready && worker.matches(&spec)));
    if matching.iter().any(|worker| worker.runs_kind_of(&spec)) {
        return None;
    }
    let which = if spec.worker_selector.is_empty() { "" } else { " with the labels of `worker_selector`" };
    let kind = match spec.container {
        Some(_) => " in containers (--containers)",
        None if matching.is_empty() => "",
        None => " outside of containers (--run-as)",
    };
    Some(format!("no worker{which} takes runs{kind}. It is skipped unless one comes within {} minutes", MANUAL_WAIT_MS / MINUTE_MS))
}
