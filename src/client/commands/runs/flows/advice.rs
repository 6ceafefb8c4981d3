//! Names the repair that fits a flow.

use crate::api::Api;
use crate::commands::runs::member::{Flow, Member, warn_of_lost_work};
use crate::commands::runs::waiting::{occurrence, read};
use crate::screen::note;
use chrono_flow_api::cautions::{Caution, advice_on_defaults, changed_defaults, new_parent};
use chrono_flow_api::resume::Obstacle;
use chrono_flow_api::views::rights::WhoAmI;
use chrono_flow_api::views::summaries::{GrantSummary, WorkerSummary};
use chrono_flow_model::occurrences::occurrence::redone_warning;
use chrono_flow_model::{JobFlow, JobId, OccurrenceResult, Permit, Reason, Run, RunId, WorkerId, WorkerState};

pub fn advise(api: &Api, flow: &Flow, id: &str) {
    if !flow.is_resumable {
        return;
    }
    warn_of_lost_work(flow);
    warn_of_redone(api, flow);
    if let Some(warning) = warn_of_cautions(api, id, None).and_then(|flow| advice_on_defaults(&flow, id)) {
        note(format_args!("warning: {warning}"));
    }
    if !may_repair(api) {
        note("ask somebody with the role `operator` for a repair");
    }
    let is_deleted = |member: &Member| member.run.reason.as_ref().is_some_and(|reason| *reason == Reason::Deleted);
    if flow.steps.iter().filter_map(|step| step.run.as_ref()).any(is_deleted) {
        note(format_args!("a resume can't run a deleted step. To run the whole flow with today's steps: chrono-flow run repeat {id}"));
    } else if let Some(obstacle) = obstacle(api, id) {
        note(obstacle.advice(id));
    } else if let Some(step) = flow.steps.iter().find(|step| step.is_final() && step.has_started()) {
        note(format_args!(
            "{} may have undone earlier steps. Name the first to repeat: chrono-flow run resume {id} --from STEP",
            step.name()
        ));
    } else {
        note(format_args!("to repeat the steps that did not succeed: chrono-flow run resume {id}"));
    }
}

pub fn warn_of_redone(api: &Api, flow: &Flow) {
    let root = flow.steps.iter().find_map(|step| step.run.as_ref());
    let Some(work) = root.and_then(|member| occurrence(api, member.run.id)) else { return };
    if let Some(later) = work.redone_by {
        note(format_args!("warning: {}", redone_warning(later)));
    }
    if work.may_be_repaired {
        note("warning: some of these results are from a backup. The original may have repaired them since");
    }
}

/// For a repair that keeps the work that has succeeded, except that after `from`. Returns the flow that it has read.
pub fn warn_of_cautions(api: &Api, id: &str, from: Option<JobId>) -> Option<chrono_flow_model::Flow> {
    let (flow, today) = then_and_today(api, id)?;
    for caution in Caution::all(&flow, &today, from) {
        note(format_args!("warning: {}", caution.advice(id)));
    }
    Some(flow)
}

/// For a repeat that begins with this step. One that begins with the root has today's edges.
pub fn warn_of_old_edges(api: &Api, id: &str, first: &str) {
    let Some((flow, today)) = then_and_today(api, id) else { return };
    let Some(first) = flow.steps.iter().skip(1).find(|step| step.job_name.as_deref() == Some(first)) else { return };
    Caution::of_edges(&flow, &today, first.job_id).iter().for_each(|caution| note(format_args!("warning: {}", caution.text)));
}

/// The warning for a repeat of this root, if it has become a step.
pub fn of_new_parent(api: &Api, root: RunId) -> Option<String> {
    let run: Run = read(api, &format!("/runs/{root}"))?;
    new_parent(&run, &read(api, &format!("/jobs/{}/flow", run.job_id))?)
}

fn then_and_today(api: &Api, id: &str) -> Option<(chrono_flow_model::Flow, JobFlow)> {
    let flow: chrono_flow_model::Flow = read(api, &format!("/runs/{id}/flow"))?;
    let today = flow.steps.first().and_then(|root| read(api, &format!("/jobs/{}/flow", root.job_id?))).unwrap_or_default();
    Some((flow, today))
}

pub fn warn_of_resume(api: &Api, id: &str, from: Option<JobId>) {
    if let Some(text) = warn_of_cautions(api, id, from).and_then(|flow| changed_defaults(&flow, from)) {
        note(format_args!("warning: {text} If that is wrong, cancel it, and set the default back before you resume again."));
    }
}

/// `root` is the run of the first step that counts. The client refuses to repeat a failed run whose work is done.
pub fn if_undone(root: RunId) -> String {
    format!("Only if so, repeat all when this repair has ended: chrono-flow run repeat {root}")
}

/// For a resume that was refused because of a final step.
pub fn note_done_parts(api: &Api, id: &str) {
    if let Some(obstacle @ Obstacle::HalfDone { .. }) = obstacle(api, id) {
        note(obstacle.advice(id));
    }
}

/// For a resume that was refused. Its advice to repeat must not cause a second repair.
pub fn note_repair(api: &Api, flow: &Flow) {
    let root = flow.steps.iter().find_map(|step| step.run.as_ref()).and_then(|member| occurrence(api, member.run.id));
    if root.is_some_and(|it| it.result == OccurrenceResult::Done && it.is_repaired) {
        note("note: a repair has done this work since, so nothing is left to do");
    }
}

/// False only if the caller surely may repair nothing.
pub fn may_repair(api: &Api) -> bool {
    let allows = |grant: &GrantSummary| grant.role.known().is_none_or(|role| role.permits().has(Permit::Operate));
    read::<WhoAmI<GrantSummary>>(api, "/whoami").is_none_or(|who| who.grants.iter().any(allows))
}

fn obstacle(api: &Api, id: &str) -> Option<Obstacle> {
    let is_ready = |worker: &WorkerId| {
        let all: Option<Vec<WorkerSummary>> = read(api, "/workers");
        all.is_none_or(|all| all.iter().any(|it| it.id == *worker && it.state == WorkerState::Ready))
    };
    Obstacle::find(&read(api, &format!("/runs/{id}/flow"))?, |job| read(api, &format!("/jobs/{job}")), is_ready)
}
