//! The plan for the next 24 hours. Calculating it reads every job, so all callers within some minutes get the same plan.

use std::sync::Arc;

use hyper::StatusCode;

use crate::http::Context;
use crate::http::message::reply;
use crate::http::message::request::Request;
use crate::http::pages::Visit;
use crate::http::router::dispatch::Answer;
use crate::ui;

/// `GET /plan`
pub async fn read(context: Arc<Context>, _: Request) -> Answer {
    reply::json(StatusCode::OK, &*context.engine.plan(context.now_to_show()).await?)
}

/// `GET /ui/plan`
pub async fn page(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    visit.show("plan", "Plan", &ui::plan(&*context.engine.plan(context.now_to_show()).await?, &visit.clock))
}
