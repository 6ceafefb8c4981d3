//! `/folders`: the number of jobs in each folder, its pause and its policy. `/policies`: their use.

use std::sync::Arc;

use hyper::StatusCode;
use serde_json::{Map, Value};

use crate::api::lookup;
use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::query::folder_path;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::{FROM_FILE, PAUSE_ORIGIN, WITH_POLICY};
use chrono_flow_api::policy_warnings::of_policy;
use chrono_flow_api::views::jobs::folders::FolderSettings;
use chrono_flow_api::views::jobs::{FolderChanged, FolderListed};
use chrono_flow_documents::kinds::{POLICY, rule_after_put};
use chrono_flow_engine::query::policies::job_in;
use chrono_flow_interface::Requester;
use chrono_flow_model::jobs::folder::lies_in;
use chrono_flow_model::{Folder, FolderInfo, Misfit, Policy};

/// `GET /folders`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let within = lookup::folder(&context, &request.query).await?;
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut folders = context.engine.folders().await?;
    if let Some(within) = within {
        folders.retain(|folder| folder.path == within || lies_in(&folder.path, &within));
    }
    // Older clients would export the field, and then refuse their own export.
    if request.query.boolean(WITH_POLICY)? != Some(true) {
        folders.iter_mut().for_each(|folder| folder.policy = None);
    }
    let has_origin = request.query.boolean(PAUSE_ORIGIN)? == Some(true);
    let folders: Vec<_> = folders.into_iter().map(|folder| FolderListed::new(folder, has_origin)).collect();
    let mut response = reply::json(StatusCode::OK, &folders)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /policies`
pub async fn policies(context: Arc<Context>, request: Request) -> Answer {
    let job = lookup::folder(&context, &request.query).await?.map(|folder| job_in(&folder));
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut response = reply::json(StatusCode::OK, &context.engine.policies(job.as_deref()))?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /folders/{path}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let path = folder_path(request.path_value(), "path")?;
    context.engine.for_cluster().catch_up().await;
    reply::json(StatusCode::OK, &find(&context, path).await?)
}

/// `PUT /folders/{path}`
pub async fn replace(context: Arc<Context>, mut request: Request) -> Answer {
    let path = folder_path(request.path_value(), "path")?;
    let fields = request.object().await?;
    let FolderSettings { folder, policy } = checked(&context, fields.clone())?;
    context.engine.for_cluster().catch_up().await;
    let old = set_on(&context, &path).await?;
    let notify = rule_after_put(&fields, folder.notify, &old.notify);
    let is_by_hand = request.query.boolean(FROM_FILE)? != Some(true);
    let folder = Folder { notify, ..old.with_pause(folder.pause, is_by_hand) };
    let policy = fields.contains_key(POLICY).then(|| policy.unwrap_or_default());
    change(&context, path, folder, policy, context.caller.requester(request.key()?)).await
}

/// `PATCH /folders/{path}`: fields that are not in the patch don't change.
pub async fn patch(context: Arc<Context>, mut request: Request) -> Answer {
    let path = folder_path(request.path_value(), "path")?;
    let patch = request.object().await?;
    context.engine.for_cluster().catch_up().await;
    let old = set_on(&context, &path).await?;
    let is_by_hand = old.is_paused_by_hand || patch.contains_key("pause");
    let set = serde_json::to_value(Folder { is_paused_by_hand: false, ..old }).map_err(Problem::internal)?;
    let mut fields = set.as_object().cloned().unwrap_or_default();
    let has_policy = patch.contains_key(POLICY);
    if has_policy {
        fields.insert(POLICY.to_owned(), serde_json::json!(find(&context, path.clone()).await?.policy));
    }
    json::merge(&mut fields, patch);
    let FolderSettings { folder, policy } = checked(&context, fields)?;
    let folder = Folder { is_paused_by_hand: is_by_hand && folder.pause.is_some(), ..folder };
    change(&context, path, folder, has_policy.then(|| policy.unwrap_or_default()), context.caller.requester(request.key()?)).await
}

async fn change(context: &Context, path: String, folder: Folder, policy: Option<Policy>, requester: Requester) -> Answer {
    let mut warnings = if folder.pause.is_some() { super::pauses::of_folder(context, &path).await } else { Vec::new() };
    if folder.pause.is_none() && set_on(context, &path).await?.pause.is_some() {
        warnings = super::dropped::of_folder(context, &path).await;
    }
    let has_policy = policy.is_some();
    save(context, &path, folder, policy, requester).await?;
    if has_policy {
        // A policy also narrows the workers of those below it.
        let affected = context.engine.policies(None).into_iter().filter(|it| it.folder == path || lies_in(&it.folder, &path));
        warnings.extend(affected.flat_map(|it| of_policy(&it)).map(|warning| warning.to_string()));
        warnings.extend(context.engine.for_secrets().exposure_in(&path).await.map(|warning| warning.to_string()));
    }
    reply::json(StatusCode::OK, &FolderChanged { folder: find(context, path).await?, warnings })
}

/// Without a `policy`, the folder keeps its own. The one that it has needs no admin, so that a team can send back what it has read.
pub async fn save(context: &Context, path: &str, folder: Folder, policy: Option<Policy>, requester: Requester) -> Result<(), Problem> {
    let engine = &context.engine;
    let old = find(context, path.to_owned()).await?.policy.unwrap_or_default();
    let Some(policy) = policy.filter(|new| *new != old) else { return Ok(engine.set_folder(path.to_owned(), folder, requester).await?) };
    engine.may_set_policy(path)?;
    if folder != set_on(context, path).await? {
        // The ledger would take a second command with the same key for a repetition.
        let key = requester.key.as_ref().map(|key| format!("{key} beside the policy"));
        engine.set_folder(path.to_owned(), folder, Requester { key, ..requester.clone() }).await?;
    }
    Ok(engine.set_policy(path.to_owned(), policy, requester).await?)
}

pub fn checked(context: &Context, fields: Map<String, Value>) -> Result<FolderSettings, Problem> {
    let settings: FolderSettings = json::read(fields, &context.present())?;
    let now = context.now_to_show();
    match settings.folder.pause.as_ref().and_then(|pause| pause.until).filter(|until| *until <= now) {
        Some(until) => Err(Misfit::value("pause.until", format!("`{until}`; it is `{now}`"), "a time that is still to come").into()),
        None => Ok(settings),
    }
}

/// The settings of a folder.
pub async fn set_on(context: &Context, path: &str) -> Result<Folder, Problem> {
    let known = context.engine.folders().await?.into_iter().find(|folder| folder.path == path);
    Ok(known.map(|FolderInfo { pause, notify, is_paused_by_hand, .. }| Folder { pause, notify, is_paused_by_hand }).unwrap_or_default())
}

/// `DELETE /folders/{path}`: deletes the settings. The jobs and the policy stay.
pub async fn clear(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    let path = folder_path(request.path_value(), "path")?;
    context.engine.set_folder(path, Folder::default(), context.caller.requester(request.key()?)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// Every valid path is a folder, even if it has no jobs yet.
async fn find(context: &Context, path: String) -> Result<FolderInfo, Problem> {
    let known = context.engine.folders().await?.into_iter().find(|folder| folder.path == path);
    Ok(known.unwrap_or(FolderInfo { path, ..FolderInfo::default() }))
}
