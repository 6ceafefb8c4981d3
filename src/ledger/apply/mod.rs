//! [`Ledger::apply`] changes the ledger by one command. This file has the steps that several commands share, and `turn` their effects.
//!
//! - Configuration: `changes` of jobs and settings, the `import` into a new ledger, `invitations`, and the `audit` of all these.
//! - Runs: `decide` opens them, `sessions` assigns them, `parameters` keeps their values, and `ends` closes them.
//! - `flows` opens runs after others, splits them into parts, and checks their locks. `policies` checks the limits of their folders.
//! - `calendars` moves and skips fires, and opens runs for past instants. `timers` opens those that applications have asked for.
//! - `occurrences` judges the work that has ended, and repairs it.
//! - `notifications` creates messages about them, and `monitors` those for PagerDuty and Healthchecks.
//! - `forgive` lifts the wait after a wrong clock. `hold` keeps a restored cluster from running anything.

mod audit;
mod calendars;
mod changes;
mod decide;
mod ends;
mod flows;
mod forgive;
pub(super) mod hold;
pub(super) mod import;
pub(super) mod invitations;
mod monitors;
pub(super) mod notifications;
pub(super) mod occurrences;
mod parameters;
mod policies;
mod sessions;
pub(super) mod timers;
mod turn;

use std::collections::BTreeSet;
use std::sync::Arc;

use chrono_flow_model::level::{CALENDARS, OCCURRENCES};
use chrono_flow_model::{ClusterId, JobId, Outcome, Overlap, Reason, Run, RunId, RunState, SessionId, Trigger, UnixMs, limits};

use super::command::{Command, Effect, Lane, Reply};
use super::groups::GroupId;
use super::packed::PackedJob;
use super::state::{Assignment, Ledger, OpenRun, Output, Waiting, WaitingKind, blank, change_bytes};

use audit::Before;
use occurrences::Ends;
use turn::Turn;

/// Maximum number of attempts of one launch: those that failed, and those that were lost with their workers.
const ATTEMPTS_MAX: u32 = limits::RETRY_MAX_ATTEMPTS_MAX + limits::WORKER_STOPS_MAX;
/// Maximum number of recorded runs with missing output. The oldest are forgotten first.
const OUTPUTS_MAX: usize = 100_000;

impl Ledger {
    /// Applies the commands of one entry in order. Appends to `effects` what they changed.
    pub fn apply(&mut self, index: u64, commands: Vec<Command>, effects: &mut Vec<Effect>) -> Vec<Reply> {
        let mut turn = Turn::new(index, effects);
        let mut replies = Vec::with_capacity(commands.len());
        let mut commands = commands.into_iter().peekable();
        while let Some(command) = commands.next() {
            let before = matches!(commands.peek(), Some(Command::Audit(_))).then(|| self.before(&command));
            let reply = self.apply_one(&mut turn, command);
            self.settle(&mut turn);
            self.end_timers(&mut turn);
            replies.push(reply);
            if let Some(before) = before
                && let Some(Command::Audit(asked)) = commands.next()
                && let Some(reply) = replies.last()
            {
                let noted = self.record_audit(&before, reply, *asked);
                replies.push(noted);
            }
        }
        self.applied = index;
        replies
    }

    fn apply_one(&mut self, turn: &mut Turn, command: Command) -> Reply {
        match command {
            Command::Found { cluster, number } => self.found(cluster, number),
            Command::Renumber { number } => self.renumber(number),
            Command::Import(import) => self.import(turn, import),
            Command::Write(write) => self.write(turn, write),
            Command::Decide(decide) => self.decide(turn, &decide),
            Command::Rewind { after, to } => self.rewind(turn, after, to),
            Command::Resolve { at, fires } => self.resolve(turn, at, &fires),
            Command::OpenSession { .. } => self.open_session(turn, command),
            Command::EndSession { at, session, unstarted_after } => self.end_session(turn, at, session, unstarted_after),
            Command::Assign { runs } => self.assign(turn, &runs),
            Command::Unstarted { at, runs } => self.unstarted(turn, at, &runs),
            Command::GiveUp { at, runs } => self.give_up(turn, at, runs),
            Command::Trigger { at, request, job, run, session } => self.trigger(turn, at, request, job, run, session),
            Command::Cancel { at, run, reason } => self.cancel(turn, at, run, reason),
            Command::Close { at, runs } => self.close(turn, at, runs),
            Command::Correct { at, run } => self.correct(turn, at, *run),
            Command::Recorded { lane, up_to, without_output } => self.recorded(turn, lane, up_to, &without_output),
            Command::ForgetSessions { sessions } => self.forget_sessions(turn, &sessions),
            Command::ForgetWorker { at, worker, author } => self.forget_worker(turn, at, &worker, &author),
            Command::Raise { level } => {
                let before = self.level;
                self.level = before.max(level);
                if before < CALENDARS && level >= CALENDARS {
                    self.jobs.clone().keys().for_each(|job| self.reset_coverage(*job));
                }
                if before < OCCURRENCES && level >= OCCURRENCES {
                    occurrences::at_rise(self);
                }
                Reply::Done
            }
            Command::Put { request, kind, key, value } => self.put(turn, &request, kind, key, value),
            Command::Audit(asked) => self.record_audit(&Before::default(), &Reply::Done, *asked),
            Command::ForgetAudit { up_to } => self.forget_audit(up_to),
            Command::Join { at, invitation, worker, key } => self.join(at, invitation, &worker, key),
            Command::SetParameters { run, parameters } => self.set_parameters(run, parameters),
            Command::ForgiveClock(forgive) => self.forgive(turn, &forgive),
            Command::ImportSettings(settings) => self.import_settings(settings),
            Command::Resume { after } => self.resume(after),
            Command::Flow(command) => self.apply_flow(turn, command),
            Command::Calendar(command) => self.apply_calendar(turn, command),
            Command::Occurrence(command) => self.apply_occurrence(turn, command),
            Command::Secret(command) => self.apply_secret(turn.index, command),
            Command::Timer(command) => self.apply_timer(turn, command),
            Command::Images(images) => self.note_images(turn.index, images),
            Command::Tell(tell) => self.apply_tell(tell),
            Command::ForgetOutput { run } => {
                // A row that is about to be written again still needs its output.
                if !self.unrecorded_runs.contains_key(&run) {
                    self.outputs.remove(&run);
                }
                Reply::Done
            }
        }
    }

    fn found(&mut self, cluster: ClusterId, number: u64) -> Reply {
        if self.cluster.is_none() {
            (self.cluster, self.number) = (Some(cluster), number);
        }
        Reply::Done
    }

    /// Whether a further run of this job must wait (PROTOCOL B7): a run is open, or another fire is waiting.
    pub fn is_blocked(&self, job: JobId, overlap: Overlap) -> bool {
        overlap != Overlap::Allow && (self.has_open(job) || self.waiting_of(job).next().is_some())
    }

    /// Opens a run, and assigns it to `session` if that is still open.
    fn open(&mut self, turn: &mut Turn, mut run: OpenRun, session: Option<SessionId>) {
        run.assigned = None;
        let session = session.filter(|id| !self.is_gated(&run) && self.still_fits(turn, run.job, *id));
        self.assign_to(&mut run, session);
        turn.touch(Effect::Run(run.id));
        self.open_of_job.insert((run.job, run.id), ());
        self.open.insert(run.id, Arc::new(run));
    }

    /// Assigns the current revision of the job (PROTOCOL B6), with a new epoch.
    fn assign_to(&mut self, run: &mut OpenRun, session: Option<SessionId>) {
        let Some(session) = session.filter(|id| self.session(*id).is_some_and(|it| self.may_assign(run, &it.worker))) else { return };
        let Some(job) = self.jobs.get(&run.job).cloned() else { return };
        run.epoch = run.epoch.saturating_add(1);
        let dies_with_lease = job.dies_with_lease();
        run.assigned = Some(Assignment { session, epoch: run.epoch, job, dies_with_lease });
        self.take_place(run);
    }

    /// Ends an open run. A fan-out only stops its parts, and is closed when they have ended.
    fn end(&mut self, turn: &mut Turn, run: &OpenRun, outcome: &Outcome) {
        match self.membership(run.id).filter(|_| self.is_spread(run.id)).map(|place| GroupId::of_parts(place.id, place.step)) {
            Some(parts) => {
                self.flows.stop_group(turn, outcome.finished_at, parts, (outcome.state, outcome.reason.unwrap_or(Reason::Requested)))
            }
            None => self.close_run(turn, run, outcome),
        }
    }

    /// Closes an open run, and creates its row for the database. Fires that wait for it can go on.
    fn close_run(&mut self, turn: &mut Turn, run: &OpenRun, outcome: &Outcome) {
        let failure = self.as_work_gone(run, outcome);
        let outcome = failure.as_ref().unwrap_or(outcome);
        let mut row = run.to_run(self);
        if outcome.started_at.is_none() && matches!(outcome.state, RunState::Skipped | RunState::Cancelled) {
            row.worker_id = self.bound_to(run.id).cloned();
        }
        row.close(outcome);
        if outcome.state == RunState::Succeeded && self.has_lost_flow(run, &row) {
            row.reason = Some(Reason::FlowLost);
        }
        self.note_timer_run(turn, run, outcome);
        self.note_end(turn, run, outcome);
        self.cover_wrongly(turn, run);
        if self.membership(run.id).is_none() {
            self.note_lone_end(turn, run, outcome);
        }
        if self.parameters.contains_key(&run.id) || run.job(self).is_some_and(PackedJob::may_have_parameters) || self.is_of_timer(run.id) {
            self.keep_parameters(run.id);
        }
        if self.work.adopted.contains_key(&run.id) {
            self.work.adopted.remove(&run.id);
        }
        if run.trigger == Trigger::Retry {
            self.work.failed_on.remove(&run.id);
            self.work.idempotency_keys.remove(&run.id);
        }
        self.forget_early(run.id);
        self.free_place(run);
        self.open.remove(&run.id);
        self.open_of_job.remove(&(run.job, run.id));
        turn.touch(Effect::Run(run.id));
        turn.touch(Effect::Waiting(run.job));
        let row = self.leave_row(turn, row);
        Ends(self).queue(turn, run, row);
    }

    fn wait(&mut self, turn: &mut Turn, waiting: Waiting) {
        turn.touch(Effect::Waiting(waiting.job));
        self.waiting_runs.insert(waiting.id, (waiting.job, waiting.scheduled_at));
        self.waiting.insert((waiting.job, waiting.scheduled_at, waiting.id), waiting);
    }

    fn stop_waiting(&mut self, turn: &mut Turn, waiting: &Waiting) {
        self.waiting.remove(&(waiting.job, waiting.scheduled_at, waiting.id));
        self.waiting_runs.remove(&waiting.id);
        turn.touch(Effect::Waiting(waiting.job));
    }

    /// Ends a waiting fire without a launch.
    fn end_waiting(&mut self, turn: &mut Turn, waiting: &Waiting, state: RunState, reason: Reason, at: UnixMs) {
        let mut row = waiting.to_run(self);
        self.flows.wanted.remove(&waiting.id);
        self.keep_parameters(waiting.id);
        self.stop_waiting(turn, waiting);
        row.close(&Outcome::unstarted(state, Some(reason), at));
        let row = self.leave_row(turn, row);
        Ends(self).queue_skip(turn, row, at);
        self.tell_end(waiting.id);
    }

    /// Creates a row for the database. It replaces an earlier row of the same run.
    fn leave_row(&mut self, turn: &mut Turn, row: Run) -> Arc<Run> {
        let row = Arc::new(row);
        let place = turn.place();
        if let Some(older) = self.unrecorded_runs.insert(row.id, place).and_then(|older| self.unrecorded.remove(&older)) {
            self.unrecorded_counts.remove(&older.job_name);
        }
        self.unrecorded_counts.add(&row.job_name);
        self.unrecorded.insert(place, row.clone());
        row
    }

    fn recorded(&mut self, turn: &mut Turn, lane: Lane, up_to: u64, without_output: &[RunId]) -> Reply {
        turn.touch(Effect::Unrecorded);
        match lane {
            Lane::Changes => {
                while let Some((place, change)) = self.changes.first().filter(|(place, _)| place.0 <= up_to) {
                    let (place, bytes) = (*place, change_bytes(change));
                    self.changes.remove(&place);
                    self.changes_bytes = self.changes_bytes.saturating_sub(bytes);
                }
                self.recorded.changes = self.recorded.changes.max(up_to);
            }
            Lane::Runs => {
                let without_output = BTreeSet::from_iter(without_output);
                let rows = self.unrecorded.clone();
                // Often, few rows stay. New maps of those cost less than the removals.
                let stay = || rows.iter().rev().take_while(|(place, _)| place.0 > up_to);
                let are_replaced = rows.range(..=(up_to, u32::MAX)).count() > rows.len() / 2;
                if are_replaced {
                    self.unrecorded = stay().map(|(place, run)| (*place, run.clone())).collect();
                    self.unrecorded_runs = stay().map(|(place, run)| (run.id, *place)).collect();
                }
                for (place, run) in rows.range(..=(up_to, u32::MAX)) {
                    if !are_replaced {
                        self.unrecorded.remove(place);
                        self.unrecorded_runs.remove(&run.id);
                    }
                    self.unrecorded_counts.remove(&run.job_name);
                    self.parameters.remove(&run.id);
                    self.flows.seats.remove(&run.id);
                    self.past.members.remove(&run.id);
                    self.keep_output(run, place.0, without_output.contains(&run.id));
                }
                self.coverage_recorded(up_to);
                self.recorded.runs = self.recorded.runs.max(up_to);
            }
        }
        Reply::Done
    }

    /// Notes a run whose worker must keep the output until the database has it.
    fn keep_output(&mut self, run: &Run, closed_at: u64, is_missing: bool) {
        match run.worker_id.as_ref().filter(|_| is_missing).cloned() {
            Some(worker) => {
                // If the row was written again, the index of the run's end stays.
                let closed_at = self.outputs.get(&run.id).map_or(closed_at, |known| known.closed_at);
                self.outputs.insert(run.id, Output { worker, closed_at });
                if let Some(oldest) = self.outputs.get_min().map(|(run, _)| *run).filter(|_| self.outputs.len() > OUTPUTS_MAX) {
                    self.outputs.remove(&oldest);
                }
            }
            None => drop(self.outputs.remove(&run.id)),
        }
    }

    /// Creates the first attempt of a run.
    fn first_attempt(id: RunId, job: JobId, trigger: Trigger, scheduled_at: UnixMs) -> OpenRun {
        OpenRun {
            id,
            job,
            trigger,
            is_by_hand: trigger == Trigger::Manual,
            retry_of: None,
            scheduled_at,
            start_at: scheduled_at,
            attempt: 1,
            losses: 0,
            assigned: None,
            epoch: 0,
            cancel: None,
            recalled: None,
        }
    }

    fn deferred(id: RunId, job: JobId, trigger: Trigger, scheduled_at: UnixMs) -> Waiting {
        Waiting { id, job, trigger, scheduled_at, kind: WaitingKind::Deferred }
    }

    fn skipped_row(&self, job: JobId, scheduled_at: UnixMs, reason: Reason, at: UnixMs) -> Run {
        let packed = self.jobs.get(&job);
        let mut row = blank(self.launch_id(job, scheduled_at), job, packed, Trigger::Schedule, scheduled_at, RunState::Skipped);
        row.close(&Outcome::unstarted(RunState::Skipped, Some(reason), at));
        row
    }

    /// Whether a run or the first of its attempts was scheduled, not manual. Its id shows that.
    pub fn is_of_schedule(&self, run: &Run) -> bool {
        match run.trigger {
            Trigger::Schedule | Trigger::CatchUp => true,
            Trigger::Manual
            | Trigger::After
            | Trigger::FanOut
            | Trigger::Resume
            | Trigger::Backfill
            | Trigger::Timer
            | Trigger::Hook
            | Trigger::Repeat
            | Trigger::MarkDone => false,
            Trigger::Retry => self.rounds().any(|round| {
                let second = self.id_in_round(round, run.job_id, run.scheduled_at, 2);
                (3..=run.attempt.min(ATTEMPTS_MAX)).fold(second, |id, attempt| retry_id(run.scheduled_at, id, attempt)) == run.id
            }),
        }
    }
}

/// The id of the next attempt. The second attempt of a scheduled run has another kind of id.
fn retry_id(scheduled_at: UnixMs, previous: RunId, attempt: u32) -> RunId {
    RunId::at(scheduled_at, uuid::Uuid::new_v5(&previous.0, &attempt.to_be_bytes()).as_u128())
}
