//! A backfill is a group with a cursor: the leader names the next instants, and the ledger keeps only the open ones (PROTOCOL J4).

use std::ops::Range;
use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::apply::{flows, health, runs};
use crate::backfills::{BackfillMember, OpenBackfill};
use crate::command::{Effect, Reply, Unfit};
use crate::groups::derived_id;
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Backfill, BackfillAction, BackfillState, JobId, Reason, Revision, RunId, Trigger, UnixMs, limits};

pub(super) fn start_backfill(ledger: &mut Ledger, turn: &mut Turn, progress: Backfill, revision: Revision, took_ms: i64) -> Reply {
    let Backfill { id, job_id, from, until, created_at, .. } = progress;
    let Some(job) = ledger.jobs.get(&job_id).cloned() else { return Reply::NoSuchJob };
    if ledger.on_hold_since().is_some() || ledger.decided_up_to(job_id) < until {
        return Reply::NotYet;
    } else if job.head().revision != revision {
        return Reply::Stale { current: job.head().revision };
    } else if let Some(other) = ledger.backfill_between(job_id, from, until) {
        return Unfit::BackfillOverlaps(other).into();
    } else if !ledger.policies().has_room_for(
        job.head().name,
        limits::OPEN_BACKFILLS_MAX,
        ledger.open_backfills().map(|it| it.job.head().name),
    ) {
        return Unfit::TooManyBackfills.into();
    }
    ledger.backfills.start(progress, job, ledger.watermark, took_ms);
    turn.backfills.insert(id, created_at);
    Reply::Triggered { run: id, is_new: true }
}

/// Opens runs for the instants that the leader has chosen from `span`, and moves the cursor to its end.
pub(super) fn release_instants(
    ledger: &mut Ledger,
    turn: &mut Turn,
    at: UnixMs,
    id: RunId,
    span: Range<UnixMs>,
    instants: &[(UnixMs, Option<UnixMs>)],
) -> Reply {
    let fits = |open: &&Arc<OpenBackfill>| open.progress.cursor == span.start && instants.len().max(1) <= ledger.room_of(open);
    let Some(&Backfill { job_id: job, only, .. }) = ledger.open_backfill(id).filter(fits).map(|open| &open.progress) else {
        return Reply::Refused;
    };
    let instants =
        &Vec::from_iter(instants.iter().copied().filter(|(due, _)| !ledger.occurrences().is_taken_from_backfill(only, job, *due)));
    let mut cursor = span.end;
    if mutation::is(Mutation::CursorStaysOnLast) {
        cursor = instants.last().map(|(due, _)| *due).filter(|last| *last > span.start).unwrap_or(cursor);
    }
    ledger.backfills.advance(id, cursor, instants.iter().map(|(due, _)| *due));
    turn.backfills.insert(id, at);
    for &(due, moved_from) in instants {
        let run = derived_id(due, id, &format!("{} {}", due.0, span.start.0));
        ledger.backfills.add_member(run, BackfillMember { backfill: id, moved_from });
        ledger.flows.want_flow(run);
        turn.touch(Effect::Decided(run, at));
        flows::launch(
            ledger,
            turn,
            at,
            OpenRun { is_by_hand: true, start_at: at, ..OpenRun::first_attempt(run, job, Trigger::Backfill, due) },
            None,
        );
    }
    Reply::Done
}

pub(super) fn steer(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, action: BackfillAction, cause: Option<String>) -> Reply {
    if ledger.open_backfill(id).is_none_or(|open| open.progress.state == BackfillState::Cancelled) {
        return if action == BackfillAction::Cancel { Reply::Done } else { Unfit::BackfillEnded.into() };
    }
    let state = match action {
        BackfillAction::Pause => BackfillState::Paused,
        BackfillAction::Resume => BackfillState::Running,
        BackfillAction::Cancel => BackfillState::Cancelled,
    };
    ledger.backfills.set_state(id, state, cause);
    turn.backfills.insert(id, at);

    if action == BackfillAction::Cancel {
        let members: Vec<RunId> = ledger.backfills.members().filter(|(_, of)| *of == id).map(|(member, _)| member).collect();
        members.into_iter().for_each(|member| drop(runs::cancel(ledger, turn, at, member, Reason::Requested)));
    }
    Reply::Done
}

/// A pause of a job pauses its backfills, and its deletion ends them. Running commands go on (PROTOCOL B5).
pub(crate) fn stop_backfills(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, job: JobId, reason: Reason) {
    let (state, cause) = match reason {
        Reason::Deleted => (BackfillState::Cancelled, "its job was deleted"),
        _ => (BackfillState::Paused, Backfill::PAUSED_WITH_JOB),
    };
    let going_on = ledger.backfills_of(job).filter(|open| ![state, BackfillState::Cancelled].contains(&open.progress.state));
    for id in going_on.map(|open| open.progress.id).collect::<Vec<_>>() {
        ledger.backfills.set_state(id, state, Some(cause.into()));
        turn.backfills.insert(id, at);
    }
}

/// Counts the instants that have ended for good, and reports the backfill after its last one.
pub(crate) fn settle_backfill(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId) {
    let Some(open) = ledger.open_backfill(id) else { return };
    turn.touch(Effect::Waiting(open.progress.job_id));
    if let Some(ended) = ledger.backfills.settle(id, at, ledger.policies().has_reserves()) {
        health::report_backfill(ledger, at, &ended);
    }
}
