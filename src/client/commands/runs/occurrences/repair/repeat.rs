//! A repeat before it is sent: what the user asks for, and what the server says about that work.

use crate::api::Api;
use crate::commands::find_job::Found;
use crate::commands::runs::member::Flow;
use crate::commands::runs::waiting;
use crate::failure::Failure;
use chrono_flow_api::views::runs::RepeatRun;
use chrono_flow_api::views::summaries::{OccurrenceSummary, RunSummary};
use chrono_flow_model::RunId;

pub(super) struct Repeat {
    /// The id of the run that the user means.
    pub id: String,
    pub extent: Extent,
    /// `--unknown`: the user accepts that the work may run twice.
    pub accepts_unknown: bool,
    pub work: Work,
}

/// The steps that a repeat runs.
pub(super) enum Extent {
    Whole,
    /// `--from STEP`
    From(String),
    /// `--only STEP`
    Only(String),
    /// `--rest`
    Rest,
}

impl Extent {
    /// The command line allows at most one of the three options.
    pub fn of(asked: RepeatRun) -> Extent {
        match asked {
            RepeatRun { from: Some(step), .. } => Extent::From(step),
            RepeatRun { only: Some(step), .. } => Extent::Only(step),
            RepeatRun { rest: true, .. } => Extent::Rest,
            RepeatRun { rest: false, .. } => Extent::Whole,
        }
    }

    /// The user can name a step in any way that finds a job, such as by its id. The API takes only its name.
    pub fn with_exact_name(self, api: &Api) -> Result<Extent, Failure> {
        Ok(match self {
            Extent::From(step) => Extent::From(Found::look_up(api, &step)?.job.spec.name),
            Extent::Only(step) => Extent::Only(Found::look_up(api, &step)?.job.spec.name),
            Extent::Whole | Extent::Rest => self,
        })
    }

    pub fn into_body(self) -> RepeatRun {
        match self {
            Extent::Whole => RepeatRun { from: None, only: None, rest: false },
            Extent::From(step) => RepeatRun { from: Some(step), only: None, rest: false },
            Extent::Only(step) => RepeatRun { from: None, only: Some(step), rest: false },
            Extent::Rest => RepeatRun { from: None, only: None, rest: true },
        }
    }
}

/// The work of a run. A fact is None if it can't be read, as with an older server. The checks that need it then let the repeat pass.
pub(super) struct Work {
    /// The run that the user means.
    pub named: Option<RunSummary>,
    /// Also None for a job that ran alone.
    pub flow: Option<Flow>,
    /// The first run of the flow that the user may see. Without a flow, the named one.
    pub root: Option<RunId>,
    /// The occurrence of that run, with all its repairs.
    pub occurrence: Option<OccurrenceSummary>,
}

impl Work {
    pub fn read(api: &Api, id: &str) -> Work {
        let flow: Option<Flow> = waiting::read(api, &format!("/runs/{id}/flow"));
        let named: Option<RunSummary> = waiting::read(api, &format!("/runs/{id}"));
        let root = flow.as_ref().and_then(first_run).or(named.as_ref().map(|run| run.id));
        let occurrence = match root {
            Some(root) => waiting::occurrence(api, root),
            None => None,
        };
        Work { named, flow, root, occurrence }
    }
}

/// That of the root, unless the user may not see it.
pub(super) fn first_run(flow: &Flow) -> Option<RunId> {
    flow.steps.iter().find_map(|step| step.run.as_ref()).map(|member| member.run.id)
}
