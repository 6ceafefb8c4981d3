//! `parallel_max` holds for all fan-outs of a job together, unless its `overlap` is `allow`.
//!
//! While earlier fan-outs fill the limit, `overlap` applies to a new one as a whole. Part by part, they would skip or replace each
//! other's parts, and none would get done.

use chrono_flow_ledger::{Ledger, OpenRun};
use chrono_flow_model::{JobId, Overlap, RunId, RunState, Trigger, level};

/// The effect of `overlap` on a fan-out without room.
pub enum Clash {
    Wait,
    Skip,
    Replace(RunId),
}

fn shared_limit(ledger: &Ledger, job: JobId) -> Option<usize> {
    let limit = ledger.ties(job)?.fan_out?.parallel_max?;
    ledger.is_strict(job).then_some(limit as usize)
}

/// The number of further parts of a job that may go to workers. None if the ledger keeps the limit, as it does for a single fan-out.
pub fn room_for_parts(ledger: &Ledger, job: JobId) -> Option<usize> {
    let limit = shared_limit(ledger, job).filter(|_| ledger.fan_outs_of(job).nth(1).is_some())?;
    Some(limit.saturating_sub(ledger.open_runs_of(job).filter(|run| run.assigned.is_some()).count()))
}

/// Whether this run can't fan out, because the open parts of earlier ones fill the limit.
pub fn is_behind_parts(ledger: &Ledger, run: &OpenRun) -> bool {
    let Some(limit) = shared_limit(ledger, run.job) else { return false };
    !ledger.is_part(run.id)
        && !ledger.is_spread(run.id)
        && ledger.fan_outs_of(run.job).any(|parts| parts.members.len() > limit)
        && ledger.open_runs_of(run.job).filter(|other| ledger.is_part(other.id)).count() >= limit
}

/// Applies `overlap` to such a run.
pub fn clash(ledger: &Ledger, run: &OpenRun) -> Clash {
    let mut rivals = ledger.open_runs_of(run.job).filter(|other| ledger.is_spread(other.id) && !always_waits(ledger, other));
    match ledger.packed_job(run.job).map(|job| job.head().overlap) {
        _ if always_waits(ledger, run) => Clash::Wait,
        Some(Overlap::Skip) => rivals.next().map_or(Clash::Wait, |_| Clash::Skip),
        Some(Overlap::Replace) => {
            let earlier = rivals.find(|other| other.scheduled_at <= run.scheduled_at && !is_cancelled(ledger, other));
            earlier.map_or(Clash::Wait, |other| Clash::Replace(other.id))
        }
        _ => Clash::Wait,
    }
}

/// This is no rule of the ledger, so a repair waits here at every level.
fn always_waits(ledger: &Ledger, run: &OpenRun) -> bool {
    // The repeat of a lost ledger has no flow any more, so only its trigger shows that it is a repair.
    run.trigger == Trigger::Repeat || !ledger.kind_of(run).competes_by_overlap(level::REPAIRS)
}

fn is_cancelled(ledger: &Ledger, fan_out: &OpenRun) -> bool {
    let parts = ledger.membership(fan_out.id).and_then(|place| ledger.parts_of(place.id, place.step));
    parts.is_none_or(|parts| matches!(parts.stop, Some((RunState::Cancelled, _))))
}
