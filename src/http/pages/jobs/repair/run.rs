//! `/ui/runs/{run}/repair`, `repeat` and `mark-done`: the repairs of the occurrence that a run belongs to.

use std::sync::Arc;

use maud::Markup;

use crate::api::lookup::{self, history};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_model::flows::values;
use chrono_flow_model::{ErrorCode, JobFlow, Permit, RepairRequest, RunId, Values};
use chrono_flow_ui::Clock;
use chrono_flow_ui::pages::repair::{RepairPage, choice, mark_done, repeat, version};

/// `GET /ui/runs/{run}/repair`
pub async fn choose(context: Arc<Context>, request: Request) -> Answer {
    let first =
        context.engine.for_occurrences().occurrences_with(request.run_id()?).await?.into_iter().next().ok_or_else(Problem::no_such_run)?;
    if let Some(from) = first.first_due_at {
        let until = first.due_at.plus_secs(1);
        return Ok(reply::redirect(&format!("/ui/jobs/{}/backfill?from={from}&until={until}&only=missing", first.job_id)));
    }
    let flow = if first.flow_id.is_some() { context.engine.for_flows().flow(first.run_id).await? } else { None };
    ask(&context, request, "Repair", |page, clock| choice(page, flow.as_ref(), clock)).await
}

/// `GET /ui/runs/{run}/repeat`
pub async fn ask_to_repeat(context: Arc<Context>, request: Request) -> Answer {
    ask(&context, request, "Repeat", repeat).await
}

/// `GET /ui/runs/{run}/mark-done`
pub async fn ask_to_mark(context: Arc<Context>, request: Request) -> Answer {
    ask(&context, request, "Mark as done", mark_done).await
}

async fn ask(context: &Arc<Context>, request: Request, title: &str, form: impl FnOnce(&RepairPage, &Clock) -> Markup) -> Answer {
    let run = history::run(&context.store, &context.engine, request.run_id()?).await?.ok_or_else(Problem::no_such_run)?;
    let (job, _) = lookup::load(context, run.job_id).await?;
    if !context.caller.rights.over_job(&job.spec.name).has(Permit::Operate) {
        return Err(Problem::forbidden(format!("this needs the role `operator` on the job `{}`", job.spec.name)));
    }
    let occurrences = context.engine.for_occurrences().occurrences_with(run.id).await?;
    let is_alone = occurrences.iter().any(|it| it.is_manual) && run.flow.as_ref().is_none_or(|place| place.steps == 1);
    let flow = if is_alone { JobFlow::default() } else { context.engine.for_flows().job_flow(job.id) };
    let visit = Visit::of(context, &request.headers).about(&job.spec);
    visit.show("runs", title, &form(&RepairPage { run: &run, occurrences: &occurrences, flow: &flow }, &visit.clock))
}

/// Begins the repair that the form describes, and leads to its first run.
pub async fn submit(context: &Context, id: RunId, form: &Form) -> Answer {
    let job = history::run(&context.store, &context.engine, id).await?.ok_or_else(Problem::no_such_run)?.job_id;
    let request = match form.text("do") {
        "repeat_from" => RepairRequest::RepeatFrom(vec![job]),
        "repeat_only" => RepairRequest::RepeatOnly(vec![job]),
        "repeat_rest" => RepairRequest::RepeatRest,
        "mark_done" => {
            RepairRequest::MarkDone { steps: Vec::new(), reason: form.text("reason").to_owned(), values: values(form.text("values"))? }
        }
        _ => RepairRequest::Repeat,
    };
    if let Some(seen) = form.get("seen")
        && context.engine.for_occurrences().occurrences_with(id).await?.first().is_some_and(|now| version(now) != seen)
    {
        let cause = "the result has changed since you opened the page, perhaps by a repair. Nothing was started. Reload the page";
        return Err(Problem::new(ErrorCode::RepairedMeanwhile, cause));
    }
    let is_whole = request == RepairRequest::Repeat;
    let root = context.engine.for_occurrences().repair(id, request, context.caller.requester(None)).await?.occurrence;
    // The repair has begun, so a failure to read it must not look like a refusal.
    let steps = if is_whole { Vec::new() } else { context.engine.for_occurrences().occurrences_with(id).await.unwrap_or_default() };
    Ok(reply::redirect(&format!("/ui/runs/{}", steps.iter().find(|it| it.job_id == job).unwrap_or(&root).run_id)))
}

pub fn values(typed: &str) -> Result<Values, Problem> {
    values::parse(typed.as_bytes(), &[]).map_err(|why| Problem::new(ErrorCode::InvalidValue, format!("the values are not valid: {why}")))
}
