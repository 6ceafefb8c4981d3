//! The topics that the simulated engine lacks: it refuses changes, and finds nothing. The suites with the whole program test them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use chrono_flow_interface::{
    CalendarsApi, Changed, EngineError, FailedFlows, FlowError, FlowsApi, HooksApi, JobChange, OccurrencePage, OccurrenceQuery,
    OccurrencesApi, PlannedRepair, Relation, RepairPlan, Requester, TimerEdited, TimerInfo, TimerQueue, TimersApi, Triggered,
};
use chrono_flow_model::hooks::{Call, CallCount, CallResult, Hook, HookAnswer, HookInfo, Refused};
use chrono_flow_model::occurrences::history::Family;
use chrono_flow_model::occurrences::repair::{RepeatTimers, RepeatedTimers};
use chrono_flow_model::occurrences::repairs::RepairJob;
use chrono_flow_model::{
    Flow, Job, JobFlow, JobHealth, JobId, JobSpec, Lock, LockInfo, Occurrence, RepairRequest, Repaired, RunId, TimerEdit, UnixMs, Values,
    Warning,
};

use super::{TestEngine, refuse};

const NO_FLOWS: &str = "this server has no flows and no locks";
const NO_HOOKS: &str = "this server has no hooks";
const NO_REPAIRS: &str = "this server can't repair occurrences";
const NO_TIMERS: &str = "this server has no timers";

#[async_trait]
impl TimersApi for TestEngine {
    async fn edit_timers(
        &self,
        _: JobId,
        _: Vec<TimerEdit>,
        _: String,
        _: bool,
    ) -> Result<Vec<Result<TimerEdited, EngineError>>, EngineError> {
        refuse(NO_TIMERS)
    }

    async fn change_by_force(&self, _: JobChange, _: Requester) -> Result<Changed, EngineError> {
        refuse(NO_TIMERS)
    }

    async fn check_timers(&self, _: JobId, _: &JobSpec) -> Result<(), EngineError> {
        Ok(())
    }

    fn timer(&self, _: JobId, _: &str) -> Option<TimerInfo> {
        None
    }

    fn timer_of_run(&self, _: JobId, _: RunId) -> Option<TimerInfo> {
        None
    }

    fn timers(&self, _: JobId, _: Option<(UnixMs, u64)>, _: usize) -> Vec<TimerInfo> {
        Vec::new()
    }

    fn timer_queues(&self, _: Option<JobId>) -> Vec<TimerQueue> {
        Vec::new()
    }

    fn timer_memory(&self) -> usize {
        0
    }
}

#[async_trait]
impl FlowsApi for TestEngine {
    async fn flow(&self, _: RunId) -> Result<Option<Flow>, EngineError> {
        Ok(None)
    }

    async fn trigger_flow(&self, _: JobId, _: Values, _: Requester) -> Result<Triggered, EngineError> {
        refuse(NO_FLOWS)
    }

    async fn resume_flow(&self, _: &Flow, _: Option<JobId>, _: Requester) -> Result<(), EngineError> {
        refuse(NO_FLOWS)
    }

    async fn cancel_flow(&self, _: &Flow, _: Requester) -> Result<(), EngineError> {
        refuse(NO_FLOWS)
    }

    async fn failed_flows(&self, _: UnixMs) -> BTreeMap<JobId, FailedFlows> {
        BTreeMap::new()
    }

    fn job_flow(&self, _: JobId) -> JobFlow {
        JobFlow::default()
    }

    fn related(&self, _: Relation<'_>) -> Vec<String> {
        Vec::new()
    }

    fn warning_of_rules(&self, _: Option<&Job>, _: &JobSpec) -> Option<Warning> {
        None
    }

    fn warning_of_refusals(&self, _: JobId) -> Option<Warning> {
        None
    }

    async fn note_refused_timer(&self, _: JobId, _: &FlowError) {}

    async fn note_forced_rules(&self, _: JobId) {}

    fn locks(&self) -> Vec<LockInfo> {
        Vec::new()
    }

    async fn set_lock(&self, _: String, _: Option<Lock>, _: Requester) -> Result<(), EngineError> {
        refuse(NO_FLOWS)
    }
}

#[async_trait]
impl HooksApi for TestEngine {
    fn hook_names(&self, _: Option<JobId>) -> Vec<String> {
        Vec::new()
    }

    fn hooks_reaching(&self, _: &[String]) -> BTreeSet<String> {
        BTreeSet::new()
    }

    fn job_of_hook(&self, _: &str) -> Option<JobId> {
        None
    }

    fn hook(&self, _: &str, _: &dyn Fn(&str) -> bool) -> Option<HookInfo> {
        None
    }

    async fn dismiss_step_refusal(&self, _: &str) -> Result<bool, EngineError> {
        Ok(false)
    }

    async fn hook_calls(&self, _: &[String]) -> BTreeMap<String, Vec<CallCount>> {
        BTreeMap::new()
    }

    async fn set_hook(&self, _: &str, _: Hook, _: JobId, _: Option<&str>, _: Requester) -> Result<(), EngineError> {
        refuse(NO_HOOKS)
    }

    async fn set_hook_key(&self, _: &str, _: &str, _: Requester) -> Result<(), EngineError> {
        refuse(NO_HOOKS)
    }

    async fn delete_hook(&self, _: &str, _: Requester) -> Result<(), EngineError> {
        refuse(NO_HOOKS)
    }

    async fn call_hook(&self, _: &str, _: &Call) -> Result<HookAnswer, Refused> {
        Err(CallResult::Unverified.because(NO_HOOKS))
    }

    fn count_unread_call(&self, _: &str, _: Refused) {}
}

impl CalendarsApi for TestEngine {}

#[async_trait]
impl OccurrencesApi for TestEngine {
    async fn occurrences(&self, _: OccurrenceQuery) -> Result<OccurrencePage, EngineError> {
        Ok(OccurrencePage::default())
    }

    async fn occurrences_with(&self, _: RunId) -> Result<Vec<Occurrence>, EngineError> {
        Ok(Vec::new())
    }

    async fn last_occurrences(&self, _: &[JobId]) -> Result<Vec<Occurrence>, EngineError> {
        Ok(Vec::new())
    }

    async fn recent_occurrences(&self, _: &[JobId], _: usize) -> Result<Vec<Occurrence>, EngineError> {
        Ok(Vec::new())
    }

    async fn families_at(&self, _: &[(JobId, UnixMs)]) -> Result<Vec<Family>, EngineError> {
        Ok(Vec::new())
    }

    async fn passed_undone_times(&self) -> Vec<(JobId, UnixMs)> {
        Vec::new()
    }

    async fn unfinished_flows(&self) -> Vec<(JobId, UnixMs)> {
        Vec::new()
    }

    fn jobs_in_trouble(&self, _: Option<JobId>) -> Vec<(JobId, Arc<JobHealth>)> {
        Vec::new()
    }

    async fn plan_repair(&self, _: RunId, _: RepairRequest, _: &Requester) -> Result<RepairPlan, EngineError> {
        refuse(NO_REPAIRS)
    }

    async fn repair(&self, _: RepairPlan, _: Requester) -> Result<Repaired, EngineError> {
        refuse(NO_REPAIRS)
    }

    async fn plan_repairs(&self, _: JobId, _: &RepairJob, _: Option<JobId>, _: &Requester) -> Result<Vec<PlannedRepair>, EngineError> {
        refuse(NO_REPAIRS)
    }

    async fn begin_repairs(&self, _: &mut [PlannedRepair], _: &Requester) -> Result<(), EngineError> {
        refuse(NO_REPAIRS)
    }

    async fn repeat_timers(&self, _: JobId, _: RepeatTimers, _: Requester) -> Result<RepeatedTimers, EngineError> {
        refuse(NO_REPAIRS)
    }

    async fn dismiss_timers(&self, _: JobId, _: Requester) -> Result<(), EngineError> {
        refuse(NO_REPAIRS)
    }
}
