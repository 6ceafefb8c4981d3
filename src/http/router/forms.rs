//! Receives the forms of all pages. Two rules hold for each of them, also without scripts:
//!
//! - After an error, the response has everything that the user has typed.
//! - A double click makes one change.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{self, BoxFuture};
use futures::{FutureExt, StreamExt};
use hyper::StatusCode;
use hyper::body::Body;
use hyper::header::{CACHE_CONTROL, ETAG, HeaderMap};
use warp::reply::Response;

use crate::http::Context;
use crate::http::auth::caller::Caller;
use crate::http::message::problem::Problem;
use crate::http::message::reply;
use crate::http::message::request::Request;
use crate::http::pages::{self, Visit};
use crate::http::router::dispatch::{self, Answer};
use crate::http::routes::api::Route;
use crate::ui::{self, Sent};

/// If a browser sends the same form again within this time after the response, that is the second half of a double click.
const REPEATED_MS_MAX: u64 = 1_000;

/// A form with its page.
#[derive(Clone, PartialEq)]
struct Form {
    action: String,
    fields: Vec<(String, String)>,
    back: String,
}

impl Form {
    /// Leaves the body in the request, for the handler.
    async fn read(request: &mut Request, action: String) -> Result<Form, Problem> {
        let body = request.text_of_type(pages::FORM).await?;
        let fields = pages::fields(&body)?;
        request.body = futures::stream::iter([Ok(Bytes::from(body))]).boxed();
        Ok(Form { action, back: pages::back_of_form(request, &fields), fields })
    }

    fn sent(&self) -> Sent<'_> {
        Sent { action: &self.action, fields: &self.fields, back: &self.back }
    }

    fn refuse(&self, context: &Arc<Context>, headers: &HeaderMap, problem: &Problem) -> Answer {
        let main = ui::refused(&self.sent(), &problem.detail, problem.status == StatusCode::UNAUTHORIZED);
        Visit::of(context, headers).answer(problem.status, "none", "This did not work", &main)
    }
}

/// Answers a form that does not reach its handler, for example because the session has ended.
pub async fn turn_away(context: Arc<Context>, mut request: Request, action: String, problem: Problem) -> Answer {
    match Form::read(&mut request, action).await {
        Ok(form) => Ok(Whole::of(form.refuse(&context, &request.headers, &problem)?).await.into_response()),
        Err(_) => Err(problem),
    }
}

/// Calls the handler of a form.
pub async fn receive(context: Arc<Context>, route: &'static Route, mut request: Request, action: String) -> Answer {
    let form = Form::read(&mut request, action).await?;
    // `send.js` sends each form once. Callers without a role can't be told apart, so they must not share a response.
    let may_repeat = pages::wants_page(&request.headers) && route.role.is_some();
    let answering = answer(context.clone(), route, request, form.clone());
    let whole = if may_repeat { once(&context, form, answering.boxed()).await } else { answering.await };
    whole.map(Whole::into_response)
}

async fn answer(context: Arc<Context>, route: &'static Route, request: Request, form: Form) -> Result<Whole, Problem> {
    let headers = request.headers.clone();
    let problem = match (route.handler)(context.clone(), request).await {
        // The handler has shown the error in the page.
        Ok(response) if response.status().as_u16() >= 400 => {
            let page = Whole::of(response).await;
            return Ok(page.refilled(&form, None).unwrap_or(page));
        }
        Ok(response) => return Ok(Whole::of(response).await),
        Err(problem) => problem,
    };
    if let Ok(response) = dispatch::page(&context, &headers, &form.back).await
        && let Some(page) = Whole::of(response).await.refilled(&form, Some(&problem.detail))
    {
        return Ok(Whole { status: problem.status, ..page });
    }
    Ok(Whole::of(form.refuse(&context, &headers, &problem)?).await)
}

/// A response that can be changed, and sent twice.
#[derive(Clone)]
struct Whole {
    status: StatusCode,
    headers: HeaderMap,
    text: String,
}

impl Whole {
    async fn of(response: Response) -> Whole {
        let (head, mut body) = response.into_parts();
        let mut bytes = Vec::new();
        while let Some(Ok(frame)) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
        Whole { status: head.status, headers: head.headers, text: String::from_utf8_lossy(&bytes).into_owned() }
    }

    fn refilled(&self, form: &Form, why: Option<&str>) -> Option<Whole> {
        Some(Whole { status: self.status, headers: self.headers.clone(), text: ui::refill(&self.text, &form.sent(), why)? })
    }

    fn into_response(self) -> Response {
        let mut response = Response::new(Bytes::from(self.text).into());
        (*response.status_mut(), *response.headers_mut()) = (self.status, self.headers);
        // The page may contain a secret.
        response.headers_mut().remove(ETAG);
        reply::set(&mut response, CACHE_CONTROL, "no-store");
        response
    }
}

// ---- double clicks

type Answering = BoxFuture<'static, Result<Whole, Problem>>;

struct Entry {
    caller: Arc<Caller>,
    form: Form,
    response: future::Shared<Answering>,
}

/// The last form of each caller, while it is handled and shortly after.
#[derive(Default)]
pub struct Recent(Mutex<Vec<Entry>>);

impl Recent {
    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        // No code that can panic runs under this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// At the second click, a browser drops its first request. So the first one continues in its own task, and the second one gets its
/// response, which may have a key that is shown only once.
fn once(context: &Arc<Context>, form: Form, answering: Answering) -> future::Shared<Answering> {
    let mut entries = context.recent_forms.entries();
    if let Some(entry) = entries.iter().find(|entry| entry.caller == context.caller && entry.form == form) {
        return entry.response.clone();
    }
    let response = tokio::spawn(answering).map(|ended| ended.unwrap_or_else(|panic| Err(Problem::internal(panic)))).boxed().shared();
    entries.retain(|entry| entry.caller != context.caller);
    entries.push(Entry { caller: context.caller.clone(), form, response: response.clone() });
    let (context, own) = (context.clone(), response.clone());
    tokio::spawn(async move {
        let _ = own.clone().await;
        tokio::time::sleep(Duration::from_millis(REPEATED_MS_MAX)).await;
        context.recent_forms.entries().retain(|entry| !entry.response.ptr_eq(&own));
    });
    response
}
