//! `/tokens` and `/whoami`: the tokens for the API, and the rights of the caller.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::LOCATION;
use rustix::rand::{GetRandomFlags, getrandom};

use crate::api::lookup;
use crate::auth::caller::{Caller, SESSION_MS};
use crate::context::Context;
use crate::message::json;
use crate::message::problem::Problem;
use crate::message::reply::{self, Answer};
use crate::message::request::Request;
use chrono_flow_api::parameters::{CASCADE, MADE_BY};
use chrono_flow_api::views::rights::{NewToken, TokenView, WhoAmI};
use chrono_flow_api::views::warnings::Warned;
use chrono_flow_interface::{EngineError, Requester};
use chrono_flow_model::rights::{actor, token};
use chrono_flow_model::time::DAY_MS;
use chrono_flow_model::{Code, ErrorCode, Grant, Misfit, Role, Sponsor, Token, UnixMs, Warning, limits};

use super::grants;

/// How long a token is valid by default, and at most.
const EXPIRES_MS_DEFAULT: i64 = 90 * DAY_MS;
const EXPIRES_MS_MAX: i64 = 3_660 * DAY_MS;
/// Maximum length of a chain of tokens that have created each other.
const MAKERS_MAX: usize = 64;

/// `GET /whoami`
pub async fn whoami(context: Arc<Context>, _: Request) -> Answer {
    let Caller { name, rights, token, expires_at, .. } = Caller::clone(&context.caller);
    reply::json(StatusCode::OK, &WhoAmI { name, grants: rights.into_grants(), token_id: token, expires_at })
}

/// `GET /tokens`: the newest first.
pub async fn list(context: Arc<Context>, request: Request) -> Answer {
    context.engine.for_cluster().catch_up().await;
    let mut tokens = context.engine.for_rights().tokens();
    if let Some(maker) = request.query.one(MADE_BY)? {
        tokens = token::made_through(maker, &tokens);
    }
    let mut views: Vec<TokenView> = tokens.into_iter().map(|(id, token)| TokenView::new(id, token)).collect();
    views.sort_by_key(|view| std::cmp::Reverse(view.created_at));
    reply::json(StatusCode::OK, &views)
}

/// `POST /tokens`
pub async fn create(context: Arc<Context>, mut request: Request) -> Answer {
    let NewToken { name, grants, expires_at } = json::read(request.object().await?, &context.present())?;
    let Named { text, id, token, warnings } = make_named(&context, &name, grants, expires_at).await?;
    let view = TokenView { token: Some(text), ..TokenView::new(id.clone(), token) };
    let mut response = reply::json(StatusCode::CREATED, &Warned { changed: view, warnings: warnings.into_iter().collect() })?;
    reply::set(&mut response, LOCATION, &format!("/tokens/{id}"));
    Ok(response)
}

/// A new token.
pub struct Named {
    /// It is not stored.
    pub text: String,
    pub id: String,
    pub token: Token,
    pub warnings: Vec<Warning>,
}

/// Creates a token at a user's request.
pub async fn make_named(context: &Context, name: &str, grants: Vec<Grant>, expires_at: Option<UnixMs>) -> Result<Named, Problem> {
    check_name(name)?;
    if actor::looks_like(name, actor::LOCAL) {
        let allowed = "a name that does not look like `local`, which stands for the user of the server";
        return Err(Misfit::value("name", format!("`{name}`"), allowed).into());
    }
    let now = context.engine.for_cluster().checked_now().await?;
    let expires_at = expires_at.unwrap_or(now + EXPIRES_MS_DEFAULT);
    if expires_at <= now || expires_at > now + EXPIRES_MS_MAX {
        return Err(Misfit::value("expires_at", format!("`{expires_at}`"), "a time within the next ten years").into());
    }
    let mut grants = grants::checked(context, grants).await?;
    for folder in grants.iter_mut().filter(|grant| grant.job.is_none()).filter_map(|grant| grant.folder.as_mut()) {
        *folder = context.engine.folder_meant(folder).await.into();
    }
    let (makers, maker_expires_at) = makers(context).await?;
    let sponsors = context.engine.for_rights().sponsors_for(&grants).await?;
    let mut warnings = lookup::warnings::of_grants(context, &grants).await;
    let mut token = Token { name: name.into(), grants, expires_at, makers: Some(makers), sponsors, ..blank(now) };
    warnings.extend(cap_expiry(&mut token, maker_expires_at));
    let (text, id, token) = make(context, token, context.caller.requester(None)).await?;
    Ok(Named { text, id, token, warnings })
}

/// Keeps a token from outliving the right of its maker.
fn cap_expiry(token: &mut Token, maker_expires_at: UnixMs) -> Option<Warning> {
    const ASK: &str = "For a longer time, ask an admin.";
    let (latest, why, remedy) = match token.sponsors.last() {
        Some(Sponsor::Token(_)) => (maker_expires_at, "with the owner's token that creates it.", ASK),
        // The provider does not tell when a person leaves.
        Some(_) => (token.created_at + EXPIRES_MS_DEFAULT, "because an owner from an identity provider gives at most 90 days.", ASK),
        None if token.grants.iter().any(|grant| grant.role == Role::Admin) => (
            maker_expires_at,
            "with the token that creates it. An admin's token can't renew itself.",
            "Create it as the user of the server, or after signing in at the identity provider.",
        ),
        None => return None,
    };
    let is_capped = token.expires_at > latest;
    token.expires_at = token.expires_at.min(latest);
    is_capped.then(|| Code::ExpiryCapped.warn(format!("The token expires at {latest}, {why}"), remedy).at("expires_at"))
}

/// The makers of a token that the caller creates, and when the caller's own token expires. The rights of identities have no end.
async fn makers(context: &Context) -> Result<(Vec<Box<str>>, UnixMs), Problem> {
    let caller = &context.caller;
    let Some(id) = &caller.token else { return Ok((caller.identity.iter().map(|_| caller.name.clone()).collect(), UnixMs::MAX)) };
    let revoked = || Problem::forbidden("your token was revoked just now");
    let own = context.engine.for_rights().token(id).await?.ok_or_else(revoked)?;
    let (mut makers, expires_at) = match own.session_of {
        Some(of) => {
            let token = context.engine.for_rights().token(&of).await?.ok_or_else(revoked)?;
            ([token.makers.unwrap_or_default(), vec![of]].concat(), token.expires_at)
        }
        None if own.subject.is_some() => (vec![own.name], UnixMs::MAX),
        None => (own.makers.unwrap_or_default(), own.expires_at),
    };
    makers.push(id.clone());
    if makers.len() > MAKERS_MAX {
        let why = format!("your token is the last of {MAKERS_MAX} that have created each other, which is the limit. Use an earlier one");
        return Err(Problem::new(ErrorCode::Conflict, why));
    }
    Ok((makers, expires_at))
}

pub fn check_name(name: &str) -> Result<(), Problem> {
    let is_name = (1..=limits::TOKEN_NAME_CHARS_MAX).contains(&name.trim().chars().count()) && !name.chars().any(char::is_control);
    if is_name { Ok(()) } else { Err(Misfit::value("name", format!("`{name}`"), "1 to 100 characters").into()) }
}

fn blank(now: UnixMs) -> Token {
    let (name, hash, made_by) = Default::default();
    Token {
        name,
        hash,
        grants: Vec::new(),
        created_at: now,
        expires_at: now,
        made_by,
        session_of: None,
        subject: None,
        makers: None,
        sponsors: Vec::new(),
    }
}

/// Generates the secret of a token, and stores its hash. Returns the text and the id of the token.
async fn make(context: &Context, token: Token, requester: Requester) -> Result<(String, String, Token), Problem> {
    let text = token::write(random()?);
    let parts = token::read(&text).ok_or_else(|| Problem::internal("a new token can't be read"))?;
    let token = Token { hash: token::hash(parts.secret).into(), made_by: context.caller.name.clone(), ..token };
    let id = parts.id.to_owned();
    context.engine.for_rights().put_token(&id, Some(token.clone()), requester).await?;
    Ok((text, id, token))
}

pub fn random<const N: usize>() -> Result<[u8; N], Problem> {
    let mut random = [0; N];
    // Up to 256 bytes are never a partial read (getrandom(2)).
    getrandom(&mut random, GetRandomFlags::empty()).map_err(Problem::internal)?;
    Ok(random)
}

/// `DELETE /tokens/{token}`
pub async fn revoke(context: Arc<Context>, request: Request) -> Answer {
    answer_end(&context, request, Holder::Token, ErrorCode::NoSuchToken, "there is no such token").await
}

/// `DELETE /sessions/{person}`
pub async fn sign_out(context: Arc<Context>, request: Request) -> Answer {
    answer_end(&context, request, Holder::Person, ErrorCode::NoSuchSession, "nobody with this name is signed in").await
}

async fn answer_end(context: &Context, mut request: Request, holder: Holder, code: ErrorCode, absent: &str) -> Answer {
    request.no_body().await?;
    let cascades = request.query.boolean(CASCADE)?.unwrap_or(false);
    match end(context, holder, request.path_value(), cascades).await? {
        0 => Err(Problem::new(code, absent)),
        _ => Ok(reply::empty(StatusCode::NO_CONTENT)),
    }
}

/// The holder of the access that ends.
#[derive(Clone, Copy)]
pub enum Holder {
    /// A token or a session, by its id.
    Token,
    /// All sessions with a name, and the tokens that this person has created as an owner.
    Person,
}

/// Revokes a token or the sessions of a person. If `cascades`, also the tokens that were created through them. Returns the number of all.
pub async fn end(context: &Context, holder: Holder, key: &str, cascades: bool) -> Result<usize, Problem> {
    let (mut count, mut is_current) = (0, context.engine.for_cluster().catch_up().await);
    loop {
        let tokens = context.engine.for_rights().tokens();
        let is_meant = |(id, token): &&(String, Token)| match holder {
            Holder::Token => id == key,
            Holder::Person => token.is_session() && *token.name == *key || token.ends_with(key),
        };
        let made = if cascades { token::made_through(key, &tokens) } else { Vec::new() };
        // The makers go last, so that another attempt still finds what they have created.
        let mut ids = Vec::new();
        for (id, token) in made.iter().rev().chain(tokens.iter().filter(is_meant)) {
            context.engine.for_rights().need_to_revoke(token)?;
            if !ids.contains(&id) {
                ids.push(id);
            }
        }
        for id in &ids {
            context.engine.for_rights().put_token(id, None, context.caller.requester(None)).await?;
        }
        count += ids.len();
        if ids.is_empty() && !is_current {
            return Err(EngineError::NoLeader("this controller can't tell which tokens exist".into()).into());
        }
        if ids.is_empty() || !cascades {
            return Ok(count);
        }
        // These tokens may have created others in the meantime.
        is_current = context.engine.for_cluster().catch_up().await;
    }
}

/// Begins a browser session for the caller, who has shown a token or comes from the identity provider. In the second case, the session
/// keeps the current rights. If `requester` is a repeated request, no session begins. Returns the text for the cookie.
pub async fn begin_session(context: &Context, requester: Requester) -> Result<String, Problem> {
    let Caller { name, token, identity, expires_at, rights, .. } = Caller::clone(&context.caller);
    let now = context.engine.for_cluster().checked_now().await?;
    let expires_at = expires_at.unwrap_or(UnixMs::MAX).min(now + SESSION_MS);
    let subject = identity.map(|identity| identity.subject().into());
    let grants = if subject.is_some() { rights.into_grants() } else { Vec::new() };
    let sponsors = if subject.is_some() { context.engine.for_rights().sponsors().await? } else { Vec::new() };
    Ok(make(context, Token { name, grants, expires_at, session_of: token, subject, sponsors, ..blank(now) }, requester).await?.0)
}
