//! Handles the reports of workers about their runs.
//!
//! A worker repeats the end of a run until the leader acknowledges it, and may then delete the result once it is recorded (PROTOCOL E4).
//! So the leader acknowledges an end only when its `Close` is applied (E5), or when there is nothing to record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::FutureExt;

use crate::state::shared::EngineHandle;
use chrono_flow_interface::ClockApi;
use chrono_flow_ledger::{Closing, Command, FlowCommand, ForeignRun, Ledger, Reply, SecretCommand};
use chrono_flow_model::failpoint;
use chrono_flow_model::flows::values;
use chrono_flow_model::level::{CONTAINERS, TEAMS};
use chrono_flow_model::runs::image_digest::is_digest;
use chrono_flow_model::secrets::{SOURCES_MAX, SecretSource, is_secret_path};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Epoch, Outcome, Run, RunId, RunState, SessionId, Usage, Values, WorkerId};
use chrono_flow_rpc::services::wire::{OpenSession, Refusal, Report, ReportAck, RunEvent, RunReport};
use chrono_flow_store::StoreError;

/// The index in `Reply::Closed` for a run that the ledger could not close. No entry has it.
const NOT_CLOSED: u64 = 0;
/// How long a joining worker waits for the database.
const LOOKUP_TIME_MAX: Duration = Duration::from_millis(400);

/// How far the leader has come with a reported end.
enum End {
    /// No applied entry has this outcome yet. The worker must report it again.
    Pending(Closing),
    /// The same, and the ledger must not get it while the database is away.
    Postponed,
    /// The entry at this index has the outcome. The worker keeps the result until that entry is recorded.
    Applied(u64),
    /// The history needs nothing from this end. The worker can delete the result.
    Obsolete,
}

impl End {
    fn pending(&self) -> Option<&Closing> {
        if let End::Pending(closing) = self { Some(closing) } else { None }
    }

    /// The form that `ReportAck::closed_at` has on the wire.
    fn acknowledgement(&self) -> Option<u64> {
        match self {
            End::Pending(_) | End::Postponed => None,
            End::Applied(index) => Some(*index),
            End::Obsolete => Some(0),
        }
    }
}

impl EngineHandle {
    /// Notes the starts in a report, and closes the runs that have ended. Any controller accepts starts, but only the leader accepts ends.
    pub async fn report(&self, report: Report) -> Result<ReportAck, Refusal> {
        self.check_report(&report)?;
        let Report { worker, session, runs, usage, values, secrets, images, .. } = report;
        let ended = Vec::from_iter(runs.iter().filter(|it| matches!(it.event, RunEvent::Ended { .. })).map(|it| it.run));
        let ledger = self.inner.shared.current();
        let mut usage = usage.into_iter();
        let note = |run| self.note_event(&ledger, &worker, session, run, usage.next().flatten());
        let mut ends: Vec<End> = runs.into_iter().filter_map(note).collect();
        let values: BTreeMap<RunId, Values> = values.into_iter().collect();
        let pending = ends.iter_mut().filter_map(|end| if let End::Pending(closing) = end { Some(closing) } else { None });
        let of_members = values_command(pending.filter(|closing| ledger.membership(closing.run).is_some()), &values);
        let notes = Vec::from_iter(sources_command(&ledger, &ends, secrets).into_iter().chain(images_command(&ledger, &ends, images)));
        let late = BTreeSet::from_iter(ended.iter().copied().filter(|run| ledger.open_run(*run).is_none()));
        drop(ledger);
        Box::pin(self.recall_outcomes(&mut ends)).await;
        let term = self.close_pending(&mut ends, of_members, notes).await?;
        // The ledger has forgotten the runs whose ends are still pending. Only the database knows them.
        for end in ends.iter_mut().filter(|end| end.pending().is_some()) {
            Box::pin(self.correct(&worker, end, &values)).await?;
        }
        for (run, end) in ended.iter().zip(&mut ends) {
            if late.contains(run) {
                Box::pin(self.correct_fan_out(*run, end)).await?;
            }
        }
        let taken = ended.into_iter().zip(&ends).filter(|(_, end)| end.acknowledgement().is_some()).map(|(run, _)| run);
        if self.inner.volatile.workers.took_results(session, taken) {
            self.inner.shared.wake();
        }
        Ok(ReportAck { term, closed_at: ends.iter().map(End::acknowledgement).collect() })
    }

    fn check_report(&self, report: &Report) -> Result<(), Refusal> {
        self.check_ledger(Some(report.cluster), report.ledger)?;
        let is_licensed = self.inner.is_licensed();
        if !is_licensed && report.runs.iter().any(|run| matches!(run.event, RunEvent::Ended { .. })) {
            return Err(self.not_leader());
        }
        match self.inner.shared.current().session(report.session) {
            Some(_) => Ok(()),
            None if is_licensed => Err(Refusal::OtherSession { ours: None, given: report.session }),
            // A follower may lag behind, so it can't say that the session is over.
            None => Err(Refusal::Busy { what: format!("session {} is not known here yet", report.session) }),
        }
    }

    /// Keeps those parts of an event in memory that don't go into the ledger. Returns the end, if the event is one.
    fn note_event(
        &self,
        ledger: &Ledger,
        worker: &WorkerId,
        session: SessionId,
        RunReport { run, epoch, event }: RunReport,
        usage: Option<Usage>,
    ) -> Option<End> {
        if has_moved(ledger, worker, run, epoch) {
            // The event says nothing about the current assignment. An end still needs its answer, or the worker repeats it forever.
            return matches!(event, RunEvent::Ended { .. }).then_some(End::Obsolete);
        }
        let runs = &self.inner.volatile.runs;
        match event {
            RunEvent::Started { at } => runs.started(run, at),
            RunEvent::Hangs { why } => runs.hangs(run, epoch, why),
            RunEvent::Ended { mut outcome, output } => {
                self.correct_times(ledger, session, run, &mut outcome);
                if let Some(output) = output.filter(|parts| !parts.is_empty()) {
                    runs.keep_output(run, output);
                }
                if let Some(usage) = usage {
                    self.inner.volatile.timeline.note_usage(run, usage);
                }
                return Some(End::Pending(Closing { run, epoch, outcome }));
            }
        }
        None
    }

    /// A worker's clock that is ahead would delay a retry. One that is behind would let late work meet its deadline (PROTOCOL K6).
    fn correct_times(&self, ledger: &Ledger, session: SessionId, run: RunId, outcome: &mut Outcome) {
        let Ok(now) = self.now() else { return };
        // No run starts early (PROTOCOL C6). So its start shows a slow clock sooner than the heartbeats do.
        let open = ledger.open_run(run).filter(|open| open.start_at <= now && !ledger.earlier_ledger().is_adopted(run));
        let early_ms = open.zip(outcome.started_at).map(|(open, started_at)| open.start_at.since(started_at));
        let early_ms = early_ms.filter(|ms| *ms > self.inner.settings.skew_ms_max).unwrap_or(0);
        let lag_ms = early_ms.max(self.inner.volatile.clocks.worker_lag_ms(session));
        let start_lag_ms = if open.is_some() { early_ms } else { lag_ms };
        outcome.started_at = outcome.started_at.map(|at| (at + start_lag_ms).min(now));
        outcome.finished_at = (outcome.finished_at + lag_ms).min(now);
    }

    /// Proposes one `Close` for all pending ends, and waits until it is applied (PROTOCOL E5). Returns the term for the answer.
    async fn close_pending(&self, ends: &mut [End], values: Option<Command>, notes: Vec<Command>) -> Result<u64, Refusal> {
        let runs: Vec<Closing> = ends.iter().filter_map(End::pending).cloned().collect();
        if runs.is_empty() {
            return Ok(self.inner.shared.status().term);
        }
        let close = Command::Close { at: self.inner.clock.wall(), runs };
        let commands = values.into_iter().chain([close]).chain(notes).collect();
        failpoint!("before-close");
        if mutation::is(Mutation::AcknowledgesProposals) {
            return Ok(self.close_without_waiting(commands, ends));
        }
        // If this node is deposed meanwhile, the worker hears "not leader", and reports all ends to the next one.
        let applied = self.inner.proposer.propose(commands).await.map_err(|error| self.refusal(error))?;
        failpoint!("after-close");
        let Some(Reply::Closed(indices)) = applied.replies.into_iter().find(|reply| matches!(reply, Reply::Closed(_))) else {
            return Err(Refusal::Failed("the ends were not applied".into()));
        };
        for (end, index) in ends.iter_mut().filter(|end| end.pending().is_some()).zip(indices) {
            if index != NOT_CLOSED {
                *end = End::Applied(index);
            }
        }
        Ok(applied.term)
    }

    /// After a reboot, a worker may report a run of a lost ledger as lost, although its outcome is on record (PROTOCOL C7).
    async fn recall_outcomes(&self, ends: &mut [End]) {
        let mut is_away = false;
        for end in ends {
            let End::Pending(Closing { run, outcome, .. }) = end else { continue };
            if outcome.state != RunState::Lost || !self.inner.shared.current().earlier_ledger().is_adopted(*run) {
                continue;
            }
            match if is_away { None } else { self.recorded_outcome(*run).await.ok() } {
                Some(Some(row)) => *outcome = outcome_of(row),
                Some(None) => {}
                None => (*end, is_away) = (End::Postponed, true),
            }
        }
    }

    /// The runs of a lost ledger that a joining worker names, without those that are on record (PROTOCOL C7). After a reboot, the worker
    /// may have forgotten that it has joined before.
    pub(super) async fn runs_to_take_over(&self, request: &OpenSession) -> Vec<ForeignRun> {
        if request.strangers.is_empty() || request.previous.is_some() {
            return Vec::new();
        }
        let ended = BTreeSet::from_iter(request.to_report.iter().map(|of| of.run));
        let mut recorded = BTreeSet::new();
        let read = async {
            for run in &ended {
                let Ok(row) = self.recorded_outcome(*run).await else { return };
                // Only a run of this ledger can bring its output later.
                recorded.extend(row.filter(|row| row.output_missing.is_none()).map(|row| row.id));
            }
        };
        // A worker must be able to join without the database.
        let _ = tokio::time::timeout(LOOKUP_TIME_MAX, read).await;
        let unrecorded = request.strangers.iter().filter(|(of, _)| !recorded.contains(&of.run)).cloned();
        unrecorded.map(|(of, origin)| ForeignRun { run: of.run, epoch: of.epoch, has_ended: ended.contains(&of.run), origin }).collect()
    }

    /// The row of a run in the database, if it has the outcome of its command.
    async fn recorded_outcome(&self, run: RunId) -> Result<Option<Run>, StoreError> {
        let row = self.inner.store.run(run).await?.filter(|_| !mutation::is(Mutation::LossReplacesOutcome));
        Ok(row.filter(|row| row.started_at.is_some() && row.state != RunState::Lost))
    }

    /// Handles a pending end that the ledger could not close. If the run was recorded as lost, records its true outcome (PROTOCOL F3).
    async fn correct(&self, worker: &WorkerId, end: &mut End, values: &BTreeMap<RunId, Values>) -> Result<(), Refusal> {
        let End::Pending(closing) = end else { return Ok(()) };
        let stored = if closing.outcome.state == RunState::Lost {
            None // The worker knows no more than the database.
        } else {
            // While the database is away, this end stays pending. The other ends in the report don't wait for it.
            let Ok(stored) = self.inner.store.run(closing.run).await else { return Ok(()) };
            stored
        };
        *end = match stored.filter(|run| run.state == RunState::Lost && run.worker_id.as_ref().is_none_or(|its| its == worker)) {
            Some(run) => {
                let is_kept = run.flow.as_ref().is_some_and(|place| self.inner.shared.current().group(place.id).is_some());
                let values = values_command(is_kept.then_some(&mut *closing), values);
                let run = self.inner.shared.current().earlier_ledger().with_late_outcome(run, &closing.outcome);
                let correct = Command::Correct { at: self.inner.clock.wall(), run: Box::new(run) };
                let commands = values.into_iter().chain([correct]).collect();
                End::Applied(self.inner.proposer.propose(commands).await.map_err(|error| self.refusal(error))?.index)
            }
            None => {
                // The recorder will not ask for the output that `note_event` has kept.
                self.inner.volatile.runs.forget([closing.run]);
                End::Obsolete
            }
        };
        Ok(())
    }

    /// Records the success of a fan-out that lacked only this lost part (PROTOCOL F3). Until then, the worker repeats its report.
    async fn correct_fan_out(&self, part: RunId, end: &mut End) -> Result<(), Refusal> {
        let Some((whole, outcome)) = self.inner.shared.current().occurrences().fan_out_completed_by(part) else { return Ok(()) };
        let unrecorded = self.inner.shared.current().run(whole);
        match if unrecorded.is_some() { Ok(unrecorded) } else { self.inner.store.run(whole).await } {
            Ok(Some(mut run)) => {
                run.close(&outcome);
                let correct = Command::Correct { at: self.inner.clock.wall(), run: Box::new(run) };
                self.inner.proposer.propose(vec![correct]).await.map_err(|error| self.refusal(error))?;
            }
            Ok(None) => {}
            Err(_) => *end = End::Postponed,
        }
        Ok(())
    }
}

/// The command that goes in front of the ends of members (PROTOCOL I5). Fails runs whose values no correct worker sends.
fn values_command<'a>(ends: impl IntoIterator<Item = &'a mut Closing>, reported: &BTreeMap<RunId, Values>) -> Option<Command> {
    let mut runs = Vec::new();
    for Closing { run, epoch, outcome } in ends {
        match reported.get(run).filter(|_| outcome.state == RunState::Succeeded) {
            Some(values) if values::are_valid(values) => runs.push((*run, *epoch, values.clone())),
            Some(_) => {
                (outcome.state, outcome.reason) = (RunState::Failed, None);
                outcome.error = Some(values::refusal("the worker has reported values that are too large or malformed"));
            }
            None => {}
        }
    }
    (!runs.is_empty()).then_some(Command::Flow(FlowCommand::Values(runs)))
}

/// The command that follows the ends of runs with secrets. Leaves out what no correct worker sends.
fn sources_command(ledger: &Ledger, ends: &[End], mut reported: Vec<(RunId, Vec<SecretSource>)>) -> Option<Command> {
    if reported.is_empty() || ledger.level() < TEAMS {
        return None;
    }
    let closing = BTreeSet::from_iter(ends.iter().filter_map(End::pending).map(|closing| closing.run));
    reported.retain(|(run, all)| closing.contains(run) && all.len() <= SOURCES_MAX && all.iter().all(|it| is_secret_path(&it.path)));
    Some(Command::Secret(SecretCommand::Used(reported)))
}

/// The same for the ends of runs in containers.
fn images_command(ledger: &Ledger, ends: &[End], mut reported: Vec<(RunId, String)>) -> Option<Command> {
    if reported.is_empty() || ledger.level() < CONTAINERS {
        return None;
    }
    let closing = BTreeSet::from_iter(ends.iter().filter_map(End::pending).map(|closing| closing.run));
    reported.retain(|(run, digest)| closing.contains(run) && is_digest(digest));
    Some(Command::Images(reported))
}

fn outcome_of(row: Run) -> Outcome {
    let Run { state, reason, started_at, exit_code, signal, error, output_bytes, output_truncated, .. } = row;
    let finished_at = row.finished_at.unwrap_or(row.scheduled_at);
    Outcome { state, reason, started_at, finished_at, exit_code, signal, error, output_bytes, output_truncated }
}

/// Whether the run belongs to another worker or a later epoch by now. An earlier epoch only shows that this node lags behind, as a leader
/// does that has slept through its successor's term (PROTOCOL E5).
fn has_moved(ledger: &Ledger, worker: &WorkerId, run: RunId, epoch: Epoch) -> bool {
    if let Some(assigned) = ledger.open_run(run).and_then(|run| run.assigned.as_ref()) {
        return assigned.epoch > epoch;
    }
    ledger.run(run).and_then(|run| run.worker_id).is_some_and(|its| its != *worker)
}

// ---- a deliberate bug, which only the simulation turns on

impl EngineHandle {
    /// Breaks PROTOCOL E5.
    fn close_without_waiting(&self, commands: Vec<Command>, ends: &mut [End]) -> u64 {
        drop(self.inner.proposer.propose(commands).now_or_never());
        ends.fill_with(|| End::Obsolete);
        self.inner.shared.status().term
    }
}
