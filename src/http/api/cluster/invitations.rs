//! `/workers/{worker}/invitation` and `/invitations`: invites workers, revokes them, and lists the invitations.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::http::Context;
use crate::http::api::jobs::folders;
use crate::http::message::problem::Problem;
use crate::http::message::request::Request;
use crate::http::message::{json, reply};
use crate::http::router::Answer;
use crate::model::{Invitation, Misfit, UnixMs, WorkerId, WorkerLimits, limits};

const DAY_MS: i64 = 86_400_000;
/// How long an invitation is valid by default, and at most.
const EXPIRES_MS_DEFAULT: i64 = DAY_MS;
const EXPIRES_MS_MAX: i64 = 3_660 * DAY_MS;
const USES_MAX: u32 = 10_000;

/// A new invitation for a worker.
#[derive(Deserialize, JsonSchema)]
#[schemars(example = json!({"folders": ["billing"], "labels": {"zone": "eu"}}))]
pub struct NewInvitation {
    /// The worker may only run the jobs of these folders. Empty: all jobs.
    #[serde(default)]
    #[schemars(length(max = limits::GRANTS_MAX))]
    folders: Vec<Box<str>>,
    /// The labels that the worker may have.
    #[serde(default)]
    #[schemars(schema_with = "crate::model::job::labels")]
    labels: BTreeMap<String, String>,
    /// How many workers may use the invitation. null: one.
    #[serde(default)]
    #[schemars(range(min = 1, max = USES_MAX))]
    uses: Option<u32>,
    /// When it expires. null: in a day.
    #[serde(default)]
    expires_at: Option<UnixMs>,
}

/// An invitation.
#[derive(Serialize, JsonSchema)]
pub struct InvitationView {
    /// The name of the worker. `web-*` is for all names that start with `web-`.
    worker: String,
    /// The invitation itself. It is shown only once.
    invitation: String,
    /// When it expires.
    expires_at: UnixMs,
    /// The addresses of the controllers, for `--controllers`.
    controllers: Vec<String>,
}

/// An invitation in the list, without its secret.
#[derive(Serialize, JsonSchema)]
pub struct ListedInvitation {
    /// The name of the worker. `web-*` is for all names that start with `web-`.
    worker: Box<str>,
    /// The worker may only run the jobs of these folders. Empty: all jobs.
    folders: Vec<Box<str>>,
    /// The labels that the worker may have.
    labels: BTreeMap<String, String>,
    /// Whether workers can still join.
    state: InvitationState,
    /// How many more workers may use the invitation.
    uses_left: u32,
    /// When it expires.
    expires_at: UnixMs,
    /// The workers that have joined by this invitation.
    joined: Vec<WorkerId>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum InvitationState {
    /// Workers can join.
    Open,
    /// As many workers have joined as the invitation allows.
    Used,
    /// It has expired.
    Expired,
}

impl ListedInvitation {
    fn new(invitation: Invitation, joined: Vec<WorkerId>, now: UnixMs) -> ListedInvitation {
        let Invitation { worker, limits: WorkerLimits { folders, labels }, uses_left, expires_at } = invitation;
        let state = match uses_left {
            0 => InvitationState::Used,
            _ if now >= expires_at => InvitationState::Expired,
            _ => InvitationState::Open,
        };
        ListedInvitation { worker, folders, labels, state, uses_left, expires_at, joined }
    }
}

/// `GET /invitations`
pub async fn list(context: Arc<Context>, _: Request) -> Answer {
    context.engine.catch_up().await;
    let now = context.now_to_show();
    let view = |(invitation, joined)| ListedInvitation::new(invitation, joined, now);
    let mut views: Vec<ListedInvitation> = context.engine.invitations().into_iter().map(view).collect();
    views.sort_by_key(|view| (view.worker.clone(), view.expires_at));
    reply::json(StatusCode::OK, &views)
}

/// `POST /workers/{worker}/invitation`
pub async fn invite(context: Arc<Context>, mut request: Request) -> Answer {
    let NewInvitation { folders, labels, uses, expires_at } = json::read(request.object_or_none().await?)?;
    let worker = request.path_value().to_owned();
    if !WorkerId::is_name(&worker) || worker.strip_suffix('*').unwrap_or(&worker).contains('*') {
        let allowed = "the --node-id of a worker, or the start of it and `*`";
        return Err(Misfit::value("worker", format!("`{worker}`"), allowed).into());
    }
    let now = context.engine.checked_now().await?;
    let expires_at = expires_at.unwrap_or(now + EXPIRES_MS_DEFAULT);
    if expires_at <= now || expires_at > now + EXPIRES_MS_MAX {
        return Err(Misfit::value("expires_at", format!("`{expires_at}`"), "a time within the next ten years").into());
    }
    let folders = folders.iter().map(|folder| Ok(folders::path(folder, "folders")?.into())).collect::<Result<_, Problem>>()?;
    let (uses_left, limits) = (uses.unwrap_or(1), WorkerLimits { folders, labels });
    let invitation = Invitation { worker: worker.as_str().into(), limits, uses_left, expires_at };
    let invitation = context.engine.invite_worker(invitation, context.caller.requester(None)).await?;
    let controllers = context.engine.cluster().members.into_iter().map(|member| member.address).collect();
    reply::json(StatusCode::CREATED, &InvitationView { worker, invitation, expires_at, controllers })
}

/// `DELETE /workers/{worker}/invitation`
pub async fn revoke(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    context.engine.revoke_worker(WorkerId(request.path_value().to_owned()), context.caller.requester(None)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}
