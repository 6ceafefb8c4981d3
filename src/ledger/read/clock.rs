//! The waits and the early runs that a wrong clock leaves (PROTOCOL H4, H5).

use crate::open_run::OpenRun;
use crate::state::{Forgiven, Ledger};
use chrono_flow_model::{JobId, Run, UnixMs};

use super::occurrences::Occurrences;

impl Occurrences<'_> {
    /// For the run of a fire that a wrong clock has decided: the instant after which all fires are decided again.
    pub fn decided_again_after(self, run: &Run) -> Option<UnixMs> {
        let from = self.ledger.forgiven.as_ref()?.from;
        let ids = self.ledger.ids();
        let mut earlier_rounds = ids.rounds().skip(1);
        if run.scheduled_at > from && earlier_rounds.any(|round| ids.is_of_round(round, run)) { Some(from) } else { None }
    }
}

impl Ledger {
    pub fn forgiven(&self) -> Option<&Forgiven> {
        self.forgiven.as_ref()
    }

    /// The time until which some jobs wait because a clock was wrong (PROTOCOL H4). None if it has passed, or is forgiven.
    pub fn waits_until(&self, now: UnixMs) -> Option<UnixMs> {
        let is_lifted = |until: UnixMs| self.forgiven.as_ref().is_some_and(|forgiven| until == forgiven.from);
        self.floors.iter().map(|floor| floor.until).max().filter(|until| *until > now && !is_lifted(*until))
    }

    /// The earliest start of a run that follows another one. After a forgiven clock, their instant can be far ahead.
    pub(crate) fn due_by(&self, job: JobId, scheduled_at: UnixMs) -> UnixMs {
        if self.forgiven.is_some() { scheduled_at.min(self.decided_up_to(job)) } else { scheduled_at }
    }

    /// Whether a worker may have started this run before its time.
    pub(crate) fn may_be_early(&self, run: &OpenRun) -> bool {
        run.start_at <= self.floor(run.job) || self.forgiven.as_ref().is_some_and(|forgiven| forgiven.early.contains(&run.id))
    }
}
