//! `/ui/targets`: the targets of notifications, with a button to test them.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::HeaderMap;
use serde_json::{Map, Value, json};

use crate::api::targets;
use crate::context::Context;
use crate::message::form::Form;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::warnings::settings::{no_topic, of_target};
use chrono_flow_interface::{EngineError, NotificationsChange};
use chrono_flow_model::input::words;
use chrono_flow_model::{Announcements, Misfit, Target, TargetKind, Warning};
use chrono_flow_ui::pages::targets::usual_events;
use chrono_flow_ui::{self as ui, Question, TargetsPage};

use super::visit::Visit;

const PAGE: &str = "/ui/targets";

/// Additional data for the page.
#[derive(Default)]
struct Shown {
    name: String,
    draft: Target,
    news: Option<(bool, String)>,
    has_key: bool,
    warnings: Vec<Warning>,
}

/// `GET /ui/targets`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    let wanted = request.query.one("target")?.unwrap_or_default();
    let known = context
        .engine
        .for_notifications()
        .notifications()
        .targets
        .into_iter()
        .find(|(name, target, _)| name == wanted && context.engine.for_notifications().manages(target));
    let shown = match known {
        Some((name, draft, _)) => {
            let news = no_topic(&draft).map(|warning| (false, warning.to_string()));
            let warnings = context.engine.for_secrets().open_secrets_of(&draft).await;
            Shown { name, draft: draft.without_secrets(), news, has_key: false, warnings }
        }
        None => Shown { news: (!wanted.is_empty()).then(|| (false, format!("There is no target `{wanted}`."))), ..Shown::default() },
    };
    show(&context, &request, StatusCode::OK, &shown)
}

fn show(context: &Arc<Context>, request: &Request, status: StatusCode, shown: &Shown) -> Answer {
    let all = context.engine.for_notifications().notifications();
    let visible: Vec<_> = all.targets.into_iter().map(|(name, target, standing)| (name, target.without_secrets(), standing)).collect();
    let page = TargetsPage {
        targets: &visible,
        announcements: &all.announcements.without_secrets(),
        draft: (&shown.name, &shown.draft),
        news: shown.news.as_ref().map(|(is_good, text)| (*is_good, &**text)),
        has_key: shown.has_key,
        warnings: &shown.warnings,
        owner: (!context.caller.may_do_all()).then_some(&context.caller.rights),
    };
    let visit = Visit::of(context, &request.headers);
    visit.answer(status, "targets", "Notifications", &ui::targets(&page, &visit.clock))
}

/// `POST /ui/targets`: tests, deletes or saves a target, or saves the rules for all jobs.
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    context.engine.for_cluster().catch_up().await;
    if !form.text("delete").is_empty() {
        return delete(&context, &request.headers, form.text("delete"), form.text("force") == "yes").await;
    }
    let outcome = match (form.text("test"), form.text("announce")) {
        ("", "") if is_taken(&context, form) => {
            let why = format!("there is already a target `{}`. Choose another name, or edit that target", form.text("name"));
            Err(EngineError::Conflict(why).into())
        }
        ("", "") => save(&context, form).await,
        ("", _) => announce(&context, form).await.map(|()| None),
        (name, _) => {
            let news = match context.engine.for_notifications().test_target(name, context.caller.requester(None)).await {
                Ok(()) => (true, format!("The target `{name}` has accepted the message.")),
                Err(refusal @ EngineError::Forbidden(_)) => return Err(refusal.into()),
                Err(error) => (false, error.to_string()),
            };
            return show(&context, &request, StatusCode::OK, &Shown { news: Some(news), ..Shown::default() });
        }
    };
    let saved = context
        .engine
        .for_notifications()
        .notifications()
        .targets
        .into_iter()
        .find(|(name, ..)| outcome.is_ok() && name == form.text("name"));
    let warnings = if let Some((_, target, _)) = &saved { context.engine.for_secrets().open_secrets_of(target).await } else { Vec::new() };
    let has_warning = !warnings.is_empty() || saved.is_some_and(|(_, target, _)| of_target(&target).is_some());
    match outcome {
        // The page of the target has its warning.
        Ok(None) if has_warning => Ok(reply::redirect(&format!("{PAGE}?target={}", form.text("name")))),
        Ok(None) => Ok(reply::redirect(PAGE)),
        // Shown directly in the response, because the key must not appear in an address or in the history of the browser.
        Ok(Some(key)) => {
            let news = format!("The target `{}` is saved. This key signs its messages, and is shown only once: `{key}`", form.text("name"));
            show(&context, &request, StatusCode::OK, &Shown { news: Some((true, news)), has_key: true, warnings, ..Shown::default() })
        }
        Err(problem) => {
            let shown = Shown { name: form.text("edits").to_owned(), news: Some((false, problem.detail)), ..Shown::default() };
            show(&context, &request, problem.status, &shown)
        }
    }
}

/// Whether the form would replace another target than the one that it shows.
fn is_taken(context: &Context, form: &Form) -> bool {
    let name = form.text("name");
    form.all("edits").any(|edited| edited != name)
        && context.engine.for_notifications().notifications().targets.iter().any(|(known, ..)| known == name)
}

/// Asks first if something names the target.
async fn delete(context: &Arc<Context>, headers: &HeaderMap, name: &str, is_forced: bool) -> Answer {
    let by = match targets::remove(context, name.to_owned(), is_forced).await {
        Ok(()) => return Ok(reply::redirect(PAGE)),
        Err(EngineError::TargetNamed { by, .. }) => by,
        Err(error) => return Err(error.into()),
    };
    let names: Vec<String> = by.in_words().into_iter().map(|words| words.replace('`', "")).collect();
    let question = Question {
        title: &format!("Delete the target {name}?"),
        text: "These name the target. Their messages no longer reach it. A rule without another target falls back to the rule above it.",
        names: &names,
        action: PAGE,
        fields: &[("delete", name.to_owned()), ("force", "yes".to_owned())],
        yes: "Delete the target",
        no: "Cancel",
        back: PAGE,
    };
    Visit::of(context, headers).show("targets", "Delete", &ui::confirm(&question))
}

/// Returns the key of a new webhook.
async fn save(context: &Context, form: &Form) -> Result<Option<String>, Problem> {
    Ok(targets::set(context, form.text("name"), read_target(context, form)?).await?.1)
}

fn read_target(context: &Context, form: &Form) -> Result<Target, Problem> {
    let mut fields = filled(form, &["kind", "output_lines"]);
    fields.insert("folders".into(), json!(list(form.text("folders"))));
    // The page hides the fields of other kinds, but the browser still sends them.
    let kind = TargetKind::ALL.into_iter().find(|kind| kind.name() == form.text("kind"));
    for name in ["url", "key", "from", "to", "job"] {
        let text = form.text(name);
        if !text.is_empty() && kind.is_some_and(|kind| kind.takes(name)) {
            let value = match name {
                "url" | "key" => secret(text),
                "to" => json!(list(text)),
                _ => text.into(),
            };
            fields.insert(name.into(), value);
        }
    }
    json::read(fields, &context.present())
}

async fn announce(context: &Context, form: &Form) -> Result<(), Problem> {
    let old = context.engine.for_notifications().notifications().announcements;
    let ticked = |name| form.all(name).collect::<Vec<_>>();
    let mut notify =
        filled(form, &["after_failures", "late_after_s", "long_running_after_s", "overdue_after_s", "remind_after_s", "finish_by"]);
    notify.insert("to".into(), json!(Some(ticked("all_to")).filter(|to| !to.is_empty())));
    notify.insert("on".into(), json!(ticked("on")));
    let mut fields = Map::from_iter([("notify".into(), notify.into()), ("cluster_to".into(), json!(ticked("cluster_to")))]);
    if !form.text("heartbeat_url").is_empty() {
        fields.insert("heartbeat_url".into(), secret(form.text("heartbeat_url")));
    }
    let mut new = json::read::<Announcements>(fields, &context.present())?.with_secrets_of(&old);
    new.check()?;
    if ticked("on").is_empty() && new.notify.on != old.notify.on {
        return Err(Misfit::value("on", "no event", "at least one, because folders and jobs inherit them").into());
    }
    // Without a list, a folder or a job adds an event by setting its time.
    if old.notify.on.is_none() && new.notify.on == Some(usual_events(&new.notify)) {
        new.notify.on = None;
    }
    context
        .engine
        .for_notifications()
        .change_notifications(NotificationsChange::Announcements(new), context.caller.requester(None))
        .await?;
    Ok(())
}

/// Those of these fields that are not empty.
fn filled(form: &Form, names: &[&str]) -> Map<String, Value> {
    names.iter().filter(|name| !form.text(name).is_empty()).map(|name| ((*name).to_owned(), form.text(name).into())).collect()
}

/// A text like `{"secret": "slack"}` names a secret, as in JSON.
fn secret(text: &str) -> Value {
    serde_json::from_str(text).ok().filter(Value::is_object).unwrap_or_else(|| text.into())
}

fn list(text: &str) -> Vec<Box<str>> {
    words::list(text).map(Into::into).collect()
}
