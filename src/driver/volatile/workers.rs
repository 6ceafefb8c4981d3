//! The sessions of the workers as this controller hears them: their heartbeats, leases and permits. Also the workers that it refuses.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::Notify;

use chrono_flow_engine::absence;
use chrono_flow_engine::clock::{Reading, Source};
use chrono_flow_engine::leases::{FRESH_MS, Leases, lease_ms, spared_beats};
use chrono_flow_engine::placement::{Fleet, Health};
use chrono_flow_engine::query::refusals::{self, Record, Records};
use chrono_flow_engine::staging::Staging;
use chrono_flow_ledger::{Command, Ledger, Session};
use chrono_flow_model::level::OF_OLDEST_WORKER;
use chrono_flow_model::settings::{DRAINED, INVITED_WORKER, WORKER_LABELS};
use chrono_flow_model::trouble::Finding;
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{RunId, SessionId, UnixMs, WorkerId, WorkerInfo, WorkerState};
use chrono_flow_platform::os::lock::Locked;
use chrono_flow_rpc::services::wire::Heartbeat;

use super::clocks::Clocks;

/// The longest time that a returning worker gets no runs, because it has not reported its lost ones.
const RESULTS_WAIT_MS: i64 = 5_000;
const TIDY_EVERY_MS: i64 = 10_000;

pub struct Workers {
    state: Mutex<State>,
    /// Used while `state` is locked, so that no worker gets runs before its clock is compared.
    clocks: Arc<Clocks>,
    pub has_refused: Notify,
}

#[derive(Default)]
struct State {
    leases: Leases,
    sessions: foldhash::HashMap<SessionId, Seen>,
    /// When the notes of absent workers are next checked.
    tidy_at_boot_ms: i64,
    stopping: BTreeSet<SessionId>,
    returning: BTreeMap<SessionId, Returning>,
    /// Refusals that the ledger does not have yet.
    refused: Records,
}

/// A worker that has come back with runs that were given up as lost.
struct Returning {
    unreported: BTreeSet<RunId>,
    until_boot_ms: i64,
}

struct Seen {
    at: UnixMs,
    heartbeat: Option<Heartbeat>,
    first_heard_boot_ms: Option<i64>,
}

impl Workers {
    pub fn new(clocks: Arc<Clocks>) -> Workers {
        Workers { state: Mutex::default(), clocks, has_refused: Notify::new() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // No code that can panic runs under this lock.
        self.state.locked()
    }

    // ---- sessions

    /// This node begins to lead. The leases of its predecessor still count (PROTOCOL C4).
    pub fn lead(&self, now_boot_ms: i64) {
        self.lock().leases.lead(now_boot_ms);
    }

    /// Follows a session that has changed in the ledger. If it was never heard, its silence begins now.
    pub fn follow(&self, ledger: &Ledger, id: SessionId, now: Reading) {
        let mut state = self.lock();
        state.leases.follow_one(ledger, id, now.boot_ms);
        if ledger.session(id).is_some() {
            state.sessions.entry(id).or_insert(Seen { at: now.wall, heartbeat: None, first_heard_boot_ms: None });
            return;
        }
        self.clocks.forget_worker(id);
        state.stopping.remove(&id);
        state.returning.remove(&id);
        state.sessions.remove(&id);
    }

    /// Gives a new session no runs until it has reported these lost ones. A late success makes a retry needless (PROTOCOL F3).
    pub(crate) fn await_results(&self, session: SessionId, unreported: BTreeSet<RunId>, now_boot_ms: i64) {
        if !unreported.is_empty() {
            self.lock().returning.insert(session, Returning { unreported, until_boot_ms: now_boot_ms + RESULTS_WAIT_MS });
        }
    }

    /// The ledger has the ends of these runs. Returns true if the session can get runs from now on.
    pub(crate) fn took_results(&self, session: SessionId, runs: impl Iterator<Item = RunId>) -> bool {
        let mut state = self.lock();
        let Some(returning) = state.returning.get_mut(&session) else { return false };
        for run in runs {
            returning.unreported.remove(&run);
        }
        returning.unreported.is_empty() && state.returning.remove(&session).is_some()
    }

    /// A worker refused an order. It gets no more work until its next heartbeat. Returns whether this has changed.
    pub fn declined(&self, session: SessionId, why: &str) -> bool {
        let mut state = self.lock();
        let heartbeat = state.sessions.get_mut(&session).and_then(|seen| seen.heartbeat.as_mut());
        heartbeat.is_some_and(|heartbeat| heartbeat.trouble.replace(why.to_owned()).is_none())
    }

    /// Notes a heartbeat. Returns false if the session is closed or about to be closed. Such a session gets no grant.
    pub fn seen(&self, session: SessionId, at: UnixMs, at_boot_ms: i64, heartbeat: Heartbeat, spared_beats: u32) -> bool {
        let mut state = self.lock();
        if !state.leases.heard_sparing(session, at_boot_ms, spared_beats) {
            return false;
        }
        if heartbeat.is_draining {
            state.stopping.insert(session);
        } else {
            state.stopping.remove(&session);
        }
        self.clocks.sample(Source::Worker(session), heartbeat.now.since(at), 0, at_boot_ms);
        let first_heard_boot_ms = state.sessions.get(&session).and_then(|seen| seen.first_heard_boot_ms).or(Some(at_boot_ms));
        state.sessions.insert(session, Seen { at, heartbeat: Some(heartbeat), first_heard_boot_ms });
        true
    }

    /// Whether a worker has sent a heartbeat for this open session. The one that stands for its opening has no version.
    pub(crate) fn is_in_use(&self, session: SessionId) -> bool {
        self.lock().sessions.get(&session).and_then(|seen| seen.heartbeat.as_ref()).is_some_and(|heartbeat| heartbeat.version.is_some())
    }

    /// Whether this controller knows which runs a worker has started. After a restart, it must hear that again.
    pub(crate) fn has_told_starts(&self, session: SessionId, now_boot_ms: i64) -> bool {
        let first = self.lock().sessions.get(&session).and_then(|seen| seen.first_heard_boot_ms);
        first.is_some_and(|first| now_boot_ms - first >= RESULTS_WAIT_MS)
    }

    /// Whether a session has sent a heartbeat lately.
    pub fn is_fresh(&self, session: SessionId, now_boot_ms: i64) -> bool {
        let state = self.lock();
        state.leases.is_surely_fresh(session, now_boot_ms) && state.sessions.get(&session).is_some_and(|seen| seen.heartbeat.is_some())
    }

    /// Whether a session may still start runs.
    pub fn has_permit(&self, session: SessionId, now_boot_ms: i64) -> bool {
        self.lock().leases.has_permit(session, now_boot_ms)
    }

    /// How long a session has been silent, as the leader must count it (PROTOCOL C4).
    pub fn silence_ms(&self, session: SessionId, now_boot_ms: i64) -> Option<i64> {
        self.lock().leases.silence_ms(session, now_boot_ms)
    }

    /// Whether a session has been silent for longer than its lease.
    pub fn is_silent(&self, session: SessionId, now_boot_ms: i64) -> bool {
        self.lock().leases.is_silent(session, now_boot_ms)
    }

    /// The commands for workers that are silent.
    pub fn plan_lost(&self, ledger: &Ledger, staging: &Staging, now: Reading, skew_ms_max: i64) -> Vec<Command> {
        let mut state = self.lock();
        let mut commands = state.leases.plan(ledger, staging, now, skew_ms_max);
        if commands.is_empty() && now.boot_ms >= state.tidy_at_boot_ms {
            state.tidy_at_boot_ms = now.boot_ms + TIDY_EVERY_MS;
            return absence::outdated_notes(ledger, now.wall);
        }
        commands.extend(absence::notes(ledger, &commands, &state.stopping, now.wall));
        commands
    }

    /// The remaining time in which a guardian may keep runs of this worker (PROTOCOL D3).
    pub(crate) fn kept_ms(&self, ledger: &Ledger, worker: &WorkerId, now_boot_ms: i64) -> Option<i64> {
        let is_its = |session| ledger.any_session(session).is_some_and(|session| session.worker == *worker);
        let runs = ledger.open_runs().filter(|run| run.assigned.as_ref().is_some_and(|assigned| is_its(assigned.session)));
        runs.filter_map(|run| self.lock().leases.kept_ms(ledger, run, now_boot_ms)).max()
    }

    // ---- refusals

    pub(crate) fn refused(&self, worker: WorkerId, record: Record) {
        let mut state = self.lock();
        if record.fits(&worker, &state.refused) {
            state.refused.insert(worker, record);
            self.has_refused.notify_one();
        }
    }

    pub(crate) fn take_refused(&self) -> Records {
        std::mem::take(&mut self.lock().refused)
    }

    // ---- lists

    /// The names of the workers whose version lacks this level.
    pub fn below(&self, ledger: &Ledger, level: u32) -> Vec<String> {
        let state = self.lock();
        let level_of = |id| Some(state.sessions.get(&id)?.heartbeat.as_ref()?.level.unwrap_or(OF_OLDEST_WORKER));
        ledger.sessions().filter(|it| level_of(it.id).is_some_and(|own| own < level)).map(|it| it.worker.to_string()).collect()
    }

    /// The workers that can get runs. `answers` tells whether a worker acknowledges its orders.
    pub fn fleet(
        &self,
        ledger: &Ledger,
        staging: &Staging,
        full: &BTreeSet<SessionId>,
        answers: impl Fn(SessionId) -> bool,
        now_boot_ms: i64,
    ) -> Fleet {
        let state = self.lock();
        let [has_invited, has_drained, has_labels] =
            [INVITED_WORKER.name, DRAINED.name, WORKER_LABELS.name].map(|kind| ledger.settings_of(kind).next().is_some());
        let health = |session: &Arc<Session>| {
            let id = session.id;
            let heartbeat = state.sessions.get(&id)?.heartbeat.as_ref()?;
            let invited = has_invited.then(|| ledger.invited_worker(&session.worker)).flatten();
            let is_drained = has_drained && ledger.is_drained(&session.worker);
            let is_welcome = invited.as_ref().is_none_or(|invited| invited.key.is_some());
            let is_willing = !heartbeat.is_draining && heartbeat.trouble.is_none() && !is_drained && is_welcome;
            // Until the ledger has its `--containers`, the worker would get jobs that it must refuse.
            let noted = ledger.workers().accounts_of(session).and_then(|accounts| accounts.containers.as_ref());
            let is_noted = heartbeat.accounts.as_ref().is_none_or(|accounts| accounts.containers.as_ref() == noted);
            let takes_work = is_willing && is_noted && state.leases.is_fresh(id, now_boot_ms) && !self.clocks.is_worker_off(id);
            Some((
                id,
                Health {
                    session: if has_labels { ledger.labelled(session) } else { session.clone() },
                    level: heartbeat.level.unwrap_or(OF_OLDEST_WORKER),
                    limits: invited.map(|invited| invited.limits),
                    takes_work,
                    answers: answers(id) && state.leases.is_surely_fresh(id, now_boot_ms),
                    is_full: full.contains(&id),
                    outstanding: staging.outstanding(id),
                },
            ))
        };
        let mut sessions = HashMap::with_capacity(ledger.sessions_len());
        sessions.extend(ledger.sessions().filter_map(health));
        let is_unheard =
            |health: &&Health| health.takes_work && !health.answers && !state.leases.is_surely_fresh(health.session.id, now_boot_ms);
        let returning = state.returning.iter().filter(|(_, it)| now_boot_ms < it.until_boot_ms).map(|(id, _)| *id);
        Fleet {
            unheard: sessions.values().filter(is_unheard).map(|health| health.session.id).chain(returning).collect(),
            sessions,
            index: Default::default(),
            roster: ledger.roster(),
        }
    }

    /// Sessions whose workers have announced a stop.
    pub fn stopping(&self) -> BTreeSet<SessionId> {
        self.lock().stopping.clone()
    }

    /// Lists each worker by its newest session. A worker without an open session is unreachable. `is_led`: another controller leads. Not
    /// every worker reports to this controller, so for a worker that was never heard here, the ledger counts: the leader would have ended
    /// the session of a silent worker.
    pub fn list(&self, ledger: &Ledger, is_led: bool, now_boot_ms: i64) -> Vec<WorkerInfo> {
        let state = self.lock();
        let mut newest: BTreeMap<&WorkerId, &Arc<Session>> = BTreeMap::new();
        for session in ledger.ended_sessions().chain(ledger.sessions()) {
            let place = newest.entry(&session.worker).or_insert(session);
            if (place.ended_at.is_some(), session.id) > (session.ended_at.is_some(), place.id) {
                *place = session;
            }
        }
        let is_off = |session: &Session| self.clocks.is_worker_off(session.id);
        let assigned = LazyCell::new(|| assigned_runs(ledger));
        let describe = |session: &Arc<Session>| {
            let mut worker = state.worker(&ledger.labelled(session), ledger, is_led, is_off(session), now_boot_ms);
            // `worker drain` relies on this number. Silence does not end a command, and the last heartbeat may be older than a run.
            if ledger.is_drained(&session.worker) || state.sessions.get(&session.id).is_none_or(|seen| seen.heartbeat.is_none()) {
                worker.running = worker.running.max(assigned.get(&session.worker).map_or(0, |runs| runs.saturating_sub(worker.staged)));
            }
            worker
        };
        // A temporary worker that has left is shown only while runs wait for it.
        let has_left = |session: &&Arc<Session>| {
            session.ended_at.is_some()
                && ledger.workers().stay_of(&session.worker) == Stay::Temporary
                && !assigned.contains_key(&session.worker)
        };
        newest.into_values().filter(|session| !has_left(session)).map(describe).collect()
    }

    /// Like `list`, with the refusals. A refused worker may never have had a session.
    pub(crate) fn list_with_refused(&self, ledger: &Ledger, is_led: bool, now: UnixMs, now_boot_ms: i64) -> Vec<WorkerInfo> {
        let mut workers = self.list(ledger, is_led, now_boot_ms);
        let spared_ms = if is_led { i64::from(spared_beats(ledger)) * chrono_flow_model::limits::HEARTBEAT_MS } else { 0 };
        for (id, Record { refusal, .. }) in refusals::current(ledger, now) {
            let place = workers.binary_search_by(|worker| worker.id.cmp(&id)).unwrap_or_else(|place| {
                let invited = ledger.invited_worker(&id).is_some_and(|invited| invited.key.is_some());
                workers.insert(place, WorkerInfo { invited, ..WorkerInfo::named(id, WorkerState::Unreachable) });
                place
            });
            let worker = &mut workers[place];
            // After a crash, the old session stays open for a while.
            let is_quiet = worker.lease_expires_at.is_some_and(|end| now.since(end) + lease_ms() > FRESH_MS + spared_ms);
            if worker.state == WorkerState::Unreachable || is_quiet {
                (worker.state, worker.trouble) = (WorkerState::Refused, Some(refusal.reason.clone()));
            }
            worker.refusal = Some(refusal);
        }
        workers
    }

    pub(crate) fn with_secret_file(&self, path: &str) -> BTreeSet<WorkerId> {
        let state = self.lock();
        let heartbeats = state.sessions.values().filter_map(|seen| seen.heartbeat.as_ref());
        heartbeats.filter(|it| it.secret_files.as_ref().is_some_and(|files| files.may_have(path))).map(|it| it.worker.clone()).collect()
    }

    /// False if every worker has listed its secret files, and none has one of these paths.
    pub(crate) fn may_have_secret_file(&self, paths: &[String]) -> bool {
        let state = self.lock();
        let mut lists = state.sessions.values().map(|seen| seen.heartbeat.as_ref()?.secret_files.as_ref());
        lists.any(|files| files.is_none_or(|files| paths.iter().any(|path| files.may_have(path))))
    }

    /// What the workers have found wrong with their machines.
    pub(crate) fn findings(&self) -> Vec<(WorkerId, Finding)> {
        let state = self.lock();
        let heartbeats = state.sessions.values().filter_map(|seen| seen.heartbeat.as_ref());
        let mut all = Vec::from_iter(heartbeats.flat_map(|beat| beat.findings.iter().map(|it| (beat.worker.clone(), it.clone()))));
        all.sort_by(|(one, _), (other, _)| one.cmp(other));
        all
    }
}

/// The workers without an open session: since when each is away if it is missed, and None if it is not.
pub fn absent(ledger: &Ledger, now: UnixMs) -> BTreeMap<WorkerId, Option<UnixMs>> {
    let assigned = LazyCell::new(|| assigned_runs(ledger));
    let since = |session: &Arc<Session>| {
        session.ended_at.filter(|_| absence::is_missed(ledger, session, assigned.contains_key(&session.worker), now))
    };
    ledger.ended_sessions().map(|session| (session.worker.clone(), since(session))).collect()
}

/// Counts the open runs of each worker.
fn assigned_runs(ledger: &Ledger) -> BTreeMap<&WorkerId, u32> {
    let mut counts = BTreeMap::new();
    for session in ledger.open_runs().filter_map(|run| ledger.any_session(run.assigned.as_ref()?.session)) {
        *counts.entry(&session.worker).or_default() += 1;
    }
    counts
}

/// The drained workers that have opened a session since their drain began.
pub fn still_drained(ledger: &Ledger) -> BTreeSet<WorkerId> {
    // The setting is the index at which the drain began. Release 2 writes `true`.
    let began = |worker: &WorkerId| ledger.setting(DRAINED.name, &worker.0).map(|index| index.parse().unwrap_or(0));
    let later = ledger.sessions().filter(|session| began(&session.worker).is_some_and(|index| session.id.0 > index));
    later.map(|session| session.worker.clone()).collect()
}

impl State {
    fn worker(&self, session: &Session, ledger: &Ledger, is_led: bool, is_clock_off: bool, now_boot_ms: i64) -> WorkerInfo {
        let (is_drained, invited) = (ledger.is_drained(&session.worker), ledger.invited_worker(&session.worker));
        let revoked = invited.as_ref().filter(|invited| invited.key.is_none()).map(|_| "somebody has revoked it".to_owned());
        let seen = self.sessions.get(&session.id);
        let heartbeat = seen.and_then(|seen| seen.heartbeat.as_ref());
        let is_heard = heartbeat.is_some() || !is_led;
        let is_silent = is_heard && self.leases.is_silent(session.id, now_boot_ms);
        let state = match heartbeat {
            _ if seen.is_none() || session.ended_at.is_some() || is_silent => WorkerState::Unreachable,
            _ if revoked.is_some() => WorkerState::Blocked,
            _ if is_drained || heartbeat.is_some_and(|heartbeat| heartbeat.is_draining) => WorkerState::Draining,
            _ if is_clock_off => WorkerState::BadClock,
            Some(heartbeat) if heartbeat.trouble.is_some() => WorkerState::Blocked,
            _ => WorkerState::Ready,
        };
        let is_quiet = is_heard && !(heartbeat.is_some() && self.leases.is_fresh(session.id, now_boot_ms));
        let quiet = (is_quiet && state != WorkerState::Unreachable).then(|| "it sends no heartbeats, and may be restarting".to_owned());
        let accounts = ledger.workers().accounts_of(session);
        WorkerInfo {
            id: session.worker.clone(),
            address: session.address.clone(),
            labels: session.labels.clone(),
            changed_labels: ledger.label_overrides(&session.worker).into_keys().collect(),
            invited: invited.is_some() && revoked.is_none(),
            stay: if invited.is_some() { ledger.workers().stay_of(&session.worker) } else { Stay::Expiring },
            folders: invited.map(|invited| invited.limits.folders).unwrap_or_default(),
            containers: accounts.and_then(|accounts| accounts.containers.as_ref()).map(|rules| rules.backend),
            only_containers: accounts.is_some_and(|accounts| !accounts.run_commands()),
            slots: session.slots,
            running: heartbeat.map_or(0, |heartbeat| heartbeat.running),
            staged: heartbeat.map_or(0, |heartbeat| heartbeat.waiting),
            state,
            trouble: revoked.or_else(|| heartbeat.and_then(|heartbeat| heartbeat.trouble.clone())).or(quiet),
            lease_expires_at: seen.filter(|_| is_heard).map(|seen| seen.at + lease_ms()),
            version: heartbeat.and_then(|heartbeat| heartbeat.version).map(|version| version.to_string()),
            git_commit: heartbeat.and_then(|heartbeat| heartbeat.git_commit).map(|commit| commit.to_string()),
            refusal: None,
        }
    }
}
