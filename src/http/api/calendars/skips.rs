//! `/jobs/{id}/skips`. Times without an offset are in the zone of the job.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::lookup;
use crate::context::Context;
use crate::message::job_json::Reading;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::views::calendars::SkipRequest;
use chrono_flow_model::ErrorCode;
use chrono_flow_model::input::times::{self, Toward};
use chrono_flow_model::time::SECOND_MS;

/// `GET /jobs/{id}/skips`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let (job, is_current) = lookup::load(&context, request.job_id()?).await?;
    super::current(&context.engine.for_calendars().skips(&job, context.now_to_show()), is_current)
}

/// `POST /jobs/{id}/skips`
pub async fn create(context: Arc<Context>, mut request: Request) -> Answer {
    let (body, requester) = (request.object_or_none().await?, context.caller.requester(request.key()?));
    let (job, _) = lookup::load(&context, request.job_id()?).await?;
    let SkipRequest { at } = json::read(body, &Reading { time_zone: &job.spec.time_zone, ..context.reading() }.present())?;
    reply::json(StatusCode::CREATED, &context.engine.for_calendars().skip(job.id, at, false, requester).await?)
}

/// `DELETE /jobs/{id}/skips/{at}`
pub async fn undo(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    let (requester, (job, _)) = (context.caller.requester(request.key()?), lookup::load(&context, request.job_id()?).await?);
    let present = Reading { time_zone: &job.spec.time_zone, ..context.reading() }.present();
    let typed = request.path_values.last().filter(|text| *text != "next").map(|text| times::instant(text, &present, Toward::Future));
    let typed = typed.transpose().map_err(|why| Problem::invalid_parameter("at", format!("`at`: {why}")))?;
    // People don't type the milliseconds of `@every`.
    let at = typed.map(|at| {
        context
            .engine
            .for_calendars()
            .skips(&job, at - 1)
            .first()
            .map(|skip| skip.at)
            .filter(|due| due.0 - due.0 % SECOND_MS == at.0)
            .unwrap_or(at)
    });
    let is_repeated = context.engine.is_repeated(&requester);
    match context.engine.for_calendars().skip(job.id, at, true, requester).await.map_err(Problem::from) {
        Err(problem) if !(is_repeated && problem.is(ErrorCode::NoSuchSkip)) => Err(problem),
        _ => Ok(reply::empty(StatusCode::NO_CONTENT)),
    }
}
