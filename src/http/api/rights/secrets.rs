//! `/secrets`: values go in, and never come out.

use std::sync::Arc;

use hyper::StatusCode;

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::FORCE_SECRET;
use chrono_flow_api::views::secrets::{SecretInfo, SecretValue};
use chrono_flow_api::views::warnings::Warned;
use chrono_flow_api::warnings::secrets::{is_short, short_secret};
use chrono_flow_model::ErrorCode;

/// `GET /secrets`
pub async fn list(context: Arc<Context>, _: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut response = reply::json(StatusCode::OK, &context.engine.for_secrets().secrets().await)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `PUT /secrets/{path}`
pub async fn replace(context: Arc<Context>, mut request: Request) -> Answer {
    let SecretValue { value } = json::read(request.object().await?, &context.present())?;
    let (path, old) = context.engine.for_secrets().secret_to_change(request.path_value()).await?;
    context.engine.for_secrets().set_secret(&path, &value, context.caller.requester(None)).await?;
    let warnings =
        context.engine.for_secrets().secret_warnings(&path).await.into_iter().chain(is_short(&value).then(short_secret)).collect();
    let status = if old.is_some() { StatusCode::OK } else { StatusCode::CREATED };
    reply::json(status, &Warned { changed: find(&context, &path).await?, warnings })
}

/// `DELETE /secrets/{path}`
pub async fn delete(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    let is_forced = request.query.boolean(FORCE_SECRET)?.unwrap_or(false);
    let secret = find(&context, request.path_value()).await?;
    context.engine.for_secrets().delete_secret(&secret, is_forced, context.caller.requester(None)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// A secret that the caller may change.
pub async fn find(context: &Context, typed: &str) -> Result<SecretInfo, Problem> {
    let (path, found) = context.engine.for_secrets().secret_to_change(typed).await?;
    found.ok_or_else(|| Problem::new(ErrorCode::NoSuchSecret, format!("there is no stored secret `{path}`")))
}
