//! Corrects the row of a run that has ended (PROTOCOL F3).
//!
//! A worker is cut off during the 02:00 import, and the ledger closes the run as `lost`. At 02:30 the worker is back, and reports a success.
//! Whatever the loss has caused and can still be undone is undone here: a retry or a resume that no worker has, and the trouble of the job.
//! A row is also written again when its output arrives, so each step must bear a repetition.

use std::sync::Arc;

use crate::apply::run_end::Sequel;
use crate::apply::turn::Turn;
use crate::apply::{backfill_results, coverage, health};
use crate::backfills::WorkEnd;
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
    if row.state == RunState::Succeeded && row.reason != Some(Reason::RolledBack) {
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
    if row.state == RunState::Succeeded && ledger.level() >= level::LATE_SUCCESSES && ledger.flows.is_rolled_back(row) {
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

/// Gives a late success to the flow, the retry and the health of its job. Returns the member whose newest result the run is.
pub(crate) fn take_late_success(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, row: &Run) -> Option<MemberId> {
    ledger.flows.note_success_before_repair(row, turn.values_of(row.id));
    let member = ledger.flows.member_of_row(row, ledger.level());
    let retry = ledger.open_runs_of(row.job_id).find(|run| run.retry_of == Some(row.id) && run.trigger == Trigger::Retry).cloned();
    let is_news = match member {
        Some(member) => ledger.flows.member(member).and_then(|member| member.last).is_some_and(|last| last.state != row.state),
        None => true,
    };

    if let Some(retry) = &retry {
        spare_retry(ledger, turn, at, row, member, retry);
    } else if is_news && let Some(member) = member.filter(|member| ledger.flows.is_resumed(*member)) {
        spare_resume(ledger, turn, at, row, member);
        return Some(member);
    }

    if ledger.level() < level::LATE_SUCCESSES {
        // The success only keeps a later resume from repeating the step.
        correct_ended_member(ledger, turn, row, member);
    } else if retry.is_none() && is_news {
        correct_ended_member(ledger, turn, row, member);
        health::late_success(ledger, turn, at, Arc::new(row.clone()), member);
    }
    member
}

/// Drops the retry of the lost run, unless a worker has it.
fn spare_retry(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, row: &Run, member: Option<MemberId>, retry: &OpenRun) {
    // Even a retry at a worker may never start, and then this success counts. But the values of two tries of a part would be mixed.
    let is_part_at_worker = retry.assigned.is_some() && ledger.is_part(retry.id);
    if ledger.level() >= level::LATE_SUCCESSES && !is_part_at_worker {
        if ledger.retries.row_before(retry.id).is_some() {
            ledger.retries.set_row_before(retry.id, Arc::new(row.clone()));
        }
        if let Some(member) = member {
            ledger.flows.note_late_success(member, row, turn.values_of(row.id));
        }
    }
    if retry.assigned.is_some() {
        return;
    }
    end_run(ledger, turn, retry, &Outcome::unstarted(RunState::Skipped, Some(Reason::Superseded), at), Sequel::TakenBack);
    // A backfill has just counted that skip as a failure. With a flow, it counts only the end of that.
    if ledger.membership(retry.id).is_none() {
        let success = WorkEnd { id: retry.id, job: retry.job, due: retry.scheduled_at, is_success: true, started_at: None, at };
        backfill_results::note_result(ledger, turn, success);
    }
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
        let has_time = (backfill.from..backfill.until).contains(&row.scheduled_at) && row.started_at >= Some(backfill.created_at);
        has_time && (backfill.job_id == row.job_id || ledger.later_steps(backfill.job_id).contains(&row.job_id))
    };
    row.is_backfill() || (ledger.backfills().any(can_have_started_it) && !ledger.is_of_schedule(row))
}
