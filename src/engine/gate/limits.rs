//! The time limits of a run at the gate: `wait_max_s` for locks and `needs`, and then `start_deadline_s` for a worker.

use chrono_flow_ledger::{Attempt, Ledger, OpenRun, Ties};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{Backfill, BackfillState, CatchUp, JobId, JobSpec, Per, UnixMs};

use super::gaps::waits_for_worker_without_limit;

/// The time that the database gets to answer for `needs`, however small `wait_max_s` is.
const LOOK_UP_MS: i64 = 2_000;
/// An end that is further in the future is from a clock that was wrong, and says nothing about the present.
const AHEAD_MS_MAX: i64 = 60_000;

/// The observations of this leader about a run. A new leader has none: it is more patient with workers, and counts the whole wait for
/// `wait_max_s`.
#[derive(Default)]
pub struct Waited {
    excused: Excused,
    phase: Phase,
    /// The first look at which only `runs_max` held it back.
    placeless_since: Option<UnixMs>,
}

/// The part of the wait that does not count for `wait_max_s`.
#[derive(Clone, Copy, Default)]
enum Excused {
    #[default]
    Nothing,
    Until(UnixMs),
    /// That look comes much later if the clock jumps, or if the leader stands still.
    UntilNextLook,
}

#[derive(Clone, Copy, Default)]
enum Phase {
    #[default]
    Unseen,
    Blocked,
    /// Since this time, it needs only a worker.
    Free(UnixMs),
}

impl Waited {
    /// The leader looks at the run again. A clock that was ahead must not make a limit longer.
    pub fn begin_look(&mut self, now: UnixMs) {
        self.excused = match self.excused {
            Excused::Nothing => Excused::Nothing,
            Excused::Until(until) => Excused::Until(until.min(now)),
            Excused::UntilNextLook => Excused::Until(now),
        };
        if let Phase::Free(since) = &mut self.phase {
            *since = now.min(*since);
        }
    }

    /// The run waits for more than a worker.
    pub fn block(&mut self) {
        self.phase = Phase::Blocked;
    }

    /// The same, but `wait_max_s` begins anew at the next look.
    pub fn excuse(&mut self) {
        self.block();
        self.excused = Excused::UntilNextLook;
    }

    /// No worker could take the run. That time does not count for `wait_max_s`, or the run would be skipped when one returns.
    pub fn lack_worker(&mut self) {
        self.excused = Excused::UntilNextLook;
    }

    /// The folder has no place for the run. Returns for how many milliseconds that has been so.
    pub fn lack_place(&mut self, now: UnixMs) -> i64 {
        now.since(*self.placeless_since.insert(self.placeless_since.map_or(now, |since| since.min(now))))
    }

    pub fn reaches_wait_max(&mut self, ledger: &Ledger, run: &OpenRun, ties: &Ties, now: UnixMs) -> bool {
        let mut since = match self.excused {
            Excused::Nothing => ledger.waits_since(run),
            Excused::Until(until) => ledger.waits_since(run).max(until),
            Excused::UntilNextLook => return false,
        };
        let grace_ms = if lacks_look_up(ledger, run, ties) { LOOK_UP_MS } else { 0 };
        let limit_ms = secs_to_ms(ties.wait_max_s).max(grace_ms);
        // A look at all siblings is costly, so it comes only at the limit.
        if now.since(since) >= limit_ms
            && let Some(turn) = last_turn_of_sibling(ledger, run, now)
        {
            since = since.max(turn);
            self.excused = Excused::Until(since);
        }
        now.since(since) >= limit_ms
    }

    /// The run needs only a worker. Returns for how many milliseconds that has been so.
    pub fn unblock(&mut self, ledger: &Ledger, run: &OpenRun, now: UnixMs) -> i64 {
        let since = match self.phase {
            Phase::Unseen => free_at_the_latest(ledger, run, now),
            Phase::Blocked => now,
            Phase::Free(since) => since,
        };
        self.phase = Phase::Free(since);
        now.since(since.max(run.start_at))
    }
}

/// Whether the leader has not looked up one of the `needs` of a run yet.
fn lacks_look_up(ledger: &Ledger, run: &OpenRun, ties: &Ties) -> bool {
    ties.needs.iter().any(|(link, within_s)| match within_s {
        0 => ledger.kind_of(run).checks_needs() && ledger.needed().awaited(run.id, link.id).is_none(),
        _ => ledger.last_success(link.id).is_none(),
    })
}

/// The last time that another part of the same fan-out had the locks that this one waits for.
fn last_turn_of_sibling(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> Option<UnixMs> {
    let is_shared = || ledger.locks_for(run).iter().any(|name| ledger.lock(name).unwrap_or_default().per == Per::Cluster);
    let place = ledger.membership(run.id).filter(|place| place.part.is_some() && (place.worker.is_none() || is_shared()))?;
    let turns = ledger.parts_of(place.id, place.step)?.members.iter().filter_map(|part| {
        let is_holder = part.open_run().and_then(|id| ledger.open_run(id)).is_some_and(|run| run.assigned.is_some());
        let last = part.last.filter(|last| last.started_at.is_some() && last.finished_at.since(now) <= AHEAD_MS_MAX);
        if is_holder { Some(now) } else { last.map(|last| last.finished_at.min(now)) }
    });
    turns.max()
}

/// The latest time at which the wait of a run can have ended, if this leader has not seen it wait.
fn free_at_the_latest(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> UnixMs {
    if run.epoch > 0 {
        return run.start_at; // A worker has given it back.
    }
    if ledger.is_released(run.id) {
        return now;
    }
    match ledger.ties(run.job) {
        Some(ties) if ties.waits() => now.min(run.start_at.plus_secs(ties.wait_max_s.into())),
        _ => run.start_at,
    }
}

/// Whether the occurrence that a run needs may still get done by itself: it is open, or a running backfill has it ahead.
pub fn is_under_way(ledger: &Ledger, run: &OpenRun, needed: JobId) -> bool {
    // Nobody looks up a job that was deleted.
    let Some(awaited) = ledger.needed().awaited(run.id, needed) else { return ledger.has_job(needed) };
    let Some(due) = awaited.due else { return false };
    let has_it_ahead = |it: &Backfill| it.state == BackfillState::Running && (it.cursor..it.until).contains(&due);
    ledger.occurrences().is_open_at(needed, due)
        || ledger.backfills_of(ledger.graph().root_of(needed)).any(|open| has_it_ahead(&open.progress))
}

/// Whether a run is skipped if it does not start within `start_deadline_s` after its wait. Others start late, as `catch_up` allows. A
/// shard always does, because it waits for the slots of its siblings.
pub fn has_deadline(ledger: &Ledger, run: &OpenRun, spec: &JobSpec) -> bool {
    let is_punctual = spec.catch_up == CatchUp::None && !waits_for_worker_without_limit(ledger, run);
    ledger.bound_to(run.id).is_some() || (is_punctual && Attempt::of(run.trigger).follows_catch_up())
}

/// Whether a run may still start after `start_deadline_s`.
pub fn may_start_late(ledger: &Ledger, run: &OpenRun, spec: &JobSpec, waited_ms: i64, now: UnixMs) -> bool {
    let is_newer =
        |other: &OpenRun| Attempt::of(other.trigger).is_punctual_fire() && other.scheduled_at > run.scheduled_at && other.start_at <= now;
    let is_overtaken = || {
        Attempt::of(run.trigger).yields_to_newer_fire()
            && spec.catch_up == CatchUp::Last
            && ledger.open_runs_of(run.job).any(|other| is_newer(other))
    };
    !has_deadline(ledger, run, spec) && waited_ms <= secs_to_ms(spec.catch_up_window_s) && !is_overtaken()
}
