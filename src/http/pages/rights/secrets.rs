//! `/ui/secrets`: lists, sets and deletes stored secrets.

use std::sync::Arc;

use crate::api::rights::secrets::find;
use crate::context::Context;
use crate::message::json;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_api::views::secrets::SecretValue;
use chrono_flow_api::warnings::secrets::{is_short, short_secret};
use chrono_flow_ui::WRITE_ONLY;
use chrono_flow_ui::pages::secrets::{SecretsPage, ask_to_delete, saved_link, secrets};

/// `GET /ui/secrets`. `path` fills the form, `saved` reports a change, `short` that its value was short, and `delete` asks before a
/// deletion.
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    let visit = Visit::of(&context, &request.headers);
    if let Some(path) = request.query.one("delete")? {
        return visit.show("secrets", "Delete the secret", &ask_to_delete(&find(&context, path).await?));
    }
    context.engine.for_cluster().catch_up().await;
    let all = context.engine.for_secrets().secrets().await;
    let saved = request.query.one("saved")?.and_then(|path| all.iter().find(|secret| secret.path == path));
    let mut warnings = if let Some(secret) = saved { context.engine.for_secrets().secret_warnings(&secret.path).await } else { Vec::new() };
    if saved.is_some() && request.query.boolean("short")? == Some(true) {
        warnings.push(short_secret());
    }
    let page = SecretsPage {
        all: &all,
        may_change: &|path| context.engine.for_secrets().may_set_secret(path),
        path: request.query.one("path")?.unwrap_or_default(),
        saved,
        warnings,
    };
    visit.show("secrets", "Secrets", &secrets(&page, &visit.clock))
}

/// `POST /ui/secrets`: sets the secret at `path`, or deletes the one in `delete`.
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let requester = context.caller.requester(None);
    if let Some(path) = form.get("delete") {
        context.engine.for_secrets().delete_secret(&find(&context, path).await?, form.text("force") == "true", requester).await?;
        return Ok(reply::redirect("/ui/secrets"));
    }
    // Browsers send each line break as CRLF. One at the end comes from pasting, and goes as it does from a file.
    let typed = form.get(WRITE_ONLY).unwrap_or_default().replace("\r\n", "\n");
    let body = [("value".to_owned(), typed.trim_end_matches('\n').into())];
    let SecretValue { value } = json::read(body.into_iter().collect(), &context.present())?;
    let (path, _) = context.engine.for_secrets().secret_to_change(form.text("path")).await?;
    context.engine.for_secrets().set_secret(&path, &value, requester).await?;
    let short = if is_short(&value) { "&short=true" } else { "" };
    Ok(reply::redirect(&(saved_link(&path) + short)))
}
