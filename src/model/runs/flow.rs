//! A whole flow, as users see it: the jobs that belong together, or one run of them, with its result.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{FanOut, JobId, On, Reason, Run, RunId, RunState, Stage, StepEdge, UnixMs, WorkerId};

/// The jobs that edges connect with a job.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct JobFlow {
    /// The jobs, each after its parents. The position in this list is the number of the step.
    pub steps: Vec<JobStep>,
}

/// A job in a flow.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct JobStep {
    /// The job. null, like the name: the caller may not see it.
    pub job_id: Option<JobId>,
    /// The name of the job.
    pub job_name: Option<String>,
    /// The parents of the step.
    pub after: Vec<StepEdge>,
    /// The names of parents that were deleted.
    pub deleted_parents: Vec<String>,
    /// Whether the job or its folder is paused.
    pub is_paused: bool,
    /// The fan-out of the job.
    pub fan_out: Option<FanOut>,
}

/// One run of a flow.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Flow {
    /// The id of the flow.
    pub id: RunId,
    /// `running`, `succeeded`, `failed` or `cancelled`. `lost`: the history lacks some of its steps.
    pub state: RunState,
    /// When the root was due.
    pub scheduled_at: UnixMs,
    /// When the last step ended.
    pub finished_at: Option<UnixMs>,
    /// The number of times that the flow was resumed.
    pub resumes: u32,
    /// Whether the flow can be resumed.
    pub is_resumable: bool,
    /// The steps, each after its parents. The position in this list is the number of the step.
    pub steps: Vec<Step>,
    /// The numbers of the steps that have determined the duration, from the root on.
    pub slowest_path: Vec<u32>,
    /// Only in the response to a resume: a sentence for each doubt that would have stopped a repair. Absent if that was not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubts: Option<Vec<String>>,
    /// Only in the response to a resume, and only if there are any: other surprises, for people.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Flow {
    /// Whether a final step has run. It may have undone earlier steps, so a resume must name the step to begin with.
    pub fn has_run_final_step(&self) -> bool {
        self.steps.iter().any(|step| Stage::of(&step.after).is_final() && step.was_tried())
    }
}

impl Step {
    fn was_tried(&self) -> bool {
        self.run.as_ref().is_some_and(|run| run.started_at.is_some() || run.state.is_failure() || run.state == RunState::Succeeded)
    }
}

/// A step in a run of a flow.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Step {
    /// The job. null, like name and run: the caller may not see it, or the history lacks it.
    pub job_id: Option<JobId>,
    /// The name of the job.
    pub job_name: Option<String>,
    /// The parents of the step.
    pub after: Vec<StepEdge>,
    /// The state of the step. null: its turn has not come.
    pub state: Option<RunState>,
    /// The newest attempt.
    pub run: Option<Run>,
    /// The parts of a fan-out, by their numbers.
    pub parts: Vec<Part>,
    /// The parameters for which a resume would give another default than the step had. While the database is down, it names all defaults
    /// of a step that was edited.
    #[serde(default)]
    pub changed_defaults: Vec<String>,
    /// The parameters that an edit has added since the step ran, and that the steps before it have not written.
    #[serde(default)]
    pub new_parameters: Vec<String>,
}

/// The newest attempt of a part of a fan-out.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Part {
    /// The run. null, like the state: its turn has not come.
    pub run_id: Option<RunId>,
    /// The state of the run.
    pub state: Option<RunState>,
    /// The reason for the state.
    pub reason: Option<Reason>,
    /// The worker that has the part, or that it is meant for.
    pub worker_id: Option<WorkerId>,
    /// When the command started.
    pub started_at: Option<UnixMs>,
    /// When the run ended.
    pub finished_at: Option<UnixMs>,
}

/// The result of a flow whose steps have ended like this: `succeeded`, `failed` or `cancelled`.
pub fn flow_result(ends: impl IntoIterator<Item = (RunState, Option<Reason>)>) -> RunState {
    ends.into_iter().fold(RunState::Succeeded, |result, end| match end {
        (RunState::Succeeded, _) | (RunState::Skipped, Some(Reason::Upstream)) => result,
        // A fan-out that lacks parts. Nobody has cancelled its flow.
        (RunState::Cancelled, Some(Reason::Overlap | Reason::QueueFull | Reason::Superseded | Reason::Paused | Reason::Deleted)) => {
            RunState::Failed
        }
        (RunState::Cancelled, _) if result != RunState::Failed => RunState::Cancelled,
        _ => RunState::Failed,
    })
}

/// Whether this end of a part counts for `failures_max`, and fails its fan-out.
pub fn is_failed_part(state: RunState, reason: Option<Reason>) -> bool {
    state.is_failure() || state == RunState::Skipped && matches!(reason, Some(Reason::NoWorker | Reason::Missed | Reason::Lock))
}

impl On {
    /// Whether the edge holds for a parent that has ended like this. A final step goes by the whole flow instead.
    pub fn holds(self, end: RunState) -> bool {
        match self {
            On::Success => end == RunState::Succeeded,
            On::Failure => end.is_failure(),
            On::Done | On::FlowFailure | On::FlowEnd => true,
        }
    }
}
