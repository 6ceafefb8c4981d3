//! Receives the forms of all pages. Two rules hold for each of them, also without scripts:
//!
//! - After an error, the response has everything that the user has typed, except the value of a secret.
//! - A double click makes one change.

use std::sync::Arc;

use futures::FutureExt;
use hyper::StatusCode;
use hyper::header::{HeaderMap, REFERER};

use crate::auth::caller::Caller;
use crate::context::Context;
use crate::message::buffered::Buffered;
use crate::message::form::Form;
use crate::message::problem::Problem;
use crate::message::query;
use crate::message::reply::Answer;
use crate::message::request::Request;
use crate::pages::visit::Visit;
use crate::routes::find::{Found, find, is_page};
use crate::routes::route::Route;
use chrono_flow_ui::{self as ui, Sent};

use super::admit::admit;
use super::prefix;

const FORM: &str = "application/x-www-form-urlencoded";

/// Answers a form that does not reach its handler, for example because the session has ended.
pub async fn turn_away(context: Arc<Context>, mut request: Request, action: String, problem: Problem) -> Answer {
    match read(&context, &mut request, action).await {
        Ok(form) => Ok(Buffered::of(refuse(&form, &context, &request.headers, &problem)?).await.into_response()),
        Err(_) => Err(problem),
    }
}

/// Calls the handler of a form.
pub async fn receive(context: Arc<Context>, route: &'static Route, mut request: Request, action: String) -> Answer {
    let form = read(&context, &mut request, action).await?;
    // `send.js` sends each form once. Callers without a role can't be told apart, so they must not share a response.
    let may_repeat = request.wants_page() && route.permit.is_some();
    request.form = Some(form.clone());
    let answering = answer(context.clone(), route, request, form.clone());
    let response = if may_repeat { context.recent_forms.once(&context.caller, form, answering.boxed()).await } else { answering.await };
    response.map(Buffered::into_response)
}

async fn answer(context: Arc<Context>, route: &'static Route, request: Request, form: Form) -> Result<Buffered, Problem> {
    let headers = request.headers.clone();
    let problem = match (route.handler)(context.clone(), request).await {
        // The handler has shown the error in the page.
        Ok(response) if response.status().as_u16() >= 400 => {
            let page = Buffered::of(response).await;
            return Ok(refilled(&page, &form, None).unwrap_or(page));
        }
        Ok(response) => return Ok(Buffered::of(response).await),
        Err(problem) => problem,
    };
    if let Ok(response) = page(&context, &headers, &form.back).await
        && let Some(page) = refilled(&Buffered::of(response).await, &form, Some(&problem.detail))
    {
        return Ok(Buffered { status: problem.status, ..page });
    }
    Ok(Buffered::of(refuse(&form, &context, &headers, &problem)?).await)
}

async fn read(context: &Context, request: &mut Request, action: String) -> Result<Form, Problem> {
    let fields: Option<Vec<_>> = query::decode_pairs(&request.text_of_type(FORM).await?).collect();
    let fields = fields.ok_or_else(|| Problem::malformed("the form is not percent-encoded UTF-8"))?;
    let referer = request.headers.get(REFERER).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let referer = referer.split_once("://").and_then(|(_, rest)| rest.find('/').map(|at| prefix::inner(&context.site, &rest[at..])));
    let referer = referer.filter(|path| may_return_to(path)).unwrap_or("/ui/").to_owned();
    let named = fields.iter().find(|(name, path)| name == ui::BACK && may_return_to(path));
    let back = named.map_or(&referer, |(_, path)| path).clone();
    Ok(Form { action, fields, referer, back })
}

fn may_return_to(path: &str) -> bool {
    is_page(path) && !path.starts_with("/ui/sign-") && !path.contains(['\r', '\n'])
}

/// The page at this address, for the caller of another request.
async fn page(context: &Context, headers: &HeaderMap, address: &str) -> Answer {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let Found::Handler(route, mut path_values) = find("GET", path)? else { return Err(Problem::no_such_path(path)) };
    let (context, query) = admit(context, Caller::clone(&context.caller), route, &mut path_values, query).await?;
    let request = Request { name: format!("GET {path}"), headers: headers.clone(), query, path_values, body: Ok(Vec::new()), form: None };
    (route.handler)(context, request).await
}

fn refilled(page: &Buffered, form: &Form, why: Option<&str>) -> Option<Buffered> {
    Some(Buffered { status: page.status, headers: page.headers.clone(), text: ui::refill(&page.text, &sent(form), why)? })
}

fn refuse(form: &Form, context: &Arc<Context>, headers: &HeaderMap, problem: &Problem) -> Answer {
    let main = ui::refused(&sent(form), &problem.detail, problem.status == StatusCode::UNAUTHORIZED);
    Visit::of(context, headers).answer(problem.status, "none", "This did not work", &main)
}

fn sent(form: &Form) -> Sent<'_> {
    Sent { action: &form.action, fields: &form.fields, back: &form.back }
}
