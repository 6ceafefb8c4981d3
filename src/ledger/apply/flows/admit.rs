//! The gate: assigns a run only if its locks have room, and its `needs` are met (PROTOCOL I6, I8). `engine::gate` chooses the order.

use std::sync::Arc;

use uuid::Uuid;

use crate::apply::turn::Turn;
use crate::command::Effect;
use crate::groups::{FlowState, GroupId};
use crate::occurrences::Awaited;
use crate::state::{Ledger, OpenRun};
use crate::ties::{Link, Ties};
use chrono_flow_model::level::FLOWS;
use chrono_flow_model::settings::LOCK;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{FanOut, JobId, Lock, Per, RunId, SessionId, Trigger, UnixMs, WorkerId};

impl Ledger {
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
        let range = (Box::<str>::from(name), RunId(Uuid::nil()))..=(name.into(), RunId(Uuid::max()));
        let holders = self.flows.holders.range(range).filter_map(|(_, run)| self.open.get(run));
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
        self.ties(job).is_some_and(|ties| ties.waits() || ties.fan_out.is_some()) || self.has_run_limit(job)
    }

    /// Whether only `Admit` can assign this run.
    pub fn is_gated(&self, run: &OpenRun) -> bool {
        let is_member = self.is_released(run.id) || self.backfill_of(run.id).is_some();
        self.is_gated_job(run.job) || is_member || self.fan_outs_of(run.job).next().is_some()
    }

    /// The start of a run's wait at the gate.
    pub fn waits_since(&self, run: &OpenRun) -> UnixMs {
        let released_at = self.membership(run.id).map_or(run.start_at, |place| place.released_at.max(run.start_at));
        self.flows.waited_since.get(&run.id).copied().unwrap_or(released_at)
    }

    /// The end of the last successful run of a job that another one needs. None until the database was asked.
    pub fn last_success(&self, job: JobId) -> Option<UnixMs> {
        self.flows.successes.get(&job).copied()
    }

    /// The first entry of `needs` that keeps a run waiting.
    pub fn unmet_need(&self, run: &OpenRun, now: UnixMs) -> Option<&(Link, u32)> {
        let ties = self.ties(run.job).filter(|_| run.trigger != Trigger::Retry && !self.is_part(run.id))?;
        let is_recent = |at: UnixMs, within_s: u32| now.since(at) <= i64::from(within_s) * 1000 || mutation::is(Mutation::NeedsAnyAge);
        ties.needs.iter().find(|(link, within_s)| match within_s {
            0 => !self.is_done_for(run, link.id),
            _ => !self.last_success(link.id).is_some_and(|at| is_recent(at, *within_s)),
        })
    }

    /// Whether the occurrence of a job that a run waits for is done (PROTOCOL K5).
    fn is_done_for(&self, run: &OpenRun, job: JobId) -> bool {
        if mutation::is(Mutation::NeedsAnyDay) {
            return self.needed().verdicts(job).any(|(_, verdict)| verdict.is_success());
        }
        let Some(Awaited { asked_for, due: Some(due), verdict: Some(verdict) }) = self.needed().awaited(run.id, job) else { return false };
        verdict.is_success() && !self.is_open_at(job, due) && self.days().of_run(run).is_some_and(|(_, time)| time == asked_for)
    }

    pub(crate) fn note_success(&mut self, turn: &mut Turn, job: JobId, at: UnixMs) {
        if self.is_needed(job) && self.level() >= FLOWS {
            self.flows.successes.insert(job, self.last_success(job).map_or(at, |known| known.max(at)));
            turn.touch(Effect::Waiting(job));
        }
    }

    /// The run, if it waits at the gate for nothing but locks and a worker.
    pub(super) fn at_gate(&self, id: RunId, at: UnixMs) -> Option<Arc<OpenRun>> {
        let run = self.open.get(&id).filter(|run| run.assigned.is_none() && !self.is_spread(id))?;
        let is_early = run.start_at > at && self.ties(run.job).is_some_and(|ties| ties.waits());
        let is_next = self.ahead_of(run).is_empty() && self.yields_to(run, at).is_none() && !self.is_held_by_pause(run, at);
        (!is_early && is_next && self.unmet_need(run, at).is_none()).then(|| run.clone())
    }

    pub(super) fn admit(&mut self, turn: &mut Turn, at: UnixMs, id: RunId, session: SessionId) {
        let (Some(run), Some(worker)) = (self.at_gate(id, at), self.session(session).map(|session| &session.worker)) else { return };
        let has_room = |name: &str| {
            // A lock whose setting was lost still excludes.
            let Lock { max, per } = self.lock(name).unwrap_or_default();
            self.holders(name).filter(|holder| per == Per::Cluster || self.worker_of(holder) == Some(worker)).count() < max as usize
        };
        let fits =
            self.fan_out_of(&run).is_none() && self.only_worker(&run).is_none_or(|bound| bound == worker) && self.may_assign(&run, worker);
        let fits = fits && self.still_fits(turn, run.job, session);
        if !fits || !self.locks_for(&run).iter().all(|name| has_room(name)) || !self.hand_values(turn, at, &run) {
            return;
        }
        // A resumed step may no longer fan out.
        if let Some((flow, step)) = self.membership(id).filter(|place| place.part.is_none()).map(|place| (place.id, place.step))
            && self.flows.groups.remove(&GroupId::of_parts(flow, step)).is_some()
            && let Some(member) = self.flows.member_mut((GroupId::of_flow(flow), step as usize))
        {
            member.values.clear();
        }
        let mut admitted = OpenRun { start_at: run.start_at.max(at), ..OpenRun::clone(&run) };
        self.assign_to(&mut admitted, Some(session));
        if self.membership(id).is_some_and(|place| place.step > 0) {
            self.note_worker(&admitted);
        }
        if !self.locks_for(&run).is_empty() {
            self.flows.waited_since.insert(id, self.waits_since(&run));
            self.flows.index_locks(&admitted);
        }
        self.change_run(turn, id, |run| *run = admitted);
    }
}

impl OpenRun {
    /// The ties of the revision that a worker has.
    pub(super) fn ties(&self) -> Option<Ties> {
        Ties::of(&self.assigned.as_ref()?.job)
    }
}

impl FlowState {
    /// Adds an assigned run to the index of holders.
    pub(crate) fn index_locks(&mut self, run: &OpenRun) {
        self.holders.extend(run.ties().into_iter().flat_map(|ties| ties.locks).map(|lock| (lock, run.id)));
    }

    /// Removes a run from that index, before its assignment ends.
    pub(crate) fn free_locks(&mut self, run: &OpenRun) {
        if !self.holders.is_empty() {
            run.ties().into_iter().flat_map(|ties| ties.locks).for_each(|lock| drop(self.holders.remove(&(lock, run.id))));
        }
    }
}
