//! `/workers/{worker}/invitation` and `/invitations`: invites workers, revokes them, and lists the invitations.

use std::sync::Arc;

use hyper::StatusCode;

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::query::folder_path;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::KEEP_INVITATION;
use chrono_flow_api::views::cluster::{InvitationView, ListedInvitation, NewInvitation};
use chrono_flow_model::rights::invitation::Directions;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Invitation, Misfit, WorkerId, WorkerLimits};

/// How long an invitation is valid by default, and at most.
const EXPIRES_MS_DEFAULT: i64 = DAY_MS;
const EXPIRES_MS_MAX: i64 = 3_660 * DAY_MS;

/// `GET /invitations`
pub async fn list(context: Arc<Context>, _: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    reply::json(StatusCode::OK, &listed(&context))
}

pub fn listed(context: &Context) -> Vec<ListedInvitation> {
    let now = context.now_to_show();
    let authorities = context.engine.for_workers().authorities();
    let view = |(invitation, joined)| ListedInvitation::new(invitation, joined, &authorities, now);
    let mut views: Vec<ListedInvitation> = context.engine.for_workers().invitations().into_iter().map(view).collect();
    views.sort_by_key(|view| (view.worker.clone(), view.expires_at));
    views
}

/// `POST /workers/{worker}/invitation`
pub async fn invite(context: Arc<Context>, mut request: Request) -> Answer {
    let wish = json::read(request.object_or_none().await?, &context.present())?;
    reply::json(StatusCode::CREATED, &create(&context, request.path_value().to_owned(), wish).await?)
}

/// Checks and stores a new invitation.
pub async fn create(context: &Context, worker: String, wish: NewInvitation) -> Result<InvitationView, Problem> {
    let NewInvitation { mut folders, labels, uses, expires_at, stay } = wish;
    if !WorkerId::is_name(&worker) || worker.strip_suffix('*').unwrap_or(&worker).contains('*') {
        let allowed = "the --node-id of a worker, or the start of it and `*`";
        return Err(Misfit::value("worker", format!("`{worker}`"), allowed).into());
    }
    let now = context.engine.for_cluster().checked_now().await?;
    let expires_at = expires_at.unwrap_or(now + EXPIRES_MS_DEFAULT);
    if expires_at <= now || expires_at > now + EXPIRES_MS_MAX {
        return Err(Misfit::value("expires_at", format!("`{expires_at}`"), "a time within the next ten years").into());
    }
    for folder in &mut folders {
        *folder = context.engine.folder_meant(&folder_path(folder, "folders")?).await.into();
    }
    let (uses_left, limits) = (uses.unwrap_or(1), WorkerLimits { folders, labels });
    let invitation = Invitation { worker: worker.as_str().into(), limits, uses_left, expires_at, stay, ..Invitation::default() };
    let invitation = context.engine.for_workers().invite_worker(invitation, context.caller.requester(None)).await?;
    let members = || context.engine.for_cluster().cluster().members.into_iter().map(|member| member.address).collect();
    let controllers = Directions::of(&invitation).map_or_else(members, |directions| directions.controllers);
    Ok(InvitationView { worker, invitation, expires_at, controllers })
}

/// `DELETE /workers/{worker}/invitation`
pub async fn revoke(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    let (worker, requester) = (WorkerId(request.path_value().to_owned()), context.caller.requester(None));
    match request.query.boolean(KEEP_INVITATION)? {
        Some(true) => context.engine.for_workers().revoke_only_worker(worker, requester).await?,
        _ => context.engine.for_workers().revoke_worker(worker, requester).await?,
    }
    Ok(reply::empty(StatusCode::NO_CONTENT))
}
