//! Sessions: opens and ends them, and moves their runs (PROTOCOL C1, C7, D1).

use std::collections::HashSet;
use std::sync::Arc;

use crate::apply::{facts, runs, settings};
use crate::command::{Command, Effect, ForeignRun, Reply};
use crate::open_run::{Assignment, OpenRun};
use crate::packed::{Head, PackedJob};
use crate::state::{Ledger, Session};
use chrono_flow_model::settings::{ACCOUNTS, DRAINED, INVITED_WORKER, WORKER_LABELS};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobSpec, OnWorkerLost, Origin, Outcome, Reason, RunId, RunState, SessionId, SpecText, UnixMs, WorkerId, level};

use super::turn::Turn;

impl OpenRun {
    /// Whether `take_over` has made its assignment, on nothing but the word of the worker. No real revision has such a head.
    #[doc(hidden)]
    pub fn is_self_assigned(&self) -> bool {
        let head = self.assigned.as_ref().map(|assigned| assigned.job.head());
        head.is_some_and(|head| !head.is_enabled && [head.created_at, head.updated_at, head.effective_from] == [self.scheduled_at; 3])
    }
}

/// Opens a session. The journal in the data directory proves what happened to the runs of earlier sessions:
/// - Runs listed as not started are free.
/// - Runs that the worker still has move to the new session.
/// - Runs that a complete journal does not mention never arrived. They can't arrive later, because their session is closed.
/// - All others may have started, and are lost.
///
/// The request must name the newest of these sessions. Otherwise a delayed request could end a session that it does not know. A worker
/// that missed an answer gets the id of the newest session, and retries.
pub(super) fn open_session(ledger: &mut Ledger, turn: &mut Turn, command: Command) -> Reply {
    let Command::OpenSession { at, worker, data_dir, address, labels, slots, not_started, held, unstarted_after, previous, strangers } =
        command
    else {
        return Reply::Refused;
    };
    let id = SessionId(turn.index);
    if ledger.sessions.contains_key(&id) {
        return Reply::Refused; // The index is the session's id, so an entry can open only one.
    }
    let related = Vec::from_iter(ledger.sessions.values().filter(|it| it.data_dir == data_dir || it.worker == worker).cloned());
    let before: Vec<SessionId> = related.iter().filter(|session| session.data_dir == data_dir).map(|session| session.id).collect();
    if before.last().copied() > previous && !mutation::is(Mutation::StaleSessionOpens) {
        return Reply::Refused;
    }
    let is_theirs = |run: &&Arc<OpenRun>| run.assigned.as_ref().is_some_and(|assigned| before.contains(&assigned.session));
    let runs: Vec<Arc<OpenRun>> = ledger.open.values().take_while(|_| !before.is_empty()).filter(is_theirs).cloned().collect();
    let namesakes = || related.iter().filter(|session| session.data_dir != data_dir);
    if namesakes().any(|session| session.ended_at.is_none()) {
        return Reply::Refused; // Another process with this name may still run (PROTOCOL C1).
    }
    let (held, not_started): (HashSet<_>, HashSet<_>) = (held.into_iter().collect(), not_started.into_iter().collect());
    for session in before {
        ledger.sessions.remove(&session);
        turn.touch(Effect::Session(session));
    }
    let replaced: Vec<SessionId> = namesakes().map(|session| session.id).collect();
    forget_sessions(ledger, turn, &replaced);
    settings::settle_stay(ledger, &worker);
    let session = Session { id, worker, data_dir, address, labels, slots, opened_at: at, ended_at: None };
    ledger.sessions.insert(id, Arc::new(session));
    turn.touch(Effect::Session(id));
    for run in runs {
        let key = (run.id, run.epoch);
        if held.contains(&key) {
            runs::change_run(ledger, turn, run.id, |run| {
                if let Some(assigned) = &mut run.assigned {
                    assigned.session = id;
                }
            });
        } else if not_started.contains(&key) || is_unstarted(ledger, &run, unstarted_after) {
            runs::take_in(ledger, turn, at, &run);
        } else {
            let mut outcome = Outcome::unstarted(RunState::Lost, Some(Reason::WorkerRestarted), at);
            outcome.error = Some("the worker's machine was restarted while the command may have been running".into());
            runs::end_attempt(ledger, turn, at, &run, outcome);
        }
    }
    strangers.into_iter().for_each(|foreign| take_over(ledger, turn, id, foreign));
    Reply::Session(id)
}

/// Takes over a run of another ledger, as its worker describes it (PROTOCOL C7).
fn take_over(ledger: &mut Ledger, turn: &mut Turn, session: SessionId, foreign: ForeignRun) {
    if ledger.run(foreign.run).is_some() {
        return;
    }
    let ForeignRun { run: id, epoch, has_ended, origin } = foreign;
    let Origin { job, job_name, revision, trigger, is_by_hand, retry_of, scheduled_at, attempt, dies_with_lease } = origin;
    // The job may be deleted or replaced, so the row uses the data from the worker.
    let known = ledger.jobs.get(&job).map(|job| job.head());
    let head = Head {
        id: job,
        revision,
        created_at: scheduled_at,
        updated_at: scheduled_at,
        effective_from: scheduled_at,
        is_enabled: false,
        overlap: known.map_or_else(Default::default, |head| head.overlap),
        on_worker_lost: if dies_with_lease { OnWorkerLost::Retry } else { OnWorkerLost::Wait },
        name: &job_name,
    };
    let text = ledger.jobs.get(&job).map(PackedJob::text).or_else(|| SpecText::of(&JobSpec::default()).ok());
    let Some(job) = text.map(|text| PackedJob::new(&head, &text)) else { return };
    let mut run = OpenRun::first_attempt(id, head.id, trigger, scheduled_at);
    (run.is_by_hand, run.retry_of, run.attempt, run.epoch) = (is_by_hand, retry_of, attempt, epoch);
    run.assigned = Some(Assignment { session, epoch, job, dies_with_lease });
    // The lost ledger may have started the next attempt, so this one does not.
    run.cancel = has_ended.then_some(Reason::Superseded);
    if ledger.level() >= level::LOST_FLOWS {
        ledger.adopted.add(id);
    }
    facts::take_locks(ledger, &run);
    facts::take_place(ledger, &run);
    runs::insert_open(ledger, turn, run);
}

/// Ends a session, which then gets no more grants. Runs that have surely not started are free (PROTOCOL D1). The others become
/// unreachable.
pub(super) fn end_session(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: SessionId, unstarted_after: UnixMs) -> Reply {
    let Some(session) = ledger.session(id).cloned() else { return Reply::Refused };
    settings::settle_stay(ledger, &session.worker);
    ledger.sessions.insert(id, Arc::new(Session { ended_at: Some(at), ..Session::clone(&session) }));
    turn.touch(Effect::Session(id));
    for run in runs_of(ledger, id) {
        if is_unstarted(ledger, &run, unstarted_after) {
            runs::take_in(ledger, turn, at, &run);
        } else {
            turn.touch(Effect::Run(run.id));
            turn.touch(Effect::Waiting(run.job));
        }
    }
    Reply::Done
}

/// Whether a run has not started because its instant is after `unstarted_after`. If a clock was wrong, it may have started after all
/// (PROTOCOL H4). The journal of the worker needs no clock.
fn is_unstarted(ledger: &Ledger, run: &OpenRun, unstarted_after: UnixMs) -> bool {
    run.start_at > unstarted_after && (unstarted_after == UnixMs::MIN || !ledger.may_be_early(run))
}

fn runs_of(ledger: &Ledger, session: SessionId) -> Vec<Arc<OpenRun>> {
    let is_its = |run: &&Arc<OpenRun>| run.assigned.as_ref().is_some_and(|assigned| assigned.session == session);
    ledger.open.values().filter(is_its).cloned().collect()
}

pub(super) fn forget_sessions(ledger: &mut Ledger, turn: &mut Turn, sessions: &[SessionId]) -> Reply {
    let mut over: HashSet<SessionId> =
        sessions.iter().filter(|id| ledger.any_session(**id).is_some_and(|session| session.ended_at.is_some())).copied().collect();
    if over.is_empty() {
        return Reply::Done;
    }
    for assigned in ledger.open.values().filter_map(|run| run.assigned.as_ref()) {
        over.remove(&assigned.session);
    }
    for id in over {
        if let Some(session) = ledger.sessions.remove(&id).filter(|_| ledger.level() >= level::TEAMS) {
            settings::keep(ledger, ACCOUNTS.name, &session.data_dir.to_string(), None);
        }
        turn.touch(Effect::Session(id));
    }
    Reply::Done
}

/// Declares a worker as lost for good, at a user's request. Refused while its lease may be valid.
pub(super) fn forget_worker(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, worker: &WorkerId, author: &str) -> Reply {
    if ledger.sessions().any(|session| session.worker == *worker) {
        return Reply::Refused;
    }
    let sessions: Vec<SessionId> = ledger.ended_sessions().filter(|session| session.worker == *worker).map(|session| session.id).collect();
    for run in sessions.iter().flat_map(|session| runs_of(ledger, *session)).collect::<Vec<_>>() {
        let mut outcome = Outcome::unstarted(RunState::Lost, Some(Reason::WorkerLost), at);
        outcome.error = Some(format!("{author} said that worker {worker} is gone for good"));
        runs::end_attempt(ledger, turn, at, &run, outcome);
    }
    let outputs: Vec<RunId> = ledger.outputs.iter().filter(|(_, output)| output.worker == *worker).map(|(run, _)| *run).collect();
    outputs.iter().for_each(|run| drop(ledger.outputs.remove(run)));
    settings::keep(ledger, DRAINED.name, &worker.0, None);
    settings::keep(ledger, INVITED_WORKER.name, &worker.0, None);
    ledger.label_overrides(worker).keys().for_each(|name| settings::keep(ledger, WORKER_LABELS.name, &format!("{worker}/{name}"), None));
    forget_sessions(ledger, turn, &sessions)
}
