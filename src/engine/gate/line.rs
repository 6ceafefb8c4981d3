//! Goes through the runs at the gate in their order, and gives each a worker, lets it wait, or gives it up.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use crate::placement::{Fleet, Health, MANUAL_WAIT_MS};
use chrono_flow_ledger::{Command, FlowCommand, Ledger, OpenRun};
use chrono_flow_model::level::{CALENDARS, FLOWS};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{CatchUp, JobId, JobSpec, Overlap, Per, Reason, RunId, SessionId, Trigger, UnixMs, WorkerId};

use super::gaps::{Coming, fire_in_the_way, holds_up_fire, is_behind_backfill, is_patient, last_places, slot_limits};
use super::places::{Places, rank};
use super::words::awaited;

/// The pause between two looks at the line, unless a run in it changes. Workers and locks can change meanwhile.
const LOOK_EVERY_MS: i64 = 250;
/// The time that the database gets to supply a past success for `needs`, however small `wait_max_s` is.
const LOOK_UP_MS: i64 = 2_000;
/// A fan-out keeps this many shards open for each slot of its workers.
const SHARDS_PER_SLOT: u32 = 2;
/// It has at least this many, so that they are staged ahead like plain runs. Those that may wait at the gate would only lengthen its line.
const OPEN_SHARDS_MIN: u32 = 1_024;
const WAITING_SHARDS_MIN: u32 = 32;

#[derive(Default)]
pub struct Gate {
    runs: BTreeMap<RunId, Wait>,
    /// The time for which the last plan holds.
    planned: Option<Range<UnixMs>>,
}

/// The observations of this leader about a run. A new leader begins them anew, which only makes it more patient with workers.
#[derive(Default)]
struct Wait {
    /// The last time that it waited for another run of its job.
    overlapped_at: Option<UnixMs>,
    was_blocked: bool,
    /// Since this time, it needs only a worker.
    free_since: Option<UnixMs>,
}

enum Verdict {
    Admit(SessionId),
    Spread(u32),
    Skip(Reason, String),
}

impl Gate {
    /// Updates the line after a run has changed.
    pub fn look_at(&mut self, id: RunId, is_at_gate: bool) {
        if is_at_gate {
            self.runs.entry(id).or_default();
        }
        if is_at_gate || self.runs.remove(&id).is_some() {
            self.look_again();
        }
    }

    pub fn look_again(&mut self) {
        self.planned = None;
    }

    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub fn wake_at(&self) -> Option<UnixMs> {
        self.planned.as_ref().map(|planned| planned.end)
    }

    /// `is_new`: this node has just begun to lead, so workers may still come.
    pub fn plan(
        &mut self,
        ledger: &Ledger,
        now: UnixMs,
        lookahead_ms: i64,
        is_new: bool,
        (fleet, coming): (&mut Fleet, Coming),
        runs_max: usize,
    ) -> Vec<Command> {
        if self.runs.is_empty() || ledger.level() < FLOWS || self.planned.as_ref().is_some_and(|planned| planned.contains(&now)) {
            return Vec::new();
        }
        let mut line: Vec<_> = self.runs.iter_mut().filter_map(|(id, wait)| Some((ledger.open_run(*id)?, wait))).collect();
        line.sort_by_cached_key(|(run, _)| rank(ledger, run));
        let mut plan = Pass {
            ledger,
            now,
            is_new,
            fleet,
            coming,
            places: Places::default(),
            specs: BTreeMap::new(),
            waiting: BTreeMap::new(),
            gapless: BTreeMap::new(),
            slot_limits: BTreeMap::new(),
        };
        let (mut skipped, mut spread, mut admitted, mut until) = (Vec::new(), Vec::new(), Vec::new(), now + LOOK_EVERY_MS);
        for (run, wait) in line {
            let turn_at = if run.start_at > now && may_go_ahead(ledger, run) { run.start_at - lookahead_ms } else { run.start_at };
            if turn_at > now {
                until = until.min(turn_at);
                continue;
            }
            match plan.judge(run, wait) {
                Some(Verdict::Skip(reason, cause)) => skipped.push((run.id, reason, cause)),
                Some(Verdict::Spread(room)) => spread.push((run.id, room)),
                Some(Verdict::Admit(session)) => admitted.push((run.id, session)),
                None => {}
            }
            if skipped.len() + spread.len() + admitted.len() >= runs_max {
                break;
            }
        }
        let commands = [
            (!skipped.is_empty()).then_some(Command::GiveUp { at: now, runs: skipped }),
            (!spread.is_empty()).then_some(Command::Flow(FlowCommand::Spread { at: now, runs: spread })),
            (!admitted.is_empty()).then_some(Command::Flow(FlowCommand::Admit { at: now, runs: admitted })),
        ];
        self.planned = Some(now..until);
        commands.into_iter().flatten().collect()
    }
}

/// Whether a run can be staged before its time, because no other run has a say.
fn may_go_ahead(ledger: &Ledger, run: &OpenRun) -> bool {
    let is_strict = || ledger.packed_job(run.job).is_some_and(|job| job.head().overlap != Overlap::Allow);
    let may_overlap = ledger.fan_out_of(run).is_some() && is_strict() && ledger.fan_outs_of(run.job).next().is_some();
    !may_overlap && ledger.backfill_of(run.id).is_none() && ledger.ties(run.job).is_none_or(|ties| !ties.waits())
}

/// Whether a run is skipped if it does not start within `start_deadline_s` after its wait. Others start late, as `catch_up` allows. A
/// shard always does, because it waits for the slots of its siblings.
pub fn has_deadline(ledger: &Ledger, run: &OpenRun, spec: &JobSpec) -> bool {
    let is_fire = |run: &OpenRun| matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp);
    let is_punctual = spec.catch_up == CatchUp::None && !is_patient(ledger, run);
    ledger.bound_to(run.id).is_some() || is_punctual && (is_fire(run) || run.trigger == Trigger::After)
}

/// The last time that another part of the same fan-out had the locks that this one waits for.
fn last_turn_of_sibling(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> Option<UnixMs> {
    let is_shared = || ledger.locks_for(run).iter().any(|name| ledger.lock(name).unwrap_or_default().per == Per::Cluster);
    let place = ledger.membership(run.id).filter(|place| place.part.is_some() && (place.worker.is_none() || is_shared()))?;
    let turns = ledger.parts_of(place.id, place.step)?.members.iter().filter_map(|part| {
        let is_holder = part.open_run().and_then(|id| ledger.open_run(id)).is_some_and(|run| run.assigned.is_some());
        if is_holder { Some(now) } else { part.last.filter(|last| last.started_at.is_some()).map(|last| last.finished_at.min(now)) }
    });
    turns.max()
}

/// One pass through the line.
struct Pass<'a> {
    ledger: &'a Ledger,
    now: UnixMs,
    is_new: bool,
    fleet: &'a mut Fleet,
    coming: Coming<'a>,
    places: Places<'a>,
    specs: BTreeMap<JobId, Option<Rc<JobSpec>>>,
    /// The number of runs of each job that go on waiting.
    waiting: BTreeMap<JobId, u32>,
    /// For each backfill and the locks that it would fill, whether a live fire is in its way.
    gapless: BTreeMap<(RunId, Vec<&'a str>), bool>,
    slot_limits: BTreeMap<RunId, BTreeMap<SessionId, u32>>,
}

impl Pass<'_> {
    /// None: the run goes on waiting.
    fn judge(&mut self, run: &OpenRun, wait: &mut Wait) -> Option<Verdict> {
        let (ledger, now) = (self.ledger, self.now);
        let (locks, bound) = (ledger.locks_for(run), ledger.bound_to(run.id));
        if let Some(worker) = bound.filter(|worker| ledger.is_drained(worker)) {
            return Some(Verdict::Skip(Reason::Drained, format!("the worker {worker} was drained")));
        }
        if !ledger.ahead_of(run).is_empty() || ledger.yields_to(run, now).is_some() || self.lacks_gap(run) {
            *wait = Wait { overlapped_at: Some(now), was_blocked: true, free_since: None };
            return None;
        }
        if ledger.unmet_need(run, now).is_some() {
            return self.blocked(run, wait, Reason::Needs);
        }
        self.places.read(ledger, locks);
        // Most runs of a long line end here, before their job is parsed.
        if self.places.is_full(locks) && !self.places.may_reserve(locks) {
            return self.blocked(run, wait, Reason::Lock);
        }
        let spec = self.specs.entry(run.job).or_insert_with(|| Some(Rc::new(ledger.job(run.job)?.spec))).clone()?;
        let is_backfill = ledger.backfill_of(run.id).is_some();
        let level = if is_backfill { CALENDARS } else { FLOWS };
        let fits = |health: &Health| health.level >= level && bound.is_none_or(|worker| *worker == health.session.worker);
        let takers: Vec<&Health> = self.fleet.takers(&spec, fits).collect();
        let is_known = |worker: &WorkerId| ledger.sessions().chain(ledger.ended_sessions()).any(|session| session.worker == *worker);
        if let Some(worker) = bound.filter(|worker| takers.is_empty() && !is_known(worker)) {
            return Some(Verdict::Skip(Reason::Drained, format!("the worker {worker} was forgotten")));
        }
        let has_room = |health: &Health| self.places.have_room(locks, &health.session.worker);
        if self.places.is_full(locks) || !takers.is_empty() && !takers.iter().any(|health| has_room(health)) {
            if self.places.may_reserve(locks) && !mutation::is(Mutation::NoReservation) {
                takers.iter().for_each(|health| self.places.reserve(locks, &health.session.worker));
            }
            return self.blocked(run, wait, Reason::Lock);
        }
        let slots = takers.iter().fold(0_u32, |slots, health| slots.saturating_add(health.session.slots));
        let is_for_all = ledger.fan_out_of(run).is_some_and(|fan_out| fan_out.shards.is_none());
        let can_start = if is_for_all { !ledger.workers_for(&spec).is_empty() } else { slots > 0 };
        let free_since = *wait.free_since.get_or_insert(if wait.was_blocked { now } else { self.free_at_last(run, &spec) });
        let waited_ms = now.since(free_since.max(run.start_at));
        // A backfill always waits for a spare slot, but never for the absent worker of a part.
        let may_wait = is_backfill && can_start || is_patient(ledger, run) && bound.is_none();
        if !may_wait && (can_start || !self.is_new) && self.is_too_late(run, &spec, waited_ms, can_start, is_for_all) {
            let s = waited_ms / 1000;
            let (reason, cause) = match bound {
                _ if can_start => (Reason::Missed, format!("it could not start for {s} s")),
                Some(worker) if self.fleet.sessions.values().any(|it| it.session.worker == *worker && it.level < FLOWS) => {
                    (Reason::NoWorker, format!("the version of the worker {worker} was too old for fan-outs"))
                }
                Some(worker) => (Reason::NoWorker, format!("the worker {worker} was away, or could not take this job, for {s} s")),
                None => self.fleet.why_nobody_from(level, &spec, waited_ms, None),
            };
            return Some(Verdict::Skip(reason, cause));
        }
        if ledger.fan_out_of(run).is_some() {
            let earlier = ledger.fan_outs_of(run.job).count();
            if earlier > spec.queue_max as usize {
                let cause = "too many earlier runs of the job still had open parts (`queue_max`)";
                return (!is_backfill).then(|| Verdict::Skip(Reason::QueueFull, cause.into()));
            }
            let least = if earlier == 0 && spec.locks.is_empty() && !is_backfill { OPEN_SHARDS_MIN } else { WAITING_SHARDS_MIN };
            return can_start.then_some(Verdict::Spread(slots.saturating_mul(SHARDS_PER_SLOT).max(least)));
        }
        let yielding = ledger.backfill_of(run.id).filter(|_| !holds_up_fire(ledger, run, now));
        let limits =
            yielding.map(|id| &*self.slot_limits.entry(id).or_insert_with(|| slot_limits(ledger, self.coming, self.fleet, id, now)));
        let fits = |health: &Health| fits(health) && limits.is_none_or(|limits| Some(&health.outstanding) < limits.get(&health.session.id));
        let session = self.fleet.choose_among(&spec, |health| fits(health) && self.places.have_room(locks, &health.session.worker))?;
        self.places.take(locks, &ledger.session(session)?.worker);
        Some(Verdict::Admit(session))
    }

    fn lacks_gap(&mut self, run: &OpenRun) -> bool {
        let Some(backfill) = self.ledger.backfill_of(run.id).filter(|_| self.ledger.stands_by(run)) else { return false };
        let known = self.gapless.entry((backfill, last_places(self.ledger, run, &mut self.places)));
        *known.or_insert_with_key(|(_, locks)| fire_in_the_way(self.ledger, run, locks, self.now).is_some())
    }

    /// The latest time at which the wait of a run can have ended, if this leader has not seen it wait.
    fn free_at_last(&self, run: &OpenRun, spec: &JobSpec) -> UnixMs {
        let waits = self.ledger.ties(run.job).is_some_and(|ties| ties.waits());
        match () {
            () if run.epoch > 0 => run.start_at, // A worker has given it back.
            () if self.ledger.is_released(run.id) => self.now,
            () if waits => self.now.min(run.start_at.plus_secs(spec.wait_max_s.into())),
            () => run.start_at,
        }
    }

    /// Whether a run has waited too long for a worker.
    fn is_too_late(&mut self, run: &OpenRun, spec: &JobSpec, waited_ms: i64, can_start: bool, is_for_all: bool) -> bool {
        if run.trigger == Trigger::Manual {
            return waited_ms > MANUAL_WAIT_MS || !can_start && self.is_one_too_many(run, spec.queue_max);
        }
        let (ledger, now) = (self.ledger, self.now);
        let is_newer =
            |other: &OpenRun| other.trigger == Trigger::Schedule && other.scheduled_at > run.scheduled_at && other.start_at <= now;
        let is_fire = matches!(run.trigger, Trigger::Schedule | Trigger::CatchUp);
        let is_overtaken = || is_fire && spec.catch_up == CatchUp::Last && ledger.open_runs_of(run.job).any(|other| is_newer(other));
        waited_ms > i64::from(spec.start_deadline_s) * 1000
            && (has_deadline(ledger, run, spec)
                || waited_ms > i64::from(spec.catch_up_window_s) * 1000
                || is_overtaken()
                || !can_start && (is_for_all || self.is_one_too_many(run, spec.queue_max)))
    }

    /// Lets a run wait for a lock or another job, within its limits.
    fn blocked(&mut self, run: &OpenRun, wait: &mut Wait, reason: Reason) -> Option<Verdict> {
        (wait.was_blocked, wait.free_since) = (true, None);
        let (ledger, now) = (self.ledger, self.now);
        let ties = ledger.ties(run.job).filter(|_| !is_patient(ledger, run))?;
        if reason == Reason::Lock && is_behind_backfill(ledger, run, &self.places) {
            wait.overlapped_at = Some(now + 1);
        }
        let is_unknown = ties.needs.iter().any(|(link, _)| ledger.last_success(link.id).is_none());
        let limit_ms = (i64::from(ties.wait_max_s) * 1000).max(if is_unknown { LOOK_UP_MS } else { 0 });
        let is_over = |wait: &Wait| now.since(ledger.waits_since(run).max(wait.overlapped_at.unwrap_or(UnixMs::MIN))) >= limit_ms;
        if is_over(wait) {
            wait.overlapped_at = wait.overlapped_at.max(last_turn_of_sibling(ledger, run, now));
        }
        if is_over(wait) {
            return Some(Verdict::Skip(reason, format!("it waited {} s for {}", ties.wait_max_s, awaited(ledger, run, now))));
        }
        let cause = || format!("`queue_max` runs of the job were already waiting for {}", awaited(ledger, run, now));
        self.is_one_too_many(run, ties.queue_max).then(|| Verdict::Skip(Reason::QueueFull, cause()))
    }

    /// Counts a waiting run. Parts don't count, because their group limits them.
    fn is_one_too_many(&mut self, run: &OpenRun, queue_max: u32) -> bool {
        !self.ledger.is_part(run.id) && *self.waiting.entry(run.job).and_modify(|count| *count += 1).or_insert(1) > queue_max
    }
}
