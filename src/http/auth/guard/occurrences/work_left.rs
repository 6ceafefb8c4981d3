//! `repair` needs the role `operator` on the steps that it may run. Its answer names only the jobs that the caller may see.

use crate::auth::guard::checks::Outcome;
use crate::auth::guard::topics::OccurrenceGuard;
use chrono_flow_interface::{EngineError, FlowError, PlannedRepair, Requester};
use chrono_flow_model::occurrences::advice::Effect;
use chrono_flow_model::occurrences::repairs::{OccurrenceRepair, RepairJob, RepairRefusal, RepairState, Repairs};
use chrono_flow_model::{ErrorCode, Job, JobId, Permit};

use super::repairs::SELECTED;

impl OccurrenceGuard<'_> {
    /// Without `all`, nothing starts if one occurrence is in doubt or refused. The answer then has that state.
    pub async fn repairs(&self, job: JobId, asked: RepairJob, requester: Requester) -> Outcome<Repairs> {
        if let Some((field, cause)) = asked.misfit() {
            return Err(FlowError::new(ErrorCode::InvalidValue, cause, "Nothing was started").at(field).into());
        }
        if !self.caller.rights.over_all().has(Permit::Operate) {
            self.for_flows().need_current().await?;
        }
        self.for_cluster().catch_up().await;
        let job = self.need_on_job(job, Permit::See)?;
        let from = match &asked.from {
            Some(name) => Some(self.job_named(&self.job_meant(name).await).ok_or_else(FlowError::no_such_step)?.id),
            None => None,
        };
        let engine = self.engine.get()?;
        let mut plans = engine.plan_repairs(job.id, &asked, from, &requester).await?;
        for plan in &plans {
            self.for_flows().need_on_all(&plan.selected, Permit::Operate, SELECTED)?;
            // A repair can change a result without running a step.
            if plan.selected.is_empty() && !matches!(plan.shown.state, RepairState::Done | RepairState::Open) {
                self.need_on_job(job.id, Permit::Operate)?;
            }
        }
        let is_stopped = plans.iter().any(|plan| matches!(plan.shown.state, RepairState::InDoubt | RepairState::Refused));
        if !asked.dry_run && (asked.all || !is_stopped) {
            engine.begin_repairs(&mut plans, &requester).await?;
        }
        Ok(Repairs { occurrences: plans.into_iter().map(|plan| self.show_plan(plan, &job)).collect::<Outcome<_>>()? })
    }

    fn show_plan(&self, plan: PlannedRepair, job: &Job) -> Outcome<OccurrenceRepair> {
        let mut shown = plan.shown;
        if let Some(error) = plan.refusal {
            let error = match self.show_objection(error.into()) {
                EngineError::Flow(error) => error,
                forbidden => return Err(forbidden),
            };
            shown.refusal = Some(RepairRefusal { code: error.code.to_owned(), text: error.to_string() });
        }
        let hidden: Vec<String> = shown.keep.extract_if(.., |name| !self.for_flows().sees_name(name)).collect();
        for doubt in &mut shown.doubts {
            // A way out can begin at a step that is kept.
            doubt.ways_out.retain(|advice| match &advice.effect {
                Effect::RepairFrom(step) | Effect::Again(step) => !hidden.contains(step),
                Effect::MarkDone { .. } | Effect::Force | Effect::Other => true,
            });
        }
        if !self.sees(shown.job_id) {
            shown.job_id = job.id;
            shown.job_name = job.spec.name.to_string();
        }
        Ok(shown)
    }
}
