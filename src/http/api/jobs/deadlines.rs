//! The deadlines of `notify.finish_by`.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::lookup;
use crate::context::Context;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_model::ErrorCode;

/// `GET /deadlines`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let folder = lookup::folder(&context, &request.query).await?;
    let limit = request.query.limit()? as usize;
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut response = reply::json(StatusCode::OK, &context.engine.for_notifications().deadlines(folder, limit).await?)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /jobs/{id}/deadline`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let id = request.job_id()?;
    let is_current = context.engine.for_cluster().catch_up().await;
    context.engine.job(id).ok_or_else(|| lookup::absent(is_current))?;
    let absent = || Problem::new(ErrorCode::NoDeadline, "no rule sets `notify.finish_by` for this job");
    let mut response = reply::json(StatusCode::OK, &context.engine.for_notifications().deadline(id).ok_or_else(absent)?)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}
