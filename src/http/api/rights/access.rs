//! `/access`: the rules that give rights to people and programs from identity providers.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::HeaderMap;

use crate::http::Context;
use crate::http::api::jobs::folders;
use crate::http::message::problem::Problem;
use crate::http::message::request::Request;
use crate::http::message::{json, reply};
use crate::http::pages::{Visit, form, redirect};
use crate::http::router::dispatch::Answer;
use crate::model::{AccessRule, Grant, Misfit, limits};
use crate::ui::{self, AccessPage};

use super::tokens;

/// Maximum number of rules. Each request with an ID token checks all of them.
const RULES_MAX: usize = 1_000;

/// `GET /access`
pub async fn list(context: Arc<Context>, _: Request) -> Answer {
    context.engine.catch_up().await;
    reply::json(StatusCode::OK, &context.engine.access_rules().await?)
}

/// `GET /access/{rule}`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.catch_up().await;
    reply::json(StatusCode::OK, &find(&context, request.path_value()).await?)
}

/// `PUT /access/{rule}`
pub async fn replace(context: Arc<Context>, mut request: Request) -> Answer {
    let rule: AccessRule = json::read(request.object().await?)?;
    let name = request.path_value().to_owned();
    if !rule.name.is_empty() && *rule.name != *name {
        return Err(Misfit::value("name", format!("`{}`", rule.name), format!("`{name}`, as in the path")).into());
    }
    let rule = keep(&context, AccessRule { name: name.into(), ..rule }).await?;
    reply::json(StatusCode::OK, &rule)
}

/// `DELETE /access/{rule}`
pub async fn delete(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    context.engine.catch_up().await;
    let rule = find(&context, request.path_value()).await?;
    context.engine.set_access_rule(&rule.name, None, context.caller.requester(None)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

async fn find(context: &Context, name: &str) -> Result<AccessRule, Problem> {
    let rule = context.engine.access_rules().await?.into_iter().find(|rule| *rule.name == *name);
    rule.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "no_such_rule", "there is no such access rule"))
}

/// Validates and stores a rule. Returns the stored rule.
async fn keep(context: &Context, rule: AccessRule) -> Result<AccessRule, Problem> {
    tokens::check_name(&rule.name)?;
    if !rule.has_condition() {
        return Err(Misfit::Missing { path: "group".into(), instead: " (or `person`, or `claims`)" }.into());
    }
    let rule = AccessRule { grants: tokens::checked(rule.grants)?, ..rule };
    let known = context.engine.access_rules().await?;
    if known.len() >= RULES_MAX && known.iter().all(|known| known.name != rule.name) {
        let why = format!("there are already {RULES_MAX} access rules, which is the limit. Use rules for groups instead");
        return Err(Problem::new(StatusCode::CONFLICT, "conflict", why));
    }
    context.engine.set_access_rule(&rule.name, Some(rule.clone()), context.caller.requester(None)).await?;
    Ok(rule)
}

/// `GET /ui/access`
pub async fn page(context: Arc<Context>, request: Request) -> Answer {
    let folder = request.query.one("folder")?.map(|folder| folders::path(folder, "folder")).transpose()?;
    show(&context, &request.headers, folder, StatusCode::OK, None).await
}

async fn show(context: &Arc<Context>, headers: &HeaderMap, folder: Option<String>, status: StatusCode, wrong: Option<&str>) -> Answer {
    context.engine.catch_up().await;
    let (rules, tokens) = (context.engine.access_rules().await?, context.engine.tokens());
    let visit = Visit::of(context, headers);
    let provider = context.providers.name();
    let page = AccessPage { rules: &rules, tokens: &tokens, folder: folder.as_deref(), provider, wrong, now: visit.clock.now() };
    visit.answer(status, "access", "Access", &ui::access(&page))
}

/// `POST /ui/access`: gives a right to a group or a person, or deletes a rule.
pub async fn change(context: Arc<Context>, mut request: Request) -> Answer {
    let pairs = form(&mut request).await?;
    let given = |wanted: &str| pairs.iter().find(|(name, _)| name == wanted).map_or("", |(_, value)| value.trim());
    let outcome = match given("delete") {
        "" => grant(&context, given("kind"), given("who"), given("role"), given("folder")).await,
        name => context.engine.set_access_rule(name, None, context.caller.requester(None)).await.map_err(Problem::from),
    };
    match outcome {
        Ok(()) => Ok(redirect(&crate::http::pages::back(&request))),
        Err(problem) => show(&context, &request.headers, None, problem.status, Some(&problem.detail)).await,
    }
}

/// Adds the right to the existing rule for exactly this group or person, if there is one.
async fn grant(context: &Context, kind: &str, who: &str, role: &str, folder: &str) -> Result<(), Problem> {
    let folder = if folder.is_empty() { None } else { Some(folders::path(folder, "folder")?.into()) };
    let grant = Grant { role: tokens::role(role)?, folder };
    if !(1..=limits::CLAIM_CHARS_MAX).contains(&who.chars().count()) {
        let allowed = format!("the name of a group or an email address, with 1 to {} characters", limits::CLAIM_CHARS_MAX);
        return Err(Misfit::value("who", format!("{} characters", who.chars().count()), allowed).into());
    }
    let about = Some(who.into());
    let fresh = match kind {
        "person" => AccessRule { person: about, ..AccessRule::default() },
        _ => AccessRule { group: about, ..AccessRule::default() },
    };
    let is_same = |rule: &&AccessRule| AccessRule { name: "".into(), grants: Vec::new(), ..(*rule).clone() } == fresh;
    let known = context.engine.access_rules().await?;
    let name: String = format!("{kind} {who}").chars().take(limits::TOKEN_NAME_CHARS_MAX).collect();
    let mut rule = match known.iter().find(is_same) {
        Some(rule) => rule.clone(),
        None if known.iter().any(|rule| *rule.name == *name) => {
            return Err(Problem::new(StatusCode::CONFLICT, "conflict", format!("another access rule is named `{name}`")));
        }
        None => AccessRule { name: name.into(), ..fresh },
    };
    if !rule.grants.contains(&grant) {
        rule.grants.push(grant);
    }
    keep(context, rule).await.map(drop)
}
