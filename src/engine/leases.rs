//! Calculates what a silent worker can still do (PROTOCOL C1, C4, C5, D1 to D3). The leader notes when it last heard from each session.
//! From that it calculates when the start permit, the lease and the commands have surely ended. Pure.
//!
//! Invariants:
//! - The worker counts from when it *sent* a heartbeat, the leader from when it *received* it, which is later. So when a permit has ended
//!   here, it has ended on the worker, apart from the drift of the clocks.
//! - A new leader does not know the last grants of its predecessor, so it counts from its own election (C4). This is safe: a grant needs a
//!   quorum after the heartbeat was sent (C3), and a quorum has since elected this leader.
//! - A session that is about to end gets no more grants, so no grant can arrive after its end is committed.
//!
//! `core` moves the runs. A worker that comes back reports what it did.

use std::sync::{Arc, LazyLock};

use foldhash::HashMap;

use chrono_flow_ledger::{Closing, Command, Ledger, OpenRun, Session};
use chrono_flow_model::level::LARGE_CLUSTERS;
use chrono_flow_model::limits::{HEARTBEAT_MS, LOOKAHEAD_MS_DEFAULT, SESSION_LEASE_MS, START_PERMIT_MS};
use chrono_flow_model::settings::KEEPS_RUNS;
use chrono_flow_model::testing;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::{DAY_MS, HOUR_MS, secs_to_ms};
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{Outcome, Reason, RunState, SessionId, UnixMs};

use super::clock::Reading;
use super::staging::Staging;

/// A worker that has been silent for longer gets no new runs: its permit could end before they start.
pub const FRESH_MS: i64 = 2_500;
/// The permit must cover look-ahead and `DECIDE_SLACK_MS`.
const _: () = assert!(FRESH_MS + LOOKAHEAD_MS_DEFAULT + 250 < START_PERMIT_MS);
/// A follower hears a worker at least every 8 seconds, so its samples of that clock stay valid.
const SPARED_BEATS_MAX: usize = 7;
const SESSIONS_PER_SPARED_BEAT: usize = 25;
/// How much two clocks can differ when they measure the same time span: a percentage, plus some milliseconds.
const DRIFT_PERCENT: i64 = 1;
const DRIFT_MS: i64 = 300;
/// How many clock limits can add up between the clocks of two controllers and a worker. One controller reads the time, another one staged
/// the run, and the worker may start it early by the clock limit (PROTOCOL C6).
const SKEWS: i64 = 3;
/// How long a guardian may need to kill a run after the lease and the grace.
const KILL_MS_MAX: i64 = 2_000;
/// How long a closed session is kept if no run refers to it, and if its worker is not permanent.
const ENDED_KEPT_MS: i64 = DAY_MS;
/// A new leader keeps all sessions for this long. The cluster may have been off, so their workers could not return.
const RETURN_MS: i64 = HOUR_MS;
/// How often to check for silent workers.
const LOOK_EVERY_MS: i64 = 250;
/// Maximum number of lost runs to close in one entry.
const LOST_PER_ENTRY_MAX: usize = 10_000;

/// The longest time that another clock may measure for this span.
const fn drifted(span_ms: i64) -> i64 {
    span_ms + span_ms * DRIFT_PERCENT / 100 + DRIFT_MS
}

/// The longest time after the last heartbeat in which a session can start runs, and in which it can live.
pub const PERMIT_OVER_MS: i64 = drifted(START_PERMIT_MS);
pub const LEASE_OVER_MS: i64 = drifted(SESSION_LEASE_MS);

/// The length of a lease. A build for tests can shorten it, on all controllers alike. It still outlasts the permit (PROTOCOL C5, D1).
pub fn lease_ms() -> i64 {
    static LEASE_MS: LazyLock<i64> = LazyLock::new(|| {
        let wanted = testing::variable("CHRONO_FLOW_SESSION_LEASE_MS").unwrap_or(SESSION_LEASE_MS);
        wanted.clamp(START_PERMIT_MS + HEARTBEAT_MS, SESSION_LEASE_MS)
    });
    *LEASE_MS
}

fn return_ms() -> i64 {
    static MS: LazyLock<i64> = LazyLock::new(|| testing::variable("CHRONO_FLOW_RETURN_MS").unwrap_or(RETURN_MS));
    *MS
}

/// The number of heartbeats in a row that a worker need not send to a follower (PROTOCOL C3).
pub fn spared_beats(ledger: &Ledger) -> u32 {
    static FORCED: LazyLock<Option<usize>> = LazyLock::new(|| testing::variable("CHRONO_FLOW_SPARED_BEATS"));
    let beats = FORCED.unwrap_or(ledger.sessions_len() / SESSIONS_PER_SPARED_BEAT).min(SPARED_BEATS_MAX);
    if ledger.level() < LARGE_CLUSTERS { 0 } else { beats as u32 }
}

/// The start time after which a run has surely not started at `at`, whichever clock the worker used (PROTOCOL C6, D1).
pub fn unstarted_after(at: UnixMs, skew_ms_max: i64) -> UnixMs {
    at + SKEWS * skew_ms_max
}

/// Takes the runs out of a plan whose worker returns with them in `before`, the earlier commands of the same entry (PROTOCOL D2).
pub fn spare_returned(plan: &mut [Command], before: &[Command]) {
    for command in plan {
        let Command::Close { runs, .. } = command else { continue };
        for command in before {
            let Command::OpenSession { held, .. } = command else { continue };
            runs.retain(|closing| !held.contains(&(closing.run, closing.epoch)));
        }
    }
}

#[derive(Default, Debug)]
pub struct Leases {
    sessions: HashMap<SessionId, Lease>,
    /// When this node began to lead. Until then, other leaders may have sent grants.
    leads_since_boot_ms: i64,
    looked_at_boot_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct Lease {
    /// When the session was last heard, or first seen in the ledger.
    heard_boot_ms: i64,
    /// Its next heartbeat may come this much later, because this node did not lead at the last one.
    spared_ms: i64,
    /// Since when the session is closed.
    over_boot_ms: Option<i64>,
    /// Its end is proposed.
    is_ending: bool,
}

impl Leases {
    /// This node begins to lead.
    pub fn lead(&mut self, boot_ms: i64) {
        self.leads_since_boot_ms = boot_ms;
        self.looked_at_boot_ms = None;
        self.sessions.values_mut().for_each(|lease| lease.is_ending = false);
    }

    /// Notes a heartbeat. Returns false if the session is closed or about to be closed, and must get no grant.
    pub fn heard(&mut self, session: SessionId, boot_ms: i64) -> bool {
        self.heard_sparing(session, boot_ms, 0)
    }

    #[doc(hidden)]
    pub fn heard_sparing(&mut self, session: SessionId, boot_ms: i64, spared_beats: u32) -> bool {
        let lease =
            self.sessions.entry(session).or_insert(Lease { heard_boot_ms: boot_ms, spared_ms: 0, over_boot_ms: None, is_ending: false });
        if lease.is_ending || lease.over_boot_ms.is_some() {
            return false;
        }
        (lease.heard_boot_ms, lease.spared_ms) = (boot_ms, i64::from(spared_beats) * HEARTBEAT_MS);
        true
    }

    /// Updates the sessions from the ledger.
    pub fn follow(&mut self, ledger: &Ledger, boot_ms: i64) {
        self.sessions.retain(|id, _| ledger.any_session(*id).is_some());
        ledger.sessions().chain(ledger.ended_sessions()).for_each(|session| self.follow_one(ledger, session.id, boot_ms));
    }

    #[doc(hidden)]
    pub fn follow_one(&mut self, ledger: &Ledger, id: SessionId, boot_ms: i64) {
        let Some(session) = ledger.any_session(id) else {
            self.sessions.remove(&id);
            return;
        };
        let lease = self.sessions.entry(id).or_insert(Lease { heard_boot_ms: boot_ms, spared_ms: 0, over_boot_ms: None, is_ending: false });
        lease.over_boot_ms = lease.over_boot_ms.or(session.ended_at.map(|_| boot_ms));
    }

    /// Whether the permit of this session covers new runs.
    pub fn is_fresh(&self, session: SessionId, boot_ms: i64) -> bool {
        self.lease(session).is_some_and(|lease| !lease.is_ending && boot_ms - lease.heard_boot_ms <= FRESH_MS + lease.spared_ms)
    }

    /// Like `is_fresh`, without the benefit of the doubt that a former follower gives.
    #[doc(hidden)]
    pub fn is_surely_fresh(&self, session: SessionId, boot_ms: i64) -> bool {
        self.lease(session).is_some_and(|lease| boot_ms - lease.heard_boot_ms <= FRESH_MS)
    }

    /// Whether the session may still start runs, as far as this node knows.
    pub fn has_permit(&self, session: SessionId, boot_ms: i64) -> bool {
        self.lease(session).is_some_and(|lease| boot_ms - lease.heard_boot_ms <= START_PERMIT_MS + lease.spared_ms)
    }

    /// Whether the session has been silent for longer than its lease.
    pub fn is_silent(&self, session: SessionId, boot_ms: i64) -> bool {
        self.sessions.get(&session).is_some_and(|lease| boot_ms - lease.heard_boot_ms > lease_ms())
    }

    /// How long a session has been silent. A new leader counts from its own election (PROTOCOL C4).
    pub fn silence_ms(&self, session: SessionId, boot_ms: i64) -> Option<i64> {
        self.sessions.get(&session).map(|lease| boot_ms - lease.heard_boot_ms.max(self.leads_since_boot_ms))
    }

    fn lease(&self, session: SessionId) -> Option<&Lease> {
        self.sessions.get(&session).filter(|lease| lease.over_boot_ms.is_none())
    }

    /// Commands that end sessions with a lapsed lease, and close their lost runs.
    pub fn plan(&mut self, ledger: &Ledger, staging: &Staging, now: Reading, skew_ms_max: i64) -> Vec<Command> {
        if self.looked_at_boot_ms.is_some_and(|looked_at| now.boot_ms < looked_at + LOOK_EVERY_MS) {
            return Vec::new();
        }
        self.looked_at_boot_ms = Some(now.boot_ms);
        let mut commands = self.end_sessions(ledger, now, skew_ms_max);
        let (idle, holding): (Vec<_>, Vec<_>) = ledger.ended_sessions().partition(|session| staging.outstanding(session.id) == 0);
        let is_old = |session: &&Arc<Session>| session.ended_at.is_some_and(|ended_at| now.wall.since(ended_at) >= ENDED_KEPT_MS);
        let had_time = now.boot_ms - self.leads_since_boot_ms >= return_ms();
        let may_expire = |session: &&Arc<Session>| had_time && ledger.workers().stay_of(&session.worker) != Stay::Permanent;
        let sessions: Vec<SessionId> = idle.into_iter().filter(is_old).filter(may_expire).map(|session| session.id).collect();
        if !sessions.is_empty() {
            commands.push(Command::ForgetSessions { sessions });
        }
        if !holding.is_empty() {
            let lost = ledger.open_runs().filter_map(|run| self.lost(ledger, run, now));
            let runs: Vec<Closing> = lost.take(LOST_PER_ENTRY_MAX).collect();
            if !runs.is_empty() {
                commands.push(Command::Close { at: now.wall, runs });
            }
        }
        commands
    }

    fn end_sessions(&mut self, ledger: &Ledger, now: Reading, skew_ms_max: i64) -> Vec<Command> {
        let leads_since = self.leads_since_boot_ms;
        let mut ends = Vec::new();
        for session in ledger.sessions() {
            let Some(lease) = self.sessions.get_mut(&session.id) else { continue };
            let leads_since = if mutation::is(Mutation::NewLeaderDoesNotWait) { i64::MIN } else { leads_since };
            let silence_ms = now.boot_ms - lease.heard_boot_ms.max(leads_since);
            if silence_ms >= drifted(lease_ms()) {
                lease.is_ending = true;
                // This session started nothing after the end of its last permit (PROTOCOL D1).
                let unstarted_after = unstarted_after(now.wall - (silence_ms - PERMIT_OVER_MS), skew_ms_max);
                ends.push(Command::EndSession { at: now.wall, session: session.id, unstarted_after });
            }
        }
        ends
    }

    /// The time left for a guardian to keep this run if its worker has ended (PROTOCOL D3). That can have happened at any time in the
    /// session, so the wait begins at its end.
    #[doc(hidden)]
    pub fn kept_ms(&self, ledger: &Ledger, run: &OpenRun, boot_ms: i64) -> Option<i64> {
        let assigned = run.assigned.as_ref()?;
        let session = ledger.any_session(assigned.session)?;
        let keep_ms: u32 = ledger.value(KEEPS_RUNS, &session.data_dir.to_string())?;
        let over_boot_ms = self.sessions.get(&session.id).and_then(|lease| lease.over_boot_ms).unwrap_or(boot_ms + lease_ms());
        let kill_grace_ms = secs_to_ms(assigned.job.unpack().spec.kill_grace_s);
        let left_ms = over_boot_ms + drifted(i64::from(keep_ms) + kill_grace_ms + KILL_MS_MAX) - boot_ms;
        (left_ms > 0 && !mutation::is(Mutation::GivesUpKeptRun)).then_some(left_ms)
    }

    /// Closes an unreachable run as lost, if it is time (PROTOCOL D2).
    fn lost(&self, ledger: &Ledger, run: &OpenRun, now: Reading) -> Option<Closing> {
        let assigned = run.assigned.as_ref()?;
        let session = ledger.any_session(assigned.session)?;
        let (ended_at, lease, spec) = (session.ended_at?, self.sessions.get(&session.id)?, assigned.job.unpack().spec);
        let error = if assigned.dies_with_lease {
            let kill_grace_ms = secs_to_ms(spec.kill_grace_s);
            // The session was closed when this node applied its end, regardless of the leader.
            let is_dead = now.boot_ms - lease.over_boot_ms? >= drifted(kill_grace_ms + KILL_MS_MAX);
            (is_dead || mutation::is(Mutation::RetriesAtOnce)).then(|| "its worker has lost the connection, and has stopped it".to_owned())
        } else {
            // A clock that was ahead must not make the wait longer.
            let ended_at = if ended_at > now.wall { now.wall - (now.boot_ms - lease.over_boot_ms?) } else { ended_at };
            let silent_since = ended_at - lease_ms();
            let is_given_up = now.wall.since(silent_since) >= secs_to_ms(spec.lost_after_s);
            (is_given_up && self.kept_ms(ledger, run, now.boot_ms).is_none()).then(|| {
                format!("its worker has been silent for {} s or more. The command may have finished, or still run", spec.lost_after_s)
            })
        };
        let mut outcome = Outcome::unstarted(RunState::Lost, Some(Reason::WorkerLost), now.wall);
        outcome.error = Some(error?);
        Some(Closing { run: run.id, epoch: run.epoch, outcome })
    }
}
