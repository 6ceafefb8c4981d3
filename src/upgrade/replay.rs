//! Applies the log of release 1 with the rules of that release, as far as they affect runs. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Result};
use uuid::Uuid;

use super::formats::{Change, Decide, ENTRY_VERSION, Fate, Job, OpenSession, Run, SNAPSHOT_VERSION, Then, WaitingFate, decode};
use super::ledger::{Ledger, Open, Remains, Session, launch_id};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{ClusterId, Epoch, JobId, OnWorkerLost, Outcome, Overlap, Reason, RunId, RunState, SessionId, Trigger, UnixMs};

/// How often release 1 repeats a run that was lost with its worker.
const LOSSES_MAX: u32 = 100;
/// How long release 1 remembers an `Idempotency-Key`.
pub const KEY_KEPT_MS: i64 = DAY_MS;

/// Restores the snapshot, and applies the entries after it.
pub fn replay<'a>(cluster: ClusterId, snapshot: Option<&[u8]>, entries: impl Iterator<Item = (u64, &'a [u8])>) -> Result<Remains> {
    let mut ledger = match snapshot {
        Some(bytes) => Ledger::of_image(bytes.strip_prefix(&[SNAPSHOT_VERSION]).and_then(decode).context("can't read the snapshot")?)?,
        None => Ledger::default(),
    };
    for (index, bytes) in entries {
        let changes: Option<Vec<Change>> = bytes.strip_prefix(&[ENTRY_VERSION]).and_then(decode);
        ledger.index = index;
        for change in changes.with_context(|| format!("can't read entry {index}"))? {
            Replay { cluster, ledger: &mut ledger }.apply(change);
        }
    }
    Ok(ledger.remains())
}

struct Replay<'a> {
    cluster: ClusterId,
    ledger: &'a mut Ledger,
}

impl Replay<'_> {
    fn apply(&mut self, change: Change) {
        match change {
            Change::Found(_) => {}
            Change::PutJob(job) => self.change_job(job.id, job.change_seq, job.effective_from, Some(job)),
            Change::DropJob { id, effective_from, change_seq, .. } => self.change_job(id, change_seq, effective_from, None),
            Change::Decide(decide) => self.decide(decide),
            Change::Resolve { at, fires } => fires.into_iter().for_each(|(_, _, run, fate)| self.resolve(at, run, fate)),
            Change::OpenSession(opening) => self.open_session(opening),
            Change::EndSession { at, session, unstarted_after } => self.end_session(at, session, unstarted_after),
            Change::Assign(runs) => {
                for (id, session) in runs {
                    if let Some(run) = self.launched(id).filter(|run| run.session.is_none()) {
                        self.launch(run, Some(session));
                    }
                }
            }
            Change::Unstarted { at, runs } => {
                for (id, epoch, then) in runs {
                    if let Some(run) = self.launched(id).filter(|run| run.epoch == epoch) {
                        self.unstarted(at, run, then);
                    }
                }
            }
            Change::Trigger { at, job, run, has_key, session } => self.trigger(at, job, run, has_key, session),
            Change::Cancel { at, run, reason } => self.cancel(at, run, reason),
            Change::Close { at, runs } => runs.into_iter().for_each(|(run, epoch, outcome)| self.close(at, run, epoch, &outcome)),
            Change::Correct { at, run } => self.correct(at, *run),
            Change::Recorded { up_to } => self.ledger.unrecorded.retain(|_, (index, _)| *index > up_to),
            Change::ForgetSessions(sessions) => self.forget_sessions(|id, _| sessions.contains(&id)),
        }
    }

    /// An open run that does not wait for another one.
    fn launched(&self, id: RunId) -> Option<Open> {
        self.ledger.open.get(&id).filter(|run| !run.is_waiting).cloned()
    }

    fn launch(&mut self, run: Open, session: Option<SessionId>) {
        let session = session.filter(|id| self.ledger.sessions.get(id).is_some_and(|session| !session.has_ended));
        let epoch = if session.is_some() { self.ledger.index.max(run.epoch.saturating_add(1)) } else { run.epoch };
        self.ledger.put(Open { is_waiting: false, session, epoch, ..run });
    }

    /// Launches a run, or lets it wait if `overlap` says so.
    fn launch_or_wait(&mut self, run: Open, session: Option<SessionId>) {
        if run.job.overlap != Overlap::Allow && self.ledger.open_of(run.job.id).next().is_some() {
            self.ledger.put(Open::new(run.id, run.job, run.trigger, run.scheduled_at, true));
        } else {
            self.launch(run, session);
        }
    }

    fn end(&mut self, run: &Open, outcome: &Outcome) {
        let mut row = self.ledger.row(run).closed(outcome);
        if outcome.started_at.is_none() && matches!(outcome.state, RunState::Skipped | RunState::Cancelled) {
            row.worker_id = None;
        }
        self.ledger.remove(run);
        self.ledger.unrecorded.insert(run.id, (self.ledger.index, row));
    }

    fn end_unstarted(&mut self, run: &Open, state: RunState, reason: Reason, at: UnixMs) {
        self.end(run, &Outcome::unstarted(state, Some(reason), at));
    }

    /// A new revision of a job, or its deletion. It takes back the fires after `from`.
    fn change_job(&mut self, id: JobId, change_seq: u64, from: UnixMs, job: Option<Arc<Job>>) {
        if change_seq <= self.ledger.feed {
            return;
        }
        self.ledger.feed = change_seq;
        self.ledger.jobs.remove(&id);
        if let Some(job) = &job {
            self.ledger.jobs.insert(id, job.clone());
            self.ledger.revisions.insert((id, job.revision), job.clone());
        }
        for run in self.ledger.open_of(id).cloned().collect::<Vec<Open>>() {
            let is_taken_back = match run.trigger {
                Trigger::Schedule | Trigger::CatchUp => run.scheduled_at > from,
                Trigger::Retry => job.as_ref().is_none_or(|job| !job.is_enabled) && run.start_at > from,
                Trigger::Manual
                | Trigger::After
                | Trigger::FanOut
                | Trigger::Resume
                | Trigger::Backfill
                | Trigger::Timer
                | Trigger::Hook
                | Trigger::Repeat
                | Trigger::MarkDone => false,
            };
            match (run.is_waiting, is_taken_back, job.is_none()) {
                (_, false, false) => {}
                (false, ..) => self.ledger.put(Open { heir: Some(job.clone()), ..run }),
                (true, true, _) => {
                    self.ledger.remove(&run);
                    self.ledger.decided.remove(&(run.scheduled_at, id));
                }
                (true, false, true) => self.end_unstarted(&run, RunState::Skipped, Reason::Superseded, from),
            }
        }
    }

    fn decide(&mut self, decide: Decide) {
        let ledger = &*self.ledger;
        if (decide.from, decide.after, decide.feed) != (ledger.watermark, ledger.last_decision, ledger.feed) || decide.to < decide.from {
            return;
        }
        for skip in decide.skips.iter().filter(|skip| skip.count > 0) {
            let Some(run) = self.fire(skip.job, skip.revision, skip.to, Trigger::Schedule) else { continue };
            self.end_unstarted(&run, RunState::Skipped, skip.reason, decide.at);
            if let Some((_, row)) = self.ledger.unrecorded.get_mut(&run.id).filter(|_| skip.count > 1) {
                (row.skipped_from, row.skipped_count) = (Some(skip.from), Some(skip.count));
            }
        }
        for (job, revision, scheduled_at, trigger, fate) in decide.fires {
            match (self.fire(job, revision, scheduled_at, trigger), fate) {
                (Some(run), Fate::Launch(session)) => self.launch_or_wait(run, session),
                (Some(run), Fate::Defer) => self.ledger.put(run),
                (None, _) => {}
            }
        }
        (self.ledger.last_decision, self.ledger.watermark) = (self.ledger.index, decide.to);
    }

    /// Notes a fire as decided. None if it was decided before.
    fn fire(&mut self, job: JobId, revision: u64, at: UnixMs, trigger: Trigger) -> Option<Open> {
        let job = self.ledger.revisions.get(&(job, revision))?.clone();
        self.ledger.decided.insert((at, job.id)).then(|| Open::new(launch_id(self.cluster, job.id, at, 1), job, trigger, at, true))
    }

    fn resolve(&mut self, at: UnixMs, id: RunId, fate: WaitingFate) {
        let Some(run) = self.ledger.open.get(&id).filter(|run| run.is_waiting).cloned() else { return };
        let others: Vec<RunId> = self.ledger.open_of(run.job.id).filter(|run| !run.is_waiting).map(|run| run.id).collect();
        match fate {
            WaitingFate::Launch(_) | WaitingFate::CatchUp(_) if !others.is_empty() => {}
            WaitingFate::CatchUp(session) if run.trigger == Trigger::Schedule => {
                self.launch(Open { trigger: Trigger::CatchUp, ..run }, session)
            }
            WaitingFate::Launch(session) | WaitingFate::CatchUp(session) => self.launch(run, session),
            WaitingFate::Skip(reason) => self.end_unstarted(&run, RunState::Skipped, reason, at),
            WaitingFate::Queue => {}
            WaitingFate::Replace => others.into_iter().for_each(|other| self.cancel(at, other, Reason::Replaced)),
        }
    }

    fn trigger(&mut self, at: UnixMs, job: JobId, id: RunId, has_key: bool, session: Option<SessionId>) {
        let ledger = &mut *self.ledger;
        let is_repeated = ledger.keys.get(&id).is_some_and(|asked_at| *asked_at >= at - KEY_KEPT_MS);
        let is_new = !is_repeated && !ledger.open.contains_key(&id) && !ledger.unrecorded.contains_key(&id);
        let Some(job) = ledger.jobs.get(&job).filter(|_| is_new).cloned() else { return };
        ledger.keys.extend(has_key.then_some((id, at)));
        self.launch_or_wait(Open::new(id, job, Trigger::Manual, at, true), session);
    }

    fn cancel(&mut self, at: UnixMs, id: RunId, reason: Reason) {
        match self.ledger.open.get(&id).cloned() {
            Some(run) if run.session.is_none() => self.end_unstarted(&run, RunState::Cancelled, reason, at),
            Some(run) => self.ledger.put(Open { cancel: run.cancel.or(Some(reason)), ..run }),
            None => {}
        }
    }

    fn close(&mut self, at: UnixMs, id: RunId, epoch: Epoch, outcome: &Outcome) {
        if let Some(run) = self.launched(id) {
            if run.session.is_some() && run.epoch == epoch {
                self.end_and_retry(run, outcome);
            }
        } else if let Some((_, row)) = self.ledger.unrecorded.get(&id)
            && row.state == RunState::Lost
            && outcome.state != RunState::Lost
        {
            self.correct(at, row.clone().closed(outcome));
        }
    }

    /// The true result of a run that counted as lost.
    fn correct(&mut self, at: UnixMs, row: Run) {
        if self.launched(row.id).is_some() {
            return;
        }
        let retry = self.ledger.open_of(row.job_id).find(|run| run.retry_of == Some(row.id) && run.session.is_none()).cloned();
        if let Some(retry) = retry.filter(|_| row.state == RunState::Succeeded) {
            self.end_unstarted(&retry, RunState::Skipped, Reason::Superseded, at);
        }
        self.ledger.unrecorded.insert(row.id, (self.ledger.index, row));
    }

    fn end_and_retry(&mut self, run: Open, outcome: &Outcome) {
        self.end(&run, outcome);
        let attempt = run.attempt.saturating_add(1);
        let failures = attempt.saturating_sub(run.losses);
        let (is_due, losses, backoff_ms) = match outcome.state {
            RunState::Failed | RunState::TimedOut => {
                (failures <= run.job.retry.max_attempts, run.losses, run.job.retry.backoff_ms(failures))
            }
            RunState::Lost => (run.job.on_worker_lost == OnWorkerLost::Retry && run.losses < LOSSES_MAX, run.losses.saturating_add(1), 0),
            _ => return,
        };
        let is_wanted = self.ledger.jobs.get(&run.job.id).is_some_and(|job| job.is_enabled || run.trigger == Trigger::Manual);
        if !is_due || !is_wanted || run.cancel.is_some() {
            return;
        }
        let id = match run.trigger == Trigger::Manual || run.retry_of.is_some() {
            true => RunId::at(run.scheduled_at, Uuid::new_v5(&run.id.0, &attempt.to_be_bytes()).as_u128()),
            false => launch_id(self.cluster, run.job.id, run.scheduled_at, attempt),
        };
        let start_at = (outcome.finished_at + backoff_ms).max(run.scheduled_at);
        let first = Open::new(id, run.job, Trigger::Retry, run.scheduled_at, false);
        self.ledger.put(Open { retry_of: Some(run.id), start_at, attempt, losses, ..first });
    }

    fn unstarted(&mut self, at: UnixMs, run: Open, then: Then) {
        if let Some(reason) = run.cancel {
            return self.end_unstarted(&run, RunState::Cancelled, reason, at);
        }
        let heir = run.heir.clone().flatten();
        match (then, heir) {
            (Then::Relaunch { revision, session }, Some(job)) if job.revision == revision => {
                self.ledger.remove(&run);
                self.launch_or_wait(Open { job, heir: None, ..run }, session);
            }
            (Then::Skip { reason, heir: planned }, heir) if heir.as_ref().map(|job| job.revision) == planned => {
                self.end_unstarted(&run, RunState::Skipped, reason, at);
                if run.heir.is_some() && run.trigger != Trigger::Retry {
                    self.ledger.decided.remove(&(run.scheduled_at, run.job.id));
                }
            }
            _ => self.launch(run, None),
        }
    }

    fn open_session(&mut self, opening: OpenSession) {
        let OpenSession { at, worker, data_dir, not_started, held, unstarted_after, previous, .. } = opening;
        let (id, sessions) = (SessionId(self.ledger.index), &mut self.ledger.sessions);
        let before: Vec<SessionId> = sessions.iter().filter(|(_, session)| session.data_dir == data_dir).map(|(id, _)| *id).collect();
        let has_rival = sessions.values().any(|other| !other.has_ended && other.worker == worker && other.data_dir != data_dir);
        if sessions.contains_key(&id) || before.last().copied() > previous || has_rival {
            return;
        }
        sessions.retain(|_, session| session.data_dir != data_dir);
        self.forget_sessions(|_, session| session.worker == worker);
        self.ledger.sessions.insert(id, Session { worker, data_dir, has_ended: false });
        let (held, not_started) = (BTreeSet::from_iter(held), BTreeSet::from_iter(not_started));
        for run in self.runs_of(&before) {
            if held.contains(&(run.id, run.epoch)) {
                self.ledger.put(Open { session: Some(id), ..run });
            } else if not_started.contains(&(run.id, run.epoch)) || run.start_at > unstarted_after {
                self.launch(run, None);
            } else {
                self.end_and_retry(run, &Outcome::unstarted(RunState::Lost, Some(Reason::WorkerRestarted), at));
            }
        }
    }

    fn end_session(&mut self, at: UnixMs, id: SessionId, unstarted_after: UnixMs) {
        let Some(session) = self.ledger.sessions.get_mut(&id).filter(|session| !session.has_ended) else { return };
        session.has_ended = true;
        for run in self.runs_of(&[id]).into_iter().filter(|run| run.start_at > unstarted_after) {
            self.unstarted(at, run, Then::Requeue);
        }
    }

    fn runs_of(&self, sessions: &[SessionId]) -> Vec<Open> {
        self.ledger.open.values().filter(|run| run.session.is_some_and(|id| sessions.contains(&id))).cloned().collect()
    }

    /// Forgets the chosen sessions, if they have ended and have no runs.
    fn forget_sessions(&mut self, is_chosen: impl Fn(SessionId, &Session) -> bool) {
        let used: BTreeSet<SessionId> = self.ledger.open.values().filter_map(|run| run.session).collect();
        self.ledger.sessions.retain(|id, session| !(session.has_ended && is_chosen(*id, session)) || used.contains(id));
    }
}
