//! Checks the values of a manual run, a timer or a resume before it is opened, so that the request gets the error.

use chrono_flow_interface::{EngineError, FlowError};
use chrono_flow_ledger::Ledger;
use chrono_flow_model::jobs::parameters::Refusal;
use chrono_flow_model::text::visible;
use chrono_flow_model::{Edge, ErrorCode, Flow, JobId, JobSpec, On, Reason, Run, RunState, Values};

use super::shared::EngineState;

impl EngineState {
    pub(crate) fn check_values(&self, job: JobId, given: &Values, is_flow: bool) -> Result<(), EngineError> {
        Rules::of(&self.shared.current(), job, is_flow).checker()(given).map_err(EngineError::Flow)
    }

    /// Refuses a resume without `from` if all its steps would only refuse the same values again.
    pub(crate) fn check_resumed_values(&self, flow: &Flow) -> Result<(), EngineError> {
        let ledger = self.shared.ledger();
        let refusal = |run: &Run| {
            let job = ledger.job(run.job_id).filter(|job| job.revision == run.job_revision)?;
            let refusal = job.spec.declared().refusal_in(run.error.as_deref(), &run.parameters)?;
            let cause = format!("{refusal}. A resume would change nothing for this step");
            let advice = "Name the earlier step that writes the value in `from`, or change the rule";
            Some(FlowError::new(ErrorCode::ValueRefused, cause, advice).about(vec![job.spec.name.into()]))
        };
        let is_own_work = |run: &Run| run.state != RunState::Succeeded && run.reason != Some(Reason::Upstream);
        let left = flow.steps.iter().map(|step| step.run.as_ref()).filter(|run| run.is_none_or(is_own_work));
        let all: Option<Vec<FlowError>> = left.map(|run| refusal(run?)).collect();
        all.and_then(|mut all| all.pop()).map_or(Ok(()), |error| Err(error.into()))
    }
}

/// The jobs that have a say about the values of a new run.
#[derive(Default)]
pub struct Rules {
    /// None if no job has parameters.
    first: Option<JobSpec>,
    later: Vec<JobSpec>,
}

impl Rules {
    pub fn of(ledger: &Ledger, job: JobId, is_flow: bool) -> Rules {
        Rules::with(ledger, job, is_flow, None)
    }

    /// The rules as they would be after an edit of one job.
    pub fn with(ledger: &Ledger, job: JobId, is_flow: bool, edit: Option<(JobId, &JobSpec)>) -> Rules {
        let edited = |job: JobId| edit.filter(|(id, _)| *id == job).map(|(_, spec)| spec);
        let has_parameters = |job: &JobId| edited(*job).is_some() || ledger.packed_job(*job).is_some_and(|job| job.may_have_parameters());
        let spec = |job: JobId| edited(job).cloned().or_else(|| Some(ledger.job(job)?.spec));
        let steps = match edit {
            _ if !is_flow => Vec::new(),
            Some((step, spec)) => {
                let was_enabled = ledger.packed_job(step).is_some_and(|old| old.head().is_enabled);
                ledger.graph().later_steps_with(job, step, &parents_after_edit(ledger, step, was_enabled, spec))
            }
            None => ledger.later_steps(job),
        };
        let later = Vec::from_iter(steps.into_iter().filter(has_parameters).filter_map(spec));
        if later.is_empty() && !has_parameters(&job) { Rules::default() } else { Rules { first: spec(job), later } }
    }

    /// Checks values by the rules of their parameters.
    pub fn checker(&self) -> impl Fn(&Values) -> Result<(), Box<FlowError>> {
        let brings_nothing = |edge: &Edge| self.first.as_ref().is_some_and(|first| brings_nothing(first, edge));
        let has_all = |step: &JobSpec| step.is_enabled && step.after.iter().all(brings_nothing);
        let first = self.first.as_ref().map(|first| first.declared().checker(true));
        let later = Vec::from_iter(self.later.iter().map(|step| (&step.name, step.declared().checker(has_all(step)))));
        move |given| {
            first.iter().try_for_each(|check| check(given)).map_err(|refusal| error(&refusal, ""))?;
            for (step, check) in &later {
                check(given).map_err(|refusal| error(&refusal, ". That is the rule of a later step").about(vec![step.to_string()]))?;
            }
            Ok(())
        }
    }

    /// Refuses a value for which no job has a parameter.
    pub fn check_names(&self, given: &Values) -> Result<(), Box<FlowError>> {
        let is_declared = |name: &str| self.first.iter().chain(&self.later).any(|job| job.parameters.contains_key(name));
        let Some(name) = given.keys().find(|name| !is_declared(name)) else { return Ok(()) };
        let known = Vec::from_iter(self.first.iter().flat_map(|job| job.parameters.keys()).map(|name| format!("`{name}`")));
        let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
        let cause = format!("the job has no parameter `{}`; it has {known}", visible(name));
        Err(FlowError::new(ErrorCode::UnknownField, cause, "Nothing was started").at(format!("parameters.{name}")).into())
    }
}

/// The jobs that `after` names.
pub fn parents_in(ledger: &Ledger, spec: &JobSpec) -> Vec<JobId> {
    spec.after.iter().filter_map(|edge| Some(ledger.job_named(&edge.job)?.head().id)).collect()
}

/// The parents that an edit gives to a job. One that pauses or resumes it does not bind a deleted link to the new job of that name, and
/// needs no right on that job. So nothing of that job may show in its answer.
pub fn parents_after_edit(ledger: &Ledger, job: JobId, was_enabled: bool, spec: &JobSpec) -> Vec<JobId> {
    let unbound = if was_enabled == spec.is_enabled { Vec::new() } else { ledger.deleted_links(job) };
    let is_unbound = |parent: &JobId| ledger.packed_job(*parent).is_some_and(|it| unbound.iter().any(|name| name == it.head().name));
    parents_in(ledger, spec).into_iter().filter(|parent| !is_unbound(parent)).collect()
}

/// Whether an edge comes from this job, and gets no values from it. Neither a request nor a command that fails writes values.
pub fn brings_nothing(first: &JobSpec, edge: &Edge) -> bool {
    edge.job == first.name && !edge.on.stage().is_final() && (first.http.is_some() || edge.on == On::Failure)
}

fn error(refusal: &Refusal, whose: &str) -> FlowError {
    let code = if refusal.found.is_some() { ErrorCode::InvalidValue } else { ErrorCode::MissingField };
    FlowError::new(code, format!("{refusal}{whose}"), "Nothing was started").at(format!("parameters.{}", refusal.name))
}
