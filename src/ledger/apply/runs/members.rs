//! Gives the end of an attempt to its flow or fan-out, and its success to the jobs that need it.

use crate::apply::run_end::RunEnd;
use crate::apply::turn::Turn;
use crate::apply::{coverage, facts};
use crate::groups::{End, GroupId, MemberId};
use crate::kind::RunOrigin;
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::{Outcome, Reason, RunId, RunState, Trigger, UnixMs, level};

pub(super) fn member_ended(ledger: &mut Ledger, turn: &mut Turn, end: &RunEnd) {
    let RunEnd { run, outcome, .. } = *end;
    if end.verdict().is_success() && ledger.is_needed(run.job) && is_fresh_success(ledger, run) {
        coverage::note_success(ledger, turn, run.job, outcome.finished_at);
    }
    let Some(membership) = ledger.membership(run.id) else { return };
    let member = MemberId::of(membership);
    let flow = member.group;
    if member.step() == 0 && end.verdict().result.has_run() {
        note_worker_of_flow(ledger, run);
    }

    // A launch opens the first root. The group releases all other runs, also the root of a repair.
    let has_opened_flow = !ledger.is_released(run.id);
    if has_opened_flow {
        ledger.flows.set_parameters(flow, ledger.parameters.get(&run.id).cloned());
        if is_skipped_whole(ledger, end, flow.flow) {
            if !ledger.is_spread(run.id) {
                // Nothing of the flow has a row, so it is as if the fire had been skipped.
                facts::forget_unstarted_flow(ledger, run.id, flow.flow);
                return;
            }
            stop_group(ledger, turn, outcome.finished_at, flow, RunState::Skipped, Reason::Upstream);
        }
    }
    if is_unstarted_beside_other_flow(ledger, end, flow.flow) {
        stop_group(ledger, turn, outcome.finished_at, flow, RunState::Skipped, Reason::Upstream);
    }

    let Outcome { state, reason, started_at, finished_at, .. } = *outcome;
    let attempt = End { run: run.id, attempt: run.attempt, state, reason, started_at, finished_at };
    if ledger.flows.end_attempt(member, attempt, run.trigger, ledger.level()) {
        turn.unsettle(member.group, finished_at);
    }
}

/// Whether a success meets `needs` with `within_s`. That asks for fresh data, which the work for an old time does not bring.
fn is_fresh_success(ledger: &Ledger, run: &OpenRun) -> bool {
    let kind = ledger.kind_of(run);
    if kind.is_part || ledger.earlier_ledger().is_stray_part(run) {
        return false;
    }
    let is_overtaken = ledger.flows.repeat_of(run.id).is_some_and(|round| round.is_overtaken);
    match kind.origin {
        RunOrigin::Backfill(_) => false,
        // The backfill of a lost ledger shows only in the trigger.
        RunOrigin::Fire | RunOrigin::Manual | RunOrigin::Timer => run.trigger != Trigger::Backfill && !is_overtaken,
    }
}

/// Whether the first attempt of a root was skipped, and none of its parts has started.
fn is_skipped_whole(ledger: &Ledger, end: &RunEnd, flow: RunId) -> bool {
    if end.outcome.state != RunState::Skipped || end.run.retry_of.is_some() {
        return false;
    }
    ledger.parts_of(flow, 0).is_none_or(|parts| parts.ends().all(|part| part.started_at.is_none()))
}

/// Only its root makes a backfill wait for other work of its time. If that root is cancelled at the gate, a step with `on: done` would run
/// beside the other work (PROTOCOL K4).
fn is_unstarted_beside_other_flow(ledger: &Ledger, end: &RunEnd, flow: RunId) -> bool {
    if ledger.level() < level::REPAIRS || end.outcome.started_at.is_some() || !ledger.stands_by(end.run) {
        return false;
    }
    ledger.flows.at(end.run.job, end.run.scheduled_at, None).any(|(other, group)| other != flow && group.ended_at.is_none())
}

/// A flow has the worker of its root, for `same_worker`. If no worker has tried that, the first step chooses (PROTOCOL I12).
pub(crate) fn note_worker_of_flow(ledger: &mut Ledger, run: &OpenRun) {
    let (Some(membership), Some(worker)) = (ledger.membership(run.id), ledger.worker_of(run)) else { return };
    if ledger.level() < level::CHOICE_OF_WORKERS || membership.steps <= 1 || membership.worker.is_some() {
        return;
    }
    let flow = membership.id;
    let has_worker = ledger.flows.round(flow).is_some_and(|round| round.worker.is_some());
    if membership.step == 0 || !has_worker {
        let worker = worker.clone();
        ledger.flows.set_worker(flow, worker);
    }
}

/// Lets an open group start nothing more. A cancellation also stops the members that are running.
pub(crate) fn stop_group(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: GroupId, state: RunState, reason: Reason) {
    if ledger.flows.stop(id, state, reason) {
        turn.unsettle(id, at);
    }
}
