//! Notes successes for later runs: for `CHRONO_FLOW_LAST_SUCCESS_AT` (PROTOCOL J6), and for `needs` with `within_s` (I8).

use crate::command::{Effect, Reply};
use crate::groups::Group;
use crate::state::Ledger;
use chrono_flow_model::{JobId, Reason, RunId, RunState, UnixMs, level};

use super::turn::Turn;

/// Starts or stops following a job that may have a history.
pub(super) fn reset_coverage(ledger: &mut Ledger, job: JobId) {
    ledger.coverage.reset(job, ledger.level() >= level::CALENDARS && ledger.is_strict(job));
}

pub(super) fn learn_coverage(ledger: &mut Ledger, turn: &mut Turn, jobs: &[(JobId, Option<UnixMs>)]) -> Reply {
    for &(job, due) in jobs {
        let was_asked = ledger.coverage.note_asked(job);
        if was_asked && let Some(due) = due {
            cover(ledger, turn, job, due);
        }
    }
    Reply::Done
}

/// Notes the success of a scheduled run. Without its flow, that of a root or a part proves nothing.
pub(super) fn cover_lone(ledger: &mut Ledger, turn: &mut Turn, job: JobId, due: UnixMs) {
    if ledger.is_strict(job) && ledger.children_of(job).next().is_none() && ledger.ties(job).is_none_or(|ties| ties.fan_out.is_none()) {
        cover(ledger, turn, job, due);
    }
}

/// Below level 7, a fan-out succeeds although `overlap` has skipped a part. But that part has not handled its time.
pub(super) fn cover_flow(ledger: &mut Ledger, turn: &mut Turn, id: RunId, flow: &Group) {
    let is_whole = |parts: &Group| parts.ends().all(|end| end.state == RunState::Succeeded || end.reason == Some(Reason::Drained));
    if ledger.parts_of(id, 0).is_none_or(|parts| ledger.level() >= level::WHOLE_FAN_OUTS || is_whole(parts))
        && ledger.is_strict(flow.job())
        && ledger.occurrences().moves_last_success(id)
    {
        cover(ledger, turn, flow.job(), flow.scheduled_at);
    }
}

pub(super) fn cover(ledger: &mut Ledger, turn: &mut Turn, job: JobId, due: UnixMs) {
    // A run of a forgiven clock has not handled the time up to its instant (PROTOCOL H5).
    let is_real = ledger.due_by(job, due) == due;
    if ledger.level() >= level::CALENDARS && ledger.is_strict(job) && is_real {
        ledger.coverage.cover(turn.index, job, due);
    }
}

pub(super) fn note_success(ledger: &mut Ledger, turn: &mut Turn, job: JobId, at: UnixMs) {
    if ledger.is_needed(job) && ledger.level() >= level::FLOWS {
        ledger.flows.note_success(job, at);
        turn.touch(Effect::Waiting(job));
    }
}
