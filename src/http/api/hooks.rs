//! `/hooks`: their settings, their keys, and the calls of their senders.

use std::slice;
use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::{HOST, HeaderMap, HeaderValue, WWW_AUTHENTICATE};
use rustix::rand::{GetRandomFlags, getrandom};

use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::HOOK_KEY;
use chrono_flow_api::views::fields::fields;
use chrono_flow_documents::settings::check_hook_name;
use chrono_flow_model::ErrorCode;
use chrono_flow_model::hooks::{Call, CallResult, HookInfo, HookKey, NewHook, Refused, new_key};

/// After this time, the slowest rate has room again.
const RETRY_LIMITED_S: u32 = 60;

/// `GET /hooks`
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut hooks = context.engine.for_hooks().hooks();
    complete(&context, &request.headers, &mut hooks).await;
    let mut response = reply::json(StatusCode::OK, &hooks)?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `GET /hooks/{name}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let is_current = context.engine.for_cluster().catch_up().await;
    let mut response = show(&context, &request.headers, StatusCode::OK, find(&context, request.path_value())?).await?;
    reply::mark(&mut response, is_current, false);
    Ok(response)
}

/// `PUT /hooks/{name}`
pub async fn replace(context: Arc<Context>, mut request: Request) -> Answer {
    let mut body = request.object().await?;
    // A client may send back a response.
    body.retain(|name, _| !fields!(HookInfo, name, job_id, url, problem, calls).contains(&name.as_str()));
    let new = json::read(body, &context.present())?;
    let (status, hook) = save(&context, request.path_value(), new).await?;
    show(&context, &request.headers, status, hook).await
}

/// `POST /hook-keys/{name}`
pub async fn replace_key(context: Arc<Context>, mut request: Request) -> Answer {
    let key = json::read(request.object_or_none().await?, &context.present())?;
    let hook = save_key(&context, request.path_value(), key).await?;
    show(&context, &request.headers, StatusCode::OK, hook).await
}

/// `DELETE /hooks/{name}`
pub async fn delete(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    remove(&context, request.path_value()).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// `POST /hooks/{name}`
pub async fn call(context: Arc<Context>, mut request: Request) -> Answer {
    let body = request.read_body().await.inspect_err(|problem| {
        let result = match problem.status {
            StatusCode::PAYLOAD_TOO_LARGE => CallResult::TooLarge,
            StatusCode::SERVICE_UNAVAILABLE => CallResult::Unavailable,
            _ => CallResult::Unverified,
        };
        context.engine.for_hooks().count_unread_call(request.path_value(), result.because(&problem.detail));
    })?;
    let headers = request.headers.iter().map(|(name, value)| (name.to_string(), text_of(value))).collect();
    let call = Call { headers, key: request.query.one(HOOK_KEY)?.map(str::to_owned), body };
    let answer = context.engine.for_hooks().call_hook(request.path_value(), &call).await.map_err(problem)?;
    reply::json(if answer.result == CallResult::Accepted { StatusCode::ACCEPTED } else { StatusCode::OK }, &answer)
}

/// Ids that are not UTF-8 must stay different.
fn text_of(value: &HeaderValue) -> String {
    str::from_utf8(value.as_bytes()).map_or_else(|_| value.as_bytes().escape_ascii().to_string(), str::to_owned)
}

fn problem(Refused { result, reason }: Refused) -> Problem {
    match result {
        // The reason would tell a stranger which hooks exist.
        CallResult::Unverified => {
            let detail = "there is no such hook, or the key, signature or timestamp is wrong. `chrono-flow hook show` has the reason";
            Problem::new(ErrorCode::Unverified, detail).header(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))
        }
        CallResult::Invalid => Problem::new(ErrorCode::InvalidPayload, reason),
        CallResult::Limited => Problem::new(ErrorCode::TooManyCalls, reason).retry_after(RETRY_LIMITED_S),
        CallResult::Broken => Problem::new(ErrorCode::HookBroken, reason),
        _ => Problem::unavailable(reason),
    }
}

pub async fn save(context: &Context, typed: &str, NewHook { hook, key }: NewHook) -> Result<(StatusCode, HookInfo), Problem> {
    check_hook_name(typed, "name")?;
    let name = context.engine.for_hooks().hook_to_change(typed).await?;
    let is_new = context.engine.for_hooks().hook(&name).is_none();
    let made = (is_new && key.key.is_none()).then(random_key).transpose()?;
    context.engine.for_hooks().set_hook(&name, hook, key.key.as_deref().or(made.as_deref()), context.caller.requester(None)).await?;
    Ok((if is_new { StatusCode::CREATED } else { StatusCode::OK }, HookInfo { key: made, ..find(context, &name)? }))
}

pub async fn save_key(context: &Context, typed: &str, HookKey { key: given }: HookKey) -> Result<HookInfo, Problem> {
    let name = context.engine.for_hooks().hook_to_change(typed).await?;
    let key = given.clone().map_or_else(random_key, Ok)?;
    context.engine.for_hooks().set_hook_key(&find(context, &name)?, &key, context.caller.requester(None)).await?;
    Ok(HookInfo { key: given.is_none().then_some(key), ..find(context, &name)? })
}

pub async fn remove(context: &Context, typed: &str) -> Result<(), Problem> {
    let hook = find(context, &context.engine.for_hooks().hook_to_delete(typed).await?)?;
    Ok(context.engine.for_hooks().delete_hook(&hook.name, context.caller.requester(None)).await?)
}

pub fn find(context: &Context, typed: &str) -> Result<HookInfo, Problem> {
    let found = context.engine.for_hooks().hook(&context.engine.for_hooks().hook_meant(typed));
    found.ok_or_else(|| Problem::new(ErrorCode::NoSuchHook, format!("there is no hook `{typed}`")))
}

/// Adds `url` and `calls`.
pub async fn complete(context: &Context, headers: &HeaderMap, hooks: &mut [HookInfo]) {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or("localhost");
    hooks.iter_mut().for_each(|hook| hook.url = context.hooks.url(host, &hook.name));
    context.engine.for_hooks().add_calls(hooks).await;
}

async fn show(context: &Context, headers: &HeaderMap, status: StatusCode, mut hook: HookInfo) -> Answer {
    complete(context, headers, slice::from_mut(&mut hook)).await;
    reply::json(status, &hook)
}

fn random_key() -> Result<String, Problem> {
    let mut random = [0; 32];
    // Up to 256 bytes are never a partial read (getrandom(2)).
    getrandom(&mut random, GetRandomFlags::empty()).map_err(Problem::internal)?;
    Ok(new_key(random))
}
