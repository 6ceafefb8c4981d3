//! Keeps the due time of the newest scheduled success of each job whose runs can't overlap (PROTOCOL J6).

use crate::apply::turn::Turn;
use crate::command::Reply;
use crate::groups::{Group, derived_id};
use crate::state::{Ledger, OpenRun};
use chrono_flow_model::level::{CALENDARS, OCCURRENCES};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Reason, RunId, RunState, UnixMs};

impl Ledger {
    pub fn covered_up_to(&self, job: JobId) -> Option<UnixMs> {
        self.past.covered.get(&job).copied()
    }

    /// The job whose value a run gets: its own, or that of its root. None for manual runs, backfills, and repeats of what was done.
    pub fn coverage_source(&self, run: &OpenRun) -> Option<JobId> {
        match self.membership(run.id) {
            Some(_) if self.flows.repeat_of(run.id).is_some_and(|round| round.is_recalled) => None,
            Some(place) => self.group(place.id).filter(|flow| self.is_scheduled_flow(place.id, flow)).map(|flow| flow.job()),
            None => (!run.is_by_hand).then_some(run.job),
        }
    }

    /// The jobs whose value must be looked up in the history.
    pub fn unasked_jobs(&self) -> impl Iterator<Item = JobId> {
        self.past.unasked.keys().copied()
    }

    pub fn is_unasked(&self, job: JobId) -> bool {
        self.past.unasked.contains_key(&job)
    }

    /// The values that the entries in (`after`, `to`] have set, oldest first, unless the database has them.
    #[doc(hidden)]
    pub fn coverage_between(&self, after: u64, to: u64) -> impl Iterator<Item = (JobId, UnixMs)> {
        let later = self.past.unrecorded.range((after, JobId(i64::MAX))..);
        later.take_while(move |((index, _), _)| *index <= to).map(|((_, job), due)| (*job, *due))
    }

    pub(crate) fn coverage_recorded(&mut self, up_to: u64) {
        while let Some((key, _)) = self.past.unrecorded.get_min().filter(|((index, _), _)| *index <= up_to).copied() {
            self.past.unrecorded.remove(&key);
        }
    }

    /// Starts or stops following a job that may have a history.
    pub(crate) fn reset_coverage(&mut self, job: JobId) {
        self.past.covered.remove(&job);
        if self.level() >= CALENDARS && self.is_strict(job) {
            self.past.unasked.insert(job, ());
        } else {
            self.past.unasked.remove(&job);
        }
    }

    pub(super) fn learn_coverage(&mut self, turn: &mut Turn, jobs: &[(JobId, Option<UnixMs>)]) -> Reply {
        for (job, due) in jobs {
            if let (Some(()), Some(due)) = (self.past.unasked.remove(job), due) {
                self.cover(turn, *job, *due);
            }
        }
        Reply::Done
    }

    /// Notes the success of a scheduled run. Without its flow, that of a root or a part proves nothing.
    pub(crate) fn cover_lone(&mut self, turn: &mut Turn, job: JobId, due: UnixMs) {
        if self.is_strict(job) && self.children_of(job).next().is_none() && self.ties(job).is_none_or(|ties| ties.fan_out.is_none()) {
            self.cover(turn, job, due);
        }
    }

    /// Below level 7, a fan-out succeeds although `overlap` has skipped a part. But that part has not handled its time.
    pub(super) fn cover_flow(&mut self, turn: &mut Turn, id: RunId, flow: &Group) {
        let is_whole = |parts: &Group| parts.ends().all(|end| end.state == RunState::Succeeded || end.reason == Some(Reason::Drained));
        if self.parts_of(id, 0).is_none_or(|parts| self.level() >= OCCURRENCES || is_whole(parts)) && self.is_scheduled_flow(id, flow) {
            self.cover(turn, flow.job(), flow.scheduled_at);
        }
    }

    pub(crate) fn cover(&mut self, turn: &mut Turn, job: JobId, due: UnixMs) {
        // A run of a forgiven clock has not handled the time up to its instant (PROTOCOL H5).
        let is_real = self.due_by(job, due) == due;
        if self.level() >= CALENDARS && self.is_strict(job) && is_real && self.covered_up_to(job) < Some(due) {
            self.past.covered.insert(job, due);
            self.past.unrecorded.insert((turn.index, job), due);
        }
    }

    /// Breaks PROTOCOL J6 in the simulation.
    pub(crate) fn cover_wrongly(&mut self, turn: &mut Turn, run: &OpenRun) {
        if mutation::is(Mutation::CoversAnyEnd) && !run.is_by_hand {
            self.cover(turn, run.job, run.scheduled_at);
        }
    }

    fn is_scheduled_flow(&self, id: RunId, flow: &Group) -> bool {
        let due = flow.scheduled_at;
        self.is_strict(flow.job()) && self.rounds().any(|round| derived_id(due, self.id_in_round(round, flow.job(), due, 1), "flow") == id)
    }
}
