//! Flows and their runs, as the client reads them. A newer server may send unknown states and edges.

use serde::Deserialize;

use crate::api::{Api, Ask};
use crate::failure::Failure;
use crate::screen::or_empty;
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::summaries::RunSummary;
use chrono_flow_model::{FanOut, JobId, On, Reason, RunId, RunState, UnixMs, WorkerId};

/// A run with its place in a flow.
#[derive(Deserialize)]
pub struct Member {
    #[serde(flatten)]
    pub run: RunSummary,
    #[serde(default)]
    pub attempt: u32,
    pub flow: Option<Membership>,
    pub backfill_id: Option<RunId>,
    pub moved_from: Option<UnixMs>,
}

#[derive(Deserialize)]
pub struct Membership {
    pub id: RunId,
    pub steps: u32,
    pub part: Option<u32>,
    pub parts: Option<u32>,
    pub worker: Option<WorkerId>,
    pub resumes: u32,
}

#[derive(Deserialize)]
pub struct Flow {
    pub id: RunId,
    pub state: Open<RunState>,
    pub scheduled_at: UnixMs,
    pub finished_at: Option<UnixMs>,
    pub resumes: u32,
    pub is_resumable: bool,
    pub steps: Vec<Step>,
    pub slowest_path: Vec<usize>,
}

#[derive(Deserialize)]
pub struct JobFlow {
    pub steps: Vec<Step>,
}

/// A step of a `Flow` or of a `JobFlow`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Step {
    pub job_id: Option<JobId>,
    pub job_name: Option<String>,
    pub after: Vec<Edge>,
    pub state: Option<Open<RunState>>,
    pub run: Option<Member>,
    pub parts: Vec<Part>,
    pub deleted_parents: Vec<String>,
    pub is_paused: bool,
    pub fan_out: Option<FanOut>,
}

#[derive(Deserialize)]
pub struct Edge {
    pub step: usize,
    pub on: String,
}

#[derive(Deserialize)]
pub struct Part {
    pub run_id: Option<RunId>,
    pub state: Option<Open<RunState>>,
    pub reason: Option<Open<Reason>>,
    pub worker_id: Option<WorkerId>,
    pub started_at: Option<UnixMs>,
    pub finished_at: Option<UnixMs>,
}

impl Member {
    pub fn is_part(&self) -> bool {
        self.flow.as_ref().is_some_and(|flow| flow.part.is_some())
    }

    pub fn has_parts(&self) -> bool {
        self.flow.as_ref().is_some_and(|flow| flow.part.is_none() && flow.parts.is_some())
    }

    /// For example `3` or `web-1` for a part, and `all 8` for the whole. Empty without a fan-out.
    pub fn part(&self) -> String {
        or_empty(self.flow.as_ref().and_then(|flow| match (&flow.worker, flow.part) {
            (Some(worker), _) => Some(worker.to_string()),
            (_, Some(part)) => Some(part.to_string()),
            _ => flow.parts.map(|parts| format!("all {parts}")),
        }))
    }
}

impl Flow {
    /// That of the root, unless the user may not see it.
    pub fn first_run(&self) -> Option<RunId> {
        self.steps.iter().find_map(|step| step.run.as_ref()).map(|member| member.run.id)
    }
}

impl JobFlow {
    /// Whether the job has children. It is only for a hint, so an error counts as no.
    pub fn continues_after(api: &Api, job: JobId) -> bool {
        let flow: Result<JobFlow, Failure> = api.call(&Ask::get(format!("/jobs/{job}/flow")).impatient()).and_then(|flow| flow.read());
        let steps = flow.map_or(Vec::new(), |flow| flow.steps);
        steps.iter().flat_map(|step| &step.after).any(|edge| steps.get(edge.step).is_some_and(|parent| parent.job_id == Some(job)))
    }
}

impl Step {
    pub fn is_final(&self) -> bool {
        self.after.iter().any(|edge| edge.on == On::FlowFailure.name() || edge.on == On::FlowEnd.name())
    }

    pub fn name(&self) -> &str {
        self.job_name.as_deref().unwrap_or("(hidden)")
    }
}

impl Part {
    /// For example `part 3 on web-1`.
    pub fn name(&self, number: usize) -> String {
        format!("part {number}{}", or_empty(self.worker_id.as_ref().map(|worker| format!(" on {worker}"))))
    }
}

/// The state of a step or a part in a word.
pub fn state_name(state: Option<&Open<RunState>>) -> String {
    state.map_or("pending".to_owned(), ToString::to_string)
}
