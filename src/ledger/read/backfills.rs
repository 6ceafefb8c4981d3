//! Reads backfills (PROTOCOL J4), and the time that the successes of a job cover (J6).

use std::sync::Arc;

use crate::backfills::OpenBackfill;
use crate::command::Request;
use crate::coverage::Coverage;
use crate::open_run::OpenRun;
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::{Backfill, BackfillState, JobId, RunId, UnixMs};

impl Ledger {
    pub fn open_backfills(&self) -> impl Iterator<Item = &Arc<OpenBackfill>> {
        self.backfills.all_open()
    }

    pub fn open_backfill(&self, id: RunId) -> Option<&Arc<OpenBackfill>> {
        self.backfills.open(id)
    }

    pub fn backfills_of(&self, job: JobId) -> impl Iterator<Item = &Arc<OpenBackfill>> {
        self.backfills.open_of(job)
    }

    /// An open backfill of a job that shares some of this time.
    pub fn backfill_between(&self, job: JobId, from: UnixMs, until: UnixMs) -> Option<RunId> {
        self.backfills_of(job).map(|open| &open.progress).find(|it| it.from < until && from < it.until).map(|it| it.id)
    }

    /// The open backfills, and the ended ones that are kept.
    pub fn backfills(&self) -> impl Iterator<Item = &Backfill> {
        self.open_backfills().map(|open| &open.progress).chain(self.backfills.all_ended())
    }

    /// The backfill of a flow, or of a run that is not recorded yet.
    pub fn backfill_of(&self, run: RunId) -> Option<RunId> {
        self.backfills.member(run).map(|member| member.backfill)
    }

    /// The backfill that this request has started before (PROTOCOL A3).
    #[doc(hidden)]
    pub fn backfill_by(&self, request: &Request) -> Option<RunId> {
        if let (_, RequestResult::Run(id)) = self.requests.get(&request.id)? { Some(*id) } else { None }
    }

    /// The number of instants that a backfill may release now.
    pub fn room_of(&self, open: &OpenBackfill) -> usize {
        let Backfill { job_id, parallel_max, state, cursor, until, .. } = open.progress;
        let window = if self.is_strict(job_id) { 1 } else { parallel_max as usize };
        if state == BackfillState::Running && cursor < until { window.saturating_sub(open.open_instants()) } else { 0 }
    }

    pub fn covered_up_to(&self, job: JobId) -> Option<UnixMs> {
        self.coverage.of(job)
    }

    /// The job whose value a run gets: its own, or that of its root. None for manual runs, backfills, and repeats of what was done.
    pub fn coverage_source(&self, run: &OpenRun) -> Option<JobId> {
        match self.membership(run.id) {
            Some(place)
                if self.repair_queue.get(place.id).is_none() && self.flows.repeat_of(run.id).is_some_and(|round| round.is_recalled) =>
            {
                None
            }
            Some(place) => self
                .group(place.id)
                .filter(|flow| self.is_strict(flow.job()) && self.occurrences().moves_last_success(place.id))
                .map(|flow| flow.job()),
            None => (!run.is_by_hand).then_some(run.job),
        }
    }

    /// The jobs whose value must be looked up in the history.
    pub fn unasked_jobs(&self) -> impl Iterator<Item = JobId> {
        self.coverage.unasked()
    }

    pub fn is_unasked(&self, job: JobId) -> bool {
        self.coverage.is_unasked(job)
    }

    #[doc(hidden)]
    pub fn coverage(&self) -> &Coverage {
        &self.coverage
    }
}
