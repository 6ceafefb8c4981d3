//! Identifies the caller of a request, before the request is processed.
//!
//! A bearer token or the session of a browser identifies the caller. So does an ID token from an identity provider. Without any of them, a
//! local process of the server's own user may do everything, because it could read the server's files anyway. All other callers are
//! unknown, and have no rights.

use std::net::{IpAddr, Ipv4Addr};

use hyper::StatusCode;
use hyper::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use serde_json::Value;

use crate::oidc::Trouble;
use chrono_flow_model::rights::{actor, token};
use chrono_flow_model::{ErrorCode, Rights, Token, UnixMs};

use super::auth::caller::{Caller, SESSION_MS, unauthenticated};
use super::auth::origin;
use super::auth::peer::Peer;
use super::context::Context;
use super::message::cookies;
use super::message::problem::Problem;

/// The cookies of a session. The first one is for TLS: browsers don't accept it from other sites or over plain text.
pub const SESSION_COOKIES: [&str; 2] = ["__Host-cflow", "cflow"];
/// The headers of proxies. A request with one of them comes from somebody else than the connection.
const OF_PROXIES: [&str; 3] = ["forwarded", "via", "x-real-ip"];
const OF_PROXIES_PREFIX: &str = "x-forwarded-";

/// Identifies the caller of a request.
pub async fn caller(context: &Context, method: &str, headers: &HeaderMap, peer: Option<Peer>) -> Result<Caller, Problem> {
    let address = peer.map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.address);
    if let Some(text) = bearer(headers)? {
        return match token::is_of_provider(text) {
            true => by_id_token(context, text, address).await,
            false => by_token(context, text, address).await,
        };
    }
    for text in cookies::read(headers, &SESSION_COOKIES) {
        match by_token(context, text, address).await {
            Ok(caller) if caller.is_session => {
                origin::check_session(method, headers)?;
                return Ok(caller);
            }
            // An expired session has no effect. But if the ledger can't be asked, the request fails.
            Err(problem) if problem.status != StatusCode::UNAUTHORIZED => return Err(problem),
            _ => {}
        }
    }
    let is_local = peer.is_some_and(|peer| peer.is_own_user) && !is_passed_on(headers);
    Ok(match () {
        () if is_local => Caller::without_token(actor::LOCAL, address, Rights::all()),
        () if context.settings.is_open => Caller::without_token(actor::SOMEBODY, address, Rights::all()),
        () => Caller::without_token(actor::NOBODY, address, Rights::default()),
    })
}

/// Identifies the owner of a token.
pub async fn by_token(context: &Context, text: &str, address: IpAddr) -> Result<Caller, Problem> {
    let Some(parts) = token::read(text) else {
        return Err(refused("this is not a valid token. Check that you have copied all of it"));
    };
    let unknown = || refused("this token has expired, was revoked, or belongs to another cluster");
    let own = context.engine.for_rights().token(parts.id).await?.filter(|known| known.has_secret(parts.secret)).ok_or_else(unknown)?;
    context.engine.for_rights().note_token_use(parts.id, &own);
    if own.expires_at <= context.now_to_show() {
        if !own.is_session() {
            context.refusals.tell(format_args!("the token `{}` from {address} has expired at {}", own.name, own.expires_at));
        }
        return Err(unknown());
    }
    let rights = match &own.session_of {
        Some(id) => valid_token(context, id).await?.ok_or_else(unknown)?.grants,
        None => own.grants,
    };
    Ok(Caller {
        name: actor::distinct(&own.name, &format!("token {}", own.session_of.as_deref().unwrap_or(parts.id))),
        address,
        token: Some(parts.id.into()),
        identity: None,
        is_session: own.session_of.is_some() || own.subject.is_some(),
        expires_at: Some(own.expires_at),
        rights: Rights::of(rights),
    })
}

/// Identifies a program by an ID token from an identity provider.
async fn by_id_token(context: &Context, text: &str, address: IpAddr) -> Result<Caller, Problem> {
    let issuers = context.engine.for_rights().issuers().await?;
    let identity = context.providers.bearer(text, issuers.iter().map(Box::as_ref)).await.map_err(|trouble| match trouble {
        Trouble::Refused(why) => refused(&why),
        Trouble::Away(why) => Problem::unavailable(format!("can't check this ID token now: {why}")),
    })?;
    let expires_at = identity.claims.get("exp").and_then(Value::as_f64).map(|seconds| UnixMs::from_secs(seconds as i64));
    Ok(Caller { expires_at, ..Caller::of_identity(context.engine.for_rights().grants_of(&identity).await?, identity, address)? })
}

/// Whether the caller's token, session or identity is still valid.
pub async fn is_still_valid(context: &Context) -> Result<bool, Problem> {
    let caller = &context.caller;
    if let Some(identity) = &caller.identity {
        // ID tokens are valid for a few minutes. A caller may wait longer than that for a job.
        let is_over = caller.expires_at.is_some_and(|expires_at| context.now_to_show().since(expires_at) >= SESSION_MS);
        let grants = context.engine.for_rights().grants_of(identity).await?;
        return Ok(!is_over && Rights::of(grants) == caller.rights);
    }
    let Some(id) = &caller.token else { return Ok(true) };
    match valid_token(context, id).await?.map(|token| token.session_of) {
        Some(Some(id)) => Ok(valid_token(context, &id).await?.is_some()),
        known => Ok(known.is_some()),
    }
}

async fn valid_token(context: &Context, id: &str) -> Result<Option<Token>, Problem> {
    let now = context.now_to_show();
    Ok(context.engine.for_rights().token(id).await?.filter(|token| token.expires_at > now))
}

/// The token in `Authorization`. Ignores other schemes, which are for proxies.
fn bearer(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let (first, second) = (values.next(), values.next());
    if second.is_some() {
        return Err(Problem::malformed("the request has more than one `Authorization` header"));
    }
    let value = first.map_or(&[][..], HeaderValue::as_bytes);
    let (scheme, token) = value.split_at(value.iter().position(u8::is_ascii_whitespace).unwrap_or(value.len()));
    // An empty or unreadable token is a wrong token. Without one, the caller could count as the user of the server.
    Ok(scheme.eq_ignore_ascii_case(b"bearer").then(|| std::str::from_utf8(token).unwrap_or_default().trim()))
}

fn is_passed_on(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| OF_PROXIES.contains(&name.as_str()) || name.as_str().starts_with(OF_PROXIES_PREFIX))
}

fn refused(detail: &str) -> Problem {
    unauthenticated(ErrorCode::InvalidToken, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, value.parse().unwrap());
        }
        headers
    }

    #[test]
    fn at_most_one_bearer_token_is_accepted() {
        let read = |pairs: &[(&'static str, &str)]| bearer(&headers(pairs)).map(|token| token.map(str::to_owned));
        assert_eq!(read(&[("authorization", "Bearer abc")]), Ok(Some("abc".into())));
        assert_eq!(read(&[("authorization", "bearer  abc ")]), Ok(Some("abc".into())));
        assert_eq!(read(&[("authorization", "Basic abc")]), Ok(None));
        assert!(read(&[("authorization", "Bearer a"), ("authorization", "Bearer b")]).is_err());
    }

    #[test]
    fn the_stricter_cookie_goes_first() {
        let headers = headers(&[("cookie", "theme=dark; cflow=weak"), ("cookie", "__Host-cflow=strict;x")]);
        assert_eq!(cookies::read(&headers, &SESSION_COOKIES), ["strict", "weak"]);
    }

    #[test]
    fn proxies_are_recognized_by_their_headers() {
        for name in ["forwarded", "via", "x-real-ip", "x-forwarded-for", "x-forwarded-proto", "x-forwarded-anything"] {
            assert!(is_passed_on(&headers(&[(name, "")])), "{name}");
        }
        assert!(!is_passed_on(&headers(&[("host", "localhost"), ("user-agent", "curl")])));
    }
}
