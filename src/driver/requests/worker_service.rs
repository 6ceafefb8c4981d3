//! The service for workers: checks each caller, and handles sessions and heartbeats. `reports` handles the rest.

use std::collections::{BTreeSet, HashSet};

use tarpc::context::Context;
use tarpc::server::Serve as _;
use uuid::Uuid;

use crate::state::shared::EngineHandle;
use chrono_flow_engine::leases::{lease_ms, spared_beats, unstarted_after};
use chrono_flow_interface::{ClockApi, EngineError};
use chrono_flow_ledger::{Command, Reply, Request};
use chrono_flow_model::settings::{ACCOUNTS, KEEPS_RUNS};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_model::worker::RefusalCause;
use chrono_flow_model::{Accounts, ClusterId, RunId, SessionId, UnixMs, WorkerId, limits};
use chrono_flow_rpc::link::Io;
use chrono_flow_rpc::served::Served;
use chrono_flow_rpc::services::wire::{
    CloseSession, Controller, FRAME_BYTES_MAX, Grant, Heartbeat, Layout, OpenSession, PROTOCOL_VERSION, Refusal, Report, ReportAck, RunRef,
    RunReport, SessionOpened,
};

/// Maximum number of concurrent calls from one worker.
const CALLS_MAX: usize = 32;
/// Maximum number of settings of forgotten workers to delete at once.
const FORGOTTEN_MAX: usize = 50;

impl EngineHandle {
    /// Serves a worker's connection until it closes. `key` identifies an invited worker.
    pub async fn serve_worker(&self, worker: WorkerId, key: Option<Box<str>>, io: impl Io) {
        let service = ControllerService { engine: self.clone(), worker, key };
        let mut calls = Served::new(io, FRAME_BYTES_MAX, CALLS_MAX);
        while calls.next(|context, call| (&service).serve().serve(context, call)).await {}
    }
}

struct ControllerService {
    engine: EngineHandle,
    /// The worker at the other end, as its certificate says.
    worker: WorkerId,
    key: Option<Box<str>>,
}

impl ControllerService {
    /// Refuses calls of a worker about the sessions or runs of other workers. The numbers of another ledger mean nothing here. Such calls
    /// are refused later (PROTOCOL C7).
    fn check(&self, worker: &WorkerId, of_ledger: u64, session: Option<SessionId>, runs: &[RunReport]) -> Result<(), Refusal> {
        self.engine.check_worker(&self.worker, self.key.as_deref())?;
        let ledger = self.engine.inner.shared.current();
        let is_other = of_ledger != 0 && of_ledger != ledger.number();
        let is_own = |session: SessionId| ledger.any_session(session).is_none_or(|session| session.worker == self.worker);
        let holder = |run: &RunReport| {
            let assigned = ledger.open_run(run.run)?.assigned.as_ref();
            assigned.filter(|assigned| assigned.epoch == run.epoch).map(|assigned| assigned.session)
        };
        if *worker == self.worker && (is_other || session.is_none_or(is_own) && runs.iter().filter_map(holder).all(is_own)) {
            return Ok(());
        }
        log::warn!("refused a request from worker {} in the name of another worker", self.worker);
        Err(Refusal::Failed(format!("worker {} may not use the name of another worker", self.worker)))
    }
}

impl Controller for &ControllerService {
    async fn open_session(self, _: Context, request: OpenSession) -> Result<SessionOpened, Refusal> {
        self.check(&request.worker, request.ledger, None, &[])?;
        let busy = |_| Refusal::Busy { what: "many other workers are connecting".into() };
        let _place = self.engine.inner.openings.try_acquire().map_err(busy)?;
        self.engine.check_limits(&request)?;
        self.engine.check_original(&request)?;
        // Boxed, because each call takes as much memory as the largest.
        Box::pin(self.engine.open_session(request)).await
    }
    async fn heartbeat(self, _: Context, heartbeat: Heartbeat) -> Result<Grant, Refusal> {
        if let Err(refusal) = self.check(&heartbeat.worker, heartbeat.ledger, Some(heartbeat.session), &[]) {
            let is_over = self.engine.inner.is_licensed() && self.engine.inner.shared.current().is_revoked(&self.worker);
            // The worker then ends its session now instead of waiting for the lease to lapse.
            return Err(if is_over { Refusal::OtherSession { ours: None, given: heartbeat.session } } else { refusal });
        }
        self.engine.heartbeat(heartbeat).await
    }
    async fn report(self, _: Context, report: Report) -> Result<ReportAck, Refusal> {
        self.check(&report.worker, report.ledger, Some(report.session), &report.runs)?;
        Box::pin(self.engine.report(report)).await
    }
    async fn close_session(self, _: Context, request: CloseSession) -> Result<(), Refusal> {
        self.check(&request.worker, request.ledger, Some(request.session), &[])?;
        self.engine.close_session(request).await
    }
}

impl EngineHandle {
    /// Checks that the worker means this ledger (PROTOCOL C2, C7). A worker without a ledger joins this one.
    pub(super) fn check_ledger(&self, cluster: Option<ClusterId>, ledger: u64) -> Result<(), Refusal> {
        self.inner.admits_workers()?;
        let ours = self.inner.cluster;
        if let Some(theirs) = cluster.filter(|theirs| *theirs != ours) {
            return Err(Refusal::OtherCluster { ours, theirs });
        }
        let ours = self.inner.shared.current().number();
        if ours == 0 {
            return Err(Refusal::Busy { what: "this controller is still starting".into() });
        }
        if ledger == 0 || ledger == ours { Ok(()) } else { Err(Refusal::OtherLedger { ours, theirs: ledger }) }
    }

    pub(crate) fn not_leader(&self) -> Refusal {
        self.inner.shared.with_status(|status| {
            // This node may still list itself as leader although it has lost its licence. Don't send workers back to it.
            let leader = status.leader.filter(|leader| *leader != status.node_id);
            let member = status.members.iter().find(|member| Some(member.id) == leader);
            Refusal::NotLeader { leader, address: member.map(|member| member.address.clone()) }
        })
    }

    pub async fn open_session(&self, request: OpenSession) -> Result<SessionOpened, Refusal> {
        let came_boot_ms = self.inner.clock.boot_ms();
        if request.protocol_version != PROTOCOL_VERSION {
            let theirs = request.protocol_version;
            return Err(Refusal::Failed(format!("this controller needs version {PROTOCOL_VERSION} of the protocol, not {theirs}")));
        }
        if let Some(other) = request.cluster.filter(|other| *other != self.inner.cluster) {
            self.note_refusal(&request.worker, &RefusalCause::OtherCluster(other), None);
        }
        self.check_ledger(request.cluster, request.ledger)?;
        if !self.inner.is_licensed() {
            return Err(self.not_leader());
        }
        // Only its job tells whether a run of a lost ledger had a flow (PROTOCOL C7).
        if !request.strangers.is_empty() && !self.inner.shared.current().has_begun() {
            return Err(Refusal::Busy { what: "the leader is still reading the jobs from the database".into() });
        }
        self.check_rival(&request)?;
        self.check_newer(request.data_dir, request.previous)?;
        let strangers = self.runs_to_take_over(&request).await;
        // The clock decides which runs may have started.
        let at = self.checked_now().await.map_err(|why| Refusal::Busy { what: why.to_string() })?;
        let pair = |runs: &[RunRef]| runs.iter().map(|run| (run.run, run.epoch)).collect::<Vec<_>>();
        let mut held = pair(&request.adopted);
        held.extend(pair(&request.to_report));
        let command = Command::OpenSession {
            at,
            worker: request.worker.clone(),
            data_dir: request.data_dir,
            address: request.address,
            labels: request.labels,
            slots: request.slots.clamp(1, limits::WORKER_SLOTS_MAX),
            not_started: pair(&request.not_started),
            held,
            unstarted_after: if request.journal_is_whole { UnixMs::MIN } else { unstarted_after(at, self.inner.settings.skew_ms_max) },
            previous: request.previous,
            strangers,
        };
        let applied = self.inner.proposer.propose(vec![command]).await.map_err(|error| self.refusal(error))?;
        let Some(Reply::Session(session)) = applied.replies.first() else {
            self.check_newer(request.data_dir, request.previous)?;
            return Err(Refusal::Busy { what: "another worker is connecting".into() });
        };
        let retried = self.with_waiting_retry(request.adopted.iter().chain(&request.to_report));
        self.inner.volatile.workers.await_results(*session, retried, self.inner.clock.boot_ms());
        let (keep_ms, kept) = request.keeping.map(|keeping| (keeping.keep_ms, keeping.kept)).unwrap_or_default();
        self.note_keeping(*session, request.data_dir, keep_ms).await?;
        self.note_accounts(*session, request.data_dir, request.accounts.clone()).await?;
        let heartbeat = Heartbeat {
            cluster: self.inner.cluster,
            ledger: self.inner.shared.current().number(),
            worker: request.worker.clone(),
            session: *session,
            now: request.now + (self.inner.clock.boot_ms() - came_boot_ms),
            slots: request.slots,
            running: 0,
            waiting: 0,
            is_draining: false,
            trouble: None,
            version: None,
            git_commit: None,
            level: None,
            findings: Vec::new(),
            secret_files: None,
            accounts: request.accounts,
        };
        let grant = self.grant(*session, heartbeat).await?;
        self.check_kept(&kept)?;
        log::info!("worker {} has joined with {} slots (session {session})", request.worker, request.slots);
        Ok(SessionOpened { cluster: self.inner.cluster, session: *session, grant })
    }

    /// Those of these runs that are closed, and whose retry has no worker yet.
    fn with_waiting_retry<'a>(&self, runs: impl Iterator<Item = &'a RunRef>) -> BTreeSet<RunId> {
        let ledger = self.inner.shared.current();
        let closed = BTreeSet::from_iter(runs.map(|of| of.run).filter(|run| ledger.open_run(*run).is_none()));
        if closed.is_empty() {
            return closed;
        }
        ledger.open_runs().filter(|run| run.assigned.is_none()).filter_map(|run| run.retry_of).filter(|run| closed.contains(run)).collect()
    }

    /// Commits how long commands outlive this worker, before its first grant (PROTOCOL D3). Also deletes that for forgotten workers.
    async fn note_keeping(&self, session: SessionId, data_dir: Uuid, keep_ms: u64) -> Result<(), Refusal> {
        let (ledger, key) = (self.inner.shared.ledger(), data_dir.to_string());
        let value = (keep_ms > 0).then(|| u32::try_from(keep_ms).unwrap_or(u32::MAX));
        if ledger.value(KEEPS_RUNS, &key) == value {
            return Ok(());
        }
        let request = |key: &str| Request { id: Uuid::new_v5(&data_dir, format!("{session} {key}").as_bytes()), is_named: false };
        let put = Command::put(request(&key), KEEPS_RUNS, &key, value.as_ref()).expect("JSON has every number of this type");
        let in_use: HashSet<String> =
            ledger.sessions().chain(ledger.ended_sessions()).map(|session| session.data_dir.to_string()).collect();
        let unused = ledger.settings_of(KEEPS_RUNS.name).filter(|(key, _)| !in_use.contains(*key)).take(FORGOTTEN_MAX);
        let commands = [put].into_iter().chain(unused.map(|(key, _)| Command::unset(request(key), KEEPS_RUNS, key))).collect();
        self.inner.keep(commands).await.map_err(|error| self.refusal(error))
    }

    /// Commits the users of this worker and its rules for containers, before it gets runs.
    async fn note_accounts(&self, session: SessionId, data_dir: Uuid, accounts: Option<Accounts>) -> Result<(), Refusal> {
        let key = data_dir.to_string();
        if self.inner.shared.current().value(ACCOUNTS, &key) == accounts {
            return Ok(());
        }
        let request = Request { id: Uuid::new_v5(&data_dir, format!("{session} accounts").as_bytes()), is_named: false };
        let put = Command::put(request, ACCOUNTS, &key, accounts.as_ref()).expect("JSON has every text");
        self.inner.keep(vec![put]).await.map_err(|error| self.refusal(error))
    }

    /// Refuses a worker with kept runs that are closed (PROTOCOL E6). Its session must be open, so that the others can't be given up.
    fn check_kept(&self, kept: &[RunRef]) -> Result<(), Refusal> {
        let ledger = self.inner.shared.current();
        let is_closed = |of: &&RunRef| ledger.open_run(of.run).is_none_or(|run| run.epoch != of.epoch);
        let closed: Vec<_> = kept.iter().filter(is_closed).map(|of| of.run).collect();
        if closed.is_empty() { Ok(()) } else { Err(Refusal::RunsClosed(closed)) }
    }

    /// Refuses a request that does not name the worker's newest session (PROTOCOL C1).
    fn check_newer(&self, data_dir: Uuid, previous: Option<SessionId>) -> Result<(), Refusal> {
        let newest = self.inner.shared.current().newest_session(data_dir);
        match newest.filter(|newest| Some(*newest) > previous) {
            Some(newest) if !mutation::is(Mutation::StaleSessionOpens) => Err(Refusal::NewerSession { newest }),
            _ => Ok(()),
        }
    }

    /// Refuses a second worker with the same name but another data directory, until the lease of the first has surely lapsed (PROTOCOL C1).
    fn check_rival(&self, request: &OpenSession) -> Result<(), Refusal> {
        let ledger = self.inner.shared.current();
        let rivals = ledger.sessions().filter(|session| session.worker == request.worker && session.data_dir != request.data_dir);
        // The loop ends sessions with a lapsed lease. Until that is committed, the lease may still be valid.
        let Some(rival) = rivals.min_by_key(|session| session.id) else { return Ok(()) };
        self.note_refusal(&request.worker, &RefusalCause::NameInUse, None);
        let silence_ms = self.inner.volatile.workers.silence_ms(rival.id, self.inner.clock.boot_ms()).unwrap_or(0);
        let what = format!(
            "another worker named {} (data directory {}) may still be running. It has been silent for {} s of {} s",
            request.worker,
            rival.data_dir,
            silence_ms / SECOND_MS,
            lease_ms() / SECOND_MS
        );
        Err(Refusal::Busy { what })
    }

    pub async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<Grant, Refusal> {
        self.check_ledger(Some(heartbeat.cluster), heartbeat.ledger)?;
        if self.inner.shared.current().session(heartbeat.session).is_none() {
            if !self.inner.is_licensed() {
                return Err(self.not_leader());
            }
            return Err(Refusal::OtherSession { ours: None, given: heartbeat.session });
        }
        let session = heartbeat.session;
        self.learn_accounts(&heartbeat);
        self.grant(session, heartbeat).await
    }

    /// For a session that a leader of an earlier release has opened. If the commit fails, the next heartbeat repeats it.
    fn learn_accounts(&self, heartbeat: &Heartbeat) -> Option<()> {
        let accounts = heartbeat.accounts.as_ref().filter(|_| self.inner.is_licensed())?;
        let ledger = self.inner.shared.current();
        let session = ledger.session(heartbeat.session).filter(|session| ledger.workers().accounts_of(session) != Some(accounts))?.clone();
        let engine = self.clone();
        let accounts = Some(accounts.clone());
        tokio::spawn(async move { engine.note_accounts(session.id, session.data_dir, accounts).await });
        Some(())
    }

    /// Returns a grant when a quorum has confirmed that this node still leads (PROTOCOL C3). The heartbeat is noted even if this node is
    /// not the leader.
    async fn grant(&self, session: SessionId, heartbeat: Heartbeat) -> Result<Grant, Refusal> {
        let is_over = || Refusal::OtherSession { ours: None, given: session };
        let (is_draining, worker) = (heartbeat.is_draining, heartbeat.worker.clone());
        let leads = self.inner.is_licensed();
        let spared = if leads { 0 } else { spared_beats(&self.inner.shared.current()) };
        let was_fresh = self.inner.volatile.workers.is_fresh(session, self.inner.clock.boot_ms());
        if !self.inner.volatile.workers.seen(session, self.inner.clock.wall(), self.inner.clock.boot_ms(), heartbeat, spared) {
            // Only a leader ends sessions, and it ends this one.
            return Err(if self.inner.is_licensed() { is_over() } else { self.not_leader() });
        }
        if leads && (is_draining || !was_fresh) {
            self.inner.shared.wake(); // Other workers should get its runs soon, or it should get those that wait.
        }
        if mutation::is(Mutation::GrantsWithoutQuorum) && self.inner.is_licensed() {
            return Ok(self.grant_of(&worker, self.inner.shared.status().term));
        }
        let confirmed = self.inner.quorum.confirm(&self.inner.shared, !was_fresh).await;
        let Some(term) = confirmed.filter(|_| self.inner.is_licensed()) else { return Err(self.not_leader()) };
        if self.inner.shared.current().session(session).is_none() {
            return Err(is_over()); // The session ended in the meantime.
        }
        Ok(self.grant_of(&worker, term))
    }

    fn grant_of(&self, worker: &WorkerId, term: u64) -> Grant {
        let ledger = self.inner.shared.current();
        Grant {
            ledger: ledger.number(),
            term,
            now: self.inner.clock.wall(),
            permit_ms: limits::START_PERMIT_MS as u64,
            lease_ms: lease_ms() as u64,
            recorded_up_to: self.recorded_up_to(worker),
            layout: Some(Layout { controllers: self.inner.controllers(), level: ledger.level() }),
            spared_beats: Some(spared_beats(&ledger)).filter(|beats| *beats > 0),
        }
    }

    /// The database has all runs of this worker that were closed up to this index, with their output (PROTOCOL E4).
    fn recorded_up_to(&self, worker: &WorkerId) -> u64 {
        let ledger = self.inner.shared.current();
        let lane = ledger.unrecorded().next().map_or(ledger.applied(), |(index, _)| index - 1);
        let outputs = ledger.missing_outputs().filter(|(_, output)| output.worker == *worker).map(|(_, output)| output.closed_at - 1);
        outputs.min().map_or(lane, |output| output.min(lane))
    }

    /// Closes a session at the worker's request. The worker runs nothing, has reported all ends, and starts nothing more. So runs that are
    /// still assigned to it have not started (PROTOCOL D1).
    pub async fn close_session(&self, request: CloseSession) -> Result<(), Refusal> {
        self.check_ledger(Some(request.cluster), request.ledger)?;
        if !self.inner.is_licensed() {
            return Err(self.not_leader());
        }
        let ledger = self.inner.shared.current();
        let Some(session) = ledger.session(request.session).filter(|session| session.worker == request.worker) else { return Ok(()) };
        let command = Command::EndSession { at: self.inner.clock.wall(), session: session.id, unstarted_after: UnixMs::MIN };
        self.inner.proposer.propose(vec![command]).await.map_err(|error| self.refusal(error))?;
        log::info!("worker {} has left (session {})", request.worker, request.session);
        Ok(())
    }

    pub(crate) fn refusal(&self, error: EngineError) -> Refusal {
        match error {
            EngineError::NoLeader(_) => self.not_leader(),
            EngineError::Busy(what) => Refusal::Busy { what },
            EngineError::Conflict(why) => Refusal::Conflict(why),
            other => Refusal::Failed(other.to_string()),
        }
    }
}
