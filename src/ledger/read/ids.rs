//! The ids of runs. Every controller computes them, so an id also shows whether a run is that of a fire.

use crate::groups::{Group, derived_id};
use crate::open_run::OpenRun;
use crate::state::{Ledger, blank};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{ClusterId, JobId, Outcome, Reason, Run, RunId, RunState, Trigger, UnixMs, limits};

/// How many rounds back the id of a run is recognized.
const ROUNDS_KNOWN: u32 = 16;
/// Maximum number of attempts of one launch: those that failed, and those that were lost with their workers.
const ATTEMPTS_MAX: u32 = limits::RETRY_MAX_ATTEMPTS_MAX + limits::WORKER_STOPS_MAX;

impl<'a> Ids<'a> {
    /// The rounds in which a run may have been decided, the current one first.
    pub(crate) fn rounds(self) -> impl Iterator<Item = u32> + use<'a> {
        let round =
            self.ledger.forgiven.as_ref().filter(|_| !mutation::is(Mutation::ForgivesWithOldIds)).map_or(0, |forgiven| forgiven.round);
        (round.saturating_sub(ROUNDS_KNOWN)..=round).rev()
    }

    /// The id of a scheduled launch in a round. Ledger numbers are milliseconds, so their upper 16 bits are free.
    pub(crate) fn id_in_round(self, round: u32, job: JobId, scheduled_at: UnixMs, attempt: u32) -> RunId {
        let cluster = self.ledger.cluster.unwrap_or(ClusterId(uuid::Uuid::nil()));
        RunId::of_launch(cluster, self.ledger.number ^ (u64::from(round) << 48), job, scheduled_at, attempt)
    }

    /// The id of the first attempt of a fire that is decided now.
    pub(crate) fn launch_id(self, job: JobId, scheduled_at: UnixMs) -> RunId {
        self.id_in_round(self.rounds().next().unwrap_or(0), job, scheduled_at, 1)
    }

    /// Whether this is the id of the first attempt of a fire.
    pub(crate) fn is_fire(self, id: RunId, job: JobId, due: UnixMs) -> bool {
        self.rounds().any(|round| self.id_in_round(round, job, due, 1) == id)
    }

    /// Whether that attempt has opened this flow.
    pub(crate) fn is_flow_of_fire(self, id: RunId, flow: &Group) -> bool {
        let due = flow.scheduled_at;
        self.rounds().any(|round| flow_id(due, self.id_in_round(round, flow.job(), due, 1)) == id)
    }

    /// Whether a run is an attempt of a fire that was decided in this round.
    pub(crate) fn is_of_round(self, round: u32, run: &Run) -> bool {
        let mut id = self.id_in_round(round, run.job_id, run.scheduled_at, run.attempt.clamp(1, 2));
        for attempt in 3..=run.attempt.min(ATTEMPTS_MAX) {
            id = retry_id(run.scheduled_at, id, attempt);
        }
        id == run.id
    }

    /// The id of the attempt after this run.
    pub(crate) fn of_retry(self, run: &OpenRun, attempt: u32) -> RunId {
        let is_first_of_fire = !run.is_by_hand && run.retry_of.is_none() && !self.ledger.is_released(run.id);
        if !is_first_of_fire {
            return retry_id(run.scheduled_at, run.id, attempt);
        }
        // The second attempt of a fire has an id like the first, in the same round.
        let id = |round, attempt| self.id_in_round(round, run.job, run.scheduled_at, attempt);
        id(self.rounds().find(|round| id(*round, 1) == run.id).or(self.rounds().next()).unwrap_or(0), 2)
    }

    pub(crate) fn skipped_row(self, job: JobId, scheduled_at: UnixMs, reason: Reason, at: UnixMs) -> Run {
        let packed = self.ledger.jobs.get(&job);
        let mut row = blank(self.launch_id(job, scheduled_at), job, packed, Trigger::Schedule, scheduled_at, RunState::Skipped);
        row.close(&Outcome::unstarted(RunState::Skipped, Some(reason), at));
        row
    }
}

/// Computes the ids of runs.
#[derive(Clone, Copy)]
pub(crate) struct Ids<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    pub(crate) fn ids(&self) -> Ids<'_> {
        Ids { ledger: self }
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
            Trigger::Retry => run.attempt > 1 && self.ids().rounds().any(|round| self.ids().is_of_round(round, run)),
        }
    }
}

/// The id of the next attempt. The second attempt of a scheduled run has another kind of id.
fn retry_id(scheduled_at: UnixMs, previous: RunId, attempt: u32) -> RunId {
    RunId::at(scheduled_at, uuid::Uuid::new_v5(&previous.0, &attempt.to_be_bytes()).as_u128())
}

/// The id of the flow that a run opens.
pub(crate) fn flow_id(scheduled_at: UnixMs, root: RunId) -> RunId {
    derived_id(scheduled_at, root, "flow")
}
