//! Takes runs back: for a cancellation, a pause or a deletion. A run that a worker has ends only when that worker confirms it (PROTOCOL
//! B5).

use std::sync::Arc;

use crate::apply::facts;
use crate::apply::run_end::Sequel;
use crate::apply::turn::Turn;
use crate::command::{Effect, Reply};
use crate::groups::GroupId;
use crate::kind::OnPause;
use crate::open_run::{OpenRun, Waiting};
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Outcome, Reason, RunId, RunState, Trigger, UnixMs};

use super::end::{end_run, end_waiting};
use super::members::stop_group;
use super::open::change_run;

/// Cancels a run, or a flow.
pub(crate) fn cancel(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, reason: Reason) -> Reply {
    if ledger.group(id).is_none() {
        return cancel_run(ledger, turn, at, id, reason);
    }
    stop_group(ledger, turn, at, GroupId::of_flow(id), RunState::Cancelled, reason);
    Reply::Done
}

pub(crate) fn cancel_run(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, reason: Reason) -> Reply {
    if let Some(run) = ledger.open_run(id).cloned() {
        if run.assigned.is_none() {
            end_run(ledger, turn, &run, &Outcome::unstarted(RunState::Cancelled, Some(reason), at), Sequel::TakenBack);
        } else if run.cancel.is_none() {
            change_run(ledger, turn, id, |run| run.cancel = Some(reason));
        }
        return Reply::Done;
    }
    if let Some(waiting) = ledger.waiting_run(id).copied() {
        end_waiting(ledger, turn, &waiting, RunState::Cancelled, reason, at);
        return Reply::Done;
    }
    if ledger.has_run(id) { Reply::Done } else { Reply::NoSuchRun }
}

/// Takes back the runs of a job that is being paused, as far as their kinds say so.
pub(crate) fn pause_runs(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, job: JobId) {
    let fires: Vec<Waiting> = ledger.waiting_of(job).filter(|fire| fire.trigger != Trigger::Manual).copied().collect();
    skip_waiting(ledger, turn, at, &fires, Reason::Paused);
    let runs: Vec<Arc<OpenRun>> = ledger.open_runs_of(job).cloned().collect();
    for run in runs {
        match ledger.kind_of(&run).on_pause() {
            OnPause::Skip => recall(ledger, turn, at, run.id, Reason::Paused),
            OnPause::Wait => hold_for_pause(ledger, turn, &run),
            OnPause::Start => {}
        }
    }
}

/// Takes back all runs of a job that is being deleted.
pub(crate) fn recall_all(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, job: JobId) {
    let fires: Vec<Waiting> = ledger.waiting_of(job).copied().collect();
    skip_waiting(ledger, turn, at, &fires, Reason::Deleted);
    let runs: Vec<RunId> = ledger.open_runs_of(job).map(|run| run.id).collect();
    for run in runs {
        recall(ledger, turn, at, run, Reason::Deleted);
    }
}

fn skip_waiting(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, fires: &[Waiting], reason: Reason) {
    if mutation::is(Mutation::LeavesWaiting) {
        return;
    }
    for fire in fires {
        end_waiting(ledger, turn, fire, RunState::Skipped, reason, at);
    }
}

/// Skips a run, unless it has started.
pub(crate) fn recall(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, reason: Reason) {
    let Some(run) = ledger.open_run(id).cloned() else { return };
    let skipped = Outcome::unstarted(RunState::Skipped, Some(reason), at);
    if mutation::is(Mutation::SkipsWithoutProof) {
        return end_run(ledger, turn, &run, &skipped, Sequel::TakenBack);
    }
    if run.assigned.is_none() {
        end_run(ledger, turn, &run, &skipped, Sequel::TakenBack);
    } else if run.recalled != Some(reason) {
        change_run(ledger, turn, id, |run| run.recalled = Some(reason));
    }
}

/// Asks the worker of a run to give it back. It stays open.
fn hold_for_pause(ledger: &mut Ledger, turn: &mut Turn, run: &OpenRun) {
    turn.held.insert(run.id);
    if run.assigned.is_some() && run.recalled.is_none() {
        change_run(ledger, turn, run.id, |run| run.recalled = Some(Reason::Paused));
    }
}

/// Handles an assigned run that has surely not started. The current state of its job decides what happens to it, not an earlier plan.
pub(crate) fn take_in(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, run: &OpenRun) {
    if let Some(reason) = run.cancel {
        return end_run(ledger, turn, run, &Outcome::unstarted(RunState::Cancelled, Some(reason), at), Sequel::TakenBack);
    }
    let mut waits_out_pause = ledger.kind_of(run).on_pause() == OnPause::Wait;
    if mutation::is(Mutation::PauseDropsTimer) {
        waits_out_pause = false;
    }
    let mut reason = match run.recalled {
        Some(Reason::Paused) if waits_out_pause => None,
        recalled => recalled,
    };
    if mutation::is(Mutation::RelaunchesRecalled) {
        reason = None;
    }
    // The job of a run from another ledger may not exist here.
    if reason.is_none() && !ledger.has_job(run.job) {
        reason = Some(Reason::Deleted);
    }
    if reason.is_some() {
        return end_run(ledger, turn, run, &Outcome::unstarted(RunState::Skipped, reason, at), Sequel::TakenBack);
    }

    facts::forget_assignment(ledger, run);
    change_run(ledger, turn, run.id, |run| {
        run.assigned = None;
        if waits_out_pause {
            run.recalled = None;
        }
    });
    // The run of a backfill now gives way to the fires that have waited for it (PROTOCOL J5).
    turn.touch(Effect::Waiting(run.job));
}
