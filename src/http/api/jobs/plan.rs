//! The plan for the next 24 hours. Calculating it reads every job, so all callers within some minutes get the same plan.

use std::sync::Arc;

use hyper::StatusCode;

use crate::context::Context;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;

/// `GET /plan`
pub async fn read(context: Arc<Context>, _: Request) -> Answer {
    reply::json(StatusCode::OK, &*context.engine.plan(context.now_to_show()).await?)
}
