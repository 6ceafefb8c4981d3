//! The facts that the parts of the ledger keep under the id of a run or a flow. This file hands them on, and only it forgets them.
//!
//! A new fact needs a line in `forget_open` or `forget_recorded`, one in `facts_of_unknown_runs`, and one in `hand_on_to_retry` if a retry
//! keeps it.

use crate::open_run::OpenRun;
use crate::read::policies::counted_as;
use crate::state::Ledger;
use chrono_flow_model::{RunId, Trigger, UnixMs, level};

use super::run_end::{Retry, RunEnd};

/// Counts a run that has just got a worker for its locks (PROTOCOL I6). This parses its job.
pub(super) fn take_locks(ledger: &mut Ledger, run: &OpenRun) {
    if let Some(job) = run.assigned_job() {
        ledger.flows.hold_locks(run.id, job);
    }
}

/// Counts it for `runs_max` (PROTOCOL L2).
pub(super) fn take_place(ledger: &mut Ledger, run: &OpenRun) {
    if !ledger.teams.runs.is_empty()
        && let Some(name) = counted_as(run)
    {
        ledger.teams.take_place(name, run.id);
    }
}

/// Frees the locks and the place of a run, before its assignment ends.
pub(super) fn forget_assignment(ledger: &mut Ledger, run: &OpenRun) {
    if let Some(job) = run.assigned_job() {
        ledger.flows.free_locks(run.id, job);
    }
    if !ledger.teams.runs.is_empty()
        && let Some(name) = counted_as(run)
    {
        ledger.teams.free_place(name, run.id);
    }
}

/// Gives a retry the facts of the attempt that is ending.
pub(super) fn hand_on_to_retry(ledger: &mut Ledger, end: &RunEnd, retry: &Retry) {
    let from = end.run.id;
    let to = retry.run.id;
    if let Some(given) = ledger.parameters.get(&from).cloned() {
        ledger.parameters.insert(to, given);
    }
    if ledger.adopted.contains(from) {
        ledger.adopted.add(to);
    }
    ledger.flows.hand_on_seat(from, to);
    ledger.timers.hand_on(from, to);
    ledger.backfills.hand_on(from, to, end.run.scheduled_at);

    if let Some(key) = retry.key {
        ledger.retries.set_idempotency_key(to, key);
    }
    if ledger.level() >= level::CHOICE_OF_WORKERS
        && let Some(worker) = ledger.worker_of(end.run).cloned()
    {
        ledger.retries.note_failure_on(worker, from, to);
    }
    // Health judges no parts. Their group has their earlier tries.
    if ledger.level() >= level::UNSTARTED_TRIES && !ledger.is_part(from) {
        ledger.retries.set_row_before(to, end.counted_row(ledger));
    }
}

/// Gives a new flow the facts of its root.
pub(super) fn hand_on_to_flow(ledger: &mut Ledger, root: &OpenRun, flow: RunId) {
    ledger.timers.hand_on(root.id, flow);
    ledger.backfills.hand_on(root.id, flow, root.scheduled_at);
}

/// Notes whether the id of a flow is that of a fire. Call it when the flow begins.
pub(super) fn index_origin(ledger: &mut Ledger, id: RunId) {
    let is_of_fire = ledger.group(id).is_some_and(|flow| ledger.ids().is_flow_of_fire(id, flow));
    ledger.flows.set_of_fire(id, is_of_fire);
}

/// The same for all flows: after a snapshot was read, and when a forgiven clock changes the ids of fires.
pub(super) fn index_origins(ledger: &mut Ledger) {
    for id in ledger.flows.flow_ids() {
        index_origin(ledger, id);
    }
}

/// Gives a step or a part the facts of its flow. `key_of` finds a timer's key there, and `flows::values` gives it its parameters.
pub(super) fn hand_on_to_member(ledger: &mut Ledger, flow: RunId, member: &OpenRun) {
    ledger.backfills.hand_on(flow, member.id, member.scheduled_at);
}

/// Forgets the facts that hold only while a fire waits.
pub(super) fn forget_waiting(ledger: &mut Ledger, fire: RunId) {
    ledger.flows.take_wanted(fire);
}

/// Forgets the facts that hold only while a run is open.
pub(super) fn forget_open(ledger: &mut Ledger, run: &OpenRun) {
    forget_assignment(ledger, run);
    ledger.flows.forget_wait(run.id);
    ledger.timers.forget_passed(run.id);
    ledger.adopted.forget(run.id);
    if let Some(forgiven) = &mut ledger.forgiven {
        forgiven.early.remove(&run.id);
    }
    // Each end of a run comes here, and most runs can't have these.
    if run.trigger == Trigger::Retry {
        ledger.retries.forget(run.id);
    }
    if !ledger.is_part(run.id) {
        ledger.needed.forget_run(run.id);
    }
}

/// Forgets the facts that the row of a run needs, because the database has that.
pub(super) fn forget_recorded(ledger: &mut Ledger, run: RunId) {
    ledger.parameters.remove(&run);
    ledger.flows.forget_seat(run);
    ledger.backfills.forget_member(run);
}

/// Forgets the flow of a root that was skipped, as if it had never had one.
pub(super) fn forget_unstarted_flow(ledger: &mut Ledger, root: RunId, flow: RunId) {
    ledger.flows.forget_seat(root);
    forget_flow(ledger, flow);
}

pub(super) fn forget_flow(ledger: &mut Ledger, flow: RunId) {
    ledger.flows.forget_flow(flow);
    ledger.repair_queue.remove(flow);
    ledger.backfills.forget_member(flow);
}

/// The same for a flow that was kept for a resume.
pub(super) fn forget_kept_flow(ledger: &mut Ledger, ended_at: UnixMs, flow: RunId) {
    ledger.flows.stop_keeping(ended_at, flow);
    forget_flow(ledger, flow);
}

/// Forgets the oldest kept flows beyond the limits. The watermark tells their age, because only good clocks move it.
pub(super) fn forget_expired_flows(ledger: &mut Ledger) {
    while let Some((ended_at, flow)) = ledger.flows.expired(ledger.watermark, ledger.policies().has_reserves()) {
        forget_kept_flow(ledger, ended_at, flow);
    }
}

/// The facts about runs and flows that have left the ledger, each with its part. Tests check that there are none.
pub fn facts_of_unknown_runs(ledger: &Ledger) -> Vec<(&'static str, RunId)> {
    let parts: [(&str, Vec<RunId>); 10] = [
        ("parameters", ledger.parameters.keys().copied().collect()),
        ("flows", ledger.flows.runs().collect()),
        ("retries", ledger.retries.runs().collect()),
        ("timers", ledger.timers.runs().collect()),
        ("backfills", ledger.backfills.members().map(|(member, _)| member).collect()),
        ("repairs", ledger.repair_queue.flows().collect()),
        ("adopted", ledger.adopted.runs().collect()),
        ("needed", ledger.needed.runs().collect()),
        ("places", ledger.teams.runs.values().flatten().copied().collect()),
        ("forgiven", ledger.forgiven.iter().flat_map(|forgiven| &forgiven.early).copied().collect()),
    ];
    let mut unknown = Vec::new();
    for (part, ids) in parts {
        for id in ids {
            if !ledger.has_run(id) && ledger.group(id).is_none() {
                unknown.push((part, id));
            }
        }
    }
    unknown
}
