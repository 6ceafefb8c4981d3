//! Gives waiting repairs their turn, and drops those whose work another run has done meanwhile (PROTOCOL K8).
//!
//! Ten nights have failed, and their job has `overlap: skip`. All ten repairs open at once, and their first runs wait at the gate.
//! Whenever the job is free, the oldest begins. A fire that comes due meanwhile waits for that one, and goes before the next.

use crate::command::Effect;
use crate::groups::GroupId;
use crate::kind::RunOrigin;
use crate::open_run::{Waiting, WaitingKind};
use crate::read::inputs::used_by;
use crate::repair_queue::OpenRepair;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Reason, RunId, RunState, Trigger, UnixMs};

use super::run_end::RunEnd;
use super::turn::Turn;

/// Any command can leave a job free, so this follows each. It looks only at the roots that have a waiting repair. Returns the flows that
/// have begun.
pub(super) fn begin_next(ledger: &mut Ledger, turn: &mut Turn) -> Vec<RunId> {
    let mut begun = Vec::new();
    let mut last_root = None;
    while let Some(root) = ledger.repair_queue.root_after(last_root) {
        last_root = Some(root);
        while let Some(flow) = next_of(ledger, root) {
            ledger.repair_queue.begin(flow);
            begun.push(flow);
            let waiting_steps = ledger.group(flow).into_iter().flat_map(|flow| &flow.members).filter(|step| step.open_run().is_some());
            for step in waiting_steps {
                turn.touch(Effect::Waiting(step.job));
            }
        }
    }
    begun
}

/// The oldest waiting repair of a root, if its turn has come.
fn next_of(ledger: &mut Ledger, root: JobId) -> Option<RunId> {
    let flow = ledger.repair_queue.waiting_of(root).next()?;
    if !ledger.is_strict(root) || mutation::is(Mutation::RepairDoesNotWait) {
        return Some(flow);
    }
    if ledger.repair_queue.has_begun(root) {
        return None;
    }
    // Only the fires that are queued now go first. Otherwise a job that always has one would never be repaired.
    if ledger.repair_queue.get(flow)?.behind.is_none() {
        let newest = queued(ledger, root).map(|fire| fire.scheduled_at).max();
        ledger.repair_queue.set_behind(flow, newest.unwrap_or(UnixMs::MIN));
    }
    let behind = ledger.repair_queue.get(flow)?.behind;
    if ledger.has_open(root) || queued(ledger, root).any(|fire| Some(fire.scheduled_at) <= behind) {
        return None;
    }
    // Somebody has started a step by hand. Its result decides whether the repair is still needed.
    let is_busy = |job: JobId| ledger.has_open(job) || ledger.waiting_of(job).any(|run| run.trigger == Trigger::Manual);
    if ledger.repair_queue.get(flow)?.terms.rivals.manual_runs.iter().any(|(job, _)| is_busy(*job)) {
        return None;
    }
    Some(flow)
}

/// A deferred fire is not due yet, or will be queued behind the repair.
fn queued(ledger: &Ledger, root: JobId) -> impl Iterator<Item = &Waiting> {
    ledger.waiting_of(root).filter(|fire| fire.kind != WaitingKind::Deferred)
}

/// Takes the end of a run, while that is still among the open ones.
pub(super) fn run_ended(ledger: &mut Ledger, turn: &mut Turn, end: &RunEnd) {
    if !ledger.repair_queue.has_waiting() || !end.verdict().is_success() || mutation::is(Mutation::RepairIgnoresRival) {
        return;
    }
    let run = end.run;
    let kind = ledger.kind_of(run);
    if kind.is_part {
        return;
    }
    let at = end.outcome.finished_at;
    let redone = match kind.origin {
        RunOrigin::Manual => {
            let own = (run.job, used_by(ledger, run.id).unwrap_or_default());
            let is_redone = |_, repair: &OpenRepair| repair.due < run.scheduled_at && repair.terms.rivals.manual_runs.contains(&own);
            // The flow of a manual run can begin at any step.
            let roots = ledger.graph().with_ancestors([run.job]);
            roots.into_iter().flat_map(|root| waiting_where(ledger, root, is_redone)).collect()
        }
        RunOrigin::Timer => waiting_where(ledger, ledger.graph().root_of(run.job), |flow, repair| {
            repair.terms.rivals.later_timer && repair.due < run.scheduled_at && ledger.key_of(flow) == ledger.key_of(run.id)
        }),
        RunOrigin::Fire | RunOrigin::Backfill(_) => return,
    };
    drop_all(ledger, turn, at, redone);
}

/// Takes a success that has handled everything up to its due time.
pub(super) fn covered(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, root: JobId) {
    if !ledger.repair_queue.has_waiting() {
        return;
    }
    let up_to = ledger.covered_up_to(root);
    let redone = waiting_where(ledger, root, |_, repair| repair.terms.rivals.later_fire && Some(repair.due) < up_to);
    drop_all(ledger, turn, at, redone);
}

fn waiting_where(ledger: &Ledger, root: JobId, is_redone: impl Fn(RunId, &OpenRepair) -> bool) -> Vec<RunId> {
    let queue = &ledger.repair_queue;
    queue.waiting_of(root).filter(|flow| queue.get(*flow).is_some_and(|repair| is_redone(*flow, repair))).collect()
}

/// A repair that never started replaces nothing (PROTOCOL K1). So the work stays undone, and the next request shows the doubt.
fn drop_all(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, flows: Vec<RunId>) {
    for flow in flows.into_iter().map(GroupId::of_flow) {
        if ledger.flows.stop(flow, RunState::Skipped, Reason::Superseded) {
            turn.unsettle(flow, at);
        }
    }
}
