//! `/access`: the rules that give rights to people and programs from identity providers.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::lookup;
use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::views::warnings::Warned;
use chrono_flow_documents::settings::RULES_MAX;
use chrono_flow_model::text::alike::same;
use chrono_flow_model::{AccessRule, ErrorCode, Misfit};

use super::{grants, tokens};

/// `GET /access`
pub async fn list(context: Arc<Context>, _: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    reply::json(StatusCode::OK, &context.engine.for_rights().access_rules().await?)
}

/// `GET /access/{rule}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    reply::json(StatusCode::OK, &find(&context, request.path_value()).await?)
}

/// `PUT /access/{rule}`
pub async fn replace(context: Arc<Context>, mut request: Request) -> Answer {
    let mut fields = request.object().await?;
    // Programs send a response back.
    fields.retain(|name, _| name != "warnings" && name != "warning_details");
    let rule: AccessRule = json::read(fields, &context.present())?;
    let name = request.path_value().to_owned();
    if !rule.name.is_empty() && !same(&rule.name, &name) {
        return Err(Misfit::value("name", format!("`{}`", rule.name), format!("`{name}`, as in the path")).into());
    }
    let rule = keep(&context, AccessRule { name: name.into(), ..rule }).await?;
    let warnings = lookup::warnings::of_grants(&context, &rule.grants).await.into_iter().collect();
    reply::json(StatusCode::OK, &Warned { changed: rule, warnings })
}

/// `DELETE /access/{rule}`
pub async fn delete(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    context.engine.for_cluster().catch_up().await;
    let rule = find(&context, request.path_value()).await?;
    context.engine.for_rights().set_access_rule(&rule.name, None, context.caller.requester(None)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

async fn find(context: &Context, name: &str) -> Result<AccessRule, Problem> {
    let rule = context.engine.for_rights().access_rules().await?.into_iter().find(|rule| *rule.name == *name);
    rule.ok_or_else(|| Problem::new(ErrorCode::NoSuchRule, "there is no such access rule"))
}

/// Validates and stores a rule. Returns the stored rule.
pub async fn keep(context: &Context, rule: AccessRule) -> Result<AccessRule, Problem> {
    tokens::check_name(&rule.name)?;
    if !rule.has_condition() {
        return Err(Misfit::Missing { path: "group".into(), instead: " (or `person`, or `claims`)" }.into());
    }
    let rule = AccessRule { grants: grants::checked(context, rule.grants).await?, ..rule };
    let known = context.engine.for_rights().access_rules().await?;
    if known.len() >= RULES_MAX && known.iter().all(|known| known.name != rule.name) {
        let why = format!("there are already {RULES_MAX} access rules, which is the limit. Use rules for groups instead");
        return Err(Problem::new(ErrorCode::Conflict, why));
    }
    context.engine.for_rights().set_access_rule(&rule.name, Some(rule.clone()), context.caller.requester(None)).await?;
    Ok(rule)
}
