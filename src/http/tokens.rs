//! `/tokens` and `/whoami`: the tokens for the API, and the rights of the caller.

use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::LOCATION;
use rustix::rand::{GetRandomFlags, getrandom};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::engine::api::Asker;
use crate::model::{Grant, Misfit, Role, Token, UnixMs, limits, token};

use super::caller::Caller;
use super::problem::Problem;
use super::request::Request;
use super::router::Answer;
use super::{Context, folders, json, reply};

const DAY_MS: i64 = 86_400_000;
/// How long a token is valid by default, and at most.
const EXPIRES_MS_DEFAULT: i64 = 90 * DAY_MS;
const EXPIRES_MS_MAX: i64 = 3_660 * DAY_MS;
/// How long a browser stays signed in.
pub const SESSION_MS: i64 = 12 * 3_600_000;

/// A new API token.
#[derive(Deserialize, JsonSchema)]
#[schemars(example = json!({"name": "deploy", "grants": [{"role": "editor", "folder": "billing"}]}))]
pub struct NewToken {
    /// The name of the token, such as its user. The audit log shows it for each change.
    #[schemars(length(min = 1, max = limits::TOKEN_NAME_CHARS_MAX), extend("format" = "name"))]
    name: Box<str>,
    /// The roles of the token.
    #[schemars(length(min = 1, max = limits::GRANTS_MAX))]
    grants: Vec<Grant>,
    /// When it expires. null: in 90 days.
    #[serde(default)]
    expires_at: Option<UnixMs>,
}

/// An API token, without its secret.
#[derive(Serialize, JsonSchema)]
pub struct TokenView {
    /// The id of the token: the 8 characters after `cflow_`.
    id: String,
    /// The name of the token.
    name: Box<str>,
    /// The roles of the token.
    grants: Vec<Grant>,
    /// When the token was created.
    created_at: UnixMs,
    /// When it expires.
    expires_at: UnixMs,
    /// Who created the token.
    made_by: Box<str>,
    /// For a browser session: the token that was used to sign in. The session ends with this token.
    session_of: Option<Box<str>>,
    /// For a browser session: the permanent id of the person at the identity provider (`sub`).
    subject: Option<Box<str>>,
    /// The token itself. It is shown only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
}

impl TokenView {
    fn new(id: String, token: Token) -> TokenView {
        let Token { name, grants, created_at, expires_at, made_by, session_of, subject, .. } = token;
        TokenView { id, name, grants, created_at, expires_at, made_by, session_of, subject, token: None }
    }
}

/// The caller.
#[derive(Serialize, JsonSchema)]
pub struct WhoAmI {
    /// The name of the token or the person. `local`: the user that runs the server, on the same machine.
    name: Box<str>,
    /// The roles of the caller.
    grants: Vec<Grant>,
    /// The id of the token. null: the caller has no token.
    token_id: Option<Box<str>>,
    /// When the token expires.
    expires_at: Option<UnixMs>,
}

/// `GET /whoami`
pub async fn whoami(context: Arc<Context>, _: Request) -> Answer {
    let Caller { name, rights, token, expires_at, .. } = Caller::clone(&context.caller);
    reply::json(StatusCode::OK, &WhoAmI { name, grants: rights.into_grants(), token_id: token, expires_at })
}

/// `GET /tokens`
pub async fn list(context: Arc<Context>, _: Request) -> Answer {
    context.engine.catch_up().await;
    reply::json(StatusCode::OK, &views(&context))
}

/// All tokens, the newest first.
pub fn views(context: &Context) -> Vec<TokenView> {
    let mut views: Vec<TokenView> = context.engine.tokens().into_iter().map(|(id, token)| TokenView::new(id, token)).collect();
    views.sort_by_key(|view| std::cmp::Reverse(view.created_at));
    views
}

/// `POST /tokens`
pub async fn create(context: Arc<Context>, mut request: Request) -> Answer {
    let NewToken { name, grants, expires_at } = json::read(request.object().await?)?;
    let (text, id, token) = make_named(&context, &name, grants, expires_at).await?;
    let view = TokenView { token: Some(text), ..TokenView::new(id.clone(), token) };
    let mut response = reply::json(StatusCode::CREATED, &view)?;
    reply::set(&mut response, LOCATION, &format!("/tokens/{id}"));
    Ok(response)
}

/// Creates a token at a user's request. Returns its text, which is not stored, and its id.
pub async fn make_named(
    context: &Context,
    name: &str,
    grants: Vec<Grant>,
    expires_at: Option<UnixMs>,
) -> Result<(String, String, Token), Problem> {
    check_name(name)?;
    let now = context.engine.checked_now().await?;
    let expires_at = expires_at.unwrap_or(now + EXPIRES_MS_DEFAULT);
    if expires_at <= now || expires_at > now + EXPIRES_MS_MAX {
        return Err(Misfit::value("expires_at", format!("`{expires_at}`"), "a time within the next ten years").into());
    }
    let grants = checked(grants)?;
    let asker = context.caller.asker(None);
    make(context, Token { name: name.into(), grants, created_at: now, expires_at, ..blank(now) }, asker).await
}

pub fn check_name(name: &str) -> Result<(), Problem> {
    let is_name = (1..=limits::TOKEN_NAME_CHARS_MAX).contains(&name.trim().chars().count()) && !name.chars().any(char::is_control);
    if is_name { Ok(()) } else { Err(Misfit::value("name", format!("`{name}`"), "1 to 100 characters").into()) }
}

/// The role that the user has chosen in a form.
pub fn role(name: &str) -> Result<Role, Problem> {
    Role::ALL.into_iter().find(|known| known.name() == name).ok_or_else(|| Problem::malformed("there is no such role"))
}

fn blank(now: UnixMs) -> Token {
    let (name, hash, made_by) = Default::default();
    Token { name, hash, grants: Vec::new(), created_at: now, expires_at: now, made_by, session_of: None, subject: None }
}

/// Validates grants, and converts them to the stored form.
pub fn checked(mut grants: Vec<Grant>) -> Result<Vec<Grant>, Problem> {
    for (index, grant) in grants.iter_mut().enumerate() {
        let Some(folder) = &grant.folder else { continue };
        if grant.role == Role::Admin {
            let found = format!("`{folder}`");
            return Err(Misfit::value(format!("grants.{index}.folder"), found, "null, because the role `admin` is for everything").into());
        }
        grant.folder = Some(folders::path(folder, "folder")?.into());
    }
    Ok(grants)
}

/// Generates the secret of a token, and stores its hash. Returns the text and the id of the token.
async fn make(context: &Context, token: Token, asker: Asker) -> Result<(String, String, Token), Problem> {
    let text = token::write(random()?);
    let parts = token::read(&text).ok_or_else(|| Problem::internal("a new token can't be read"))?;
    let token = Token { hash: token::hash(parts.secret).into(), made_by: context.caller.name.clone(), ..token };
    let id = parts.id.to_owned();
    context.engine.put_token(&id, Some(token.clone()), asker).await?;
    Ok((text, id, token))
}

pub fn random<const N: usize>() -> Result<[u8; N], Problem> {
    let mut random = [0; N];
    // Up to 256 bytes are never a partial read (getrandom(2)).
    getrandom(&mut random, GetRandomFlags::empty()).map_err(Problem::internal)?;
    Ok(random)
}

/// `DELETE /tokens/{token}`
pub async fn revoke(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    let id = request.path_value();
    if !context.engine.tokens().iter().any(|(known, _)| known == id) && context.engine.token(id).await?.is_none() {
        return Err(Problem::new(StatusCode::NOT_FOUND, "no_such_token", "there is no such token"));
    }
    context.engine.put_token(id, None, context.caller.asker(None)).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

/// `DELETE /sessions/{person}`
pub async fn sign_out(context: Arc<Context>, mut request: Request) -> Answer {
    request.no_body().await?;
    match end_sessions(&context, request.path_value()).await? {
        0 => Err(Problem::new(StatusCode::NOT_FOUND, "no_such_session", "nobody with this name is signed in")),
        _ => Ok(reply::empty(StatusCode::NO_CONTENT)),
    }
}

/// Ends all sessions with this name. Returns their number.
pub async fn end_sessions(context: &Context, name: &str) -> Result<usize, Problem> {
    context.engine.catch_up().await;
    let sessions = context.engine.tokens().into_iter().filter(|(_, token)| token.is_session() && *token.name == *name);
    let ids: Vec<String> = sessions.map(|(id, _)| id).collect();
    for id in &ids {
        context.engine.put_token(id, None, context.caller.asker(None)).await?;
    }
    Ok(ids.len())
}

/// Begins a browser session for the caller, who has shown a token or comes from the identity provider. In the second case, the session
/// keeps the current rights. If `asker` is a repeated request, no session begins. Returns the text for the cookie.
pub async fn begin_session(context: &Context, asker: Asker) -> Result<String, Problem> {
    let Caller { name, token, identity, expires_at, rights, .. } = Caller::clone(&context.caller);
    let now = context.engine.checked_now().await?;
    let expires_at = expires_at.unwrap_or(UnixMs::MAX).min(now + SESSION_MS);
    let subject = identity.map(|identity| identity.subject().into());
    let grants = if subject.is_some() { rights.into_grants() } else { Vec::new() };
    Ok(make(context, Token { name, grants, expires_at, session_of: token, subject, ..blank(now) }, asker).await?.0)
}
