//! `chrono-flow flow show`, `run resume` and `run cancel --flow`

use std::collections::BTreeSet;

use serde_json::json;
use uuid::Uuid;

use crate::api::{Api, Ask};
use crate::cli::FlowCommand;
use crate::commands::find_job::Found;
use crate::commands::runs::advice;
use crate::commands::runs::describe::{ending, pending};
use crate::commands::runs::find::{Meant, Which, look_up, meant, newest_in_flow};
use crate::commands::runs::member::{Flow, JobFlow, Member, Step};
use crate::commands::runs::waiting;
use crate::failure::{Failure, Outcome};
use crate::screen::{Screen, note};
use chrono_flow_api::views::fields::field;
use chrono_flow_api::views::open::Open;
use chrono_flow_api::views::runs::{CancelRun, ResumeFlow};
use chrono_flow_model::text::lists::some_of;
use chrono_flow_model::{Cause, ErrorCode, JobId, OccurrenceResult, On, RunId, RunState};

use super::{output, tree};

pub fn run(api: &Api, screen: &Screen, FlowCommand::Show { member, jobs, wait }: FlowCommand) -> Outcome {
    let id = match meant(api, &member, Which::InFlow)? {
        Meant::Run(id) if jobs => return show_jobs(api, screen, api.get(format!("/runs/{id}"))?.read::<Member>()?.run.job_id),
        Meant::Job(found) if jobs => return show_jobs(api, screen, found.job.id),
        Meant::Run(id) => id,
        Meant::Job(found) => match newest_in_flow(api, &found)? {
            Some(id) => id,
            // Programs rely on the form of the output.
            None if wait || screen.is_json() => {
                return Err(Failure::Failed(format!("{} has no recent run in a flow. --jobs shows the jobs of its flow", found.shown())));
            }
            None => {
                note(format_args!("note: {} has no recent run in a flow, so this shows only the jobs", found.shown()));
                return show_jobs(api, screen, found.job.id);
            }
        },
    };
    if wait {
        return output::wait_for_flow(api, screen, &id, None);
    }
    api.get(format!("/runs/{id}/flow"))?.show(screen, |flow| tree::show(api, screen, flow))
}

fn show_jobs(api: &Api, screen: &Screen, job: JobId) -> Outcome {
    api.get(format!("/jobs/{job}/flow"))?.show(screen, |flow: JobFlow| tree::show_jobs(screen, &flow.steps))
}

pub fn resume(api: &Api, screen: &Screen, typed: &str, from: Option<&str>, wait: bool) -> Outcome {
    let id = flow_to_resume(api, screen, typed)?;
    let from = from.map(|job| Found::look_up(api, job)).transpose()?;
    let is_from = from.is_some();
    let before: Flow = api.get(format!("/runs/{id}/flow"))?.read()?;
    let ask = Ask::send("POST", format!("/runs/{id}/resume"), Some(json!({field!(ResumeFlow, from): from.map(|from| from.job.spec.name)})));
    let answer = api.call(&ask.idempotent()).inspect_err(|failure| explain_refusal(api, &before, failure))?;
    let now: Flow = answer.read()?;
    advice::warn_of_doubts(answer.read()?);
    note_kept_clean_ups(&before, &now);
    if is_from {
        note_repeated_parts(&before, &now);
    }
    if wait {
        note("the flow is resumed"); // An error of the wait must not look like a refusal.
        return output::wait_for_flow(api, screen, &id, Some(&before));
    }
    answer.show(screen, |flow| tree::show(api, screen, flow))
}

/// Says whether work is left after a resume was refused, and names its repair.
fn explain_refusal(api: &Api, flow: &Flow, failure: &Failure) {
    if !failure.is(ErrorCode::FinalStepRan) && !failure.is(ErrorCode::NotResumable) {
        return;
    }
    let work = flow.first_run().and_then(|root| waiting::occurrence(api, root));
    if work.is_some_and(|work| work.result == OccurrenceResult::Done && work.is_repaired) {
        note("note: a repair has done this work since, so nothing is left to do");
    } else {
        advice::advise(api, flow);
    }
}

/// A job means its newest flow. If that was idle, it means the one that keeps the job in trouble.
fn flow_to_resume(api: &Api, screen: &Screen, typed: &str) -> Result<String, Failure> {
    let newest = look_up(api, screen, typed, Which::InFlow)?;
    let Meant::Job(found) = meant(api, typed, Which::InFlow)? else { return Ok(newest) };
    let cause = newest.parse().ok().and_then(|run| waiting::occurrence(api, RunId(run))?.cause);
    let last = if cause.is_some_and(|cause| cause == Cause::Idle) { found.last_occurrence(api)? } else { None };
    Ok(last.map_or(newest, |last| last.run_id.to_string()))
}

/// A step that has succeeded stays so, even if it cleans up after a parent that runs again.
fn note_kept_clean_ups(before: &Flow, now: &Flow) {
    let run = |flow: &Flow, step: usize| Some(flow.steps.get(step)?.run.as_ref()?.run.id);
    let is_repeated = |step: usize| run(before, step) != run(now, step);
    let kept =
        now.steps.iter().zip(0..).filter(|(step, number)| step.state == Some(Open::Known(RunState::Succeeded)) && !is_repeated(*number));
    let clean_ups = kept.filter(|(step, _)| step.after.iter().any(|edge| edge.on != On::Success.name() && is_repeated(edge.step)));
    let names = some_of(clean_ups.map(|(step, _)| step.name().to_owned()));
    if !names.is_empty() {
        note(format_args!("note: these steps have succeeded, so they don't run again after their parents: {names}"));
        note("`run resume --from JOB` repeats JOB and all steps after it. `run repeat RUN --only JOB` runs it alone, for the same time");
    }
}

/// The runs of a step and of its parts that have succeeded.
fn good_runs(step: &Step) -> BTreeSet<RunId> {
    let own = step.run.iter().map(|it| (Some(it.run.id), &step.state));
    let all = own.chain(step.parts.iter().map(|part| (part.run_id, &part.state)));
    all.filter(|(_, state)| **state == Some(Open::Known(RunState::Succeeded))).filter_map(|(id, _)| id).collect()
}

/// A fan-out that has failed may still have done most of its work.
fn note_repeated_parts(before: &Flow, now: &Flow) {
    for (old, new) in before.steps.iter().zip(&now.steps).filter(|(old, _)| old.state != Some(Open::Known(RunState::Succeeded))) {
        let done = good_runs(old);
        if !done.is_empty() && done.is_disjoint(&good_runs(new)) {
            note(format_args!("note: all parts of {} run again, also those that had succeeded ({})", old.name(), done.len()));
        }
    }
}

/// Waits briefly for the end of the flow.
pub fn cancel(api: &Api, screen: &Screen, typed: &str) -> Outcome {
    let id = look_up(api, screen, typed, Which::InFlow)?;
    let ask = Ask::send("POST", format!("/runs/{id}/cancel"), Some(json!({field!(CancelRun, flow): true})));
    // Without the key, a repeated request would also stop the final steps.
    let cancelled = api.call(&ask.header("idempotency-key", Uuid::new_v4().to_string()).repeatable())?;
    let (path, has_ended) = (format!("/runs/{id}/flow"), |flow: &Flow| flow.state != RunState::Running);
    let answer = match api.get(path.clone()) {
        // A run that waits for an earlier one has no flow yet. The server has cancelled it by itself.
        Err(failure) if failure.is(ErrorCode::NoFlow) => {
            return cancelled.show(screen, |run| screen.line(format_args!("run {id}: {}{}", ending(&run), pending(&run))));
        }
        answer => waiting::briefly(api, &path, answer?, has_ended)?,
    };
    let flow = answer.read()?;
    if !has_ended(&flow) {
        note("note: the flow is cancelled, but not all of its commands have stopped yet");
        if flow.steps.iter().any(|step| step.is_final()) {
            note("its final steps run after the first cancellation. A second one stops them");
        }
    }
    answer.show(screen, |flow| tree::show(api, screen, flow))
}
