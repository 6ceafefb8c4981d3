//! Occurrences, the health of jobs, and repairs.

use std::sync::Arc;

use async_trait::async_trait;

use chrono_flow_engine::query::occurrences::repair::{QueuedRepair, RepairPlan};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repair::{RepeatTimers, RepeatedTimers};
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairJob, RepairState};
use chrono_flow_model::{JobHealth, JobId, Occurrence, OccurrenceResult, RepairRequest, Repaired, RunCursor, RunId, UnixMs};

use super::error::{EngineError, FlowError};
use super::requester::Requester;

#[async_trait]
pub trait OccurrencesApi: Send + Sync + 'static {
    /// A page of the occurrences that are due by now, newest first.
    async fn occurrences(&self, query: OccurrenceQuery) -> Result<OccurrencePage, EngineError>;
    /// The occurrences of a root and its steps that this run belongs to. That of the root comes first.
    async fn occurrences_with(&self, run: RunId) -> Result<Vec<Occurrence>, EngineError>;
    /// The occurrence that stands for each job in a list: its newest that was not excused, or the one that keeps it in trouble.
    async fn last_occurrences(&self, jobs: &[JobId]) -> Result<Vec<Occurrence>, EngineError>;
    /// The last `count` occurrences of each of these jobs, the oldest first, without those that a calendar has skipped.
    async fn recent_occurrences(&self, jobs: &[JobId], count: usize) -> Result<Vec<Occurrence>, EngineError>;
    /// The occurrences of these jobs for these due times, with those of their roots and steps, and with their runs.
    async fn families_at(&self, times: &[(JobId, UnixMs)]) -> Result<Vec<Family>, EngineError>;
    /// The root and the due time of each flow that the ledger remembers without success, newest first. A repair may have done its work.
    async fn unfinished_flows(&self) -> Vec<(JobId, UnixMs)>;
    /// The recent due times of roots and plain jobs that are not done, although their job has succeeded since. Newest first.
    async fn passed_undone_times(&self) -> Vec<(JobId, UnixMs)>;
    /// The health of this job, or of all, if they are in trouble. It needs no database.
    fn jobs_in_trouble(&self, job: Option<JobId>) -> Vec<(JobId, Arc<JobHealth>)>;
    /// Plans `repair` for each occurrence that it selects, the oldest first. `from` is the step that it names. It changes nothing.
    async fn plan_repairs(
        &self,
        job: JobId,
        asked: &RepairJob,
        from: Option<JobId>,
        requester: &Requester,
    ) -> Result<Vec<PlannedRepair>, EngineError>;
    /// Begins those that can, and sets their new states.
    async fn begin_repairs(&self, plans: &mut [PlannedRepair], requester: &Requester) -> Result<(), EngineError>;
    /// Checks a repeat or a mark, and finds the steps that it affects. It changes nothing.
    async fn plan_repair(&self, run: RunId, request: RepairRequest, requester: &Requester) -> Result<RepairPlan, EngineError>;
    async fn repair(&self, plan: RepairPlan, requester: Requester) -> Result<Repaired, EngineError>;
    /// Repeats the next timers and deliveries of a job that are not done, the oldest first.
    async fn repeat_timers(&self, job: JobId, asked: RepeatTimers, requester: Requester) -> Result<RepeatedTimers, EngineError>;
    /// Gives them up, which ends their alarm.
    async fn dismiss_timers(&self, job: JobId, requester: Requester) -> Result<(), EngineError>;
}

/// The plan for one occurrence, before the guard has left out what the caller may not see.
#[derive(Clone, Debug)]
pub struct PlannedRepair {
    pub shown: OccurrenceRepair,
    /// The steps that may run, with the handlers. The caller needs the role `operator` on each.
    pub selected: Vec<String>,
    pub refusal: Option<FlowError>,
    /// Set while its state is `Planned`.
    pub command: Option<QueuedRepair>,
}

impl PlannedRepair {
    pub fn refused(self, error: FlowError) -> PlannedRepair {
        PlannedRepair { shown: OccurrenceRepair { state: RepairState::Refused, ..self.shown }, refusal: Some(error), ..self }
    }
}

/// Selects occurrences by the key of their timer or delivery.
#[derive(Clone, PartialEq, Debug, Default)]
pub enum KeyFilter {
    #[default]
    All,
    Without,
    Only(String),
}

impl KeyFilter {
    pub fn accepts(&self, key: Option<&str>) -> bool {
        match self {
            KeyFilter::All => true,
            KeyFilter::Without => key.is_none(),
            KeyFilter::Only(wanted) => key == Some(wanted),
        }
    }
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct OccurrenceQuery {
    pub job: Option<JobId>,
    /// Only jobs that are now in this folder or below.
    pub folder: Option<String>,
    /// The folders that the caller may see. None for all.
    pub within: Option<Vec<String>>,
    pub key: KeyFilter,
    /// Empty for all results.
    pub results: Vec<OccurrenceResult>,
    /// Due at or after this instant.
    pub since: Option<UnixMs>,
    /// Due before this instant.
    pub until: Option<UnixMs>,
    pub after: Option<OccurrenceCursor>,
    pub limit: usize,
}

impl OccurrenceQuery {
    /// The occurrences of a job, without its timers and deliveries.
    pub fn without_timers(job: JobId) -> OccurrenceQuery {
        OccurrenceQuery { job: Some(job), key: KeyFilter::Without, ..OccurrenceQuery::default() }
    }
}

/// A position in a list of occurrences. Those of a root and its steps share the position of their lowest run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OccurrenceCursor {
    pub run: RunCursor,
    /// The number of occurrences at this run that earlier pages have. 0: the next page begins below the run.
    pub shown: u32,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct OccurrencePage {
    pub occurrences: Vec<Occurrence>,
    /// None for the last page. A page that took long can be short or empty, and still have a next one.
    pub next: Option<OccurrenceCursor>,
    /// The database was down, so older occurrences are missing.
    pub is_from_ledger: bool,
}
