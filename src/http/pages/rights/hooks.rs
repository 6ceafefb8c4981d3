//! `/ui/hooks`: lists, saves and deletes hooks, and replaces their keys.

use std::sync::Arc;

use hyper::header::HeaderMap;
use serde_json::{Map, Value};

use crate::api::hooks;
use crate::context::Context;
use crate::message::form::Form;
use crate::message::json;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_model::hooks::{HookInfo, HookKey};
use chrono_flow_model::input::fields::pairs_of_lines;
use chrono_flow_model::{Misfit, Permit};
use chrono_flow_ui::WRITE_ONLY;
use chrono_flow_ui::pages::hooks::{HooksPage, ask_for_new_key, ask_to_delete, lines, page};

/// `GET /ui/hooks`. `edit` fills the form. `new_key` and `delete` ask first.
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    let visit = Visit::of(&context, &request.headers);
    if let Some(name) = request.query.one("delete")? {
        return visit.show("hooks", "Delete the hook", &ask_to_delete(&hooks::find(&context, name)?));
    }
    if let Some(name) = request.query.one("new_key")? {
        return visit.show("hooks", "Replace the key", &ask_for_new_key(&hooks::find(&context, name)?));
    }
    let edited = request.query.one("edit")?.map(|name| hooks::find(&context, name)).transpose()?;
    show(&context, &request.headers, edited.as_ref(), None).await
}

/// `POST /ui/hooks`
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    if let Some(name) = form.get("delete") {
        hooks::remove(&context, name).await?;
        return Ok(reply::redirect("/ui/hooks"));
    }
    let saved = if let Some(name) = form.get("new_key") {
        hooks::save_key(&context, name, HookKey::default()).await?
    } else {
        let name = context.engine.for_hooks().hook_to_change(form.get("edit").unwrap_or(form.text("name"))).await?;
        let old = context.engine.for_hooks().hook(&name);
        if old.is_some() && form.get("edit").is_none() {
            return Err(Misfit::value("name", format!("`{name}`"), "a name that no hook has yet").into());
        }
        hooks::save(&context, &name, json::read(fields(form, old.as_ref())?, &context.present())?).await?.1
    };
    // A key must not appear in an address, so this response shows it.
    if saved.key.is_some() { show(&context, &request.headers, None, Some(&saved)).await } else { Ok(reply::redirect("/ui/hooks")) }
}

fn fields(form: &Form, old: Option<&HookInfo>) -> Result<Map<String, Value>, Misfit> {
    let mut fields = Map::new();
    for (name, input) in [("job", "job"), ("verify", "verify"), ("rate_per_minute", "rate_per_minute"), ("key", WRITE_ONLY)] {
        fields.extend(Some(form.text(input)).filter(|text| !text.is_empty()).map(|text| (name.to_owned(), text.into())));
    }
    for (name, known) in [("parameters", old.map(|it| &it.hook.parameters)), ("when", old.map(|it| &it.hook.when))] {
        let text = form.text(name);
        // Lines can't express every pair, so an untouched field keeps its pairs.
        let pairs = match known.filter(|known| lines(known).trim().lines().eq(text.lines())) {
            Some(known) => Value::from_iter(known.clone()),
            None => {
                pairs_of_lines(&Value::Null, text).map_err(|found| Misfit::value(name, found, "one pair with `=` on each line"))?.into()
            }
        };
        fields.insert(name.to_owned(), pairs);
    }
    Ok(fields)
}

async fn show(context: &Arc<Context>, headers: &HeaderMap, edited: Option<&HookInfo>, saved: Option<&HookInfo>) -> Answer {
    let mut all = context.engine.for_hooks().hooks();
    hooks::complete(context, headers, &mut all).await;
    let may_create = context.caller.check(Permit::Edit).is_ok();
    let may_change = &|name: &str| context.engine.for_hooks().may_set_hook(name);
    let may_delete = &|name: &str| context.engine.for_hooks().may_delete_hook(name);
    let content = HooksPage { all: &all, may_create, may_change, may_delete, edited, saved };
    let visit = Visit::of(context, headers);
    visit.show("hooks", "Hooks", &page(&content, &visit.clock))
}
