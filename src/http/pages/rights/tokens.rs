//! `/ui/tokens`: lists, creates and revokes tokens.

use std::sync::Arc;

use hyper::StatusCode;

use crate::api::rights::grants;
use crate::api::rights::tokens::{self, Holder};
use crate::context::Context;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::pages::visit::Visit;
use chrono_flow_model::Misfit;
use chrono_flow_model::rights::token;
use chrono_flow_model::time::DAY_MS;
use chrono_flow_ui::{self as ui, TokensPage};

const NOTHING: TokensPage =
    TokensPage { tokens: &[], made: None, wrong: None, revoking: ("", ""), offered: &[], warnings: &[], owner: None };

/// `GET /ui/tokens`
pub async fn read(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    show(&context, &request, StatusCode::OK, &NOTHING)
}

fn show(context: &Arc<Context>, request: &Request, status: StatusCode, page: &TokensPage) -> Answer {
    let mut tokens = context.engine.for_rights().tokens();
    tokens.sort_by_key(|(_, token)| std::cmp::Reverse(token.created_at));
    let visit = Visit::of(context, &request.headers);
    let owner = (!context.caller.may_do_all()).then_some(&context.caller.rights);
    visit.answer(status, "tokens", "Tokens", &ui::tokens(&TokensPage { tokens: &tokens, owner, ..*page }, &visit.clock))
}

/// `POST /ui/tokens`: creates or revokes a token.
pub async fn change(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let holders = [(Holder::Token, "revoke"), (Holder::Person, "person")];
    if let Some((holder, button)) = holders.into_iter().find(|(_, button)| !form.text(button).is_empty()) {
        let key = form.text(button);
        context.engine.for_cluster().catch_up().await;
        let offered = token::made_through(key, &context.engine.for_rights().tokens());
        if !offered.is_empty() && form.text("cascade").is_empty() {
            return show(&context, &request, StatusCode::OK, &TokensPage { revoking: (button, key), offered: &offered, ..NOTHING });
        }
        tokens::end(&context, holder, key, form.text("cascade") == "yes").await?;
        return Ok(reply::redirect("/ui/tokens"));
    }
    match make(&context, form).await {
        // Shown directly in the response, because the token must not appear in an address or in the history of the browser.
        Ok(made) => show(&context, &request, StatusCode::OK, &TokensPage { made: Some(&made.text), warnings: &made.warnings, ..NOTHING }),
        Err(problem) => show(&context, &request, problem.status, &TokensPage { wrong: Some(&problem.detail), ..NOTHING }),
    }
}

async fn make(context: &Context, form: &Form) -> Result<tokens::Named, Problem> {
    let days = form.text("days");
    let wrong = |_| Misfit::value("days", format!("`{days}`"), "a number of days");
    let days: Option<u16> = (!days.is_empty()).then(|| days.parse().map_err(wrong)).transpose()?;
    let now = context.engine.for_cluster().checked_now().await?;
    let expires_at = days.map(|days| now + i64::from(days) * DAY_MS);
    tokens::make_named(context, form.text("name"), vec![grants::of_form(form)?], expires_at).await
}
