//! `/ui/access`: lists, grants and deletes the rights of groups, people and programs.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::HeaderMap;
use serde_json::{Map, json};

use crate::api::lookup;
use crate::api::rights::{access, grants};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::pairs::named_values;
use crate::pages::visit::Visit;
use chrono_flow_model::{AccessRule, ErrorCode, Grant, Misfit, limits};
use chrono_flow_ui::{self as ui, AccessPage};

/// `GET /ui/access`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let folder = lookup::folder(&context, &request.query).await?;
    show(&context, &request.headers, folder, StatusCode::OK, None).await
}

async fn show(context: &Arc<Context>, headers: &HeaderMap, folder: Option<String>, status: StatusCode, wrong: Option<&str>) -> Answer {
    context.engine.for_cluster().catch_up().await;
    let (rules, tokens) = (context.engine.for_rights().access_rules().await?, context.engine.for_rights().tokens());
    let warnings = lookup::warnings::of_grants(context, &Vec::from_iter(rules.iter().flat_map(|rule| rule.grants.clone()))).await;
    let visit = Visit::of(context, headers);
    let provider = context.providers.name();
    let page = AccessPage {
        rules: &rules,
        tokens: &tokens,
        folder: folder.as_deref(),
        provider,
        wrong,
        warnings: &warnings,
        now: visit.clock.now(),
    };
    visit.answer(status, "access", "Access", &ui::access(&page))
}

/// `POST /ui/access`: gives a right to a group, a person or a program, or deletes a rule.
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let outcome = match form.text("delete") {
        "" => grant(&context, form).await,
        name => context.engine.for_rights().set_access_rule(name, None, context.caller.requester(None)).await.map_err(Problem::from),
    };
    match outcome {
        Ok(()) => Ok(reply::redirect(&form.referer)),
        Err(problem) => show(&context, &request.headers, None, problem.status, Some(&problem.detail)).await,
    }
}

/// Adds the right to the existing rule for exactly these conditions, if there is one.
async fn grant(context: &Context, form: &Form) -> Result<(), Problem> {
    let [kind, who] = ["kind", "who"].map(|name| form.text(name));
    let grant = grants::checked(context, vec![grants::of_form(form)?]).await?.remove(0);
    if !(1..=limits::CLAIM_CHARS_MAX).contains(&who.chars().count()) {
        let allowed = format!("a name or an email address, with 1 to {} characters", limits::CLAIM_CHARS_MAX);
        return Err(Misfit::value("who", format!("{} characters", who.chars().count()), allowed).into());
    }
    let about = Some(who.into());
    let fresh = match kind {
        "person" => AccessRule { person: about, ..AccessRule::default() },
        "program" => of_program(context, form, &grant)?,
        _ => AccessRule { group: about, ..AccessRule::default() },
    };
    let is_same = |rule: &&AccessRule| AccessRule { name: "".into(), grants: Vec::new(), ..(*rule).clone() } == fresh;
    let known = context.engine.for_rights().access_rules().await?;
    let name = if kind == "program" { who.to_owned() } else { format!("{kind} {who}") };
    let name: String = name.chars().take(limits::TOKEN_NAME_CHARS_MAX).collect();
    let mut rule = match known.iter().find(is_same) {
        Some(rule) => rule.clone(),
        None if known.iter().any(|rule| *rule.name == *name) => {
            return Err(Problem::new(ErrorCode::Conflict, format!("another access rule is named `{name}`")));
        }
        None => AccessRule { name: name.into(), ..fresh },
    };
    if !rule.grants.contains(&grant) {
        rule.grants.push(grant);
    }
    access::keep(context, rule).await.map(drop)
}

/// The conditions of a rule for the ID tokens of a program.
fn of_program(context: &Context, form: &Form, grant: &Grant) -> Result<AccessRule, Problem> {
    let claims = named_values(form, "claims")?;
    if claims.is_empty() {
        return Err(Misfit::Missing { path: "claims".into(), instead: "" }.into());
    }
    let issuer = Some(form.text("issuer")).filter(|issuer| !issuer.is_empty());
    let fields = [("claims", claims.into()), ("issuer", json!(issuer)), ("grants", json!([grant]))];
    let rule: AccessRule = json::read(Map::from_iter(fields.map(|(name, value)| (name.to_owned(), value))), &context.present())?;
    Ok(AccessRule { grants: Vec::new(), ..rule })
}
