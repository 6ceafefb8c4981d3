//! Forgives a wrong clock: lifts the wait of the jobs that may have fired ahead of time (PROTOCOL H5).
//!
//! Each forgiveness begins a new round. The instants after its start are decided again, and their runs get other ids than in earlier
//! rounds. So the history keeps both, and no worker takes the new run for a repeated order.

use std::sync::Arc;

use imbl::OrdSet;

use crate::command::{Effect, Forgive, Reply};
use crate::packed::{Head, PackedJob};
use crate::state::{Forgiven, Ledger, OpenRun, RequestResult, Waiting};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{ClusterId, JobId, Outcome, Reason, RunId, RunState, Trigger, UnixMs};

use super::turn::Turn;

/// How many rounds back the id of a run is recognized.
const ROUNDS_KNOWN: u32 = 16;
/// An earlier leader with a good clock may have assigned a retry this much before the present one would.
const EARLY_MS_MAX: i64 = 5_000;

impl Ledger {
    pub fn forgiven(&self) -> Option<&Forgiven> {
        self.forgiven.as_ref()
    }

    /// The time until which some jobs wait because a clock was wrong (PROTOCOL H4). None if it has passed, or is forgiven.
    pub fn waits_until(&self, now: UnixMs) -> Option<UnixMs> {
        let is_lifted = |until: UnixMs| self.forgiven.as_ref().is_some_and(|forgiven| until == forgiven.from);
        self.floors.iter().map(|floor| floor.until).max().filter(|until| *until > now && !is_lifted(*until))
    }

    pub(super) fn forgive(&mut self, turn: &mut Turn, forgive: &Forgive) -> Reply {
        if let Some(result) = self.result_of(&forgive.request) {
            return result.reply();
        }
        let Some((at, from)) = forgive.times else { return Reply::NotYet };
        // Good clocks have decided up to here, so everything after it comes from the wrong one.
        let from = from.max(self.watermark).max(self.partial.map_or(from, |partial| partial.to));
        if self.waits_until(from) != Some(forgive.until) {
            return Reply::Refused;
        }
        self.floors.iter_mut().for_each(|floor| floor.until = floor.until.min(from));
        let (round, mut early) = self.forgiven.take().map_or((0, OrdSet::new()), |last| (last.round, last.early));
        early.extend(self.open.values().filter(|run| run.assigned.is_some() && run.start_at > from).map(|run| run.id));
        self.forgiven = Some(Forgiven { round: round.saturating_add(1), index: turn.index, from, early });
        if !mutation::is(Mutation::ForgivesOnlyTimers) {
            self.take_back_early_runs(turn, at, from);
        }
        if self.level() >= OCCURRENCES {
            self.flows.begin_waits_by(from);
        }
        // A success by the wrong clock would meet `needs` until that time.
        self.flows.successes = self.flows.successes.iter().map(|(job, end)| (*job, at.min(*end))).collect();
        self.past.covered.clone().iter().filter(|(_, due)| **due > from).for_each(|(job, _)| self.reset_coverage(*job));
        self.forget_moves_after(from);
        self.bring_calendars_back(from);
        self.bring_jobs_back(turn, &forgive.author, at, from);
        self.last_change = turn.index;
        self.remember(&forgive.request, RequestResult::Done);
        Reply::Done
    }

    /// Runs that wait for the time of the wrong clock would block their jobs until then.
    fn take_back_early_runs(&mut self, turn: &mut Turn, at: UnixMs, from: UnixMs) {
        for fire in self.waiting.values().filter(|fire| fire.scheduled_at > from).copied().collect::<Vec<Waiting>>() {
            self.end_waiting(turn, &fire, RunState::Skipped, Reason::Superseded, at);
        }
        for run in self.open.values().filter(|run| run.start_at > from).cloned().collect::<Vec<Arc<OpenRun>>>() {
            let is_early = run.scheduled_at > from;
            if run.assigned.is_some() {
                if is_early || run.start_at > from + EARLY_MS_MAX {
                    self.change_run(turn, run.id, |run| run.recalled = run.recalled.or(Some(Reason::Superseded)));
                }
            } else if is_early {
                self.end(turn, &run, &Outcome::unstarted(RunState::Skipped, Some(Reason::Superseded), at));
            } else if self.is_gated(&run) && run.trigger != Trigger::Retry || run.trigger.is_timer() {
                self.change_run(turn, run.id, |run| run.start_at = from);
            } else if let Some(job) = self.job(run.job).filter(|_| run.retry_of.is_some()) {
                // The pause before a retry may have been counted from the wrong time.
                self.change_run(turn, run.id, |run| run.start_at = run.start_at.min(from + job.spec.retry.backoff_ms(run.attempt)));
            }
        }
    }

    /// A job that was changed since the clock jumped would take effect only at the end of the wait. It gets a revision that counts now.
    fn bring_jobs_back(&mut self, turn: &mut Turn, author: &str, at: UnixMs, from: UnixMs) {
        for job in self.jobs.clone().values() {
            let head = job.head();
            turn.touch(Effect::Job(head.id));
            if head.effective_from > from {
                let created_at = if head.created_at > from { at } else { head.created_at };
                let head = Head { revision: head.revision + 1, created_at, updated_at: at, effective_from: from, ..head };
                let job = PackedJob::new(&head, &job.text());
                self.leave_change(turn, job.record(author));
                self.hold(turn, job);
            }
        }
    }

    /// The earliest start of a run that follows another one. After a forgiven clock, their instant can be far ahead.
    pub(super) fn due_by(&self, job: JobId, scheduled_at: UnixMs) -> UnixMs {
        if self.forgiven.is_some() { scheduled_at.min(self.decided_up_to(job)) } else { scheduled_at }
    }

    /// Whether a worker may have started this run before its time.
    pub(super) fn may_be_early(&self, run: &OpenRun) -> bool {
        run.start_at <= self.floor(run.job) || self.forgiven.as_ref().is_some_and(|forgiven| forgiven.early.contains(&run.id))
    }

    pub(super) fn forget_early(&mut self, run: RunId) {
        if let Some(forgiven) = &mut self.forgiven {
            forgiven.early.remove(&run);
        }
    }

    /// The rounds in which a run may have been decided, the current one first.
    pub(super) fn rounds(&self) -> impl Iterator<Item = u32> + use<> {
        let round = self.forgiven.as_ref().filter(|_| !mutation::is(Mutation::ForgivesWithOldIds)).map_or(0, |forgiven| forgiven.round);
        (round.saturating_sub(ROUNDS_KNOWN)..=round).rev()
    }

    /// The id of a scheduled launch in a round. Ledger numbers are milliseconds, so their upper 16 bits are free.
    pub(super) fn id_in_round(&self, round: u32, job: JobId, scheduled_at: UnixMs, attempt: u32) -> RunId {
        let cluster = self.cluster.unwrap_or(ClusterId(uuid::Uuid::nil()));
        RunId::of_launch(cluster, self.number ^ (u64::from(round) << 48), job, scheduled_at, attempt)
    }

    /// The id of the first attempt of a fire that is decided now.
    pub(super) fn launch_id(&self, job: JobId, scheduled_at: UnixMs) -> RunId {
        self.id_in_round(self.rounds().next().unwrap_or(0), job, scheduled_at, 1)
    }

    /// The id of the second attempt of a scheduled run. It stays in the round of the first.
    pub(super) fn second_id(&self, first: &OpenRun) -> RunId {
        let id = |round, attempt| self.id_in_round(round, first.job, first.scheduled_at, attempt);
        id(self.rounds().find(|round| id(*round, 1) == first.id).or(self.rounds().next()).unwrap_or(0), 2)
    }
}
