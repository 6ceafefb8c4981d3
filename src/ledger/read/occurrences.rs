//! Answers questions about occurrences: which are open, which were repaired, and which jobs are in trouble (PROTOCOL K).

use std::sync::Arc;

use uuid::Uuid;

use crate::command::Request;
use crate::groups::{Group, GroupId};
use crate::occurrences::{Healths, Needed};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::{JobHealth, JobId, Only, Outcome, RunId, TimerName, Undone, UnixMs, level};

impl<'a> Occurrences<'a> {
    /// The newest timer or delivery of a job that is not done, with the span and the count of all.
    pub fn undone_timers(self, job: JobId) -> Option<Undone> {
        self.ledger.digests.of(job)?.summary()
    }

    /// The name of that one, under the job that has the timer.
    pub fn newest_undone_timer(self, job: JobId) -> Option<TimerName> {
        let digest = self.ledger.digests.of(job)?;
        digest.newest().map(|(due, key)| TimerName { job: digest.root, due: *due, key: key.to_string() })
    }

    /// False for a timer that is done or dismissed, unless it was due among those that are only counted.
    pub fn may_count_timer(self, timer: &TimerName) -> bool {
        self.ledger.digests.of(timer.job).is_some_and(|digest| digest.may_count(&(timer.due, timer.key.as_str().into())))
    }

    /// The health of a job in trouble as users read it: with its timers.
    pub fn whole_health(self, job: JobId) -> Option<Arc<JobHealth>> {
        let own = self.ledger.health().of(job).cloned();
        let Some(timers) = self.undone_timers(job) else { return own };
        Some(Arc::new(Arc::unwrap_or_clone(own.unwrap_or_default()).with_timers(timers)))
    }

    pub fn jobs_in_trouble(self) -> impl Iterator<Item = (JobId, Arc<JobHealth>)> {
        let only_by_timers = self.ledger.digests.iter().map(|(job, _)| job).filter(|job| self.ledger.health().of(*job).is_none());
        self.ledger.health().iter().map(|(job, _)| job).chain(only_by_timers).filter_map(move |job| Some((job, self.whole_health(job)?)))
    }

    /// The last invariant that `apply` has found broken, with the time.
    pub fn broken_invariant(self) -> Option<(UnixMs, &'a str)> {
        self.ledger.broken.as_ref().map(|(at, what)| (*at, &**what))
    }

    /// Whether this request has begun a repair before (PROTOCOL A3).
    pub fn has_repaired(self, request: &Request) -> bool {
        self.ledger.has_made(request) && matches!(self.ledger.requests.get(&request.id), Some((_, RequestResult::Resumed)))
    }

    /// The number of repairs of a root whose turn has not come.
    pub fn waiting_repairs(self, root: JobId) -> usize {
        self.ledger.repair_queue.waiting_of(root).count()
    }

    /// Whether a flow gets `CHRONO_FLOW_LAST_SUCCESS_AT`, and moves it on by its success. Backfills and repeats don't.
    pub(crate) fn moves_last_success(self, flow: RunId) -> bool {
        self.ledger.flows.is_of_fire(flow) || (self.ledger.repair_queue.get(flow).is_some() && self.is_of_due_time(flow))
    }

    /// Whether a recent repair has done all the work of a job's root for this time.
    pub fn is_repaired(self, job: JobId, due: UnixMs) -> bool {
        self.is_repaired_with(self.ledger.graph().root_of(job), due, None)
    }

    /// The same for the first job of a flow, and the timer or delivery with this key.
    pub fn is_repaired_with(self, root: JobId, due: UnixMs, key: Option<&str>) -> bool {
        // A later repair can have failed, and still be open.
        self.ledger.repairs.verdict((root, due), key).is_some_and(|verdict| !verdict.has_work_left()) && !self.is_open_with(root, due, key)
    }

    /// Whether a recent repair has surely replaced the result of this job. In a flow, one that has failed may have run only other steps.
    pub fn has_newer_result(self, job: JobId, due: UnixMs) -> bool {
        let is_alone = self.ledger.graph().root_of(job) == job && self.ledger.children_of(job).next().is_none();
        self.is_repaired(job, due) || is_alone && self.ledger.repairs.verdict((job, due), None).is_some()
    }

    /// Whether a backfill must pass over a time, because another repair has taken it since the leader read the history.
    pub(crate) fn is_taken_from_backfill(self, only: Only, job: JobId, due: UnixMs) -> bool {
        let repaired = self.ledger.repairs.verdict((job, due), None);
        match only {
            _ if self.ledger.level() < level::REPAIRS => false,
            Only::All => false,
            Only::Missing => repaired.is_some() || self.is_open_at(job, due),
            Only::Failed => repaired.is_some_and(|verdict| !verdict.has_work_left()) || self.is_open_at(job, due),
        }
    }

    /// Whether a flow is for a time of the schedule, and not for a manual run or a timer.
    pub fn is_of_due_time(self, id: RunId) -> bool {
        self.ledger.origin_of_flow(id).is_for_due_time()
    }

    /// Whether the work of a job for this time can still go on by itself.
    pub fn is_open_at(self, job: JobId, due: UnixMs) -> bool {
        self.is_open_with(job, due, None)
    }

    /// The same for the timer or delivery with this key, or for the work without one.
    pub fn is_open_with(self, job: JobId, due: UnixMs, key: Option<&str>) -> bool {
        let ledger = self.ledger;
        let root = ledger.graph().root_of(job);
        // The ids of runs begin with their due time.
        let mut own_runs = ledger.open_of_job.range((job, RunId::at(due, 0))..=(job, RunId::at(due, u128::MAX)));
        if own_runs.any(|((_, run), ())| ledger.key_of(*run) == key) {
            return true;
        }
        // The fire of its root waits for an earlier run. A timer is never such a fire.
        if key.is_none() && ledger.waiting_of(root).any(|fire| fire.scheduled_at == due) {
            return true;
        }
        let is_for_this_work = |id: GroupId, group: &Group| group.scheduled_at == due && ledger.key_of(id.flow) == key;
        // The work of a root lasts as long as its flow. That of a step ends with the step.
        let has_job_ahead = |flow: &Group| root == job || flow.members.iter().any(|member| member.job == job && member.end.is_none());
        if ledger.flows.open_of(root).any(|(id, flow)| is_for_this_work(id, flow) && has_job_ahead(flow)) {
            return true;
        }
        // A manual flow can begin with this job, in the middle of its root's steps.
        ledger.flows.open_of(job).any(|(id, flow)| is_for_this_work(id, flow))
    }

    /// Whether any job may have open work for an earlier time.
    pub(crate) fn has_open_before(self, due: UnixMs) -> bool {
        self.ledger.flows.has_open_groups() || self.ledger.open.first().is_some_and(|(run, _)| run.instant() < due)
    }

    /// The due time of the oldest open run of a job, or of the oldest open flow of its root.
    pub(crate) fn oldest_open(self, job: JobId, root: JobId) -> Option<UnixMs> {
        // Each end of a run asks, so this reads only the ids, which have the due times.
        let mut runs = self.ledger.open_of_job.range((job, RunId(Uuid::nil()))..=(job, RunId(Uuid::max()))).map(|((_, run), ())| *run);
        let may_stand_by = |id: RunId| self.ledger.backfill_of(id).is_some() || self.ledger.repair_queue.has_waiting();
        let stands_by = |id: &RunId| may_stand_by(*id) && self.ledger.open.get(id).is_some_and(|run| self.ledger.stands_by(run));
        let run = runs.find(|run| !stands_by(run)).map(RunId::instant);
        // A manual flow can begin in the middle, beside those of the real root. Flows are in the order of their ids, oldest first.
        let roots = (self.ledger.flows.has_open_groups()).then(|| [root, self.ledger.graph().root_of(job)]).into_iter().flatten();
        run.into_iter().chain(roots.filter_map(|root| Some(self.ledger.flows_of(root).next()?.1.scheduled_at))).min()
    }

    /// The flows that can be resumed, with their ends, newest first. Leaves out those of backfills.
    pub fn kept_flows(self) -> impl Iterator<Item = (UnixMs, &'a Arc<Group>)> {
        let live = self.ledger.flows.resumable().rev().filter(move |(_, id, _)| self.ledger.backfill_of(*id).is_none());
        live.map(|(ended_at, _, flow)| (ended_at, flow))
    }

    /// The run of a failed fan-out that the late success of this part has completed, and its true outcome (PROTOCOL F3).
    pub fn fan_out_completed_by(self, part: RunId) -> Option<(RunId, Outcome)> {
        if self.ledger.level() < level::LATE_SUCCESSES {
            return None;
        }
        self.ledger.flows.fan_out_completed_by(part)
    }
}

/// The work of jobs, by its due times.
#[derive(Clone, Copy)]
pub struct Occurrences<'a> {
    pub(super) ledger: &'a Ledger,
}

impl Ledger {
    #[doc(hidden)]
    pub fn occurrences(&self) -> Occurrences<'_> {
        Occurrences { ledger: self }
    }

    #[doc(hidden)]
    pub fn health(&self) -> &Healths {
        &self.health
    }

    #[doc(hidden)]
    pub fn needed(&self) -> &Needed {
        &self.needed
    }
}
