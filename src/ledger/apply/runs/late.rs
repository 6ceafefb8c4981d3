//! Corrects the row of a run that has ended (PROTOCOL F3).
//!
//! A worker is cut off during the 02:00 import, and the ledger closes the run as `lost`. At 02:30 the worker is back, and reports a
//! success. `Aftermath` lists what the loss can have led to by then, and `take_late_success` has one step for each case.
//!
//! A row is also written again when its output arrives, so each step must bear a repetition.

use std::sync::Arc;

use crate::apply::run_end::Sequel;
use crate::apply::turn::Turn;
use crate::apply::{coverage, health};
use crate::command::Reply;
use crate::groups::{End, MemberId};
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::{Backfill, Outcome, Reason, Run, RunState, Trigger, UnixMs, level};

use super::end::end_run;
use super::record::add_row;

pub(crate) fn correct(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, mut row: Run) -> Reply {
    if ledger.open_run(row.id).is_some() {
        return Reply::Refused;
    }
    keep_first_times(ledger, &mut row);
    devalue_success(ledger, &mut row);
    if row.state == RunState::Succeeded && row.reason != Some(Reason::RolledBack) && !is_taken_back(ledger, &row) {
        let member = take_late_success(ledger, turn, at, &row);
        if !row.is_idle() {
            note_for_later_runs(ledger, turn, at, &row, member);
        }
    }
    let row = Arc::new(row);
    add_row(ledger, turn, row.clone());
    health::row_corrected(ledger, &row);
    Reply::Done
}

/// A success that a handler has taken back must not count again when its output arrives (PROTOCOL I13).
fn is_taken_back(ledger: &Ledger, row: &Run) -> bool {
    let member = ledger.flows.member_of_row(row, ledger.level()).and_then(|id| ledger.flows.member(id));
    member.is_some_and(|member| member.is_rolled_back())
}

/// Each report of one outcome is adjusted to the worker's clock anew, and would move the times a little.
fn keep_first_times(ledger: &Ledger, row: &mut Run) {
    let Some(first) = ledger.run(row.id) else { return };
    let is_same_outcome = first.state == row.state && first.worker_id.is_some() && first.started_at.is_some();
    if is_same_outcome && ledger.level() >= level::FIRST_TIMES_STAND {
        row.started_at = first.started_at;
        row.finished_at = first.finished_at;
    }
}

/// Marks the successes that don't do the work.
fn devalue_success(ledger: &Ledger, row: &mut Run) {
    // The loss has started a step with `on: failure`, which may have undone the work.
    let may_undo = |handler| ledger.occurrences().undoes(handler) != Some(false);
    if row.state == RunState::Succeeded && ledger.level() >= level::LATE_SUCCESSES && ledger.flows.is_rolled_back(row, &may_undo) {
        row.reason = Some(Reason::RolledBack);
    }
    // The same rule as in `failure_for_gone_work`, for an end that comes in time.
    if row.is_idle()
        && let Some(member) = ledger.flows.member_of_row(row, ledger.level())
        && !member.is_part()
        && ledger.flows.owes_work(member.group.flow, member.step(), row.job_id)
    {
        row.state = RunState::Failed;
        row.reason = Some(Reason::WorkGone);
    }
}

/// The state of the work when the success of its lost run arrives.
enum Aftermath {
    /// The run has a retry that no worker has got. That is needless now.
    RetryWaits(Arc<OpenRun>),
    /// A worker has the retry, and may have started it. Its end decides.
    RetryAtWorker(Arc<OpenRun>),
    /// Somebody has resumed the flow, and the new run of this member has not ended.
    Resumed(MemberId),
    /// Nothing has followed, so the loss may still be the result of the work.
    Nothing,
    /// Its member has this success already. The row was only written again.
    Known,
}

/// Gives a late success to the flow, the retry and the health of its job. Returns the member whose newest result the run is.
pub(crate) fn take_late_success(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, row: &Run) -> Option<MemberId> {
    let member = ledger.flows.member_of_row(row, ledger.level());
    let aftermath = aftermath_of(ledger, row, member);
    if ledger.level() < level::LATE_SUCCESSES {
        take_success_below_7(ledger, turn, at, row, member, aftermath);
        return member;
    }
    // An open repair has a copy of the flow, which comes back if the repair never starts.
    ledger.flows.note_success_before_repair(row, turn.values_of(row.id));
    match aftermath {
        Aftermath::RetryWaits(retry) => {
            count_unless_retry_starts(ledger, turn, row, member, &retry);
            spare_retry(ledger, turn, at, &retry);
        }
        // The values of two tries of a part would be mixed with those of its siblings.
        Aftermath::RetryAtWorker(retry) if ledger.is_part(retry.id) => {}
        // A cancellation can still take the retry back.
        Aftermath::RetryAtWorker(retry) => count_unless_retry_starts(ledger, turn, row, member, &retry),
        Aftermath::Resumed(member) => spare_resume(ledger, turn, at, row, member),
        Aftermath::Nothing => {
            correct_ended_member(ledger, turn, row, member);
            health::late_success(ledger, turn, at, Arc::new(row.clone()), member);
        }
        Aftermath::Known => {}
    }
    member
}

fn aftermath_of(ledger: &Ledger, row: &Run, member: Option<MemberId>) -> Aftermath {
    if let Some(retry) = ledger.open_runs_of(row.job_id).find(|run| run.retry_of == Some(row.id) && run.trigger == Trigger::Retry) {
        return if retry.assigned.is_none() { Aftermath::RetryWaits(retry.clone()) } else { Aftermath::RetryAtWorker(retry.clone()) };
    }
    // Without a flow, only health can tell a repetition.
    let Some(member) = member else { return Aftermath::Nothing };
    let last_attempt = ledger.flows.member(member).and_then(|member| member.last);
    if last_attempt.is_none_or(|last| last.state == row.state) {
        Aftermath::Known
    } else if ledger.flows.is_resumed(member) {
        Aftermath::Resumed(member)
    } else {
        Aftermath::Nothing
    }
}

/// At those levels, the success only drops a waiting retry, and keeps a later resume from repeating the step.
fn take_success_below_7(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, row: &Run, member: Option<MemberId>, aftermath: Aftermath) {
    if let Aftermath::RetryWaits(retry) = aftermath {
        spare_retry(ledger, turn, at, &retry);
    }
    correct_ended_member(ledger, turn, row, member);
}

/// A retry that never starts leaves the attempt before it (PROTOCOL K1). So this puts the success in that place, for health and flow.
fn count_unless_retry_starts(ledger: &mut Ledger, turn: &Turn, row: &Run, member: Option<MemberId>, retry: &OpenRun) {
    // A part has no such row, because health judges only its fan-out.
    if ledger.retries.row_before(retry.id).is_some() {
        ledger.retries.set_row_before(retry.id, Arc::new(row.clone()));
    }
    if let Some(member) = member {
        ledger.flows.note_late_success(member, row, turn.values_of(row.id));
    }
}

fn spare_retry(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, retry: &OpenRun) {
    end_run(ledger, turn, retry, &Outcome::unstarted(RunState::Skipped, Some(Reason::Superseded), at), Sequel::Spared);
}

/// A resume was to repeat the lost member. Unless its new run is under way, that needs no command any more.
fn spare_resume(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, row: &Run, member: MemberId) {
    let new_run = ledger.flows.member(member).and_then(|member| ledger.open_run(member.run?)).cloned();
    if new_run.as_ref().is_some_and(|run| run.assigned.is_some() || ledger.is_spread(run.id)) {
        return;
    }
    let is_noted = ledger.flows.note_late_success(member, row, turn.values_of(row.id));
    // A member that is still pending ends in the same way when it is released.
    if is_noted && let Some(run) = new_run {
        end_run(ledger, turn, &run, &spared(at, End::of(row)), Sequel::Result);
    }
}

/// The end of a resumed run whose work is done already.
pub(crate) fn spared(at: UnixMs, success: End) -> Outcome {
    let reason = if success.verdict().is_idle() { success.reason } else { None };
    Outcome { error: Some("the lost attempt before it has succeeded".into()), ..Outcome::unstarted(RunState::Succeeded, reason, at) }
}

/// The steps after the member have had their turns by its loss, and stay as they are. But a resume will not run it again.
fn correct_ended_member(ledger: &mut Ledger, turn: &Turn, row: &Run, member: Option<MemberId>) {
    if let Some(id) = member
        && ledger.flows.member(id).is_some_and(|member| member.end.is_some())
    {
        ledger.flows.note_late_success(id, row, turn.values_of(row.id));
    }
}

/// Lets the success count for `CHRONO_FLOW_LAST_SUCCESS_AT`, and for the jobs that name this one in `needs`.
fn note_for_later_runs(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, row: &Run, member: Option<MemberId>) {
    // A flow covers its time only as a whole.
    if member.is_none() && ledger.is_of_schedule(row) {
        coverage::cover_lone(ledger, turn, row.job_id, row.scheduled_at);
    }
    // One part is no success of its job. If the job fans out, only the flow can tell that this row is the whole.
    let may_be_part = row.trigger == Trigger::FanOut || ledger.ties(row.job_id).is_some_and(|ties| ties.fan_out.is_some());
    let is_whole_step = ledger.level() >= level::LATE_SUCCESSES && member.is_some_and(|member| !member.is_part());
    if (!may_be_part || is_whole_step) && !may_be_of_backfill(ledger, row) {
        coverage::note_success(ledger, turn, row.job_id, row.finished_at.unwrap_or(at));
    }
}

/// The row of a recorded retry or step comes without its backfill. So every backfill counts that can have started it.
fn may_be_of_backfill(ledger: &Ledger, row: &Run) -> bool {
    let can_have_started_it = |backfill: &Backfill| {
        let has_time =
            (backfill.from..backfill.until).contains(&row.scheduled_at) && row.started_at.is_some_and(|at| at >= backfill.created_at);
        has_time && (backfill.job_id == row.job_id || ledger.later_steps(backfill.job_id).contains(&row.job_id))
    };
    row.is_backfill() || (ledger.backfills().any(can_have_started_it) && !ledger.is_of_schedule(row))
}
