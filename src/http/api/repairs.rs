//! `POST /jobs/{id}/repairs`

use std::sync::Arc;

use hyper::StatusCode;

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_model::ErrorCode;
use chrono_flow_model::occurrences::repairs::{RepairJob, RepairState, Repairs};

pub async fn create(context: Arc<Context>, mut request: Request) -> Answer {
    let job = request.job_id()?;
    let requester = context.caller.requester(request.key()?);
    let asked: RepairJob = json::read(request.object_or_none().await?, &context.present())?;
    let leaves_out_doubts = asked.all;
    let repairs = context.engine.for_occurrences().repairs(job, asked, requester).await?;
    if repairs.in_state(RepairState::Started).next().is_some() {
        return reply::json(StatusCode::ACCEPTED, &repairs);
    }
    match obstacle(&repairs) {
        Some(problem) if !leaves_out_doubts => Err(problem.with(|members| members.occurrences = Some(repairs.occurrences))),
        _ => reply::json(StatusCode::OK, &repairs),
    }
}

/// A refusal comes first, because `force` would not help against it.
fn obstacle(repairs: &Repairs) -> Option<Problem> {
    if let Some(refusal) = repairs.occurrences.iter().find_map(|it| it.refusal.as_ref()) {
        let code = ErrorCode::from_name(&refusal.code).unwrap_or(ErrorCode::Conflict);
        return Some(Problem { status: StatusCode::CONFLICT, ..Problem::new(code, &refusal.text) });
    }
    let doubt = repairs.in_state(RepairState::InDoubt).find_map(|it| it.doubts.first())?;
    Some(Problem::new(ErrorCode::InDoubt, &doubt.text))
}
