//! `/workers` and `/cluster`: the nodes of the cluster, and changes of its members.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::LOCATION;

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::views::cluster::{NewMember, Transfer};
use chrono_flow_interface::EngineError;
use chrono_flow_model::worker::LabelChange;
use chrono_flow_model::{ErrorCode, Misfit, WorkerId, WorkerInfo};

/// `GET /workers`
pub async fn workers(context: Arc<Context>, _: Request) -> Answer {
    let mut response = reply::json(StatusCode::OK, &context.engine.for_workers().workers())?;
    // Only a leader renews leases, and ends the sessions of silent workers.
    reply::mark(&mut response, context.engine.for_cluster().cluster().leader.is_some(), false);
    Ok(response)
}

/// `POST /workers/{worker}/drain`: the worker gets no new runs, and returns those that it has not started.
pub async fn drain_worker(context: Arc<Context>, request: Request) -> Answer {
    set_drained(context, request, true).await
}

/// `DELETE /workers/{worker}/drain`
pub async fn undrain_worker(context: Arc<Context>, request: Request) -> Answer {
    set_drained(context, request, false).await
}

async fn set_drained(context: Arc<Context>, mut request: Request, is_drained: bool) -> Answer {
    request.no_body().await?;
    context
        .engine
        .for_workers()
        .drain_worker(WorkerId(request.path_value().to_owned()), is_drained, context.caller.requester(request.key()?))
        .await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// `POST /workers/{worker}/labels`
pub async fn label_worker(context: Arc<Context>, mut request: Request) -> Answer {
    let change: LabelChange = json::read(request.object().await?, &context.present())?;
    if let Some(name) = change.remove.iter().find(|name| change.set.contains_key(*name) || name.contains('=')) {
        return Err(Misfit::value("remove", format!("`{name}`"), "names of labels that are not also set, without `=` and a value").into());
    }
    let name = request.path_value();
    context.engine.for_workers().label_worker(WorkerId(name.to_owned()), change, context.caller.requester(None)).await?;
    reply::json(StatusCode::OK, &worker(&context, name)?)
}

pub fn worker(context: &Context, name: &str) -> Result<WorkerInfo, EngineError> {
    context.engine.for_workers().workers().into_iter().find(|worker| worker.id.0 == name).ok_or(EngineError::NoSuchWorker)
}

/// `DELETE /workers/{name}`: declares the worker as lost for good. Refused while it may be alive.
pub async fn forget_worker(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    context.engine.for_workers().forget_worker(WorkerId(request.path_value().to_owned()), context.caller.requester(request.key()?)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// `GET /cluster`
pub async fn cluster(context: Arc<Context>, _: Request) -> Answer {
    reply::json(StatusCode::OK, &context.engine.for_cluster().cluster())
}

/// `POST /cluster/members`: returns when the new member is a voter. Returns 503 if it has not caught up in time, and the client may retry.
pub async fn add_member(context: Arc<Context>, mut request: Request) -> Answer {
    let NewMember { id, address } = json::read(request.object().await?, &context.present())?;
    context.engine.for_cluster().add_member(id, address, context.caller.requester(request.key()?)).await?;
    let mut response = reply::json(StatusCode::CREATED, &context.engine.for_cluster().cluster())?;
    reply::set(&mut response, LOCATION, "/cluster");
    Ok(response)
}

/// `DELETE /cluster/members/{id}`
pub async fn remove_member(context: Arc<Context>, mut request: Request) -> Answer {
    let id = request.path_value().parse().ok().filter(|id| *id >= 1);
    let id = id.ok_or_else(|| Problem::new(ErrorCode::NoSuchMember, "the id of a controller must be a whole number from 1"))?;
    request.no_body().await?;
    context.engine.for_cluster().remove_member(id, context.caller.requester(request.key()?)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// `POST /cluster/transfer`: transfers the leadership to the member `to`, or to the most up-to-date voter.
pub async fn transfer(context: Arc<Context>, mut request: Request) -> Answer {
    let Transfer { to } = json::read(request.object_or_none().await?, &context.present())?;
    context.engine.for_cluster().transfer_leadership(to, context.caller.requester(request.key()?)).await?;
    reply::json(StatusCode::OK, &context.engine.for_cluster().cluster())
}
