//! The flows of jobs and runs, and `/locks`.

use std::sync::Arc;

use hyper::StatusCode;

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::views::fields::fields;
use chrono_flow_api::views::runs::ResumeFlow;
use chrono_flow_interface::{EngineError, FlowError};
use chrono_flow_model::{ErrorCode, Flow, JobId, LockInfo};

use super::lookup;
use super::older_repairs::{self, Notes};

/// `GET /jobs/{id}/flow`
pub async fn of_job(context: Arc<Context>, request: Request) -> Answer {
    let (job, is_current) = lookup::load(&context, request.job_id()?).await?;
    let mut response = reply::json(StatusCode::OK, &context.engine.for_flows().job_flow(job.id))?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /runs/{run}/flow`
pub async fn of_run(context: Arc<Context>, request: Request) -> Answer {
    let flow = context.engine.for_flows().flow(request.run_id()?).await?;
    reply::json(StatusCode::OK, &flow.ok_or_else(|| EngineError::from(FlowError::no_flow()))?)
}

/// `POST /runs/{run}/resume`
pub async fn resume(context: Arc<Context>, mut request: Request) -> Answer {
    let (run, requester) = (request.run_id()?, context.caller.requester(request.key()?));
    let ResumeFlow { from } = json::read(request.object_or_none().await?, &context.present())?;
    let step = match from {
        Some(name) => Some(step_named(&context, &name, "from").await?),
        None => None,
    };
    let Notes { doubts, warnings } = older_repairs::of_resume(&context, run, step).await;
    let flow = context.engine.for_flows().resume_flow(run, step, requester).await?;
    reply::json(StatusCode::ACCEPTED, &Flow { doubts, warnings, ..flow })
}

/// The job that this field of a request names as a step.
pub async fn step_named(context: &Context, name: &str, field: &str) -> Result<JobId, EngineError> {
    context.engine.for_cluster().catch_up().await;
    let job = context.engine.job_named(&context.engine.job_meant(name).await);
    let cause = format!("the job in `{field}` is not a step of this flow");
    job.map(|job| job.id).ok_or_else(|| FlowError { cause, ..FlowError::no_such_step() }.at(field).into())
}

/// `GET /locks`
pub async fn locks(context: Arc<Context>, _: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut response = reply::json(StatusCode::OK, &context.engine.for_flows().locks())?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /locks/{name}`
pub async fn read_lock(context: Arc<Context>, request: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut response = reply::json(StatusCode::OK, &find(&context, &request)?)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `PUT /locks/{name}`
pub async fn replace_lock(context: Arc<Context>, mut request: Request) -> Answer {
    let mut body = request.object_or_none().await?;
    // A client may send back a response.
    body.retain(|name, _| !fields!(LockInfo, name, jobs, holders, queue).contains(&name.as_str()));
    let lock = json::read(body, &context.present())?;
    context.engine.for_cluster().catch_up().await;
    let status = if find(&context, &request).is_ok() { StatusCode::OK } else { StatusCode::CREATED };
    context.engine.for_flows().set_lock(request.path_value().to_owned(), Some(lock), context.caller.requester(None)).await?;
    reply::json(status, &find(&context, &request)?)
}

/// `DELETE /locks/{name}`
pub async fn delete_lock(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    context.engine.for_cluster().catch_up().await;
    let name = find(&context, &request)?.name;
    context.engine.for_flows().set_lock(name, None, context.caller.requester(None)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

fn find(context: &Context, request: &Request) -> Result<LockInfo, Problem> {
    let name = context.engine.for_flows().lock_meant(request.path_value());
    let lock = context.engine.for_flows().locks().into_iter().find(|lock| lock.name == name);
    lock.ok_or_else(|| Problem::new(ErrorCode::NoSuchLock, "there is no such lock"))
}
