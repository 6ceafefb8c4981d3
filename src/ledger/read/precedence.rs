//! Live fires go before the runs of backfills and waiting repairs (PROTOCOL J5, K8).

use std::collections::{BTreeMap, BTreeSet};

use crate::open_run::OpenRun;
use crate::packed::PackedJob;
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{BackfillState, JobId, RunId, UnixMs};

use super::gate::Gate;

impl Ledger {
    /// Whether the runs of a job must not overlap.
    pub fn is_strict(&self, job: JobId) -> bool {
        self.jobs.get(&job).is_some_and(PackedJob::is_strict)
    }

    /// Whether this is the root run of a backfill's instant at the gate, or a run of a waiting repair. It blocks no other run.
    pub fn stands_by(&self, run: &OpenRun) -> bool {
        if self.gate().awaits_turn(run.id) {
            return true;
        }
        let is_root = || self.membership(run.id).is_none_or(|place| place.step == 0 && place.parts.is_none());
        run.assigned.is_none() && self.backfill_of(run.id).is_some() && is_root()
    }

    /// The thing that such a run must wait for, apart from locks and workers.
    pub fn yields_to(&self, run: &OpenRun, now: UnixMs) -> Option<&'static str> {
        self.gate().yields_in_line(run, now, &mut BTreeMap::new())
    }

    /// Whether a run or a flow of a backfill or a repeat blocks the job. Its fires then wait, whatever `overlap` says.
    pub fn is_held_by_backfill(&self, job: JobId) -> bool {
        if (!self.backfills.has_members() && self.flows.rounds().is_empty())
            || !self.is_strict(job)
            || mutation::is(Mutation::SkipsForBackfill)
        {
            return false;
        }
        let runs = self.open_runs_of(job).filter(|run| !self.stands_by(run)).map(|run| run.id);
        runs.chain(self.flows_of(job).map(|(flow, _)| flow)).any(|id| self.backfill_of(id).is_some() || self.flows.repeat_of(id).is_some())
    }
}

impl Gate<'_> {
    /// Whether a run or a flow belongs to a repair whose turn has not come.
    pub(crate) fn awaits_turn(self, id: RunId) -> bool {
        let queue = &self.ledger.repair_queue;
        queue.has_waiting() && queue.is_waiting(self.ledger.flows.flow_or_run(id))
    }

    /// The same for many runs at one moment. `under_way` caches the due times of each job, or every run would look at all the others.
    pub fn yields_in_line(self, run: &OpenRun, now: UnixMs, under_way: &mut BTreeMap<JobId, BTreeSet<UnixMs>>) -> Option<&'static str> {
        if self.awaits_turn(run.id) {
            return Some("its turn, after other runs and older repairs of the job (`overlap`)");
        }
        let backfill = self.ledger.backfill_of(run.id).filter(|_| self.ledger.stands_by(run))?;
        if self.ledger.open_backfill(backfill).is_some_and(|open| open.progress.state == BackfillState::Paused) {
            return Some("its backfill, which is paused");
        }
        let times = under_way.entry(run.job).or_insert_with(|| self.times_under_way(run.job, now));
        if self.ledger.is_strict(run.job) && !mutation::is(Mutation::BackfillOverlaps) {
            times.first().map(|_| "another run of the job (`overlap`)")
        } else {
            times.contains(&run.scheduled_at).then_some("another run for the same time")
        }
    }

    /// The due times of the open runs, due fires and flows of a job, without those that stand by.
    pub(crate) fn times_under_way(self, job: JobId, now: UnixMs) -> BTreeSet<UnixMs> {
        let runs = self.ledger.open_runs_of(job).filter(|run| !self.ledger.stands_by(run)).map(|run| run.scheduled_at);
        let fires = self.ledger.waiting_of(job).map(|fire| fire.scheduled_at).filter(|at| *at <= now);
        runs.chain(fires).chain(self.ledger.flows_of(job).map(|(_, flow)| flow.scheduled_at)).collect()
    }
}
