//! Manual runs, and the ends of runs: cancelled, closed by the worker, given up, or corrected.

use std::sync::Arc;

use crate::apply::occurrences::Ends;
use crate::command::{Closing, Effect, Reply, Request};
use crate::groups::GroupId;
use crate::packed::PackedJob;
use crate::state::{Ledger, OpenRun, RequestResult};
use chrono_flow_model::level::{OCCURRENCES, REQUESTS};
use chrono_flow_model::runs::response::{FINAL_NOTE, UnexpectedStatus, key_after};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Backfill, Epoch, JobId, JobSpec, Outcome, Reason, Run, RunId, RunState, SessionId, Trigger, UnixMs, limits};

use super::retry_id;
use super::turn::Turn;

impl Ledger {
    pub(super) fn trigger(
        &mut self,
        turn: &mut Turn,
        at: UnixMs,
        request: Request,
        job: JobId,
        run: RunId,
        session: Option<SessionId>,
    ) -> Reply {
        if !self.has_begun || self.on_hold_since().is_some() {
            return Reply::NotYet;
        }
        if let Some(result) = self.result_of(&request) {
            return result.reply();
        }
        let Some(overlap) = self.jobs.get(&job).map(|job| job.head().overlap) else {
            self.remember(&request, RequestResult::NoSuchJob);
            return Reply::NoSuchJob;
        };
        self.remember(&request, RequestResult::Run(run));
        turn.touch(Effect::Decided(run, at));
        if self.is_blocked(job, overlap) && !mutation::is(Mutation::OverlapNotChecked) {
            self.wait(turn, Ledger::deferred(run, job, Trigger::Manual, at));
        } else {
            self.open(turn, Ledger::first_attempt(run, job, Trigger::Manual, at), session);
        }
        Reply::Triggered { run, is_new: true }
    }

    pub(super) fn cancel(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, reason: Reason) -> Reply {
        if self.group(id).is_none() {
            return self.cancel_run(turn, at, id, reason);
        }
        self.flows.stop_group(turn, at, GroupId::of_flow(id), (RunState::Cancelled, reason));
        Reply::Done
    }

    pub(super) fn cancel_run(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, reason: Reason) -> Reply {
        if let Some(run) = self.open.get(&id).cloned() {
            if run.assigned.is_none() {
                self.end(turn, &run, &Outcome::unstarted(RunState::Cancelled, Some(reason), at));
            } else if run.cancel.is_none() {
                self.change_run(turn, id, |run| run.cancel = Some(reason));
            }
            return Reply::Done;
        }
        if let Some(waiting) = self.waiting_run(id).copied() {
            self.end_waiting(turn, &waiting, RunState::Cancelled, reason, at);
            return Reply::Done;
        }
        if self.unrecorded_runs.contains_key(&id) { Reply::Done } else { Reply::NoSuchRun }
    }

    /// Ends runs that no worker has.
    pub(super) fn give_up(&mut self, turn: &mut Turn, at: UnixMs, runs: Vec<(RunId, Reason, String)>) -> Reply {
        for (id, reason, cause) in runs {
            let Some(run) = self.open.get(&id).filter(|run| run.assigned.is_none()).cloned() else { continue };
            let outcome = Outcome { error: Some(cause), ..Outcome::unstarted(RunState::Skipped, Some(reason), at) };
            self.end(turn, &run, &outcome);
            self.tell_end(id);
        }
        Reply::Done
    }

    // ---- reports of workers

    pub(super) fn unstarted(&mut self, turn: &mut Turn, at: UnixMs, runs: &[(RunId, Epoch)]) -> Reply {
        for (id, epoch) in runs {
            if let Some(run) = self.open.get(id).filter(|run| run.epoch == *epoch && run.assigned.is_some()).cloned() {
                self.take_in(turn, at, &run);
            }
        }
        Reply::Done
    }

    /// Handles a run that has surely not started. The current state of its job decides what happens to it, not an earlier plan (PROTOCOL
    /// B5).
    pub(super) fn take_in(&mut self, turn: &mut Turn, at: UnixMs, run: &OpenRun) {
        let recalled = run.recalled.filter(|_| !mutation::is(Mutation::RelaunchesRecalled));
        let waits = self.outlasts_pause(run.id) && !mutation::is(Mutation::PauseDropsTimer);
        let recalled = recalled.filter(|reason| *reason != Reason::Paused || !waits);
        // The job of a run from another ledger may not exist here.
        let recalled = recalled.or_else(|| (!self.jobs.contains_key(&run.job)).then_some(Reason::Deleted));
        match (run.cancel, recalled) {
            (Some(reason), _) => self.end(turn, run, &Outcome::unstarted(RunState::Cancelled, Some(reason), at)),
            (None, Some(reason)) => self.end(turn, run, &Outcome::unstarted(RunState::Skipped, Some(reason), at)),
            (None, None) => {
                self.flows.free_locks(run);
                self.free_place(run);
                self.change_run(turn, run.id, |run| {
                    run.assigned = None;
                    run.recalled.take_if(|_| waits);
                });
                // The run of a backfill now gives way to the fires that have waited for it (PROTOCOL J5).
                turn.touch(Effect::Waiting(run.job));
            }
        }
    }

    pub(super) fn close(&mut self, turn: &mut Turn, at: UnixMs, runs: Vec<Closing>) -> Reply {
        let closed = runs.into_iter().map(|closing| self.close_one(turn, at, closing)).collect();
        // A report can come long after the end. The turn of the next members comes only now.
        turn.unsettled.values_mut().for_each(|time| *time = at);
        Reply::Closed(closed)
    }

    fn close_one(&mut self, turn: &mut Turn, at: UnixMs, mut closing: Closing) -> u64 {
        let Some(run) = self.open.get(&closing.run).cloned() else { return self.close_again(turn, at, &closing) };
        if run.assigned.as_ref().is_none_or(|assigned| assigned.epoch != closing.epoch) {
            // This assignment had not started, and the run continues under another one.
            return 0;
        }
        if let Some(values) = turn.values.remove(&(run.id, closing.epoch)) {
            self.take_values(run.id, values, &mut closing.outcome);
        }
        self.finish(turn, at, &run, closing.outcome);
        turn.index
    }

    /// Closes a run, and opens the next attempt if there is one.
    pub(super) fn finish(&mut self, turn: &mut Turn, at: UnixMs, run: &OpenRun, mut outcome: Outcome) {
        let next = self.next_attempt(at, run, &outcome);
        let parameters = self.parameters.get(&run.id).cloned();
        let is_adopted = self.is_adopted(run.id);
        match &next {
            Next::Quarantine => outcome.reason = Some(Reason::Quarantined),
            Next::FinalStatus => outcome.error.get_or_insert_default().push_str(FINAL_NOTE),
            Next::Attempt { next, key } => {
                self.note_failed_worker(run, next.id);
                self.work.idempotency_keys.extend(key.map(|key| (next.id, key)));
            }
            Next::Nothing => {}
        }
        self.end(turn, run, &outcome);
        if let Next::Attempt { next, .. } = next {
            if let Some(parameters) = parameters {
                self.parameters.insert(next.id, parameters);
            }
            self.work.adopted.extend(is_adopted.then_some((next.id, ())));
            turn.touch(Effect::Decided(next.id, outcome.finished_at));
            self.flows.note_retry(run.id, next.id);
            self.timers.hand_on(run.id, next.id);
            Ends(self).defer(turn, run.id, next.id);
            self.inherit_backfill(run.id, next.id, run.scheduled_at);
            self.open(turn, *next, None);
        } else {
            self.tell_end(run.id);
        }
    }

    /// Handles the end of a run that is already closed: a repeated report, or the true outcome of a lost run (PROTOCOL F3).
    fn close_again(&mut self, turn: &mut Turn, at: UnixMs, closing: &Closing) -> u64 {
        let Some(place) = self.unrecorded_runs.get(&closing.run).copied() else { return 0 };
        let Some(row) = self.unrecorded.get(&place).cloned() else { return 0 };
        if row.state == RunState::Lost && closing.outcome.state != RunState::Lost {
            self.correct(turn, at, self.with_late_outcome(Run::clone(&row), &closing.outcome));
            return turn.index;
        }
        place.0
    }

    pub(super) fn correct(&mut self, turn: &mut Turn, at: UnixMs, mut row: Run) -> Reply {
        if self.open.contains_key(&row.id) {
            return Reply::Refused;
        }
        // Each report of one outcome is adjusted to the worker's clock anew. The first times stand.
        let is_same = |first: &Run| first.state == row.state && first.worker_id.is_some() && first.started_at.is_some();
        if let Some(first) = self.run(row.id).filter(|first| self.level() >= OCCURRENCES && is_same(first)) {
            (row.started_at, row.finished_at) = (first.started_at, first.finished_at);
        }
        if row.state == RunState::Succeeded && self.level() >= OCCURRENCES && self.flows.is_rolled_back(&row) {
            row.reason = Some(Reason::RolledBack);
        }
        let step = row.is_idle().then(|| self.member_of_row(&row)).flatten().filter(|(id, _)| id.step.is_none());
        if step.is_some_and(|(id, step)| self.flows.owes_work(id.flow, step as u32, row.job_id)) {
            (row.state, row.reason) = (RunState::Failed, Some(Reason::WorkGone));
        }
        if row.state == RunState::Succeeded && row.reason != Some(Reason::RolledBack) {
            let member = self.take_late_success(turn, at, &row);
            if member.is_none() && self.is_of_schedule(&row) && !row.is_idle() {
                self.cover_lone(turn, row.job_id, row.scheduled_at);
            }
            // The row of a recorded retry or step comes without its backfill.
            let is_within = |it: &Backfill| (it.from..it.until).contains(&row.scheduled_at) && row.started_at >= Some(it.created_at);
            let has_job = |it: &Backfill| it.job_id == row.job_id || self.later_steps(it.job_id).contains(&row.job_id);
            let is_backfill = row.is_backfill() || self.backfills().any(|it| is_within(it) && has_job(it)) && !self.is_of_schedule(&row);
            let is_whole = self.ties(row.job_id).is_none_or(|ties| ties.fan_out.is_none()) && row.trigger != Trigger::FanOut;
            let is_step = self.level() >= OCCURRENCES && member.is_some_and(|(group, _)| group.step.is_none());
            if (is_whole || is_step) && !is_backfill && !row.is_idle() {
                self.note_success(turn, row.job_id, row.finished_at.unwrap_or(at));
            }
        }
        self.leave_row(turn, row.clone());
        self.tell_correction(&row);
        Reply::Done
    }

    /// A lost run has succeeded (PROTOCOL F3). Its retry is dropped, unless a worker has it. Returns its place in a group.
    pub(super) fn take_late_success(&mut self, turn: &mut Turn, at: UnixMs, row: &Run) -> Option<(GroupId, usize)> {
        self.flows.keep_for_unreplaced(turn, row);
        let member = self.member_of_row(row);
        let retry = self.open_runs_of(row.job_id).find(|run| run.retry_of == Some(row.id) && run.trigger == Trigger::Retry).cloned();
        let has_ended =
            |ledger: &mut Ledger, place: &(GroupId, usize)| ledger.flows.member_mut(*place).is_some_and(|member| member.end.is_some());
        let judges = self.level() >= OCCURRENCES;
        // A row is also written again when its output arrives.
        let is_news =
            member.is_none_or(|place| self.flows.member_mut(place).is_some_and(|it| it.last.is_some_and(|last| last.state != row.state)));

        if let Some(place) = member.filter(|place| retry.is_none() && is_news && self.flows.is_resumed(*place)) {
            self.spare_resumed(turn, at, place, row);
            return member;
        }

        // The success counts if the retry never starts, so the flow goes on. The values of two tries of a part would be mixed.
        if let Some(retry) = retry.as_ref().filter(|retry| judges && (retry.assigned.is_none() || !self.is_part(retry.id))) {
            self.work.before_retry.get_mut(&retry.id).into_iter().for_each(|before| *before = Arc::new(row.clone()));
            member.and_then(|place| self.flows.note_late_success(turn, place, row));
        }
        if let Some(retry) = retry.as_ref().filter(|retry| retry.assigned.is_none()) {
            self.end(turn, retry, &Outcome::unstarted(RunState::Skipped, Some(Reason::Superseded), at));
            if self.membership(retry.id).is_none() {
                self.note_result(turn, (retry.job, retry.scheduled_at, retry.id), true, None, at);
            }
        }
        if !judges || retry.is_none() && is_news {
            member.filter(|place| has_ended(self, place)).and_then(|place| self.flows.note_late_success(turn, place, row));
        }
        if judges && retry.is_none() && is_news {
            Ends(self).judge_late_success(turn, at, Arc::new(row.clone()), member);
        }
        member
    }

    // ---- retries

    /// The idempotency key of an open run, if it is not its own id (PROTOCOL D2).
    pub fn idempotency_key(&self, run: RunId) -> Option<RunId> {
        self.work.idempotency_keys.get(&run).copied().or_else(|| {
            let place = self.membership(run)?;
            let open = self.open.get(&run).filter(|open| open.trigger != Trigger::Retry)?;
            self.flows.rounds.get(&place.id)?.request_keys.get(&(open.job, place.part)).copied()
        })
    }

    /// Decides whether another attempt follows, by the current revision of the job (PROTOCOL B6, D2). A paused job gets retries only for
    /// manual runs and timers.
    fn next_attempt(&self, at: UnixMs, run: &OpenRun, outcome: &Outcome) -> Next {
        let is_repeated = matches!(outcome.state, RunState::Failed | RunState::TimedOut | RunState::Lost);
        let can_go_on = run.cancel.is_none() && !self.is_stray(run) && !self.has_lost_values(run.id);
        let job = (is_repeated && can_go_on).then(|| self.jobs.get(&run.job)).flatten();
        let ignores_pause = || run.is_by_hand || self.outlasts_pause(run.id) || mutation::is(Mutation::RetriesPaused);
        let is_on = |job: &&PackedJob| ignores_pause() || !self.is_paused(job, outcome.finished_at);
        let Some(spec) = job.filter(is_on).map(|job| job.unpack().spec) else { return Next::Nothing };
        // Below level 7, a pause also counts when it is over.
        let is_recalled = run.recalled.is_some_and(|reason| reason != Reason::Paused || self.level() < OCCURRENCES);
        let Some((losses, mut wait_ms)) = waits(run, self.flows.attempts_before(run.id), is_recalled, outcome, &spec) else {
            // A command that crashes its workers must not move to another one.
            let is_loss = outcome.state == RunState::Lost && run.dies_with_lease() && run.losses > 0;
            return if is_loss { Next::Quarantine } else { Next::Nothing };
        };
        let mut key = None;
        if let Some(request) = spec.http.as_ref().filter(|_| self.level() >= REQUESTS) {
            let response = UnexpectedStatus::of(outcome);
            if response.is_some_and(|it| request.final_status.contains(&it.status)) {
                return Next::FinalStatus;
            }
            if let Some(asked_s) = response.and_then(|it| it.retry_after_s).filter(|_| request.obey_retry_after) {
                // It counts from the report, because the clock of the worker may be behind.
                wait_ms = wait_ms.max(at.since(outcome.finished_at).max(0) + i64::from(asked_s.min(spec.retry.max_backoff_s)) * 1_000);
            }
            key = key_after(run.id, self.idempotency_key(run.id), response);
        }
        // A snapshot can contain any number.
        let attempt = run.attempt.saturating_add(1);
        let is_fire = !run.is_by_hand && run.retry_of.is_none() && !self.is_released(run.id);
        let id = if is_fire { self.second_id(run) } else { retry_id(run.scheduled_at, run.id, attempt) };
        let due = self.due_by(run.job, run.scheduled_at);
        let next = Box::new(OpenRun {
            id,
            trigger: Trigger::Retry,
            retry_of: Some(run.id),
            // A run can be lost with its worker before its instant.
            start_at: (outcome.finished_at + wait_ms).max(due),
            attempt,
            losses,
            epoch: 0,
            recalled: None,
            ..run.clone()
        });
        Next::Attempt { next, key }
    }
}

enum Next {
    Nothing,
    /// `key` is the idempotency key that its request keeps.
    Attempt {
        next: Box<OpenRun>,
        key: Option<RunId>,
    },
    /// Attempts are left, but the response is in `http.final_status`.
    FinalStatus,
    /// The run was lost with its worker too often.
    Quarantine,
}

/// How many losses the next attempt has behind it, and how long it waits. None if there is no further attempt.
///
/// - A failed attempt counts for `max_attempts`.
/// - An attempt that ended because its worker was stopped does not count.
/// - With `on_worker_lost: retry`, the first two attempts that are lost with a worker don't count.
/// - With `on_worker_lost: wait`, a lost attempt counts as failed if it has surely ended. Otherwise it is not repeated.
fn waits(run: &OpenRun, attempts_before: u32, is_recalled: bool, outcome: &Outcome, spec: &JobSpec) -> Option<(u32, i64)> {
    if outcome.state == RunState::Lost {
        let free = if outcome.reason == Some(Reason::Drained) { limits::WORKER_STOPS_MAX } else { limits::WORKER_LOSSES_FREE };
        let has_surely_ended = matches!(outcome.reason, Some(Reason::Drained | Reason::WorkerRestarted));
        if run.dies_with_lease() && run.losses < free {
            let wait_ms = if run.losses == 0 { 0 } else { spec.retry.backoff_ms(run.losses + 1) };
            return Some((run.losses + 1, wait_ms));
        }
        if !run.dies_with_lease() && !has_surely_ended || is_recalled {
            return None;
        }
    }
    let failures = run.attempt.saturating_sub(run.losses).saturating_sub(attempts_before);
    (failures < spec.retry.max_attempts).then(|| (run.losses, spec.retry.backoff_ms(failures.saturating_add(1))))
}

impl OpenRun {
    fn dies_with_lease(&self) -> bool {
        self.assigned.as_ref().is_some_and(|assigned| assigned.dies_with_lease)
    }
}
