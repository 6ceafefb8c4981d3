//! Takes the reports of workers and of the leader: runs that have ended, that have not started, or that no worker has taken.

use crate::apply::run_end::Sequel;
use crate::apply::turn::Turn;
use crate::command::{Closing, Reply};
use crate::groups::MemberId;
use crate::state::Ledger;
use chrono_flow_model::{Epoch, Outcome, Reason, RunId, RunState, UnixMs, Values, level, limits};

use super::cancel::take_in;
use super::end::end_run;
use super::late::correct;
use super::retry::end_attempt;

pub(crate) fn close_reported(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, runs: Vec<Closing>) -> Reply {
    let mut closed_at = Vec::with_capacity(runs.len());
    for closing in runs {
        closed_at.push(close_one(ledger, turn, at, closing));
    }
    // Each end has marked its group with its own time. But a report can come an hour after that, and the next members get their turn only
    // now. Otherwise they would have waited for that hour by `wait_max_s`.
    for time in turn.unsettled.values_mut() {
        *time = at;
    }
    Reply::Closed(closed_at)
}

/// Returns the index at which the run was closed, or 0.
fn close_one(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, mut closing: Closing) -> u64 {
    let Some(run) = ledger.open_run(closing.run).cloned() else { return close_again(ledger, turn, at, &closing) };
    if run.assigned.as_ref().is_none_or(|assigned| assigned.epoch != closing.epoch) {
        // This assignment had not started, and the run continues under another one.
        return 0;
    }
    if let Some(values) = turn.values.remove(&(run.id, closing.epoch)) {
        take_values(ledger, run.id, values, &mut closing.outcome);
    }
    end_attempt(ledger, turn, at, &run, closing.outcome);
    turn.index
}

/// Handles the end of a run that is already closed: a repeated report, or the true outcome of a lost run (PROTOCOL F3).
fn close_again(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, closing: &Closing) -> u64 {
    let (Some(closed_at), Some(row)) = (ledger.closed_at(closing.run), ledger.run(closing.run)) else { return 0 };
    if row.state != RunState::Lost || closing.outcome.state == RunState::Lost {
        return closed_at;
    }
    correct(ledger, turn, at, ledger.earlier_ledger().with_late_outcome(row, &closing.outcome));
    turn.index
}

/// Keeps the values of a successful attempt with its step (PROTOCOL I5). If they are too large, the attempt fails.
fn take_values(ledger: &mut Ledger, run: RunId, values: Values, outcome: &mut Outcome) {
    let Some(member) = ledger.membership(run).map(MemberId::of) else { return };
    // An earlier attempt may have brought its values late. Those of a fan-out are from all its parts, and stay.
    if !member.is_part() && ledger.level() >= level::LATE_SUCCESSES {
        ledger.flows.clear_values(member.group.flow, member.step());
    }
    if outcome.state == RunState::Succeeded && !ledger.flows.merge_values(member.group.flow, member.step(), values) {
        outcome.state = RunState::Failed;
        outcome.reason = None;
        outcome.error = Some(format!("the values of all parts have more than {} KiB", limits::FAN_OUT_VALUES_BYTES_MAX / 1024));
    }
}

pub(crate) fn take_in_unstarted(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, runs: &[(RunId, Epoch)]) -> Reply {
    for (id, epoch) in runs {
        if let Some(run) = ledger.open_run(*id).filter(|run| run.epoch == *epoch && run.assigned.is_some()).cloned() {
            take_in(ledger, turn, at, &run);
        }
    }
    Reply::Done
}

/// Ends runs that no worker has.
pub(crate) fn give_up(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, runs: Vec<(RunId, Reason, String)>) -> Reply {
    for (id, reason, cause) in runs {
        if let Some(run) = ledger.open_run(id).filter(|run| run.assigned.is_none()).cloned() {
            let outcome = Outcome { error: Some(cause), ..Outcome::unstarted(RunState::Skipped, Some(reason), at) };
            end_run(ledger, turn, &run, &outcome, Sequel::Result);
        }
    }
    Reply::Done
}
