//! Flows and their runs, as the client reads them. A newer server may send unknown states and edges.

use serde::Deserialize;

use crate::api::{Api, Ask};
use crate::failure::Failure;
use crate::screen::{note, or_empty};
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::summaries::RunSummary;
use chrono_flow_model::text::lists::some_of;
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

    pub fn has_started(&self) -> bool {
        self.run.as_ref().is_some_and(|it| it.run.started_at.is_some())
    }

    pub fn name(&self) -> &str {
        self.job_name.as_deref().unwrap_or("(hidden)")
    }

    /// A worker on which its command or one of its parts was given up.
    fn lost_on(&self) -> Option<&WorkerId> {
        let of_parts = self.parts.iter().map(|part| (&part.reason, &part.worker_id));
        let mut ends = of_parts.chain(self.run.iter().map(|it| (&it.run.reason, &it.run.worker_id)));
        ends.find(|(reason, _)| **reason == Some(Open::Known(Reason::WorkerLost)))?.1.as_ref()
    }

    /// Names the step, or its parts, if their success came after a roll-back or a final step.
    fn rolled_back(&self) -> String {
        let is_so = |reason: &Option<Open<Reason>>| *reason == Some(Open::Known(Reason::RolledBack));
        let own = self.run.iter().filter(|it| is_so(&it.run.reason)).map(|_| self.name().to_owned());
        let parts = self.parts.iter().enumerate().filter(|(_, part)| is_so(&part.reason));
        some_of(own.chain(parts.map(|(number, _)| format!("part {number} of {}", self.name()))))
    }

    /// The numbers of the parts in this state, unless the whole step has succeeded.
    pub fn parts_in(&self, state: RunState) -> Vec<usize> {
        let parts = self.parts.iter().enumerate().filter(|_| self.state != Some(Open::Known(RunState::Succeeded)));
        parts.filter(|(_, part)| part.state == Some(Open::Known(state))).map(|(number, _)| number).collect()
    }
}

impl Part {
    /// For example `part 3 on web-1`.
    pub fn name(&self, number: usize) -> String {
        format!("part {number}{}", or_empty(self.worker_id.as_ref().map(|worker| format!(" on {worker}"))))
    }
}

/// Warns of a repair that may run beside the command that it replaces.
pub fn warn_of_lost(job: &str, worker: Option<&WorkerId>) {
    if let Some(worker) = worker {
        note(format_args!(
            "warning: {job} was given up, but may have succeeded or still be running on {worker}. Check before it runs twice"
        ));
    }
}

/// Warns of the steps and parts whose work nobody knows.
pub fn warn_of_lost_work(flow: &Flow) {
    for step in &flow.steps {
        warn_of_lost(step.name(), step.lost_on());
        if step.state == Some(Open::Known(RunState::Lost)) && step.parts.is_empty() && step.lost_on().is_none() {
            note(format_args!("warning: the work of {} was lost, and may be done. A repair runs it again", step.name()));
        }
        let lost = some_of(step.parts_in(RunState::Lost).into_iter().map(|number| format!("part {number}")));
        if !lost.is_empty() {
            note(format_args!("warning: a repair also runs the lost work of {}, which may be done: {lost}", step.name()));
        }
        let rolled_back = step.rolled_back();
        if !rolled_back.is_empty() {
            note(format_args!(
                "warning: this work has succeeded after it was lost, and may have been undone. A repair of it, and every resume, runs it \
                 again: {rolled_back}"
            ));
        }
    }
}

/// The state of a step or a part in a word.
pub fn state_name(state: Option<&Open<RunState>>) -> String {
    state.map_or("pending".to_owned(), ToString::to_string)
}
