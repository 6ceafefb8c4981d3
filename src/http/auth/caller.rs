//! The caller of a request. It is identified before the request is processed.
//!
//! A bearer token or the session of a browser identifies the caller. So does an ID token from an identity provider. Without any of them, a
//! local process of the server's own user may do everything, because it could read the server's files anyway. All other callers are
//! unknown, and have no rights.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use hyper::StatusCode;
use hyper::header::{AUTHORIZATION, COOKIE, HeaderMap, HeaderValue, WWW_AUTHENTICATE};
use serde_json::Value;

use crate::engine::api::Requester;
use crate::http::Context;
use crate::http::api::rights::tokens::SESSION_MS;
use crate::http::message::problem::Problem;
use crate::model::rights::identity::host;
use crate::model::rights::{actor, token};
use crate::model::{Grant, Identity, Rights, Role, Token, UnixMs};
use crate::oidc::Trouble;

use super::origin;
use super::peer::Peer;

/// The cookies of a session. The first one is for TLS: browsers don't accept it from other sites or over plain text.
pub const SESSION_COOKIES: [&str; 2] = ["__Host-cflow", "cflow"];
/// The headers of proxies. A request with one of them comes from somebody else than the connection.
const OF_PROXIES: [&str; 3] = ["forwarded", "via", "x-real-ip"];
const OF_PROXIES_PREFIX: &str = "x-forwarded-";

#[derive(Clone, PartialEq, Debug)]
pub struct Caller {
    /// The name in revisions and in the audit.
    pub name: Box<str>,
    pub address: IpAddr,
    /// The id of the token.
    pub token: Option<Box<str>>,
    /// Set if an identity provider has identified the caller, so that there is no token of this server.
    pub identity: Option<Arc<Identity>>,
    /// Whether this is the session of a browser.
    pub is_session: bool,
    pub expires_at: Option<UnixMs>,
    pub rights: Rights,
}

impl Caller {
    fn without_token(name: &str, address: IpAddr, rights: Rights) -> Caller {
        Caller { name: name.into(), address, token: None, identity: None, is_session: false, expires_at: None, rights }
    }

    pub fn nobody() -> Caller {
        Caller::without_token(actor::NOBODY, Ipv4Addr::UNSPECIFIED.into(), Rights::default())
    }

    /// Identifies the caller of a request.
    pub async fn of(context: &Context, method: &str, headers: &HeaderMap, peer: Option<Peer>) -> Result<Caller, Problem> {
        let address = peer.map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.address);
        if let Some(text) = bearer(headers)? {
            return match token::is_of_provider(text) {
                true => Caller::by_id_token(context, text, address).await,
                false => Caller::by_token(context, text, address).await,
            };
        }
        for text in cookies(headers, &SESSION_COOKIES) {
            match Caller::by_token(context, text, address).await {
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
        let valid = valid_token(context, parts.id).await?.filter(|known| known.has_secret(parts.secret));
        let unknown = || refused("this token has expired, was revoked, or belongs to another cluster");
        let own = valid.ok_or_else(unknown)?;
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
        let issuers = context.engine.issuers().await?;
        let identity = context.providers.bearer(text, issuers.iter().map(Box::as_ref)).await.map_err(|trouble| match trouble {
            Trouble::Refused(why) => refused(&why),
            Trouble::Away(why) => Problem::unavailable(format!("can't check this ID token now: {why}")),
        })?;
        let expires_at = identity.claims.get("exp").and_then(Value::as_f64).map(|seconds| UnixMs::from_secs(seconds as i64));
        Ok(Caller { expires_at, ..Caller::of_identity(context.engine.grants_of(&identity).await?, identity, address)? })
    }

    /// A caller with the rights that the rules give to this identity.
    pub fn of_identity(grants: Vec<Grant>, identity: Identity, address: IpAddr) -> Result<Caller, Problem> {
        let name = actor::distinct(&identity.name(), &format!("identity at {}", host(&identity.issuer)));
        if grants.is_empty() {
            let groups = identity.groups();
            let groups = if groups.is_empty() { "no groups".to_owned() } else { format!("the groups {}", groups.join(", ")) };
            return Err(forbidden(format!("no access rule is for {name}, with {groups}. Ask an admin to create one")));
        }
        Ok(Caller { identity: Some(Arc::new(identity)), ..Caller::without_token(&name, address, Rights::of(grants)) })
    }

    /// Whether the caller was identified by a token, a session or a provider, which can expire.
    pub fn is_known(&self) -> bool {
        self.token.is_some() || self.identity.is_some()
    }

    /// Whether the caller's token, session or identity is still valid.
    pub async fn is_still_welcome(&self, context: &Context) -> Result<bool, Problem> {
        if let Some(identity) = &self.identity {
            // ID tokens are valid for a few minutes. A caller may wait longer than that for a job.
            let is_over = self.expires_at.is_some_and(|expires_at| context.now_to_show().since(expires_at) >= SESSION_MS);
            let grants = context.engine.grants_of(identity).await?;
            return Ok(!is_over && Rights::of(grants) == self.rights);
        }
        let Some(id) = &self.token else { return Ok(true) };
        match valid_token(context, id).await?.map(|token| token.session_of) {
            Some(Some(id)) => Ok(valid_token(context, &id).await?.is_some()),
            known => Ok(known.is_some()),
        }
    }

    /// Refuses callers that have this role on no folder. `guard` checks the folder later.
    pub fn check(&self, role: Role) -> Result<(), Problem> {
        // The role `admin` must apply to everything, because its actions affect all users.
        let own = if role == Role::Admin { self.rights.everywhere() } else { self.rights.somewhere() };
        match own {
            Some(own) if own >= role => Ok(()),
            None if !self.is_known() => Err(stranger()),
            _ => Err(forbidden(format!("this needs the role `{}`, which {} does not have", role.name(), self.name))),
        }
    }

    /// Whether the caller may see and do everything.
    pub fn may_do_all(&self) -> bool {
        self.rights.everywhere() == Some(Role::Admin)
    }

    /// `request` is method, path and `Idempotency-Key`. The same key of another caller means another request.
    pub fn requester(&self, request: Option<String>) -> Requester {
        let own = self.token.as_deref().map(str::to_owned).or_else(|| self.identity.as_ref().map(|identity| identity.subject()));
        let key = match own {
            Some(own) => request.map(|request| format!("{own} {request}")),
            None => request,
        };
        Requester { author: self.name.to_string(), address: self.address.to_string(), key }
    }
}

async fn valid_token(context: &Context, id: &str) -> Result<Option<Token>, Problem> {
    let now = context.now_to_show();
    Ok(context.engine.token(id).await?.filter(|token| token.expires_at > now))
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

/// The values of these cookies, in this order.
pub fn cookies<'a>(headers: &'a HeaderMap, names: &[&'static str]) -> Vec<&'a str> {
    let all = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok()).flat_map(|text| text.split(';'));
    let pairs: Vec<(&str, &str)> = all.filter_map(|pair| pair.trim().split_once('=')).collect();
    names.iter().filter_map(|wanted| pairs.iter().find(|(name, _)| name == wanted)).map(|(_, value)| *value).collect()
}

fn is_passed_on(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| OF_PROXIES.contains(&name.as_str()) || name.as_str().starts_with(OF_PROXIES_PREFIX))
}

fn unauthenticated(code: &'static str, detail: &str) -> Problem {
    let scheme = HeaderValue::from_static("Bearer realm=\"chrono-flow\"");
    Problem::new(StatusCode::UNAUTHORIZED, code, detail).header(WWW_AUTHENTICATE, scheme)
}

fn refused(detail: &str) -> Problem {
    unauthenticated("invalid_token", detail)
}

fn stranger() -> Problem {
    unauthenticated("token_needed", "this request needs a token. Send it in the header `Authorization: Bearer cflow_…`")
}

pub fn forbidden(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, "forbidden", detail)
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
        assert_eq!(cookies(&headers, &SESSION_COOKIES), ["strict", "weak"]);
    }

    #[test]
    fn proxies_are_recognized_by_their_headers() {
        for name in ["forwarded", "via", "x-real-ip", "x-forwarded-for", "x-forwarded-proto", "x-forwarded-anything"] {
            assert!(is_passed_on(&headers(&[(name, "")])), "{name}");
        }
        assert!(!is_passed_on(&headers(&[("host", "localhost"), ("user-agent", "curl")])));
    }
}
