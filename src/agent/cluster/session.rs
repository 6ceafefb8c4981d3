//! Keeps a session with the cluster open (PROTOCOL C1, C3). Opens it with the proofs from the journal, sends heartbeats, and opens a new
//! session when the old one is closed.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior};

use crate::runs::Now;
use chrono_flow_model::limits::HEARTBEAT_MS;
use chrono_flow_model::{RunId, SessionId};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::link::Backoff;
use chrono_flow_rpc::services::wire::{Heartbeat, Refusal, Report, RunReport, SessionOpened};

use super::calls::{Caller, LEAVE_PATIENCE, granted, until_shared_beat};
use super::links::{Links, Missed};
use super::requests::{AgentRequest, AgentStatus, SessionRequest};

const HEARTBEAT: Duration = Duration::from_millis(HEARTBEAT_MS as u64);
/// The minimum pause between heartbeats, even if a grant is urgent.
const HEARTBEAT_PAUSE_MIN: Duration = Duration::from_millis(50);
/// A later grant counts as missing for the followers. Together with a heartbeat, this is shorter than the default look-ahead.
const GRANT_PATIENCE: Duration = Duration::from_millis(600);
/// How long to wait for a connection to a controller before trying the next one.
const CONNECT_PATIENCE: Duration = Duration::from_millis(500);
/// A repeated refusal is logged again after this many attempts.
const ATTEMPTS_BETWEEN_WARNINGS: u32 = 120;
/// The first refusals are not logged, because there may be an election.
const ATTEMPTS_QUIET: u32 = 3;
const NO_PORT: &str = "a leader of release 2 can't reach it. Upgrade the controllers, or give it --controllers and --rpc-listen";

/// State that the agent's tasks share.
pub struct AgentContext {
    pub caller: Caller,
    pub requests: mpsc::Sender<AgentRequest>,
    pub status: watch::Receiver<AgentStatus>,
    pub links: Links,
    pub clock: Box<dyn Fn() -> Now + Send + Sync>,
    pub grant_wish: Arc<GrantWish>,
    /// The worker has given up its session and wants no other: it sends no more heartbeats and opens no session.
    pub has_left: AtomicBool,
    /// The problems of this machine, for the heartbeats.
    pub findings: std::sync::Mutex<Vec<chrono_flow_model::trouble::Finding>>,
    /// The files in `--secrets-dir`, for the heartbeats.
    pub secret_files: std::sync::Mutex<Option<chrono_flow_model::secrets::SecretFiles>>,
}

/// Triggers heartbeats early, because something waits for a grant.
pub struct GrantWish(watch::Sender<()>);

impl Default for GrantWish {
    fn default() -> GrantWish {
        GrantWish(watch::Sender::new(()))
    }
}

impl GrantWish {
    pub fn wish(&self) {
        self.0.send_replace(());
    }
}

impl AgentContext {
    fn heartbeat(&self, session: SessionId) -> Option<Heartbeat> {
        let heartbeat = self.caller.heartbeat(&self.status.borrow(), session, (self.clock)().wall())?;
        Some(Heartbeat { findings: self.findings.locked().clone(), secret_files: self.secret_files.locked().clone(), ..heartbeat })
    }

    #[doc(hidden)]
    pub fn report(&self, session: SessionId, runs: Vec<RunReport>) -> Option<Report> {
        self.caller.report(&self.status.borrow(), session, runs)
    }

    /// Waits until a session is open.
    pub(super) async fn session_open(&self) -> SessionId {
        loop {
            if let Some(session) = self.status.borrow().session {
                return session;
            }
            if self.status.clone().wait_for(|status| status.session.is_some()).await.is_err() {
                // The main loop has ended, and this task ends soon.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns false if the main loop has ended.
    #[doc(hidden)]
    pub async fn request(&self, request: SessionRequest) -> bool {
        self.requests.send(AgentRequest::Session(request)).await.is_ok()
    }

    /// Returns false if the main loop has ended.
    pub(crate) async fn acknowledged(&self, runs: Vec<(RunId, u64)>) -> bool {
        runs.is_empty() || self.request(SessionRequest::Acknowledged(runs)).await
    }

    /// Passes a refusal on to the run table. Returns true if it changes the next request for a session.
    pub(crate) async fn refused(&self, refusal: Refusal) -> bool {
        let (reply, is_news) = oneshot::channel();
        self.request(SessionRequest::Refused { refusal, reply }).await && is_news.await.unwrap_or(false)
    }
}

/// Opens a session whenever there is none.
pub async fn run(shared: Arc<AgentContext>) {
    loop {
        if !open(&shared).await {
            return;
        }
        if shared.status.clone().wait_for(|status| status.session.is_none()).await.is_err() {
            return;
        }
        if shared.has_left.load(Ordering::Relaxed) {
            return; // A heartbeat in flight has reported it already.
        }
        log::warn!("the session has ended; returning the runs that have not started");
    }
}

/// Opens a session at the leader. Returns false if the main loop has ended.
async fn open(shared: &AgentContext) -> bool {
    let mut backoff = Backoff::default();
    let (mut said, mut attempts) = (String::new(), 0);
    loop {
        // Running commands may end between two attempts, so each attempt asks for them.
        let (reply, claims) = oneshot::channel();
        if !shared.request(SessionRequest::Claims { reply }).await {
            return false;
        }
        let Ok(claims) = claims.await else { return false };
        let request = shared.caller.open_session(claims, (shared.clock)().wall());
        let leader = shared.links.leader();
        let _ = tokio::time::timeout(CONNECT_PATIENCE, leader.is_connected()).await;
        let sent_us = (shared.clock)().boot_us;
        match leader.open_session(request).await {
            Ok(opened) => return enter(shared, sent_us, opened).await,
            Err(missed) => {
                let text = missed.to_string();
                let is_on_the_way = matches!(missed, Missed::NotConnected | Missed::Refused(Refusal::NotLeader { address: Some(_), .. }));
                let is_news = attempts >= ATTEMPTS_QUIET && !is_on_the_way;
                if is_news && (text != said || attempts % ATTEMPTS_BETWEEN_WARNINGS == 0) {
                    log::warn!("waiting for a session: {}: {text}", leader.address());
                    said = text;
                }
                attempts += 1;
                if let Missed::Refused(Refusal::NotLeader { address: Some(leader), .. }) = &missed {
                    shared.links.refer(leader);
                }
                if let Missed::Refused(refusal) = missed
                    && shared.refused(refusal).await
                {
                    continue; // The next request differs from this one.
                }
                shared.links.try_another_leader();
            }
        }
        backoff.wait().await;
    }
}

/// Passes the session on to the run table. It may end there at once, if the worker was frozen for longer than its lease.
async fn enter(shared: &AgentContext, sent_us: i64, opened: SessionOpened) -> bool {
    let SessionOpened { cluster, session, grant } = opened;
    let granted = granted(sent_us, session, &grant);
    let (reply, entered) = oneshot::channel();
    if !shared.request(SessionRequest::Opened { cluster, granted, reply }).await || entered.await.is_err() {
        return false;
    }
    log::debug!("worker {} has session {session} of cluster {cluster}", shared.caller.worker);
    true
}

/// Closes the session: nothing is running, and nothing more starts. So other workers get its assigned runs immediately, not after the
/// lease. Tries for up to `LEAVE_PATIENCE`.
pub(super) async fn leave(shared: &AgentContext) {
    let status = shared.status.borrow().clone();
    let Some(request) = status.session.and_then(|session| shared.caller.close_session(&status, session)) else { return };
    shared.has_left.store(true, Ordering::Relaxed);
    let mut backoff = Backoff::default();
    let tries = async {
        loop {
            let (leader, request) = (shared.links.leader(), request.clone());
            match leader.close_session(request).await {
                Ok(()) => return,
                Err(Missed::Refused(Refusal::NotLeader { address: Some(leader), .. })) => shared.links.refer(&leader),
                Err(_) => {}
            }
            shared.links.try_another_leader();
            backoff.wait().await;
        }
    };
    if tokio::time::timeout(LEAVE_PATIENCE, tries).await.is_err() {
        log::warn!("can't tell a leader that this worker stops. The runs that it has not started wait until its lease ends");
    }
}

/// Sends heartbeats to one controller, whether it leads or not, so that a new leader knows this worker.
pub(super) async fn heartbeats(shared: Arc<AgentContext>, index: usize) {
    let link = shared.links.get(index);
    let mut beat = tokio::time::interval(HEARTBEAT);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut drains = pin!(begins_to_drain(shared.clone()).fuse());
    let mut wishes = shared.grant_wish.0.subscribe();
    let (mut pause_end, mut only_dials_workers) = (Instant::now(), false);
    // The state that this controller has heard as a follower, and the number of heartbeats that it has missed since.
    let (mut known, mut spared) = (None, 0);
    // If this controller spares the others their heartbeats and stops granting, the next leader must hear of this worker at once.
    let mut spares_others = false;
    let stop_sparing = |spares_others: &mut bool| {
        if std::mem::take(spares_others) {
            shared.links.stop_sparing();
            shared.grant_wish.wish();
        }
    };
    loop {
        let wish = async {
            drop(wishes.changed().await);
            tokio::time::sleep_until(pause_end).await;
        };
        tokio::select! {
            biased;
            // The sender lives as long as `shared`.
            () = wish => {
                shared.links.doubt_leader();
                known = None;
            }
            () = link.is_lost(), if known.is_some() || spares_others => {
                known = None;
                stop_sparing(&mut spares_others);
            }
            _ = beat.tick() => {
                if shared.links.spared_beats() > 0 {
                    beat.reset_after(until_shared_beat((shared.clock)().wall()));
                }
            }
            // Reports the drain immediately, so that other workers get the runs in time.
            () = &mut drains => {}
        }
        let session = shared.session_open().await;
        link.is_connected().await;
        if shared.has_left.load(Ordering::Relaxed) {
            return;
        }
        let Some(mut heartbeat) = shared.heartbeat(session) else { continue };
        if std::mem::take(&mut only_dials_workers) && shared.caller.address.is_empty() {
            heartbeat.trouble = Some(NO_PORT.into());
        }
        let state = Some((session, heartbeat.running > 0, heartbeat.is_draining, heartbeat.trouble.clone()));
        if known == state && spared < shared.links.spared_beats() {
            spared += 1;
            continue;
        }
        (known, spared) = (None, 0);
        let sent_us = (shared.clock)().boot_us;
        pause_end = Instant::now() + HEARTBEAT_PAUSE_MIN;
        let mut call = link.heartbeat(heartbeat);
        let in_time = if spares_others { tokio::time::timeout(GRANT_PATIENCE, &mut call).await.ok() } else { None };
        if !matches!(in_time, Some(Ok(_))) {
            stop_sparing(&mut spares_others);
            wishes.mark_unchanged();
        }
        let answer = if let Some(answer) = in_time { answer } else { call.await };
        match answer {
            Ok(grant) => {
                shared.links.set_leader(index);
                spares_others = grant.spared_beats.is_some();
                shared.links.spare(grant.spared_beats.unwrap_or(0));
                only_dials_workers = grant.layout.is_none();
                grant.layout.iter().for_each(|layout| shared.links.note(layout));
                if !shared.request(SessionRequest::Granted(granted(sent_us, session, &grant))).await {
                    return;
                }
            }
            Err(Missed::Refused(Refusal::NotLeader { address: Some(leader), .. })) => {
                shared.links.refer(&leader);
                known = state.filter(|_| shared.links.spared_beats() > 0);
            }
            Err(Missed::Refused(Refusal::NotLeader { .. }) | Missed::NotConnected) => {}
            Err(missed) => {
                log::debug!("a heartbeat to {} was not granted: {missed}", link.address());
                if let Missed::Refused(refusal) = missed {
                    shared.refused(refusal).await;
                }
            }
        }
    }
}

/// Waits until the worker begins to drain. Never returns if the main loop has ended.
async fn begins_to_drain(shared: Arc<AgentContext>) {
    if shared.status.clone().wait_for(|status| status.is_draining).await.is_err() {
        std::future::pending::<()>().await;
    }
}
