//! `/ui/targets`: the targets of notifications, with a button to test them.

use std::sync::Arc;

use hyper::StatusCode;
use serde_json::{Map, Value, json};

use crate::engine::api::NotificationsChange;
use crate::model::{Announcements, Notify, Target};
use crate::ui::{self, TargetsPage};

use super::pages::{Visit, form, redirect};
use super::problem::Problem;
use super::request::Request;
use super::router::Answer;
use super::{Context, json, targets};

const PAGE: &str = "/ui/targets";

/// Additional data for the page.
#[derive(Default)]
struct Shown {
    name: String,
    draft: Target,
    news: Option<(bool, String)>,
}

/// `GET /ui/targets`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.catch_up().await;
    let wanted = request.query.one("target")?.unwrap_or_default();
    let known = context.engine.notifications().targets.into_iter().find(|(name, ..)| name == wanted);
    let shown = known.map_or_else(Shown::default, |(name, draft, _)| Shown { name, draft: draft.without_secrets(), news: None });
    show(&context, &request, StatusCode::OK, &shown)
}

fn show(context: &Arc<Context>, request: &Request, status: StatusCode, shown: &Shown) -> Answer {
    let all = context.engine.notifications();
    let visible: Vec<_> = all.targets.into_iter().map(|(name, target, standing)| (name, target.without_secrets(), standing)).collect();
    let page = TargetsPage {
        targets: &visible,
        announcements: &all.announcements.without_secrets(),
        draft: (&shown.name, &shown.draft),
        news: shown.news.as_ref().map(|(is_good, text)| (*is_good, &**text)),
    };
    let visit = Visit::of(context, &request.headers);
    visit.answer(status, "targets", "Notifications", &ui::targets(&page, &visit.clock))
}

/// `POST /ui/targets`: tests, deletes or saves a target.
pub async fn change(context: Arc<Context>, mut request: Request) -> Answer {
    let pairs = form(&mut request).await?;
    let given = |wanted: &str| pairs.iter().find(|(name, _)| name == wanted).map_or("", |(_, value)| value.trim());
    let asker = context.caller.asker(None);
    if !given("delete").is_empty() {
        let change = NotificationsChange::Target { name: given("delete").to_owned(), target: None };
        context.engine.change_notifications(change, asker).await?;
        return Ok(redirect(PAGE));
    }
    if !given("test").is_empty() {
        let name = given("test");
        let news = match context.engine.test_target(name, asker).await {
            Ok(()) => (true, format!("The target `{name}` has accepted the message.")),
            Err(error) => (false, error.to_string()),
        };
        return show(&context, &request, StatusCode::OK, &Shown { news: Some(news), ..Shown::default() });
    }
    if given("announce").is_empty() {
        let name = given("name").to_owned();
        let (draft, saved) = match read_target(&given) {
            Ok(target) => (target.clone(), targets::set(&context, &name, target).await),
            Err(problem) => (Target::default(), Err(problem)),
        };
        return match saved {
            // Shown directly in the response, because the key must not appear in an address or in the history of the browser.
            Ok((_, Some(key))) => {
                let news = format!("The target `{name}` is saved. This key signs its messages, and is shown only once: `{key}`");
                show(&context, &request, StatusCode::OK, &Shown { news: Some((true, news)), ..Shown::default() })
            }
            Ok((_, None)) => Ok(redirect(PAGE)),
            Err(problem) => {
                let news = Some((false, problem.detail.clone()));
                show(&context, &request, problem.status, &Shown { name, draft: draft.without_secrets(), news })
            }
        };
    }
    match announce(&context, &given).await {
        Ok(()) => Ok(redirect(PAGE)),
        Err(problem) => show(&context, &request, problem.status, &Shown { news: Some((false, problem.detail)), ..Shown::default() }),
    }
}

fn read_target<'a>(given: &impl Fn(&str) -> &'a str) -> Result<Target, Problem> {
    let mut fields = Map::new();
    for name in ["kind", "from", "job"].into_iter().filter(|name| !given(name).is_empty()) {
        fields.insert(name.to_owned(), given(name).into());
    }
    for name in ["url", "key"].into_iter().filter(|name| !given(name).is_empty()) {
        fields.insert(name.to_owned(), secret(given(name)));
    }
    fields.insert("to".into(), json!(list(given("to"))));
    if let Ok(lines) = given("output_lines").parse::<i64>() {
        fields.insert("output_lines".into(), lines.into());
    }
    json::read(fields)
}

async fn announce<'a>(context: &Context, given: &impl Fn(&str) -> &'a str) -> Result<(), Problem> {
    let old = context.engine.notifications().announcements;
    let to = Some(list(given("all_to"))).filter(|to| !to.is_empty());
    let mut fields = Map::new();
    fields.insert("cluster_to".into(), json!(list(given("cluster_to"))));
    if !given("heartbeat_url").is_empty() {
        fields.insert("heartbeat_url".into(), secret(given("heartbeat_url")));
    }
    let new: Announcements = json::read(fields)?;
    let new = Announcements { notify: Notify { to, ..old.notify.clone() }, ..new }.with_secrets_of(&old);
    new.check()?;
    context.engine.change_notifications(NotificationsChange::Announcements(new), context.caller.asker(None)).await?;
    Ok(())
}

/// A text like `{"secret": "slack"}` names a secret, as in JSON.
fn secret(text: &str) -> Value {
    serde_json::from_str(text).ok().filter(Value::is_object).unwrap_or_else(|| text.into())
}

fn list(text: &str) -> Vec<Box<str>> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(Into::into).collect()
}
