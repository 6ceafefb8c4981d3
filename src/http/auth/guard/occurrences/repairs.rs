//! A repeat or a mark needs the role `operator` on the job of its run, and on all steps that it selects.

use crate::auth::guard::checks::Outcome;
use crate::auth::guard::topics::OccurrenceGuard;
use chrono_flow_api::views::runs::MARK_REASON_CHARS_MAX;
use chrono_flow_interface::{EngineError, FlowError, RepairPlan, Requester};
use chrono_flow_model::codes::errors::Disclosure;
use chrono_flow_model::flows::values;
use chrono_flow_model::limits::VALUES_BYTES_MAX;
use chrono_flow_model::occurrences::repair::{RepeatTimers, RepeatedTimers};
use chrono_flow_model::{ErrorCode, JobId, Occurrence, Permit, RepairRequest, Repaired, RunId, Values};

pub(super) const SELECTED: &str = "all steps that would run";

/// A repair that the caller may begin. Its plan names no job that the caller may not see.
struct AllowedRepair {
    plan: RepairPlan,
    /// The occurrence of the run's own job.
    own: Occurrence,
}

impl OccurrenceGuard<'_> {
    /// If the caller may not see the root, the answer has the occurrence of the run's own job.
    pub async fn repair(&self, run: RunId, request: RepairRequest, requester: Requester) -> Outcome<Repaired> {
        if let RepairRequest::MarkDone { reason, values, .. } | RepairRequest::MarkAllSteps { reason, values } = &request {
            check_mark(reason, values)?;
        }
        let engine = self.engine.get()?;
        if self.caller.rights.over_all().has(Permit::Operate) {
            let plan = engine.plan_repair(run, request, &requester).await?;
            return engine.repair(plan, requester).await;
        }

        let AllowedRepair { plan, own: before } = self.allow_repair(run, request, &requester).await?;
        let repaired = engine.repair(plan, requester).await.map_err(|error| self.for_flows().show_error(error))?;
        let occurrence = match self.show_occurrences(vec![repaired.occurrence]).pop() {
            Some(root) => root,
            // The repair has begun, so a failure to read it must not look like a refusal.
            None => {
                self.occurrences_with(run).await.unwrap_or_default().into_iter().find(|it| it.job_id == before.job_id).unwrap_or(before)
            }
        };
        Ok(Repaired { occurrence, ..repaired })
    }

    /// The plan that `repair` would follow now, without its command. Its `root` is the occurrence of the run's own job.
    pub async fn preview_repair(&self, run: RunId, request: RepairRequest, requester: &Requester) -> Outcome<RepairPlan> {
        let AllowedRepair { plan, own } = self.allow_repair(run, request, requester).await?;
        Ok(RepairPlan { root: own, command: None, ..plan })
    }

    async fn allow_repair(&self, run: RunId, request: RepairRequest, requester: &Requester) -> Outcome<AllowedRepair> {
        let own = self.occurrence_to_repair(run, &request).await?;
        let mut plan = self.engine.get()?.plan_repair(run, request, requester).await.map_err(|error| self.show_objection(error))?;
        self.for_flows().need_on_all(&plan.selected, Permit::Operate, SELECTED)?;
        plan.stale.retain(|name| self.for_flows().sees_name(name));
        plan.undone_by.retain(|name| self.for_flows().sees_name(name));
        Ok(AllowedRepair { plan, own })
    }

    pub async fn repeat_timers(&self, job: JobId, asked: RepeatTimers, requester: Requester) -> Outcome<RepeatedTimers> {
        self.for_flows().need_flow(job, Permit::Operate).await?;
        self.engine.get()?.repeat_timers(job, asked, requester).await
    }

    pub async fn dismiss_timers(&self, job: JobId, requester: Requester) -> Outcome<()> {
        self.for_flows().need_flow(job, Permit::Operate).await?;
        self.engine.get()?.dismiss_timers(job, requester).await
    }

    /// Checks the rights that need no plan, because its objections tell of the steps. Returns the occurrence of the run's job.
    async fn occurrence_to_repair(&self, run: RunId, request: &RepairRequest) -> Outcome<Occurrence> {
        self.for_flows().need_current().await?;
        let job = self.run_seen(run).await?.job_id;
        self.need(self.over_job(job), Permit::Operate, "the job of this run")?;
        request.steps().iter().try_for_each(|step| self.need(self.over_job(*step), Permit::Operate, SELECTED))?;
        // The check of the values would confirm a guess of a later step's parameter.
        let has_values = matches!(request, RepairRequest::MarkDone { values, .. } if !values.is_empty());
        if has_values || matches!(request, RepairRequest::MarkAllSteps { .. }) {
            self.for_flows().need_flow(job, Permit::Operate).await?;
        }
        self.occurrences_with(run).await?.into_iter().find(|it| it.job_id == job).ok_or(EngineError::NoSuchRun)
    }

    /// Objections about values name a parameter of their step.
    pub(super) fn show_objection(&self, error: EngineError) -> EngineError {
        match self.for_flows().show_error(error) {
            EngineError::Flow(error) if error.has_hidden && error.disclosure() == Disclosure::NothingInRepair => {
                self.lacks(Permit::Operate, SELECTED)
            }
            error => error,
        }
    }
}

fn check_mark(reason: &str, given: &Values) -> Outcome<()> {
    if reason.trim().is_empty() || reason.chars().count() > MARK_REASON_CHARS_MAX || reason.contains(char::is_control) {
        let cause = format!("`reason` must be one line of 1 to {MARK_REASON_CHARS_MAX} characters");
        return Err(FlowError::new(ErrorCode::InvalidValue, cause, "Say how the work was done").at("reason").into());
    }
    if !values::are_valid(given) {
        let cause = format!("`values` must have valid names, one line for each value, and at most {VALUES_BYTES_MAX} bytes together");
        return Err(FlowError::new(ErrorCode::InvalidValue, cause, "A name has letters, digits, `_`, `.` and `-`").at("values").into());
    }
    Ok(())
}
