//! Checks the values of a manual run or a resume before it is opened, so that the request gets the error.

use chrono_flow_engine::api::{EngineError, FlowError};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::jobs::parameters::Refusal;
use chrono_flow_model::{Edge, Flow, JobId, On, Reason, Run, RunState, Values};

use super::shared::EngineState;

impl EngineState {
    pub(crate) fn check_values(&self, job: JobId, given: &Values, is_flow: bool) -> Result<(), EngineError> {
        let ledger = self.shared.ledger();
        let has_parameters = |job: &JobId| ledger.packed_job(*job).is_some_and(|job| job.may_have_parameters());
        let later = Vec::from_iter(is_flow.then(|| ledger.later_steps(job)).into_iter().flatten().filter(has_parameters));
        if later.is_empty() && !has_parameters(&job) {
            return Ok(());
        }
        check(&ledger, job, &later, given)
    }

    /// Refuses a resume without `from` if all its steps would only refuse the same values again.
    pub(crate) fn check_resumed_values(&self, flow: &Flow) -> Result<(), EngineError> {
        let ledger = self.shared.ledger();
        let refusal = |run: &Run| {
            let job = ledger.job(run.job_id).filter(|job| job.revision == run.job_revision)?;
            let refusal = job.spec.declared().refusal_in(run.error.as_ref()?, &run.parameters)?;
            let cause = format!("{refusal}. A resume would change nothing for this step");
            let advice = "Name the earlier step that writes the value in `from`, or change the rule";
            Some(FlowError::new("value_refused", cause, advice).about(vec![job.spec.name.into()]))
        };
        let is_own_work = |run: &Run| run.state != RunState::Succeeded && run.reason != Some(Reason::Upstream);
        let left = flow.steps.iter().map(|step| step.run.as_ref()).filter(|run| run.is_none_or(is_own_work));
        let all: Option<Vec<FlowError>> = left.map(|run| refusal(run?)).collect();
        all.and_then(|mut all| all.pop()).map_or(Ok(()), |error| Err(error.into()))
    }
}

fn check(ledger: &Ledger, first: JobId, later: &[JobId], given: &Values) -> Result<(), EngineError> {
    let Some(first) = ledger.job(first).map(|job| job.spec) else { return Ok(()) };
    first.declared().check(given).map_err(|refusal| error(&refusal, ""))?;
    // Neither a request nor a command that fails writes values.
    let brings_nothing =
        |edge: &Edge| edge.job == first.name && !edge.on.stage().is_final() && (first.http.is_some() || edge.on == On::Failure);
    for step in later.iter().filter_map(|step| ledger.job(*step)).map(|job| job.spec) {
        let has_all = step.is_enabled && step.after.iter().all(brings_nothing);
        let checked = if has_all { step.declared().check(given) } else { step.declared().check_given(given) };
        checked.map_err(|refusal| error(&refusal, ". That is the rule of a later step").about(vec![step.name.into()]))?;
    }
    Ok(())
}

fn error(refusal: &Refusal, whose: &str) -> FlowError {
    let code = if refusal.found.is_some() { "invalid_value" } else { "missing_field" };
    FlowError::new(code, format!("{refusal}{whose}"), "Nothing was started").at(format!("parameters.{}", refusal.name))
}
