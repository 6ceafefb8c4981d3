//! Chooses the timers and deliveries whose runs are opened next (PROTOCOL M1, M4). `status` tells users why others wait.
//!
//! A job gets about as many open runs as its workers can start within a second. So a backlog stays small in the ledger, can still be
//! deleted, and does not make the fires of other jobs miss their deadlines.

pub mod status;

use std::collections::{BTreeMap, BTreeSet};

use chrono_flow_ledger::{Command, Ledger, OpenRun, TimerCommand};
use chrono_flow_model::level::TIMERS;
use chrono_flow_model::{JobId, RunId, SessionId, UnixMs};

use super::placement::Fleet;
use super::wide::{FolderTurns, Width};

/// A release waits this long for further timers, out of its look-ahead.
const GATHER_MS: i64 = 100;
/// The pause between two looks at a job whose due timers must wait, unless one of its runs ends.
const LOOK_AGAIN_MS: i64 = 250;
/// The ends of runs count in two periods of this length.
const PERIOD_MS: i64 = 500;
/// The open runs of a job for each slot of its workers, before it has shown its pace.
const RUNS_PER_SLOT: u64 = 2;
/// A request frees its slot after 50 ms.
const REQUESTS_PER_SLOT: u64 = 16;
/// The released timers of one job, with those that wait for a retry or a later step. Each look at the gate visits all its runs.
const RELEASED_MAX: u64 = 10_000;
const RELEASED_AT_GATE_MAX: u64 = 256;
/// Beyond this many released timers of all jobs, each job gets only a few.
const RELEASED_IN_ALL_MAX: u64 = 100_000;
const RELEASED_MIN: u64 = 4;
/// The memory of timers is cleared this much later than necessary, so that many share an entry.
const FORGET_SLACK_MS: i64 = 1_000;

pub struct Releases {
    lookahead_ms: i64,
    unrecorded_max: u64,
    planned_at: UnixMs,
    /// The next look at each job with waiting timers.
    looks: BTreeSet<(UnixMs, JobId)>,
    look_times: BTreeMap<JobId, UnixMs>,
    /// The first runs of timers that have a slot, or need one.
    runs: BTreeMap<RunId, JobId>,
    paces: BTreeMap<JobId, Pace>,
    turns: FolderTurns,
}

/// The first runs of one job's timers.
#[derive(Default)]
struct Pace {
    is_request: bool,
    open: u64,
    period: i64,
    ended: u64,
    ended_before: u64,
    /// The turn that the next wide timer has booked.
    turn: Option<i64>,
}

impl Pace {
    /// The number of further runs that keep so many slots busy.
    fn room(&mut self, slots: u64, now: UnixMs) -> u64 {
        let period = now.0 / PERIOD_MS;
        if period != self.period {
            self.ended_before = if period == self.period + 1 { self.ended } else { 0 };
            self.ended = 0;
            self.period = period;
        }
        let per_slot = if self.is_request { REQUESTS_PER_SLOT } else { RUNS_PER_SLOT };
        // Without a worker, one run waits in the open, where it is reported as late.
        let wanted = if slots == 0 { 1 } else { per_slot * slots + self.ended + self.ended_before };
        wanted.saturating_sub(self.open)
    }

    /// Whether a wide timer may go now. A job keeps the turn that it has booked, so the jobs of a folder alternate.
    fn take_turn(&mut self, turns: &mut FolderTurns, job: &str, width: Width, now: UnixMs) -> bool {
        let turn = self.turn.take().unwrap_or_else(|| turns.book(job, width, now.0));
        if turn > now.0 {
            self.turn = Some(turn);
        }
        turn <= now.0
    }
}

impl Releases {
    pub fn new(lookahead_ms: i64, unrecorded_max: u64, ledger: &Ledger) -> Releases {
        let mut releases = Releases {
            lookahead_ms,
            unrecorded_max,
            planned_at: UnixMs::MIN,
            looks: BTreeSet::new(),
            look_times: BTreeMap::new(),
            runs: BTreeMap::new(),
            paces: BTreeMap::new(),
            turns: FolderTurns::default(),
        };
        ledger.timers().jobs().for_each(|job| releases.look_at_job(ledger, job));
        releases
    }

    /// Updates the index after a job, its timers or its runs have changed.
    pub fn look_at_job(&mut self, ledger: &Ledger, job: JobId) {
        self.look_from(ledger, job, UnixMs::MIN);
    }

    pub fn look_at_run(&mut self, id: RunId, run: Option<&OpenRun>) {
        match run {
            Some(run) if run.trigger.is_timer() && self.runs.insert(id, run.job).is_none() => {
                self.paces.entry(run.job).or_default().open += 1
            }
            Some(_) => {}
            None => {
                if let Some(pace) = self.runs.remove(&id).and_then(|job| self.paces.get_mut(&job)) {
                    pace.open -= 1;
                    pace.ended += 1;
                }
            }
        }
    }

    /// Stops counting the requests that wait for their responses, so that those that hang hold up no other timer.
    pub fn note_starts(&mut self, has_started: impl Fn(RunId) -> bool) {
        self.runs.retain(|run, job| {
            let Some(pace) = self.paces.get_mut(job).filter(|pace| pace.is_request && has_started(*run)) else { return true };
            pace.open -= 1;
            false
        });
    }

    fn look_from(&mut self, ledger: &Ledger, job: JobId, earliest: UnixMs) {
        if let Some(at) = self.look_times.remove(&job) {
            self.looks.remove(&(at, job));
        }
        if let Some(next) = ledger.timers().next_at(job) {
            let at = earliest.max(next - self.lookahead_ms + GATHER_MS.min(self.lookahead_ms / 2));
            self.looks.insert((at, job));
            self.look_times.insert(job, at);
        } else if self.paces.get(&job).is_some_and(|pace| pace.open == 0) {
            self.paces.remove(&job);
        }
    }

    /// Whether `plan` may look at the workers.
    pub fn has_due(&self, now: UnixMs) -> bool {
        now < self.planned_at || self.wake_at().is_some_and(|at| at <= now)
    }

    pub fn wake_at(&self) -> Option<UnixMs> {
        self.looks.first().map(|(at, _)| *at)
    }

    /// Releases about `runs_max` timers at most.
    pub fn plan(&mut self, ledger: &Ledger, now: UnixMs, fleet: &mut Fleet, runs_max: usize) -> Option<Command> {
        // The clock was set back, so the next looks are too far ahead.
        if now < std::mem::replace(&mut self.planned_at, now) {
            self.paces.values_mut().for_each(|pace| pace.turn = None);
            ledger.timers().jobs().for_each(|job| self.look_at_job(ledger, job));
        }
        let mut jobs = Vec::new();
        let mut count = 0;
        while let Some((_, job)) = self.looks.first().copied().filter(|(at, _)| *at <= now && count < runs_max) {
            self.look_from(ledger, job, now + LOOK_AGAIN_MS);
            let sessions = self.sessions_for(ledger, job, now, fleet);
            count += sessions.len();
            jobs.extend((!sessions.is_empty()).then_some((job, sessions)));
        }
        (count > 0).then(|| Command::Timer(TimerCommand::Release { at: now, up_to: now + self.lookahead_ms, jobs }))
    }

    /// One worker for each timer that can go now. None for a run that must wait for one, or pass the gate.
    fn sessions_for(&mut self, ledger: &Ledger, id: JobId, now: UnixMs, fleet: &mut Fleet) -> Vec<Option<SessionId>> {
        let timers = ledger.timers();
        let released_max = match () {
            () if ledger.timer_rules().timer_hold(id, now).is_some() => 0,
            () if ledger.is_strict(id) => 1,
            () if timers.released_len() >= RELEASED_IN_ALL_MAX => RELEASED_MIN,
            () if ledger.is_gated_job(id) || ledger.children_of(id).next().is_some() => RELEASED_AT_GATE_MAX,
            () => RELEASED_MAX,
        };
        let room = released_max.saturating_sub(timers.released_of(id));
        let up_to = now + self.lookahead_ms;
        let mut due = timers.waiting_times(id).take(room as usize).take_while(|at| *at <= up_to).peekable();
        let Some(job) = due.peek().and_then(|_| ledger.job(id)) else { return Vec::new() };
        let width = Width::of_flow(ledger, id);
        if width.waits_for_database(ledger, id, self.unrecorded_max) {
            return Vec::new();
        }
        let slots = fleet.takers(&job.spec, |health| health.level >= TIMERS).map(|health| u64::from(health.session.slots)).sum();
        let pace = self.paces.entry(id).or_default();
        pace.is_request = job.spec.http.is_some();
        let room = pace.room(slots, now).min(width.open_max().saturating_sub(timers.released_of(id)));

        let mut sessions = Vec::new();
        for _ in due.take(room as usize) {
            if width.is_wide() && !pace.take_turn(&mut self.turns, &job.spec.name, width, now) {
                break;
            }
            sessions.push(fleet.choose_from(TIMERS, ledger, &job, false));
        }
        sessions
    }
}

/// The time at which the ledger should forget ended timers. The next leader's clock may be behind by twice the clock limit.
pub fn forget_at(ledger: &Ledger, skew_ms_max: i64) -> Option<UnixMs> {
    ledger.timers().next_expiry().map(|expiry| expiry + 2 * skew_ms_max + FORGET_SLACK_MS)
}

pub fn forget(ledger: &Ledger, now: UnixMs, skew_ms_max: i64) -> Option<Command> {
    (forget_at(ledger, skew_ms_max)? <= now).then(|| Command::Timer(TimerCommand::Forget { before: now - 2 * skew_ms_max }))
}
