//! `/ui/runs/{run}/mark-done`: records that somebody did the work of a run by hand.

use std::sync::Arc;

use crate::api::lookup::{self, history};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_model::flows::values;
use chrono_flow_model::{ErrorCode, JobFlow, Permit, RepairRequest, RunId, Values};
use chrono_flow_ui::pages::repair::{MarkPage, mark_done};

/// `GET /ui/runs/{run}/mark-done`
pub async fn ask(context: Arc<Context>, request: Request) -> Answer {
    let run = history::run(&context.store, &context.engine, request.run_id()?).await?.ok_or_else(Problem::no_such_run)?;
    let (job, _) = lookup::load(&context, run.job_id).await?;
    if !context.caller.rights.over_job(&job.spec.name).has(Permit::Operate) {
        return Err(Problem::forbidden(format!("this needs the role `operator` on the job `{}`", job.spec.name)));
    }
    let occurrences = context.engine.for_occurrences().occurrences_with(run.id).await?;
    let is_alone = occurrences.iter().any(|it| it.is_manual) && run.flow.as_ref().is_none_or(|place| place.steps == 1);
    let flow = if is_alone { JobFlow::default() } else { context.engine.for_flows().job_flow(job.id) };
    let all_steps = request.query.boolean("all_steps")?.unwrap_or_default();
    // The plan only adds warnings. It may be refused for the lack of values that the user is about to type.
    let blank = RepairRequest::mark(all_steps, String::new(), Values::new());
    let plan = context.engine.for_occurrences().preview_repair(run.id, blank, &context.caller.requester(None)).await;
    let (paused, undone_by) = plan.map(|plan| (plan.paused, plan.undone_by)).unwrap_or_default();
    let page = MarkPage { run: &run, occurrence: occurrences.first(), flow: &flow, all_steps, paused: &paused, undone_by: &undone_by };
    let visit = Visit::of(&context, &request.headers).about(&job.spec);
    visit.show("runs", "Mark as done", &mark_done(&page, &visit.clock))
}

/// Marks the step, and leads to the run that records this.
pub async fn submit(context: &Context, id: RunId, form: &Form) -> Answer {
    let job = history::run(&context.store, &context.engine, id).await?.ok_or_else(Problem::no_such_run)?.job_id;
    let mark = RepairRequest::mark(form.get("all_steps").is_some(), form.text("reason").to_owned(), values(form.text("values"))?);
    let root = context.engine.for_occurrences().repair(id, mark, context.caller.requester(None)).await?.occurrence;
    // The mark is made, so a failure to read it must not look like a refusal.
    let steps = context.engine.for_occurrences().occurrences_with(id).await.unwrap_or_default();
    Ok(reply::redirect(&format!("/ui/runs/{}", steps.iter().find(|it| it.job_id == job).unwrap_or(&root).run_id)))
}

pub fn values(typed: &str) -> Result<Values, Problem> {
    values::parse(typed.as_bytes(), &[]).map_err(|why| Problem::new(ErrorCode::InvalidValue, format!("the values are not valid: {why}")))
}
