//! Closes runs. Every end of an open run passes `close`, which gives it to each part of the ledger.
//!
//! No part opens or closes another run here. Each only marks in the `Turn` what can go on, and `apply::settle` does that after the command.

use std::sync::Arc;

use crate::apply::run_end::{RunEnd, Sequel};
use crate::apply::turn::Turn;
use crate::apply::{backfill_results, facts, health, repair_turns, timer_queues};
use crate::command::Effect;
use crate::groups::GroupId;
use crate::open_run::{OpenRun, Waiting};
use crate::state::Ledger;
use chrono_flow_model::{Outcome, Reason, Run, RunState, UnixMs};

use super::members::{member_ended, stop_group};
use super::open::{open_run, remove_open, stop_waiting};
use super::parameters::{keep_parameters, keep_used_parameters};
use super::record::add_row;
use super::roll_back::handler_ended;

/// Ends an open run. A run that has fanned out only stops its parts, and is closed when they have ended.
pub(crate) fn end_run(ledger: &mut Ledger, turn: &mut Turn, run: &OpenRun, outcome: &Outcome, sequel: Sequel) {
    match ledger.membership(run.id) {
        Some(membership) if ledger.is_spread(run.id) => {
            let parts = GroupId::of_parts(membership.id, membership.step);
            stop_group(ledger, turn, outcome.finished_at, parts, outcome.state, outcome.reason.unwrap_or(Reason::Requested));
        }
        _ => close(ledger, turn, run, outcome, sequel),
    }
}

pub(crate) fn close(ledger: &mut Ledger, turn: &mut Turn, run: &OpenRun, outcome: &Outcome, sequel: Sequel) {
    let failure = failure_for_gone_work(ledger, run, outcome);
    let outcome = failure.as_ref().unwrap_or(outcome);
    let end = RunEnd { run, outcome, row: Arc::new(row_of(ledger, run, outcome)), sequel: &sequel };

    // First the parts that must still find the run among the open ones. The timer is found through the flow, which a skip can remove.
    timer_queues::run_ended(ledger, turn, &end);
    repair_turns::run_ended(ledger, turn, &end);
    member_ended(ledger, turn, &end);
    backfill_results::run_ended(ledger, turn, &end);
    if let Sequel::Retry(retry) = &sequel {
        facts::hand_on_to_retry(ledger, &end, retry);
    }
    keep_used_parameters(ledger, run);
    handler_ended(ledger, turn, &end);

    // Then the run becomes a row. Health still reads its facts, so those go last.
    remove_open(ledger, turn, run);
    add_row(ledger, turn, end.row.clone());
    health::run_ended(ledger, turn, &end);
    facts::forget_open(ledger, run);

    if let Sequel::Retry(retry) = sequel {
        turn.touch(Effect::Decided(retry.run.id, outcome.finished_at));
        open_run(ledger, turn, retry.run, None);
    }
}

/// Ends a waiting fire without a launch.
pub(crate) fn end_waiting(ledger: &mut Ledger, turn: &mut Turn, fire: &Waiting, state: RunState, reason: Reason, at: UnixMs) {
    let mut row = fire.to_run(ledger);
    row.close(&Outcome::unstarted(state, Some(reason), at));
    let row = Arc::new(row);
    keep_parameters(ledger, fire.id);
    facts::forget_waiting(ledger, fire.id);
    stop_waiting(ledger, turn, fire);
    add_row(ledger, turn, row.clone());
    health::fire_skipped(ledger, turn, row, at);
}

/// Turns an idle try into a failure if an earlier one had found work for later steps. The import found a file, and the load failed. If the
/// repeated import finds none, that must not excuse the load (PROTOCOL I11).
fn failure_for_gone_work(ledger: &Ledger, run: &OpenRun, outcome: &Outcome) -> Option<Outcome> {
    if outcome.reason != Some(Reason::Idle) {
        return None;
    }
    let membership = ledger.membership(run.id)?;
    if membership.part.is_some() || !ledger.flows.owes_work(membership.id, membership.step, run.job) {
        return None;
    }
    Some(Outcome { state: RunState::Failed, reason: Some(Reason::WorkGone), ..outcome.clone() })
}

fn row_of(ledger: &Ledger, run: &OpenRun, outcome: &Outcome) -> Run {
    let mut row = run.to_run(ledger);
    // A run that never started names no worker, unless it is the part for that worker.
    if outcome.started_at.is_none() && matches!(outcome.state, RunState::Skipped | RunState::Cancelled) {
        row.worker_id = ledger.bound_to(run.id).cloned();
    }
    row.close(outcome);
    if outcome.state == RunState::Succeeded && ledger.earlier_ledger().has_lost_flow(run, &row) {
        row.reason = Some(Reason::FlowLost);
    }
    row
}
