//! Opens runs, gives them to workers, and lets fires wait.

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::apply::{facts, requests};
use crate::command::{Assign, Effect, Reply, Request};
use crate::open_run::{Assignment, OpenRun, Waiting};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, RunId, SessionId, Trigger, UnixMs, level};

/// Starts a manual run (PROTOCOL B12).
pub(crate) fn trigger(
    ledger: &mut Ledger,
    turn: &mut Turn,
    at: UnixMs,
    request: Request,
    job: JobId,
    run: RunId,
    session: Option<SessionId>,
) -> Reply {
    if !ledger.has_begun || ledger.on_hold_since().is_some() {
        return Reply::NotYet;
    }
    if let Some(result) = requests::result_of(ledger, &request) {
        return result.reply();
    }
    let Some(overlap) = ledger.jobs.get(&job).map(|job| job.head().overlap) else {
        requests::remember(ledger, &request, RequestResult::NoSuchJob);
        return Reply::NoSuchJob;
    };
    requests::remember(ledger, &request, RequestResult::Run(run));
    turn.touch(Effect::Decided(run, at));
    if ledger.is_blocked(job, overlap) && !mutation::is(Mutation::OverlapNotChecked) {
        wait(ledger, turn, Waiting::deferred(run, job, Trigger::Manual, at));
    } else {
        open_run(ledger, turn, OpenRun::first_attempt(run, job, Trigger::Manual, at), session);
    }
    Reply::Triggered { run, is_new: true }
}

/// Opens a run, and assigns it to `session` if that is still open.
pub(crate) fn open_run(ledger: &mut Ledger, turn: &mut Turn, mut run: OpenRun, session: Option<SessionId>) {
    run.assigned = None;
    if let Some(session) = session
        && !ledger.is_gated(&run)
        && still_fits(ledger, turn, run.job, session)
    {
        assign_to(ledger, &mut run, session);
    }
    insert_open(ledger, turn, run);
}

pub(crate) fn insert_open(ledger: &mut Ledger, turn: &mut Turn, run: OpenRun) {
    turn.touch(Effect::Run(run.id));
    ledger.open_of_job.insert((run.job, run.id), ());
    ledger.open.insert(run.id, Arc::new(run));
}

/// Fires that wait for the run can go on.
pub(super) fn remove_open(ledger: &mut Ledger, turn: &mut Turn, run: &OpenRun) {
    ledger.open.remove(&run.id);
    ledger.open_of_job.remove(&(run.job, run.id));
    turn.touch(Effect::Run(run.id));
    turn.touch(Effect::Waiting(run.job));
}

pub(crate) fn change_run(ledger: &mut Ledger, turn: &mut Turn, id: RunId, change: impl FnOnce(&mut OpenRun)) {
    if let Some(run) = ledger.open.get_mut(&id) {
        change(Arc::make_mut(run));
        turn.touch(Effect::Run(id));
    }
}

pub(crate) fn assign(ledger: &mut Ledger, turn: &mut Turn, runs: &[Assign]) -> Reply {
    for Assign { run, session, is_late } in runs {
        let Some(run) = ledger.open_run(*run).filter(|run| run.assigned.is_none() && !ledger.is_spread(run.id)) else { continue };
        let mut run = OpenRun::clone(run);
        if *is_late && run.trigger == Trigger::Schedule {
            run.trigger = Trigger::CatchUp;
        }
        let session = if turn.held.contains(&run.id) { None } else { Some(*session) };
        open_run(ledger, turn, run, session);
    }
    Reply::Done
}

/// Assigns the current revision of the job (PROTOCOL B6), with a new epoch, if the policies allow it.
pub(crate) fn assign_to(ledger: &mut Ledger, run: &mut OpenRun, session: SessionId) {
    if !ledger.session(session).is_some_and(|session| ledger.policies().may_assign(run, &session.worker)) {
        return;
    }
    let Some(job) = ledger.jobs.get(&run.job).cloned() else { return };
    run.epoch = run.epoch.saturating_add(1);
    let dies_with_lease = job.dies_with_lease();
    run.assigned = Some(Assignment { session, epoch: run.epoch, job, dies_with_lease });
    facts::take_place(ledger, run);
}

/// The leader has chosen the worker without knowing of an edit in this entry, but the run gets the new revision (PROTOCOL B6).
pub(crate) fn still_fits(ledger: &Ledger, turn: &Turn, job: JobId, session: SessionId) -> bool {
    if !turn.edited.contains(&job) || ledger.level() < level::EDITS_CHECK_WORKERS || mutation::is(Mutation::EditKeepsWorker) {
        return true;
    }
    let (Some(job), Some(session)) = (ledger.job(job), ledger.any_session(session)) else { return true };
    ledger.workers().matches(&job.spec, session) && ledger.workers().suits(&job.spec)(session)
}

pub(crate) fn wait(ledger: &mut Ledger, turn: &mut Turn, waiting: Waiting) {
    turn.touch(Effect::Waiting(waiting.job));
    ledger.waiting_runs.insert(waiting.id, (waiting.job, waiting.scheduled_at));
    ledger.waiting.insert((waiting.job, waiting.scheduled_at, waiting.id), waiting);
}

pub(crate) fn stop_waiting(ledger: &mut Ledger, turn: &mut Turn, waiting: &Waiting) {
    ledger.waiting.remove(&(waiting.job, waiting.scheduled_at, waiting.id));
    ledger.waiting_runs.remove(&waiting.id);
    turn.touch(Effect::Waiting(waiting.job));
}
