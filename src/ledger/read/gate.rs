//! The gate: a run gets a worker only if its locks have room, and its `needs` are met (PROTOCOL I6, I8).

use std::sync::Arc;

use crate::kind::OnPause;
use crate::occurrences::Awaited;
use crate::open_run::OpenRun;
use crate::state::Ledger;
use crate::ties::Link;
use chrono_flow_model::settings::LOCK;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::time::secs_to_ms;
use chrono_flow_model::{FanOut, JobId, Lock, RunId, UnixMs, WorkerId};

/// Says what a run waits for, and which worker may get it.
#[derive(Clone, Copy)]
pub struct Gate<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn gate(&self) -> Gate<'_> {
        Gate { ledger: self }
    }

    pub fn lock(&self, name: &str) -> Option<Lock> {
        self.value(LOCK, name)
    }

    /// All locks, by name.
    pub fn locks(&self) -> impl Iterator<Item = (&str, Lock)> {
        self.settings_of(LOCK.name).filter_map(|(name, text)| Some((name, serde_json::from_str(text).ok()?)))
    }

    pub fn jobs_with_lock(&self, name: &str) -> impl Iterator<Item = JobId> {
        self.tied_jobs().filter(move |(_, ties)| ties.locks.iter().any(|lock| **lock == *name)).map(|(job, _)| job)
    }

    /// The runs that hold a lock.
    pub fn holders(&self, name: &str) -> impl Iterator<Item = &Arc<OpenRun>> + use<'_> {
        let holders = self.flows.holders(name).filter_map(|run| self.open.get(&run));
        holders.filter(|run| !(mutation::is(Mutation::SilenceFreesLock) && self.is_unreachable(run)))
    }

    /// The locks that a run must get. Those of a fan-out are for its parts.
    pub fn locks_for(&self, run: &OpenRun) -> &[Box<str>] {
        let locks = self.ties(run.job).filter(|_| self.fan_out_of(run).is_none()).map_or(&[][..], |ties| &ties.locks);
        if mutation::is(Mutation::TakesFirstLockOnly) { &locks[..locks.len().min(1)] } else { locks }
    }

    pub fn worker_of(&self, run: &OpenRun) -> Option<&WorkerId> {
        Some(&self.any_session(run.assigned.as_ref()?.session)?.worker)
    }

    /// The worker that this part is for.
    pub fn bound_to(&self, run: RunId) -> Option<&WorkerId> {
        self.membership(run)?.worker.as_ref().filter(|_| !mutation::is(Mutation::PartMoves))
    }

    /// Set if the run needs `Spread` instead of a worker.
    pub fn fan_out_of(&self, run: &OpenRun) -> Option<FanOut> {
        self.ties(run.job)?.fan_out.filter(|_| !self.is_part(run.id))
    }

    /// Whether all runs of this job pass the gate.
    pub fn is_gated_job(&self, job: JobId) -> bool {
        self.ties(job).is_some_and(|ties| ties.waits() || ties.fan_out.is_some()) || self.policies().has_run_limit(job)
    }

    /// Whether only `Admit` can assign this run.
    pub fn is_gated(&self, run: &OpenRun) -> bool {
        let is_member = self.is_released(run.id) || self.backfill_of(run.id).is_some();
        self.is_gated_job(run.job) || is_member || self.fan_outs_of(run.job).next().is_some()
    }

    /// The start of a run's wait at the gate.
    pub fn waits_since(&self, run: &OpenRun) -> UnixMs {
        self.flows.waits_since(run.id, run.start_at)
    }

    /// The end of the last successful run of a job that another one needs. None until the database was asked.
    pub fn last_success(&self, job: JobId) -> Option<UnixMs> {
        self.flows.last_success(job)
    }

    /// The first entry of `needs` that keeps a run waiting.
    pub fn unmet_need(&self, run: &OpenRun, now: UnixMs) -> Option<&(Link, u32)> {
        let ties = self.ties(run.job).filter(|ties| !ties.needs.is_empty() && self.kind_of(run).checks_needs())?;
        let is_recent = |at: UnixMs, within_s: u32| now.since(at) <= secs_to_ms(within_s) || mutation::is(Mutation::NeedsAnyAge);
        ties.needs.iter().find(|(link, within_s)| match within_s {
            0 => !self.gate().is_done_for(run, link.id),
            _ => {
                !self.last_success(link.id).is_some_and(|at| is_recent(at, *within_s)) || self.occurrences().is_rolling_back(link.id, None)
            }
        })
    }
}

impl<'a> Gate<'a> {
    /// Whether the occurrence of a job that a run waits for is done (PROTOCOL K5).
    pub(crate) fn is_done_for(self, run: &OpenRun, job: JobId) -> bool {
        if mutation::is(Mutation::NeedsAnyDay) {
            return self.ledger.needed().verdicts(job).any(|(_, verdict)| verdict.is_success());
        }
        let Some(Awaited { asked_for, due: Some(due), verdict: Some(verdict) }) = self.ledger.needed().awaited(run.id, job) else {
            return false;
        };
        verdict.is_success()
            && !self.ledger.occurrences().is_open_at(job, due)
            && !self.ledger.occurrences().is_rolling_back(job, Some(due))
            && self.ledger.days().of_run(run).is_some_and(|(_, time)| time == asked_for)
    }

    /// The run, if it waits at the gate for nothing but locks and a worker.
    pub(crate) fn at_gate(self, id: RunId, at: UnixMs) -> Option<Arc<OpenRun>> {
        let run = self.ledger.open.get(&id).filter(|run| run.assigned.is_none() && !self.ledger.is_spread(id))?;
        let is_early = run.start_at > at && self.ledger.ties(run.job).is_some_and(|ties| ties.waits());
        let is_next = self.ledger.ahead_of(run).is_empty() && self.ledger.yields_to(run, at).is_none() && !self.is_held_by_pause(run, at);
        (!is_early && is_next && self.ledger.unmet_need(run, at).is_none()).then(|| run.clone())
    }

    /// The worker of the flow, if its root has `same_worker`. A root that runs again chooses anew.
    pub fn pinned_to(self, run: &OpenRun) -> Option<&'a WorkerId> {
        let place = self.ledger.membership(run.id).filter(|place| place.step > 0 && place.worker.is_none())?;
        let round = self.ledger.flows.round(place.id)?;
        let root = self.ledger.graph().root_of(self.ledger.group(place.id)?.job());
        let is_wanted = match &round.first_root {
            Some(deleted) if !self.ledger.has_job(root) => deleted.unpack().spec.same_worker,
            _ => self.ledger.ties(root).is_some_and(|ties| ties.same_worker),
        };
        let is_for_each = self.ledger.fan_out_of(run).is_some_and(|fan_out| fan_out.each_worker);
        round.worker.as_ref().filter(|_| is_wanted && !is_for_each && !mutation::is(Mutation::StepsScatter))
    }

    /// The only worker that may get this run, for either reason.
    pub fn only_worker(self, run: &OpenRun) -> Option<&'a WorkerId> {
        self.ledger.bound_to(run.id).or_else(|| self.pinned_to(run))
    }

    /// Whether a pause makes this run wait. Only the work of a timer does that (PROTOCOL M4).
    pub fn is_held_by_pause(self, run: &OpenRun, now: UnixMs) -> bool {
        // The gate asks for each run in its line, and most clusters have no timers.
        self.ledger.timers.released_len() > 0
            && self.ledger.kind_of(run).on_pause() == OnPause::Wait
            && self.ledger.packed_job(run.job).is_some_and(|job| self.ledger.is_paused(job, now))
    }
}
