//! Fits the runs of backfills into the gaps that live runs leave (PROTOCOL J5).

use std::collections::BTreeMap;

use crate::fires::{self, NextFires};
use crate::placement::Fleet;
use crate::staging::Staging;
use chrono_flow_ledger::{Ledger, OpenRun, Session, WaitLimit};
use chrono_flow_model::{JobId, RunId, SessionId, UnixMs};

use super::places::Places;

/// A run is expected to take as long as the last one, a quarter more, and this time for its start and its report.
const MARGIN_MS: i64 = 300;
/// The forecast of slots looks at this many pairs of a fire and a worker.
const LOOKS_MAX: usize = 1_000;

/// The live runs of the future: those at workers, and the undecided ones.
#[derive(Clone, Copy)]
pub struct Coming<'a> {
    pub staging: &'a Staging,
    pub next_fires: &'a NextFires,
}

/// The locks whose last place this run, its parts or its later steps would take.
pub fn last_places<'a>(ledger: &'a Ledger, run: &OpenRun, places: &mut Places<'a>) -> Vec<&'a str> {
    let steps = [run.job].into_iter().chain(ledger.later_steps(run.job)).filter_map(|job| ledger.ties(job));
    let locks = steps.flat_map(|ties| {
        places.read(ledger, &ties.locks);
        places.scarce(&ties.locks, ties.fan_out.map_or(1, |fan_out| fan_out.shards.unwrap_or(u32::MAX)))
    });
    locks.collect()
}

/// A live fire that this run would probably make wait, by `overlap` or by one of these locks, and the expected duration.
pub fn fire_in_the_way(ledger: &Ledger, run: &OpenRun, locks: &[&str], now: UnixMs) -> Option<((JobId, UnixMs), i64)> {
    let took_ms = ledger.open_backfill(ledger.backfill_of(run.id)?).filter(|_| ledger.stands_by(run))?.took_ms.max(0);
    let next_of = |job: JobId| {
        let job = ledger.job(job).filter(|job| job.spec.is_enabled)?;
        let after = ledger.paused_until(&job.spec.name).map_or(now, |until| now.max(until - 1));
        fires::agenda(ledger, &job).due_between(now, expected_end(now, took_ms)).next_after(after)
    };
    // A step is due when its root is.
    let users = ledger.graph().with_ancestors(locks.iter().flat_map(|lock| ledger.jobs_with_lock(lock)));
    let mut rivals = ledger.is_strict(run.job).then_some(run.job).into_iter().chain(users);
    Some((rivals.find_map(|job| Some((job, next_of(job)?)))?, took_ms))
}

pub fn waits_for_locks_without_limit(ledger: &Ledger, run: &OpenRun) -> bool {
    is_unlimited(ledger, run, ledger.kind_of(run).limit_for_locks_and_needs())
}

pub fn waits_for_worker_without_limit(ledger: &Ledger, run: &OpenRun) -> bool {
    is_unlimited(ledger, run, ledger.kind_of(run).limit_for_worker())
}

/// The step of a backfill that blocks the live fires of its root has the usual limits.
fn is_unlimited(ledger: &Ledger, run: &OpenRun, limit: WaitLimit) -> bool {
    match limit {
        WaitLimit::OfJob => false,
        WaitLimit::UnlessBlockingFires => ledger.stands_by(run) || !root_of(ledger, run).is_some_and(|root| ledger.is_strict(root)),
        WaitLimit::None => true,
    }
}

/// Whether a due live fire waits for the flow of this run. The run may then take any slot.
pub fn holds_up_fire(ledger: &Ledger, run: &OpenRun, now: UnixMs) -> bool {
    !waits_for_worker_without_limit(ledger, run)
        && root_of(ledger, run).is_some_and(|root| ledger.waiting_of(root).any(|fire| fire.scheduled_at <= now))
}

fn root_of(ledger: &Ledger, run: &OpenRun) -> Option<JobId> {
    Some(ledger.group(ledger.membership(run.id)?.id)?.job())
}

/// Whether a run waits for a full lock that a backfill holds. That time does not count for `wait_max_s`.
pub fn is_behind_backfill<'a>(ledger: &'a Ledger, run: &OpenRun, places: &Places<'a>) -> bool {
    let holders = || places.scarce(ledger.locks_for(run), 0).into_iter().flat_map(|lock| ledger.holders(lock));
    ledger.open_backfills().next().is_some() && holders().any(|holder| ledger.backfill_of(holder.id).is_some())
}

/// For each worker, the number of outstanding runs from which it takes no more of this backfill. It leaves the slots that live runs will
/// need at one instant while its run lasts: a quarter at least, and three quarters at most.
pub fn slot_limits(ledger: &Ledger, coming: Coming, fleet: &Fleet, backfill: RunId, now: UnixMs) -> BTreeMap<SessionId, u32> {
    let end = expected_end(now, ledger.open_backfill(backfill).map_or(0, |open| open.took_ms));
    let mut needs: BTreeMap<SessionId, BTreeMap<UnixMs, f64>> = BTreeMap::new();
    let fires = coming.next_fires.fires_up_to(end).take(LOOKS_MAX / fleet.sessions.len().max(1));
    for (at, job) in fires.filter_map(|(at, job)| Some((at, ledger.job(job)?.spec))) {
        let takers: Vec<&Session> = fleet.takers(&job, |_| true).map(|health| &*health.session).collect();
        let slots: f64 = takers.iter().map(|session| f64::from(session.slots)).sum();
        for session in takers {
            let share = |runs: u32| f64::from(runs) * f64::from(session.slots) / slots;
            let runs = job.fan_out.map_or(Some(1), |fan_out| fan_out.shards);
            *needs.entry(session.id).or_default().entry(at).or_default() += runs.map_or(1.0, share);
        }
    }
    let mut limit = |id: SessionId, slots: u32| {
        let (staged, mut needs) = (Vec::from_iter(coming.staging.starts_after(id, now)), needs.remove(&id).unwrap_or_default());
        staged.iter().take_while(|at| **at <= end).for_each(|at| *needs.entry(*at).or_default() += 1.0);
        let spare = slots.saturating_sub(needs.into_values().fold(0.0, f64::max) as u32);
        // Staged runs are outstanding, but have no slot yet.
        spare.clamp(slots / 4, (slots - slots.div_ceil(4)).max(1)).saturating_add(staged.len() as u32)
    };
    ledger.sessions().map(|session| (session.id, limit(session.id, session.slots))).collect()
}

fn expected_end(now: UnixMs, took_ms: i64) -> UnixMs {
    now + took_ms + took_ms / 4 + MARGIN_MS
}
