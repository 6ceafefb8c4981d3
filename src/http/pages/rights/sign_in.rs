//! The pages to sign in. The session of a browser is a separate token. It is created after the user has entered a token, or has signed in
//! at the identity provider.
//!
//! Browsers send the cookie of the session only from pages of this server (`SameSite=Strict`). So a browser that returns from the provider
//! gets the cookie, and then a page that leads on to its destination. The cookie of a sign-in in progress must also be sent when the
//! browser returns from the provider (`Lax`).

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::{ORIGIN, REFRESH};
use warp::reply::Response;

use crate::api::rights::tokens;
use crate::auth::caller::{Caller, SESSION_MS};
use crate::context::Context;
use crate::identify::{self, SESSION_COOKIES};
use crate::message::cookies::{self, Cookie};
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use crate::oidc::{ATTEMPT_S_MAX, Attempt, Outcome, Retry, Trouble};
use crate::pages::visit::Visit;
use chrono_flow_interface::Requester;
use chrono_flow_model::time::SECOND_MS;
use chrono_flow_ui as ui;

const ATTEMPT_COOKIES: [&str; 2] = ["__Host-cflow-sign-in", "cflow-sign-in"];

/// `GET /ui/sign-in`
pub async fn ask(context: Arc<Context>, request: Request) -> Answer {
    Visit::of(&context, &request.headers).ask_to_sign_in(StatusCode::OK, None)
}

/// `POST /ui/sign-in`
pub async fn begin(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let text = form.text("token");
    let session = match identify::by_token(&context, text, context.caller.address).await {
        Ok(caller) if !caller.is_session => {
            let requester = caller.requester(None);
            tokens::begin_session(&context.of(caller), requester).await
        }
        Ok(_) => Err(Problem::malformed("this session belongs to another browser. Use the token itself")),
        Err(problem) => Err(problem),
    };
    match session {
        Ok(session) => {
            let mut response = reply::redirect(&form.referer);
            set_cookie(&mut response, SESSION_COOKIES, origin(&request), "Strict", &session, SESSION_MS / SECOND_MS);
            Ok(response)
        }
        Err(problem) => Visit::of(&context, &request.headers).ask_to_sign_in(problem.status, Some(&problem.detail)),
    }
}

/// `POST /ui/sign-in/provider`: redirects the browser to the identity provider.
pub async fn leave(context: Arc<Context>, request: Request) -> Answer {
    let form = request.form()?;
    let attempt = Attempt::new(tokens::random()?, &format!("{}{}", origin(&request), context.site.prefix), &form.referer);
    send_to_provider(context, request, attempt).await
}

async fn send_to_provider(context: Arc<Context>, request: Request, attempt: Attempt) -> Answer {
    match context.providers.begin(&attempt).await {
        Ok(address) => {
            let mut response = send_on(&context, &request, &address)?;
            set_cookie(&mut response, ATTEMPT_COOKIES, &attempt.origin, "Lax", &attempt.cookie(), ATTEMPT_S_MAX);
            Ok(response)
        }
        Err(trouble) => {
            let problem = problem(trouble);
            Visit::of(&context, &request.headers).ask_to_sign_in(problem.status, Some(&problem.detail))
        }
    }
}

/// `GET /ui/sign-in/back`: the browser returns from the provider.
pub async fn come_back(context: Arc<Context>, request: Request) -> Answer {
    let given = |name| request.query.one(name).ok().flatten().unwrap_or_default();
    let mut attempts = cookies::read(&request.headers, &ATTEMPT_COOKIES).into_iter().filter_map(Attempt::read);
    let Some(attempt) = attempts.find(|attempt| attempt.state() == given("state")) else {
        let why = "this sign-in started in another browser, or more than ten minutes ago. Try again";
        return Visit::of(&context, &request.headers).ask_to_sign_in(StatusCode::BAD_REQUEST, Some(why));
    };
    let mut response = match come_in(&context, &attempt, given("code"), given("error"), given("error_description")).await {
        Ok(Next::Again(retry)) => return send_to_provider(context, request, attempt.again(tokens::random()?, retry)).await,
        Ok(Next::Session(session)) => {
            let mut response = send_on(&context, &request, &attempt.page)?;
            set_cookie(&mut response, SESSION_COOKIES, &attempt.origin, "Strict", &session, SESSION_MS / SECOND_MS);
            response
        }
        Err(problem) => Visit::of(&context, &request.headers).ask_to_sign_in(problem.status, Some(&problem.detail))?,
    };
    set_cookie(&mut response, ATTEMPT_COOKIES, &attempt.origin, "Lax", "", 0);
    Ok(response)
}

enum Next {
    Session(String),
    Again(Retry),
}

/// Begins a session after the provider has identified the user. Each attempt creates at most one session, on all controllers together.
async fn come_in(context: &Context, attempt: &Attempt, code: &str, error: &str, description: &str) -> Result<Next, Problem> {
    let key = Some(format!("sign-in {}", attempt.state()));
    if context.engine.is_repeated(&Requester { key: key.clone(), ..Requester::default() }) {
        return Err(Problem::forbidden("this sign-in has already been used. Try again"));
    }
    let outcome = match error {
        "" => context.providers.redeem(attempt, code).await,
        _ => context.providers.refused(attempt, error, description).await,
    };
    let (identity, note) = match outcome.map_err(problem)? {
        Outcome::Known(identity, note) => (identity, note),
        Outcome::Again(retry) => return Ok(Next::Again(retry)),
    };
    // With a note, the provider has failed to send some claims.
    if note.is_none() && !identity.has_too_many_groups() {
        context.engine.for_rights().end_unfounded(&identity).await?;
    }
    let notes: Vec<String> = note.into_iter().chain(identity.gaps()).collect();
    let caller = Caller::of_identity(context.engine.for_rights().grants_of(&identity).await?, identity, context.caller.address)
        .map_err(|refusal| Problem::forbidden([vec![refusal.detail], notes].concat().join(". ")))?;
    let requester = Requester { key, ..caller.requester(None) };
    tokens::begin_session(&context.of(caller), requester).await.map(Next::Session)
}

fn problem(trouble: Trouble) -> Problem {
    match trouble {
        Trouble::Refused(why) => Problem::forbidden(why),
        Trouble::Away(why) => {
            log::warn!("nobody can sign in, because the identity provider fails: {why}");
            Problem::unavailable(
                "the identity provider has sent an invalid response. Try again, or use a token. The log of the server has the details",
            )
        }
    }
}

/// A page that leads on automatically. A redirect would count as a part of the previous form, or of the other site.
fn send_on(context: &Arc<Context>, request: &Request, address: &str) -> Answer {
    let mut response = Visit::of(context, &request.headers).answer(StatusCode::OK, "none", "Sign in", &ui::going_on(address))?;
    reply::set(&mut response, REFRESH, &format!("0;url={address}"));
    Ok(response)
}

/// The address of this server for the browser. It was checked against `Host`.
fn origin(request: &Request) -> &str {
    request.headers.get(ORIGIN).and_then(|origin| origin.to_str().ok()).unwrap_or_default()
}

/// `POST /ui/sign-out`
pub async fn end(context: Arc<Context>, request: Request) -> Answer {
    request.form()?;
    if let Some(id) = context.caller.token.as_deref().filter(|_| context.caller.is_session) {
        context.engine.for_rights().put_token(id, None, context.caller.requester(None)).await?;
    }
    let mut response = reply::redirect("/ui/");
    for origin in ["https://", "http://"] {
        set_cookie(&mut response, SESSION_COOKIES, origin, "Strict", "", 0);
    }
    Ok(response)
}

/// The first of the two names is for TLS: browsers never send it over plain text.
fn set_cookie(response: &mut Response, names: [&str; 2], origin: &str, same_site: &str, value: &str, age_s: i64) {
    let is_secure = origin.starts_with("https://");
    let name = if is_secure { names[0] } else { names[1] };
    cookies::set(response, &Cookie { name, value, path: "/", age_s, same_site, is_secure });
}
