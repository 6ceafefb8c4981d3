//! `/backfills`, and those of one job.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::LOCATION;

use crate::api::lookup;
use crate::context::Context;
use crate::message::job_json::Reading;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::message::{json, query};
use chrono_flow_api::views::fields::fields;
use chrono_flow_interface::{EngineError, FlowError};
use chrono_flow_model::{BackfillAction, BackfillRequest, RunId};

use super::current;

/// `GET /backfills`
pub async fn list(context: Arc<Context>, _: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    current(&context.engine.for_calendars().backfills(None), is_current)
}

/// `GET /jobs/{id}/backfills`
pub async fn list_of_job(context: Arc<Context>, request: Request) -> Answer {
    let (job, is_current) = lookup::load(&context, request.job_id()?).await?;
    current(&context.engine.for_calendars().backfills(Some(job.id)), is_current)
}

/// `POST /jobs/{id}/backfills`
pub async fn start(context: Arc<Context>, mut request: Request) -> Answer {
    let (mut body, requester) = (request.object().await?, context.caller.requester(request.key()?));
    let (job, _) = lookup::load(&context, request.job_id()?).await?;
    let present = Reading { time_zone: &job.spec.time_zone, ..context.reading() }.present();
    // In other bodies, `08:00` means the next one.
    for name in fields!(BackfillRequest, from, until) {
        if let Some(at) = body.get(name).and_then(|text| query::instant(text.as_str()?, &present).ok()) {
            body[name] = at.to_string().into();
        }
    }
    let asked: BackfillRequest = json::read(body, &present)?;
    if asked.dry_run {
        return reply::json(StatusCode::OK, &context.engine.for_calendars().preview_backfill(job.id, asked).await?);
    }
    let backfill = context.engine.for_calendars().start_backfill(job.id, asked, requester).await?;
    let mut response = reply::json(StatusCode::CREATED, &backfill)?;
    reply::set(&mut response, LOCATION, &format!("/backfills/{}", backfill.id));
    Ok(response)
}

/// `GET /backfills/{backfill}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let (id, is_current) = (id(&request)?, context.engine.for_cluster().catch_up().await);
    let unsure = || EngineError::NoLeader("this controller can't tell whether the backfill exists".into());
    current(&context.engine.for_calendars().backfill(id).map_err(|absent| if is_current { absent } else { unsure() })?, is_current)
}

/// `POST /backfills/{backfill}/pause`
pub async fn pause(context: Arc<Context>, request: Request) -> Answer {
    steer(&context, request, BackfillAction::Pause).await
}

/// `POST /backfills/{backfill}/resume`
pub async fn resume(context: Arc<Context>, request: Request) -> Answer {
    steer(&context, request, BackfillAction::Resume).await
}

/// `POST /backfills/{backfill}/cancel`
pub async fn cancel(context: Arc<Context>, request: Request) -> Answer {
    steer(&context, request, BackfillAction::Cancel).await
}

async fn steer(context: &Context, mut request: Request, action: BackfillAction) -> Answer {
    request.no_body().await?;
    let (id, requester) = (id(&request)?, context.caller.requester(request.key()?));
    reply::json(StatusCode::OK, &context.engine.for_calendars().steer_backfill(id, action, requester).await?)
}

fn id(request: &Request) -> Result<RunId, EngineError> {
    request.run_id().map_err(|_| FlowError::no_such_backfill().into())
}
