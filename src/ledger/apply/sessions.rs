//! Sessions: opens and ends them, and moves their runs (PROTOCOL C1, C7, D1).

use std::collections::HashSet;
use std::sync::Arc;

use crate::command::{Assign, Command, Effect, ForeignRun, Reply};
use crate::packed::{Head, PackedJob};
use crate::state::{Assignment, Ledger, OpenRun, Session};
use chrono_flow_model::level::{OCCURRENCES, TEAMS};
use chrono_flow_model::settings::{ACCOUNTS, DRAINED, INVITED_WORKER, WORKER_LABELS};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobSpec, OnWorkerLost, Origin, Outcome, Reason, RunId, RunState, SessionId, SpecText, Trigger, UnixMs, WorkerId};

use super::turn::Turn;

impl OpenRun {
    /// Whether `take_over` has made its assignment, on nothing but the word of the worker. No real revision has such a head.
    #[doc(hidden)]
    pub fn is_self_assigned(&self) -> bool {
        let head = self.assigned.as_ref().map(|assigned| assigned.job.head());
        head.is_some_and(|head| !head.is_enabled && [head.created_at, head.updated_at, head.effective_from] == [self.scheduled_at; 3])
    }
}

impl Ledger {
    /// Opens a session. The journal in the data directory proves what happened to the runs of earlier sessions:
    /// - Runs listed as not started are free.
    /// - Runs that the worker still has move to the new session.
    /// - Runs that a complete journal does not mention never arrived. They can't arrive later, because their session is closed.
    /// - All others may have started, and are lost.
    ///
    /// The request must name the newest of these sessions. Otherwise a delayed request could end a session that it does not know. A worker
    /// that missed an answer gets the id of the newest session, and retries.
    pub(super) fn open_session(&mut self, turn: &mut Turn, command: Command) -> Reply {
        let Command::OpenSession { at, worker, data_dir, address, labels, slots, not_started, held, unstarted_after, previous, strangers } =
            command
        else {
            return Reply::Refused;
        };
        let id = SessionId(turn.index);
        if self.sessions.contains_key(&id) {
            return Reply::Refused; // The index is the session's id, so an entry can open only one.
        }
        let related = Vec::from_iter(self.sessions.values().filter(|it| it.data_dir == data_dir || it.worker == worker).cloned());
        let before: Vec<SessionId> = related.iter().filter(|session| session.data_dir == data_dir).map(|session| session.id).collect();
        if before.last().copied() > previous && !mutation::is(Mutation::StaleSessionOpens) {
            return Reply::Refused;
        }
        let is_theirs = |run: &&Arc<OpenRun>| run.assigned.as_ref().is_some_and(|assigned| before.contains(&assigned.session));
        let runs: Vec<Arc<OpenRun>> = self.open.values().take_while(|_| !before.is_empty()).filter(is_theirs).cloned().collect();
        let namesakes = || related.iter().filter(|session| session.data_dir != data_dir);
        if namesakes().any(|session| session.ended_at.is_none()) {
            return Reply::Refused; // Another process with this name may still run (PROTOCOL C1).
        }
        let (held, not_started): (HashSet<_>, HashSet<_>) = (held.into_iter().collect(), not_started.into_iter().collect());
        for session in before {
            self.sessions.remove(&session);
            turn.touch(Effect::Session(session));
        }
        let replaced: Vec<SessionId> = namesakes().map(|session| session.id).collect();
        self.forget_sessions(turn, &replaced);
        self.settle_stay(&worker);
        let session = Session { id, worker, data_dir, address, labels, slots, opened_at: at, ended_at: None };
        self.sessions.insert(id, Arc::new(session));
        turn.touch(Effect::Session(id));
        for run in runs {
            let key = (run.id, run.epoch);
            if held.contains(&key) {
                self.change_run(turn, run.id, |run| {
                    if let Some(assigned) = &mut run.assigned {
                        assigned.session = id;
                    }
                });
            } else if not_started.contains(&key) || self.is_unstarted(&run, unstarted_after) {
                self.take_in(turn, at, &run);
            } else {
                let mut outcome = Outcome::unstarted(RunState::Lost, Some(Reason::WorkerRestarted), at);
                outcome.error = Some("the worker's machine was restarted while the command may have been running".into());
                self.finish(turn, at, &run, outcome);
            }
        }
        strangers.into_iter().for_each(|foreign| self.take_over(turn, id, foreign));
        Reply::Session(id)
    }

    /// Takes over a run of another ledger, as its worker describes it (PROTOCOL C7).
    fn take_over(&mut self, turn: &mut Turn, session: SessionId, foreign: ForeignRun) {
        if self.run(foreign.run).is_some() {
            return;
        }
        let ForeignRun { run: id, epoch, has_ended, origin } = foreign;
        let Origin { job, job_name, revision, trigger, is_by_hand, retry_of, scheduled_at, attempt, dies_with_lease } = origin;
        // The job may be deleted or replaced, so the row uses the data from the worker.
        let known = self.jobs.get(&job).map(|job| job.head());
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
        let text = self.jobs.get(&job).map(PackedJob::text).or_else(|| SpecText::of(&JobSpec::default()).ok());
        let Some(job) = text.map(|text| PackedJob::new(&head, &text)) else { return };
        let mut run = Ledger::first_attempt(id, head.id, trigger, scheduled_at);
        (run.is_by_hand, run.retry_of, run.attempt, run.epoch) = (is_by_hand, retry_of, attempt, epoch);
        run.assigned = Some(Assignment { session, epoch, job, dies_with_lease });
        // The lost ledger may have started the next attempt, so this one does not.
        run.cancel = has_ended.then_some(Reason::Superseded);
        turn.touch(Effect::Run(id));
        if self.level() >= OCCURRENCES {
            self.work.adopted.insert(id, ());
        }
        self.flows.index_locks(&run);
        self.take_place(&run);
        self.open_of_job.insert((run.job, id), ());
        self.open.insert(id, Arc::new(run));
    }

    /// Ends a session, which then gets no more grants. Runs that have surely not started are free (PROTOCOL D1). The others become
    /// unreachable.
    pub(super) fn end_session(&mut self, turn: &mut Turn, at: UnixMs, id: SessionId, unstarted_after: UnixMs) -> Reply {
        let Some(session) = self.session(id).cloned() else { return Reply::Refused };
        self.settle_stay(&session.worker);
        self.sessions.insert(id, Arc::new(Session { ended_at: Some(at), ..Session::clone(&session) }));
        turn.touch(Effect::Session(id));
        for run in self.runs_of(id) {
            if self.is_unstarted(&run, unstarted_after) {
                self.take_in(turn, at, &run);
            } else {
                turn.touch(Effect::Run(run.id));
                turn.touch(Effect::Waiting(run.job));
            }
        }
        Reply::Done
    }

    /// Whether a run has not started because its instant is after `unstarted_after`. If a clock was wrong, it may have started after all
    /// (PROTOCOL H4). The journal of the worker needs no clock.
    fn is_unstarted(&self, run: &OpenRun, unstarted_after: UnixMs) -> bool {
        run.start_at > unstarted_after && (unstarted_after == UnixMs::MIN || !self.may_be_early(run))
    }

    fn runs_of(&self, session: SessionId) -> Vec<Arc<OpenRun>> {
        let is_its = |run: &&Arc<OpenRun>| run.assigned.as_ref().is_some_and(|assigned| assigned.session == session);
        self.open.values().filter(is_its).cloned().collect()
    }

    pub(super) fn forget_sessions(&mut self, turn: &mut Turn, sessions: &[SessionId]) -> Reply {
        let mut over: HashSet<SessionId> =
            sessions.iter().filter(|id| self.any_session(**id).is_some_and(|session| session.ended_at.is_some())).copied().collect();
        if over.is_empty() {
            return Reply::Done;
        }
        for assigned in self.open.values().filter_map(|run| run.assigned.as_ref()) {
            over.remove(&assigned.session);
        }
        for id in over {
            if let Some(session) = self.sessions.remove(&id).filter(|_| self.level() >= TEAMS) {
                self.keep(ACCOUNTS.name, &session.data_dir.to_string(), None);
            }
            turn.touch(Effect::Session(id));
        }
        Reply::Done
    }

    /// Declares a worker as lost for good, at a user's request. Refused while its lease may be valid.
    pub(super) fn forget_worker(&mut self, turn: &mut Turn, at: UnixMs, worker: &WorkerId, author: &str) -> Reply {
        if self.sessions().any(|session| session.worker == *worker) {
            return Reply::Refused;
        }
        let sessions: Vec<SessionId> =
            self.ended_sessions().filter(|session| session.worker == *worker).map(|session| session.id).collect();
        for run in sessions.iter().flat_map(|session| self.runs_of(*session)).collect::<Vec<_>>() {
            let mut outcome = Outcome::unstarted(RunState::Lost, Some(Reason::WorkerLost), at);
            outcome.error = Some(format!("{author} said that worker {worker} is gone for good"));
            self.finish(turn, at, &run, outcome);
        }
        let outputs: Vec<RunId> = self.outputs.iter().filter(|(_, output)| output.worker == *worker).map(|(run, _)| *run).collect();
        outputs.iter().for_each(|run| drop(self.outputs.remove(run)));
        self.keep(DRAINED.name, &worker.0, None);
        self.keep(INVITED_WORKER.name, &worker.0, None);
        self.label_overrides(worker).keys().for_each(|name| self.keep(WORKER_LABELS.name, &format!("{worker}/{name}"), None));
        self.forget_sessions(turn, &sessions)
    }

    pub(super) fn assign(&mut self, turn: &mut Turn, runs: &[Assign]) -> Reply {
        for Assign { run, session, is_late } in runs {
            let Some(mut run) =
                self.open.get(run).filter(|run| run.assigned.is_none() && !self.is_spread(run.id)).map(|run| OpenRun::clone(run))
            else {
                continue;
            };
            if *is_late && run.trigger == Trigger::Schedule {
                run.trigger = Trigger::CatchUp;
            }
            let session = (!turn.held.contains(&run.id)).then_some(*session);
            self.open(turn, run, session);
        }
        Reply::Done
    }
}
