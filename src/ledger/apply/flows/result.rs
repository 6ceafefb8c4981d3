//! Ends a group whose members have all ended, with one result (PROTOCOL I3).

use crate::apply::run_end::Sequel;
use crate::apply::turn::Turn;
use crate::apply::{backfill_results, facts, health, runs};
use crate::command::Effect;
use crate::groups::{Broken, Group, GroupId, MemberId};
use crate::state::Ledger;
use chrono_flow_model::{Outcome, Reason, RunId, RunState, UnixMs, level};

/// Below level 7, a fan-out without other steps succeeds without these parts.
const EXCUSED_BELOW_7: &[Reason] = &[Reason::Drained, Reason::Overlap, Reason::QueueFull, Reason::Superseded];

pub(super) fn conclude(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: GroupId) -> Result<(), Broken> {
    // The last steps are judged while their flow is still there.
    health::judge_ends(ledger, turn);
    let group = ledger.flows.conclude(id, at)?;
    turn.touch(Effect::Waiting(group.job()));
    match id.step {
        Some(step) => end_fan_out(ledger, turn, at, MemberId::of_step(id.flow, step), &group),
        None => end_flow(ledger, turn, at, id.flow, &group),
    }
}

/// Closes the run that stands for the parts.
fn end_fan_out(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, step: MemberId, parts: &Group) -> Result<(), Broken> {
    let flow = ledger.flows.group(step.group)?;
    let run = flow.member(step.number)?.run.and_then(|run| ledger.open_run(run));
    let run = run.ok_or(Broken("a fan-out has parts, but no open run"))?.clone();
    let mut outcome;
    let first_start;
    if ledger.level() >= level::WHOLE_FAN_OUTS {
        outcome = outcome_of_fan_out(ledger, at, parts);
        first_start = parts.first_try();
    } else {
        outcome = parts.outcome_of_parts(if flow.members.len() == 1 { EXCUSED_BELOW_7 } else { &[Reason::Drained] }, at);
        first_start = parts.ends().filter_map(|end| end.started_at).min();
    }
    if outcome.state != RunState::Skipped {
        // After a resume, the first parts are older than this run.
        outcome.started_at = first_start.map(|first| first.max(run.start_at).min(at));
    }
    runs::close(ledger, turn, &run, &outcome, Sequel::Result);
    Ok(())
}

fn outcome_of_fan_out(ledger: &Ledger, at: UnixMs, parts: &Group) -> Outcome {
    let mut outcome = parts.success_of_parts(at).unwrap_or_else(|| parts.outcome_of_parts(&[Reason::Drained], at));
    // `skipped` would say that nothing has started.
    if outcome.state == RunState::Skipped && parts.first_try().is_some() {
        outcome.state = RunState::Cancelled;
    }
    let Some(error) = &mut outcome.error else { return outcome };
    let lost = parts.with_late_successes().ends().filter(|end| end.state == RunState::Lost).count();
    if lost > 0 {
        *error += &format!(". {lost} of the parts may be done, because their worker was lost");
    }
    // Parts that could not start have no output that tells why, and mostly share their cause.
    if outcome.state == RunState::Failed && parts.ends().all(|end| end.started_at.is_none()) {
        let rows = parts.members.iter().filter_map(|part| ledger.run(part.run?));
        if let Some(cause) = rows.filter(|row| row.state == RunState::Failed).find_map(|row| row.error) {
            *error += &format!(": {cause}");
        }
    }
    outcome
}

/// Forgets a flow, unless it has work left to resume (PROTOCOL I9).
fn end_flow(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, flow: &Group) -> Result<(), Broken> {
    backfill_results::flow_ended(ledger, turn, at, id, flow);
    ledger.repair_queue.remove(id);
    let has_work_left = health::flow_ended(ledger, turn, at, id)?;
    if !has_work_left {
        facts::forget_flow(ledger, id);
        return Ok(());
    }
    let late_successes = ledger.flows.undo_unstarted_repair(id);
    ledger.flows.keep_flow(at, id);
    for (row, values) in late_successes {
        turn.values.insert((row.id, 0), values);
        runs::take_late_success(ledger, turn, at, &row);
    }
    facts::forget_expired_flows(ledger);
    Ok(())
}
