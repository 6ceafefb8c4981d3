//! The requests about occurrences: reading them, and repairing them (PROTOCOL K).
//!
//! - `reads`: the answers that need more than one call of the reader.
//! - `repairs` plans and begins `repair`.
//! - `plan` checks a repeat or a mark, and `begin` proposes it. Between the two, the caller checks the rights on the selected steps.
//! - `guards` has the refusals that a repeat can ask for.
//! - `resume` makes the command for a resume. `timers` repeats or dismisses many timers at once.
//! - For all repairs: `overtaken` finds the steps with a newer success, `given_values` refuses a repair that would drop a value, and
//!   `objections` has the words for the refusals of the planner.

mod begin;
mod given_values;
mod guards;
mod objections;
mod overtaken;
mod plan;
mod reads;
mod repairs;
mod resume;
mod timers;

use std::sync::Arc;

use async_trait::async_trait;

use crate::occurrences::reader::Reader;
use crate::state::shared::EngineHandle;
use chrono_flow_interface::{EngineError, OccurrencePage, OccurrenceQuery, OccurrencesApi, PlannedRepair, RepairPlan, Requester};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repair::{RepeatTimers, RepeatedTimers};
use chrono_flow_model::occurrences::repairs::RepairJob;
use chrono_flow_model::{JobHealth, JobId, Occurrence, RepairRequest, Repaired, RunId, UnixMs};

#[async_trait]
impl OccurrencesApi for EngineHandle {
    async fn occurrences(&self, query: OccurrenceQuery) -> Result<OccurrencePage, EngineError> {
        Reader::lenient(&self.inner).page(&query).await
    }

    async fn occurrences_with(&self, run: RunId) -> Result<Vec<Occurrence>, EngineError> {
        reads::occurrences_with(&self.inner, run).await
    }

    async fn last_occurrences(&self, jobs: &[JobId]) -> Result<Vec<Occurrence>, EngineError> {
        Reader::lenient(&self.inner).last(jobs).await
    }

    async fn recent_occurrences(&self, jobs: &[JobId], count: usize) -> Result<Vec<Occurrence>, EngineError> {
        Reader::lenient(&self.inner).recent(jobs, count).await
    }

    async fn families_at(&self, times: &[(JobId, UnixMs)]) -> Result<Vec<Family>, EngineError> {
        Reader::lenient(&self.inner).families_at(times.to_vec()).await
    }

    async fn unfinished_flows(&self) -> Vec<(JobId, UnixMs)> {
        self.inner.look_aside(self.inner.shared.ledger(), reads::unfinished_flows).await
    }

    async fn passed_undone_times(&self) -> Vec<(JobId, UnixMs)> {
        self.inner.look_aside(self.inner.shared.ledger(), reads::passed_undone_times).await
    }

    fn jobs_in_trouble(&self, job: Option<JobId>) -> Vec<(JobId, Arc<JobHealth>)> {
        let ledger = self.inner.shared.current();
        match job {
            Some(job) => ledger.occurrences().whole_health(job).map(|health| (job, health)).into_iter().collect(),
            None => ledger.occurrences().jobs_in_trouble().collect(),
        }
    }

    async fn plan_repairs(
        &self,
        job: JobId,
        asked: &RepairJob,
        from: Option<JobId>,
        requester: &Requester,
    ) -> Result<Vec<PlannedRepair>, EngineError> {
        let now = self.request_time().await?;
        repairs::plan(&self.inner, job, asked, from, requester, now).await
    }

    async fn begin_repairs(&self, plans: &mut [PlannedRepair], requester: &Requester) -> Result<(), EngineError> {
        repairs::begin(&self.inner, plans, requester).await
    }

    async fn plan_repair(&self, run: RunId, asked: RepairRequest, requester: &Requester) -> Result<RepairPlan, EngineError> {
        let now = self.request_time().await?;
        plan::plan(&self.inner, run, asked, requester, now).await
    }

    async fn repair(&self, plan: RepairPlan, requester: Requester) -> Result<Repaired, EngineError> {
        begin::begin(&self.inner, plan, &requester).await
    }

    async fn repeat_timers(&self, job: JobId, asked: RepeatTimers, requester: Requester) -> Result<RepeatedTimers, EngineError> {
        timers::repeat(self, job, asked, &requester).await
    }

    async fn dismiss_timers(&self, job: JobId, requester: Requester) -> Result<(), EngineError> {
        timers::dismiss(self, job, &requester).await
    }
}
