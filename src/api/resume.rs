//! Finds the reason why a resume without `from` would not help, so that the client and "Why?" give the same advice. Pure.

use std::fmt::Display;

use chrono_flow_model::text::shell::flag;
use chrono_flow_model::{Flow, JobId, JobSpec, Occurrence, RunState, Stage, Step, WorkerId};

use chrono_flow_model::text::lists::some_of;

/// The jobs of at most this many steps are read.
const STEPS_READ_MAX: usize = 10;

pub enum Obstacle {
    /// The worker of a root with `same_worker` takes no runs.
    WorkerAway { worker: WorkerId, root: String },
    /// A step would refuse the same value again.
    ValueRefused { step: String, parameter: String },
    /// A roll-back may have undone the parts of this step that a resume would keep.
    RolledBack { step: String },
    /// The good parts of this step have had other values than an earlier step now gives.
    ValuesChanged { step: String },
    /// After a final step, a resume must name a step. This fan-out would run its good parts again.
    HalfDone { step: String, has_lost_parts: bool },
}

/// The number of parts that have succeeded, if others have not.
pub fn parts_done(step: &Step) -> Option<usize> {
    let done = step.parts.iter().filter(|part| part.state == Some(RunState::Succeeded)).count();
    (step.state != Some(RunState::Succeeded) && (1..step.parts.len()).contains(&done)).then_some(done)
}

/// Whether parts were lost, and so may be done. Every repair runs those again.
pub fn has_lost_parts(step: &Step) -> bool {
    step.state != Some(RunState::Succeeded) && step.parts.iter().any(|part| part.state == Some(RunState::Lost))
}

/// The warning for a repair that runs lost steps again.
pub fn lost_steps_warning(root: &Occurrence) -> Option<String> {
    let names = some_of(root.lost_steps().into_iter().map(|name| format!("`{name}`")));
    (!names.is_empty()).then(|| format!("The work of {names} was lost, and may be done. Check it before it runs again."))
}

/// The first fan-out that is half done. None if a roll-back may have undone parts.
pub fn half_done(flow: &Flow) -> Option<&Step> {
    let is_half_done = |step: &&Step| !Stage::of(&step.after).is_final() && parts_done(step).is_some();
    flow.steps.iter().find(is_half_done).filter(|_| flow.rolled_back_fan_out().is_none())
}

impl Obstacle {
    /// `job` returns the present version.
    pub fn find(flow: &Flow, job: impl Fn(JobId) -> Option<JobSpec>, is_ready: impl Fn(&WorkerId) -> bool) -> Option<Obstacle> {
        let (root, later) = flow.steps.split_first().filter(|_| flow.is_resumable)?;
        if let Some(run) = root.run.as_ref().filter(|run| run.state == RunState::Succeeded)
            && let Some(root) = job(run.job_id).filter(|root| root.same_worker)
            && let Some(worker) = run.worker_id.clone().filter(|worker| !is_ready(worker))
        {
            return Some(Obstacle::WorkerAway { worker, root: root.name.into() });
        }
        // After a final step, the step that writes the value may not be the first that must run again.
        if flow.has_run_final_step() {
            let has_lost_parts = flow.steps.iter().any(has_lost_parts);
            return Some(Obstacle::HalfDone { step: half_done(flow)?.job_name.clone()?, has_lost_parts });
        }
        if let Some(step) = flow.rolled_back_fan_out() {
            return Some(Obstacle::RolledBack { step: step.job_name.clone().unwrap_or_else(|| "STEP".to_owned()) });
        }
        let failed = later.iter().filter_map(|step| step.run.as_ref()).filter(|run| run.state == RunState::Failed && run.error.is_some());
        failed.take(STEPS_READ_MAX).find_map(|run| {
            let step = job(run.job_id)?;
            let parameter = step.declared().refusal_in(run.error.as_deref(), &run.parameters)?.name;
            Some(Obstacle::ValueRefused { step: step.name.into(), parameter })
        })
    }

    pub fn advice(&self, run: impl Display) -> String {
        match self {
            Obstacle::WorkerAway { worker, root } => format!(
                "A resume would wait for the worker {worker} (`same_worker`), which takes no runs now. To start over on another one: \
                 `chrono-flow run resume {run} {}`.",
                flag("--from", root)
            ),
            Obstacle::ValueRefused { step, parameter } => format!(
                "In a resume, `{step}` would refuse its parameter `{parameter}` again. Change the rule, or name the step that writes the \
                 value: `chrono-flow run resume {run} --from STEP`."
            ),
            Obstacle::RolledBack { step } => format!(
                "A step with `on: failure` may have undone the parts that have succeeded. To run all parts again: \
                 `chrono-flow run resume {run} {}`.",
                flag("--from", step)
            ),
            Obstacle::ValuesChanged { step } => format!(
                "An earlier step has written other values since some parts of `{step}` succeeded. To run all its parts again: \
                 `chrono-flow run resume {run} {}`.",
                flag("--from", step)
            ),
            Obstacle::HalfDone { step, has_lost_parts } => format!(
                "Some parts of `{step}` have succeeded. To run only the other parts, and the steps that are left: \
                 `chrono-flow run repeat {run} --rest{}`. If a final step has undone work, name the first step to repeat instead: \
                 `chrono-flow run resume {run} --from STEP`.",
                if *has_lost_parts { " --unknown" } else { "" }
            ),
        }
    }
}
