//! `/targets` and `/notifications`: the targets of notifications, and the rules for all jobs. Responses never contain secrets.

use std::sync::Arc;

use hyper::StatusCode;
use rustix::rand::{GetRandomFlags, getrandom};

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::query::folder_path;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::{FORCE_TARGET, OWNER_OF_TARGET};
use chrono_flow_api::views::targets::{CompareSecrets, SameSecrets, TargetView};
use chrono_flow_api::views::warnings::Warned;
use chrono_flow_api::warnings::settings::of_target;
use chrono_flow_documents::kinds::rule_after_put;
use chrono_flow_documents::settings;
use chrono_flow_interface::{EngineError, NotificationsChange};
use chrono_flow_model::notifications::target;
use chrono_flow_model::{Announcements, DeliveryState, EnvValue, ErrorCode, Misfit, Target, TargetKind};

/// All targets, by name.
pub fn views(context: &Context) -> Vec<TargetView> {
    let view = |(name, target, delivery): (String, Target, DeliveryState)| TargetView {
        name,
        target: target.without_secrets(),
        delivery,
        signing_key: None,
    };
    context.engine.for_notifications().notifications().targets.into_iter().map(view).collect()
}

fn find(context: &Context, name: &str) -> Result<TargetView, Problem> {
    views(context).into_iter().find(|view| view.name == name).ok_or_else(no_such_target)
}

fn no_such_target() -> Problem {
    Problem::new(ErrorCode::NoSuchTarget, "there is no such target")
}

/// `GET /targets`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut views = views(&context);
    // Older clients would export the field, and then refuse their own file.
    if request.query.boolean(OWNER_OF_TARGET)? != Some(true) {
        views.iter_mut().for_each(|view| view.target.owner = None);
    }
    let mut response = reply::json(StatusCode::OK, &views)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /targets/{target}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    reply::json(StatusCode::OK, &find(&context, request.path_value())?)
}

/// `PUT /targets/{target}`
pub async fn replace(context: Arc<Context>, mut request: Request) -> Answer {
    let name = request.path_value().to_owned();
    let target: Target = json::read(request.object().await?, &context.present())?;
    let mut warnings = Vec::from_iter(of_target(&target));
    let (is_new, signing_key) = set(&context, &name, target).await?;
    let view = TargetView { signing_key, ..find(&context, &name)? };
    warnings.extend(context.engine.for_secrets().open_secrets_of(&view.target).await);
    let warnings = warnings.into_iter().collect();
    reply::json(if is_new { StatusCode::CREATED } else { StatusCode::OK }, &Warned { changed: view, warnings })
}

/// Stores a target. Returns whether it is new, and the generated key if it is a webhook without one.
pub async fn set(context: &Context, name: &str, target: Target) -> Result<(bool, Option<String>), Problem> {
    settings::check_target_name(name, "name")?;
    context.engine.for_cluster().catch_up().await;
    context.engine.for_notifications().need_target(name, None).await?;
    let old = context
        .engine
        .for_notifications()
        .notifications()
        .targets
        .into_iter()
        .find(|(known, ..)| known == name)
        .map(|(_, target, _)| target);
    // An admin who types an address has chosen it, even if it is the same.
    let shown = old.clone().filter(|_| context.caller.may_do_all()).map(Target::without_secrets);
    let mut target = target.with_owner_of(shown.as_ref()).with_secrets_of(old.as_ref());
    let mut made = None;
    if target.kind == TargetKind::Webhook && target.key.is_none() {
        let known = old.as_ref().filter(|old| old.kind == TargetKind::Webhook).and_then(|old| old.key.clone());
        if known.is_none() {
            let mut random = [0; 32];
            // Up to 256 bytes are never a partial read (getrandom(2)).
            getrandom(&mut random, GetRandomFlags::empty()).map_err(Problem::internal)?;
            made = Some(target::new_key(random));
        }
        target.key = known.or_else(|| made.clone().map(EnvValue::Text));
    }
    target.check()?;
    for folder in target.folders.iter_mut().chain(&mut target.owner) {
        let refusal = Misfit::value("folders", format!("`{folder}`"), "paths of folders, such as `billing` or `billing/invoices`");
        *folder = folder_path(folder, "folders").map_err(|_| refusal)?.into();
    }
    let target = if context.caller.may_do_all() { target } else { context.engine.for_notifications().with_owner(target, old.as_ref())? };
    target.check_owner()?;
    let change = NotificationsChange::Target { name: name.to_owned(), target: Some(target) };
    context.engine.for_notifications().change_notifications(change, context.caller.requester(None)).await?;
    Ok((old.is_none(), made))
}

/// `DELETE /targets/{target}`
pub async fn delete(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    let is_forced = request.query.boolean(FORCE_TARGET)?.unwrap_or(false);
    context.engine.for_cluster().catch_up().await;
    remove(&context, find(&context, request.path_value())?.name, is_forced).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// Deletes a target. Unless that is forced, it is refused while something names the target.
pub async fn remove(context: &Context, name: String, is_forced: bool) -> Result<(), EngineError> {
    let change = if is_forced { NotificationsChange::Target { name, target: None } } else { NotificationsChange::DeleteUnnamed { name } };
    context.engine.for_notifications().change_notifications(change, context.caller.requester(None)).await
}

/// `POST /targets/{target}/test`
pub async fn test(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    context.engine.for_cluster().catch_up().await;
    let name = find(&context, request.path_value())?.name;
    context.engine.for_notifications().test_target(&name, context.caller.requester(None)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// `GET /notifications`
pub async fn announcements(context: Arc<Context>, _: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    reply::json(StatusCode::OK, &context.engine.for_notifications().notifications().announcements.without_secrets())
}

/// `POST /notifications/compare`
pub async fn compare(context: Arc<Context>, mut request: Request) -> Answer {
    let question = json::read(request.object().await?, &context.present())?;
    context.engine.for_cluster().catch_up().await;
    reply::json(StatusCode::OK, &same_secrets(&context, question)?)
}

pub fn same_secrets(context: &Context, CompareSecrets { target, secrets }: CompareSecrets) -> Result<SameSecrets, Problem> {
    let all = context.engine.for_notifications().notifications();
    let stored = match target {
        Some(name) => serde_json::to_value(all.targets.iter().find(|(known, ..)| *known == name).map(|(_, target, _)| target)),
        None => serde_json::to_value(all.announcements),
    };
    let stored = stored.map_err(Problem::internal)?;
    let same = secrets.into_iter().filter(|(field, secret)| stored[field] == *secret).map(|(field, _)| field).collect();
    Ok(SameSecrets { same })
}

/// `PUT /notifications`
pub async fn announce(context: Arc<Context>, mut request: Request) -> Answer {
    let fields = request.object().await?;
    let mut all: Announcements = json::read(fields.clone(), &context.present())?;
    context.engine.for_cluster().catch_up().await;
    all.notify = rule_after_put(&fields, all.notify, &context.engine.for_notifications().notifications().announcements.notify);
    reply::json(StatusCode::OK, &set_announcements(&context, all).await?)
}

/// Returns the stored rules without their secrets.
pub async fn set_announcements(context: &Context, all: Announcements) -> Result<Announcements, Problem> {
    context.engine.for_cluster().catch_up().await;
    let all = all.with_secrets_of(&context.engine.for_notifications().notifications().announcements);
    all.check()?;
    context
        .engine
        .for_notifications()
        .change_notifications(NotificationsChange::Announcements(all.clone()), context.caller.requester(None))
        .await?;
    Ok(all.without_secrets())
}
