//! The rules for one run at the gate. `Pass::check` has their order, and the first that objects decides.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow::{self, Break, Continue};
use std::rc::Rc;

use crate::placement::{Fleet, Health, MANUAL_WAIT_MS};
use crate::wide::{FolderTurns, Width};
use chrono_flow_ledger::{Attempt, Ledger, OpenRun, PlaceLimit, WaitLimit};
use chrono_flow_model::level::FLOWS;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::{SECOND_MS, secs_to_ms};
use chrono_flow_model::worker::Stay;
use chrono_flow_model::{JobId, JobSpec, Reason, RunId, SessionId, UnixMs, WorkerId};

use super::gaps::{
    Coming, fire_in_the_way, holds_up_fire, is_behind_backfill, last_places, slot_limits, waits_for_locks_without_limit,
    waits_for_worker_without_limit,
};
use super::limits::{Waited, is_under_way, may_start_late};
use super::parallel::{Clash, clash, is_behind_parts, room_for_parts};
use super::places::Places;
use super::shares::Shares;
use super::words::awaited;

/// A fan-out keeps this many shards open for each slot of its workers.
const SHARDS_PER_SLOT: u32 = 2;
/// It has at least this many, so that they are staged ahead like plain runs. Those that may wait at the gate would only lengthen its line.
const OPEN_SHARDS_MIN: u32 = 1_024;
const WAITING_SHARDS_MIN: u32 = 32;

pub enum Ruling {
    Wait,
    /// It waits, and this earlier fan-out is cancelled.
    Replace(RunId),
    Skip(Reason, String),
    /// It fans out, with at most so many open shards.
    Spread {
        room: u32,
    },
    Admit(SessionId),
}

/// `Break` if a rule objects.
type Check<T = ()> = ControlFlow<Ruling, T>;

#[derive(Clone, Copy)]
pub struct Leader {
    pub lookahead_ms: i64,
    /// This node has just begun to lead, so workers may still come.
    pub is_new: bool,
}

/// The things that a run asks of a worker.
struct Demand<'a> {
    spec: Rc<JobSpec>,
    locks: &'a [Box<str>],
    /// The only worker that may get it.
    worker: Option<&'a WorkerId>,
    /// The level that knows this kind of run. The job may need a higher one.
    level: u32,
    is_for_each_worker: bool,
}

impl Demand<'_> {
    fn fits(&self, health: &Health) -> bool {
        health.level >= self.level && self.worker.is_none_or(|worker| *worker == health.session.worker)
    }
}

/// The workers that meet a demand.
#[derive(Clone, Copy, PartialEq)]
enum Supply {
    Nobody,
    Workers { slots: u32 },
}

/// One pass through the line. It counts what it has given to the runs in front.
pub struct Pass<'a> {
    ledger: &'a Ledger,
    now: UnixMs,
    leader: Leader,
    fleet: &'a mut Fleet,
    coming: Coming<'a>,
    fan_outs: &'a mut FolderTurns,
    places: Places<'a>,
    shares: Shares<'a>,
    specs: BTreeMap<JobId, Option<Rc<JobSpec>>>,
    /// The number of runs of each job that go on waiting.
    waiting: BTreeMap<JobId, u32>,
    room_for_parts: BTreeMap<JobId, Option<usize>>,
    times_under_way: BTreeMap<JobId, BTreeSet<UnixMs>>,
    /// For each backfill and the locks that it would fill, whether a live fire is in its way.
    gapless: BTreeMap<(RunId, Vec<&'a str>), bool>,
    slot_limits: BTreeMap<RunId, BTreeMap<SessionId, u32>>,
}

impl<'a> Pass<'a> {
    pub fn new(
        ledger: &'a Ledger,
        now: UnixMs,
        leader: Leader,
        fleet: &'a mut Fleet,
        coming: Coming<'a>,
        fan_outs: &'a mut FolderTurns,
    ) -> Pass<'a> {
        Pass {
            ledger,
            now,
            leader,
            fleet,
            coming,
            fan_outs,
            places: Places::default(),
            shares: Shares::default(),
            specs: BTreeMap::new(),
            waiting: BTreeMap::new(),
            room_for_parts: BTreeMap::new(),
            times_under_way: BTreeMap::new(),
            gapless: BTreeMap::new(),
            slot_limits: BTreeMap::new(),
        }
    }

    pub fn rule(&mut self, run: &OpenRun, waited: &mut Waited) -> Ruling {
        waited.begin_look(self.now);
        match self.check(run, waited) {
            Break(objection) => objection,
            Continue((demand, supply)) if self.ledger.fan_out_of(run).is_some() => self.spread(run, waited, &demand.spec, supply),
            Continue((demand, _)) => self.admit(run, &demand).map_or_else(|| self.keep_place(run, &demand), Ruling::Admit),
        }
    }

    fn check(&mut self, run: &OpenRun, waited: &mut Waited) -> Check<(Demand<'a>, Supply)> {
        self.check_drained_worker(run)?;
        self.check_earlier_runs(run, waited)?;
        self.check_parallel_max(run, waited)?;
        self.check_needs(run, waited)?;
        self.check_line_for_locks(run, waited)?;

        // Most runs of a long line don't come this far, so their jobs are not parsed.
        let Some(demand) = self.demand(run) else { return Break(Ruling::Wait) };
        // Without locks, a full folder spares the look at the workers. With them, their limits come first.
        if demand.locks.is_empty() {
            self.check_share(run, waited, &demand)?;
        }
        let supply = self.supply(&demand);
        self.check_forgotten_worker(run, supply)?;
        self.check_locks(run, waited, &demand, supply)?;
        self.check_share(run, waited, &demand)?;
        self.check_deadline(run, waited, &demand, supply)?;
        Continue((demand, supply))
    }

    // ---- the rules

    fn check_drained_worker(&self, run: &OpenRun) -> Check {
        match self.ledger.bound_to(run.id) {
            Some(worker) if self.ledger.is_drained(worker) => {
                Break(Ruling::Skip(Reason::Drained, format!("the worker {worker} was drained")))
            }
            _ => Continue(()),
        }
    }

    /// A run waits for `overlap` without a limit, and so does a backfill for live runs, and a timer for the end of a pause.
    fn check_earlier_runs(&mut self, run: &OpenRun, waited: &mut Waited) -> Check {
        let yields = self.ledger.gate().yields_in_line(run, self.now, &mut self.times_under_way).is_some();
        if !yields && !self.ledger.gate().is_held_by_pause(run, self.now) && self.ledger.ahead_of(run).is_empty() && !self.lacks_gap(run) {
            return Continue(());
        }
        waited.excuse();
        Break(Ruling::Wait)
    }

    fn check_parallel_max(&mut self, run: &OpenRun, waited: &mut Waited) -> Check {
        let ledger = self.ledger;
        let room = *self.room_for_parts.entry(run.job).or_insert_with(|| room_for_parts(ledger, run.job));
        let clash = if is_behind_parts(ledger, run) {
            clash(ledger, run)
        } else if room == Some(0) && ledger.is_part(run.id) {
            Clash::Wait
        } else {
            return Continue(());
        };
        waited.excuse();
        Break(match clash {
            Clash::Wait => Ruling::Wait,
            Clash::Skip => Ruling::Skip(Reason::Overlap, "the parts of an earlier run still filled `parallel_max`".into()),
            Clash::Replace(earlier) => Ruling::Replace(earlier),
        })
    }

    /// A backfill waits for an occurrence as long as that is under way. Otherwise nothing would end its wait, so it has `wait_max_s`, too.
    fn check_needs(&mut self, run: &OpenRun, waited: &mut Waited) -> Check {
        let Some((needed, within_s)) = self.ledger.unmet_need(run, self.now) else { return Continue(()) };
        let waits_on = match self.ledger.kind_of(run).limit_for_locks_and_needs() {
            WaitLimit::OfJob => false,
            WaitLimit::UnlessBlockingFires => {
                *within_s == 0 && waits_for_locks_without_limit(self.ledger, run) && is_under_way(self.ledger, run, needed.id)
            }
            WaitLimit::None => true,
        };
        if waits_on {
            waited.excuse();
            return Break(Ruling::Wait);
        }
        Break(self.wait_within_limits(run, waited, Reason::Needs))
    }

    /// A run waits if a lock is full, and others are first in line.
    fn check_line_for_locks(&mut self, run: &OpenRun, waited: &mut Waited) -> Check {
        let locks = self.ledger.locks_for(run);
        self.places.read(self.ledger, locks);
        if self.places.is_full(locks) && !self.places.may_reserve(locks) { Break(self.wait_for_locks(run, waited)) } else { Continue(()) }
    }

    fn check_forgotten_worker(&self, run: &OpenRun, supply: Supply) -> Check {
        let Some(worker) = self.ledger.bound_to(run.id).filter(|_| supply == Supply::Nobody) else { return Continue(()) };
        let session = self.ledger.sessions().chain(self.ledger.ended_sessions()).find(|session| session.worker == *worker);
        let why = match (self.ledger.workers().stay_of(worker), session) {
            (Stay::Temporary, session) if session.is_none_or(|session| session.ended_at.is_some()) => "has left",
            (Stay::Expiring, None) => "was forgotten",
            _ => return Continue(()),
        };
        Break(Ruling::Skip(Reason::Drained, format!("the worker {worker} {why}")))
    }

    /// A run needs room in all its locks at one worker. The first in line reserves them, so that later runs can't starve it (PROTOCOL I7).
    fn check_locks(&mut self, run: &OpenRun, waited: &mut Waited, demand: &Demand, supply: Supply) -> Check {
        let locks = demand.locks;
        let workers = || self.fleet.takers(&demand.spec, |health| demand.fits(health)).map(|health| &health.session.worker);
        // Without any worker, the deadline applies, and not `wait_max_s`.
        let has_room = || supply == Supply::Nobody || workers().any(|worker| self.places.have_room(locks, worker));
        if locks.is_empty() || !self.places.is_full(locks) && has_room() {
            return Continue(());
        }
        self.reserve(demand);
        Break(self.wait_for_locks(run, waited))
    }

    fn reserve(&mut self, demand: &Demand) {
        if self.places.may_reserve(demand.locks) && !mutation::is(Mutation::NoReservation) {
            for health in self.fleet.takers(&demand.spec, |health| demand.fits(health)) {
                self.places.reserve(demand.locks, &health.session.worker);
            }
        }
    }

    /// A run waits while its folder has `runs_max` runs at workers.
    fn check_share(&mut self, run: &OpenRun, waited: &mut Waited, demand: &Demand) -> Check {
        let Pass { ledger, now, .. } = *self;
        let spec = &demand.spec;
        let Some(full) = self.shares.full(ledger, run, now) else { return Continue(()) };
        let missed = |ms: i64| Break(Ruling::Skip(Reason::Missed, format!("it waited {} s for {}", ms / SECOND_MS, full.text(ledger))));
        match ledger.kind_of(run).place_limit() {
            PlaceLimit::StartDeadline => {
                let waited_ms = waited.unblock(ledger, run, now);
                if waited_ms > secs_to_ms(spec.start_deadline_s) && !may_start_late(ledger, run, spec, waited_ms, now) {
                    return missed(waited_ms);
                }
            }
            PlaceLimit::CatchUpWindow => {
                waited.excuse();
                let waited_ms = waited.lack_place(now);
                if waited_ms > MANUAL_WAIT_MS.max(secs_to_ms(spec.catch_up_window_s)) {
                    return missed(waited_ms);
                }
            }
            PlaceLimit::None => {
                waited.excuse();
                return Break(self.keep_place(run, demand));
            }
        }
        if Attempt::of(run.trigger).queues_for_place() && self.is_one_too_many(run, spec.queue_max) {
            return Break(Ruling::Skip(
                Reason::Missed,
                format!("`queue_max` runs of the job were already waiting for {}", full.text(ledger)),
            ));
        }
        Break(self.keep_place(run, demand))
    }

    /// A run that has waited too long for a worker is skipped.
    fn check_deadline(&mut self, run: &OpenRun, waited: &mut Waited, demand: &Demand, supply: Supply) -> Check {
        let waited_ms = waited.unblock(self.ledger, run, self.now);
        if supply == Supply::Nobody {
            waited.lack_worker();
        }
        // A backfill or a timer always waits for a spare slot, but never for the absent worker of a part.
        let is_exempt = match supply {
            Supply::Workers { .. } => self.ledger.kind_of(run).waits_for_room(),
            Supply::Nobody => self.leader.is_new || (waits_for_worker_without_limit(self.ledger, run) && demand.worker.is_none()),
        };
        if is_exempt || !self.is_too_late(run, demand, supply, waited_ms) {
            return Continue(());
        }
        let (reason, cause) = self.why_late(demand, supply, waited_ms);
        let pin =
            if self.ledger.gate().pinned_to(run).is_some() { " (`same_worker`: a repair from the root chooses another one)" } else { "" };
        Break(Ruling::Skip(reason, cause + pin))
    }

    // ---- runs that have passed

    fn spread(&mut self, run: &OpenRun, waited: &mut Waited, spec: &JobSpec, supply: Supply) -> Ruling {
        let kind = self.ledger.kind_of(run);
        let earlier = self.ledger.fan_outs_of(run.job).count();
        if earlier > spec.queue_max as usize {
            let cause = "too many earlier runs of the job still had open parts (`queue_max`)";
            return if kind.waits_for_room() { Ruling::Wait } else { Ruling::Skip(Reason::QueueFull, cause.into()) };
        }
        let Supply::Workers { slots } = supply else { return Ruling::Wait };
        if !self.fan_outs.take(&spec.name, Width::of_job(self.ledger, run.job), self.now.0) {
            return self.wait_for_turn(run, waited, spec);
        }
        let runs_max = self.ledger.policies().run_limits(run.job).map(|(_, max)| max).min();
        let slots = runs_max.map_or(slots, |max| slots.min(max));
        let may_wait = earlier > 0 || !spec.locks.is_empty() || kind.goes_last() || runs_max.is_some();
        let least = if may_wait { WAITING_SHARDS_MIN } else { OPEN_SHARDS_MIN };
        Ruling::Spread { room: slots.saturating_mul(SHARDS_PER_SLOT).max(least) }
    }

    /// Chooses a worker, and counts the run for its locks, its folders and `parallel_max`.
    fn admit(&mut self, run: &OpenRun, demand: &Demand) -> Option<SessionId> {
        let Pass { ledger, now, coming, .. } = *self;
        // A backfill leaves the slots that live runs will need.
        let backfill = ledger.backfill_of(run.id).filter(|_| !holds_up_fire(ledger, run, now));
        let limits = backfill.map(|id| &*self.slot_limits.entry(id).or_insert_with(|| slot_limits(ledger, coming, self.fleet, id, now)));
        let has_slot = |health: &Health| limits.is_none_or(|limits| Some(&health.outstanding) < limits.get(&health.session.id));
        let has_locks = |health: &Health| self.places.have_room(demand.locks, &health.session.worker);
        let is_candidate = |health: &Health| demand.fits(health) && has_slot(health) && has_locks(health);
        let other = self.fleet.choose_other(&demand.spec, ledger.retries().failed_on(run.id), is_candidate);
        let session = other.or_else(|| self.fleet.choose_among(&demand.spec, is_candidate))?;

        self.places.take(demand.locks, &ledger.session(session)?.worker);
        self.shares.take(ledger, run);
        if let Some(Some(room)) = self.room_for_parts.get_mut(&run.job) {
            *room = room.saturating_sub(1);
        }
        Some(session)
    }

    /// A run stays first at its locks while it lacks a worker or a place. A backfill gives way, because it may wait for long.
    fn keep_place(&mut self, run: &OpenRun, demand: &Demand) -> Ruling {
        if !demand.locks.is_empty() && !self.ledger.kind_of(run).goes_last() {
            self.reserve(demand);
        }
        Ruling::Wait
    }

    // ---- workers

    /// None if the job can't be read.
    fn demand(&mut self, run: &OpenRun) -> Option<Demand<'a>> {
        let ledger = self.ledger;
        let spec = self.specs.entry(run.job).or_insert_with(|| Some(Rc::new(ledger.job(run.job)?.spec))).clone()?;
        let level = ledger.kind_of(run).level_at_gate();
        let is_for_each_worker = ledger.fan_out_of(run).is_some_and(|fan_out| fan_out.shards.is_none());
        Some(Demand { spec, locks: ledger.locks_for(run), worker: ledger.gate().only_worker(run), level, is_for_each_worker })
    }

    fn supply(&self, demand: &Demand) -> Supply {
        let takers = self.fleet.takers(&demand.spec, |health| demand.fits(health));
        let slots = takers.map(|health| health.session.slots).fold(0, u32::saturating_add);
        // `each_worker` also gives parts to workers that are away.
        let has_workers = if demand.is_for_each_worker { !self.ledger.workers_for(&demand.spec).is_empty() } else { slots > 0 };
        if has_workers { Supply::Workers { slots } } else { Supply::Nobody }
    }

    fn is_too_late(&mut self, run: &OpenRun, demand: &Demand, supply: Supply, waited_ms: i64) -> bool {
        let spec = &demand.spec;
        if Attempt::of(run.trigger) == Attempt::Manual {
            return waited_ms > MANUAL_WAIT_MS || supply == Supply::Nobody && self.is_one_too_many(run, spec.queue_max);
        }
        if waited_ms <= secs_to_ms(spec.start_deadline_s) {
            return false;
        }
        // A flow waits for the end of a drain, because its files are still there.
        let is_gone = demand.worker.is_some_and(|worker| !self.ledger.is_drained(worker));
        !may_start_late(self.ledger, run, spec, waited_ms, self.now)
            || supply == Supply::Nobody && (demand.is_for_each_worker || is_gone || self.is_one_too_many(run, spec.queue_max))
    }

    fn why_late(&self, demand: &Demand, supply: Supply, waited_ms: i64) -> (Reason, String) {
        let s = waited_ms / SECOND_MS;
        if supply != Supply::Nobody {
            return (Reason::Missed, format!("it could not start for {s} s"));
        }
        let Some(worker) = demand.worker else { return self.fleet.why_nobody_from(demand.level, &demand.spec, waited_ms, None) };
        let cause = match self.fleet.sessions.values().find(|health| health.session.worker == *worker) {
            _ if !self.ledger.workers().allows_worker(&demand.spec.name, worker) => {
                format!("the worker {worker} is not one of the `workers` in the policy of the job's folder")
            }
            Some(health) if !self.ledger.workers().suits(&demand.spec)(&health.session) => {
                match self.ledger.workers().container_refusal(&demand.spec, &health.session) {
                    Some(why) => format!("it needs the worker {worker}. There, {why}"),
                    None => format!("the worker {worker} has no user for this job (--run-as)"),
                }
            }
            Some(health) if health.level < FLOWS => format!("the version of the worker {worker} was too old for fan-outs"),
            Some(health) if health.level < self.ledger.workers().level_to_run(&demand.spec) => {
                format!("the version of the worker {worker} was too old for this job")
            }
            _ if self.ledger.is_drained(worker) => format!("the worker {worker} was drained for {s} s"),
            _ => format!("the worker {worker} was away, or could not take this job, for {s} s"),
        };
        (Reason::NoWorker, cause)
    }

    // ---- waits

    fn lacks_gap(&mut self, run: &OpenRun) -> bool {
        let Some(backfill) = self.ledger.backfill_of(run.id).filter(|_| self.ledger.stands_by(run)) else { return false };
        let known = self.gapless.entry((backfill, last_places(self.ledger, run, &mut self.places)));
        *known.or_insert_with_key(|(_, locks)| fire_in_the_way(self.ledger, run, locks, self.now).is_some())
    }

    /// A backfill or a timer waits for locks without a limit, and so does a live run for a lock that a backfill holds.
    fn wait_for_locks(&mut self, run: &OpenRun, waited: &mut Waited) -> Ruling {
        if waits_for_locks_without_limit(self.ledger, run) {
            waited.excuse();
            return Ruling::Wait;
        }
        if is_behind_backfill(self.ledger, run, &self.places) {
            waited.excuse();
        }
        self.wait_within_limits(run, waited, Reason::Lock)
    }

    /// Only a schedule can add fan-outs to this line for ever. All others were paced before.
    fn wait_for_turn(&mut self, run: &OpenRun, waited: &mut Waited, spec: &JobSpec) -> Ruling {
        waited.excuse();
        if Attempt::of(run.trigger).is_punctual_fire() && self.is_one_too_many(run, spec.queue_max.max(1)) {
            return Ruling::Skip(Reason::QueueFull, "`queue_max` runs of the job were already waiting for their turn to fan out".into());
        }
        Ruling::Wait
    }

    /// Applies `wait_max_s` and `queue_max`.
    fn wait_within_limits(&mut self, run: &OpenRun, waited: &mut Waited, reason: Reason) -> Ruling {
        let Pass { ledger, now, .. } = *self;
        waited.block();
        let Some(ties) = ledger.ties(run.job) else { return Ruling::Wait };
        let what = || awaited(ledger, run, now).text;
        if waited.reaches_wait_max(ledger, run, ties, now) {
            Ruling::Skip(reason, format!("it waited {} s for {}", ties.wait_max_s, what()))
        } else if !waits_for_locks_without_limit(ledger, run) && self.is_one_too_many(run, ties.queue_max) {
            Ruling::Skip(Reason::QueueFull, format!("`queue_max` runs of the job were already waiting for {}", what()))
        } else {
            Ruling::Wait
        }
    }

    /// Counts a waiting run. Parts don't count, because their group limits them.
    fn is_one_too_many(&mut self, run: &OpenRun, queue_max: u32) -> bool {
        !self.ledger.is_part(run.id) && *self.waiting.entry(run.job).and_modify(|count| *count += 1).or_insert(1) > queue_max
    }
}
