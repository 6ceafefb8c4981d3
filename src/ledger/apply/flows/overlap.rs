//! Carries out `overlap` for flows, steps and parts (PROTOCOL I4). `read::overlap` finds the runs that are in the way.

use std::sync::Arc;

use crate::apply::runs;
use crate::apply::turn::Turn;
use crate::groups::GroupId;
use crate::open_run::OpenRun;
use crate::state::Ledger;
use chrono_flow_model::{JobId, Overlap, Reason, RunId, RunState, UnixMs};

/// Asks the open flows and runs of a job to end, for a fire with `overlap: replace`.
pub(crate) fn replace_open(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, job: JobId) {
    let flows: Vec<RunId> = ledger.flows_of(job).map(|(flow, _)| flow).collect();
    for flow in flows {
        if ledger.origin_of_flow(flow).is_replaced_by_fire() {
            runs::stop_group(ledger, turn, at, GroupId::of_flow(flow), RunState::Cancelled, Reason::Replaced);
        }
    }
    let replaced = ledger.gate().whole_runs_of(job).filter(|run| ledger.kind_of(run).is_replaced_by_fire());
    let replaced: Vec<RunId> = replaced.map(|run| run.id).collect();
    for run in replaced {
        runs::cancel_run(ledger, turn, at, run, Reason::Replaced);
    }
}

/// Decides about a member that was just released. Returns the reason if it is skipped. Otherwise it waits at the gate.
pub(super) fn meet_overlap(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, run: &OpenRun) -> Option<Reason> {
    let competes = |run: &OpenRun| ledger.kind_of(run).competes_by_overlap(ledger.level());
    let ahead: Vec<Arc<OpenRun>> = ledger.ahead_of(run).into_iter().filter(|other| competes(run) && competes(other)).cloned().collect();
    let spec = ahead.first().and_then(|_| ledger.job(run.job))?.spec;
    match spec.overlap {
        Overlap::Allow => None,
        Overlap::Skip => Some(Reason::Overlap),
        Overlap::QueueOne => (ahead.len() > 1).then_some(Reason::QueueFull),
        Overlap::QueueAll => (ahead.len() > spec.queue_max as usize).then_some(Reason::QueueFull),
        Overlap::Replace if ahead.iter().any(|other| ledger.is_unreachable(other)) => Some(Reason::Overlap),
        Overlap::Replace if ahead.iter().any(|other| other.scheduled_at > run.scheduled_at) => Some(Reason::Superseded),
        Overlap::Replace => {
            ahead.iter().for_each(|other| drop(runs::cancel_run(ledger, turn, at, other.id, Reason::Replaced)));
            // If it waited for another timer, it could be replaced in its turn.
            if ledger.gate().is_waiting_step(run) {
                ledger.timers.note_passed(run.id);
            }
            None
        }
    }
}
