//! The doubts and warnings in the answer to a resume, a repeat or a mark. None of them stops the request.
//!
//! They are read before the request changes anything, and with the rights of the caller.

use std::time::Duration;

use crate::context::Context;
use chrono_flow_api::old_flow::{OldFlow, is_half_done};
use chrono_flow_api::warnings::{reads_last_success, repair_lacks_last_success};
use chrono_flow_model::occurrences::doubt::{Doubt, DoubtCode};
use chrono_flow_model::occurrences::repairs::{RepairJob, RepairState};
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Flow, JobFlow, JobId, RepairRequest, RunId, RunState};

use super::lookup::history;

/// A resume must work without the database, so it does not wait longer for its doubts.
const WAIT_MAX: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Notes {
    /// Their sentences. None if the planner could not tell.
    pub doubts: Option<Vec<String>>,
    pub warnings: Vec<String>,
}

pub async fn of_resume(context: &Context, run: RunId, from: Option<JobId>) -> Notes {
    let Some((flow, today)) = then_and_today(context, run).await else { return Notes::default() };
    let old = OldFlow { flow: &flow, today: &today, from };
    let mut warnings = old.kept_results();
    warnings.extend(old.edited_edges());
    warnings.extend(old.changed_defaults());
    warnings.extend(paused_steps(&flow, &today));

    // The request may name the flow itself, which is no run.
    let doubts = match flow.steps.iter().find_map(|step| step.run.as_ref()) {
        Some(member) => doubts(context, member.job_id, member.id, from).await,
        None => None,
    };
    Notes { doubts: doubts.map(sentences), warnings }
}

pub async fn of_repeat(context: &Context, run: RunId, asked: &RepairRequest) -> Notes {
    let Ok(Some(named)) = history::run(&context.store, &context.engine, run).await else { return Notes::default() };
    let mut warnings = Vec::new();
    let mut without_last_success = vec![named.job_id];
    if let Some((flow, today)) = then_and_today(context, run).await {
        warnings = warnings_of_repeat(&OldFlow { flow: &flow, today: &today, from: None }, asked);
        // A flow that the ledger still has keeps the value, unless all of it runs anew.
        let keeps_last_success = flow.is_resumable && *asked != RepairRequest::Repeat;
        without_last_success = if keeps_last_success { Vec::new() } else { flow.steps.iter().filter_map(|step| step.job_id).collect() };
    }
    warnings.extend(lacks_last_success(context, without_last_success));

    let mut doubts = doubts(context, named.job_id, run, None).await;
    // A repeat keeps other work than a repair would. Its own `undone_by` and `defaulted` say what may be gone.
    if let Some(doubts) = &mut doubts {
        doubts.retain(|doubt| doubt.code != DoubtCode::MayBeGone);
    }
    Notes { doubts: doubts.map(sentences), warnings }
}

/// A mark is the way out of a doubt, so it reports none.
pub async fn of_mark(context: &Context, run: RunId) -> Notes {
    let mut warnings = Vec::new();
    if let Some((flow, today)) = then_and_today(context, run).await {
        let old = OldFlow { flow: &flow, today: &today, from: None };
        warnings.extend(old.kept_results());
        warnings.extend(old.edited_edges());
    }
    Notes { doubts: Some(Vec::new()), warnings }
}

/// The flow of a run, and the one that its root is in today.
async fn then_and_today(context: &Context, run: RunId) -> Option<(Flow, JobFlow)> {
    let flow = context.engine.for_flows().flow(run).await.ok()??;
    let root = flow.steps.first().and_then(|root| root.job_id);
    let today = root.map(|root| context.engine.for_flows().job_flow(root)).unwrap_or_default();
    Some((flow, today))
}

/// The doubts that would stop a repair of the same work.
async fn doubts(context: &Context, job: JobId, run: RunId, from: Option<JobId>) -> Option<Vec<Doubt>> {
    let from = from.and_then(|step| context.engine.job(step)).map(|step| step.spec.name.to_string());
    let asked = RepairJob { run: vec![run], from, dry_run: true, ..RepairJob::default() };
    let occurrences = context.engine.for_occurrences();
    let planning = occurrences.repairs(job, asked, context.caller.requester(None));
    let plan = tokio::time::timeout(WAIT_MAX, planning).await.ok()?.ok()?.occurrences.pop()?;
    if plan.state == RepairState::Refused && plan.doubts.is_empty() { None } else { Some(plan.doubts) }
}

/// The work begins anyway, so the ways out of a doubt would come too late.
fn sentences(doubts: Vec<Doubt>) -> Vec<String> {
    doubts.into_iter().map(|doubt| doubt.text).collect()
}

fn warnings_of_repeat(old: &OldFlow<'_>, asked: &RepairRequest) -> Vec<String> {
    let root = old.flow.steps.first().and_then(|root| root.job_id);
    let mut warnings = Vec::new();
    let mut half_done: Vec<_> = old.flow.steps.iter().filter(|step| is_half_done(step)).collect();
    match asked {
        RepairRequest::RepeatRest => {
            warnings.extend(old.kept_results());
            warnings.extend(old.edited_edges());
            half_done.clear();
        }
        // From the root, a repeat has today's edges.
        RepairRequest::RepeatFrom(steps) if !root.is_some_and(|root| steps.contains(&root)) => warnings.extend(old.edited_edges()),
        RepairRequest::RepeatOnly(steps) => half_done.retain(|step| step.job_id.is_some_and(|job| steps.contains(&job))),
        _ => {}
    }
    // 5 of the 8 parts of `load` have succeeded, and the user may expect a repeat to run only the other 3.
    for name in half_done.into_iter().filter_map(|step| step.job_name.as_ref()) {
        warnings.push(format!("A repeat of {name} also runs its parts that have succeeded. `chrono-flow repair` keeps them."));
    }
    warnings
}

/// A command that loads everything since its last success falls back to its first date, and does all earlier work again.
fn lacks_last_success(context: &Context, jobs: Vec<JobId>) -> Option<String> {
    let readers = jobs.into_iter().filter_map(|job| context.engine.job(job)).filter(|job| reads_last_success(&job.spec));
    let names = some_of(readers.map(|job| format!("`{}`", job.spec.name)));
    if names.is_empty() { None } else { Some(repair_lacks_last_success(names)) }
}

/// A resume runs a paused root, but skips the paused steps.
fn paused_steps(flow: &Flow, today: &JobFlow) -> Option<String> {
    let left = flow.steps.iter().skip(1).filter(|step| step.state != Some(RunState::Succeeded));
    let paused = left.filter(|step| today.steps.iter().any(|job| job.is_paused && job.job_id == step.job_id));
    let names = some_of(paused.filter_map(|step| step.job_name.clone()));
    if names.is_empty() { None } else { Some(format!("These steps are paused, so they don't run now: {names}")) }
}
