//! The request that follows a redirect, by the rules of `curl --location`. Pure.

use bytes::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HOST, HeaderMap, LOCATION, TRANSFER_ENCODING};
use hyper::{Method, StatusCode};
use percent_encoding::{CONTROLS, percent_encode};
use url::Position;

use chrono_flow_platform::net::{Address, Cause, Failure, Request};

/// Follows the redirects of one request.
pub(super) struct Redirects {
    first: Request,
    /// The headers that only the server of the first request gets.
    private: Vec<String>,
}

impl Redirects {
    pub(super) fn of(mut first: Request, secret_headers: impl Iterator<Item = String>) -> Redirects {
        if let Some(login) = first.address.login() {
            first.headers.entry(AUTHORIZATION).or_insert(login);
        }
        let private = [AUTHORIZATION, COOKIE, HOST].iter().map(ToString::to_string).chain(secret_headers).collect();
        Redirects { first, private }
    }

    /// The next request, with notes on what it lacks. None if the response is not a redirect.
    pub(super) fn next(&self, last: &Request, status: StatusCode, headers: &HeaderMap) -> Result<Option<(Request, Vec<String>)>, Failure> {
        let Some(location) = headers.get(LOCATION).filter(|location| status.is_redirection() && !location.is_empty()) else {
            return Ok(None);
        };
        // The bytes beyond ASCII need not be UTF-8.
        let location = percent_encode(location.as_bytes(), CONTROLS).to_string();
        // Joining would encode some characters differently, which breaks a signed URL.
        let whole = match location.strip_prefix('/') {
            Some(rest) if !rest.starts_with(['/', '\\']) => format!("{}/{rest}", &last.address.url[..Position::BeforePath]),
            _ => location.clone(),
        };
        let joined = || Address::parse(last.address.url.join(&location).ok()?.as_str()).ok();
        let address = Some(whole).filter(|text| text.contains("://")).and_then(|text| Address::parse(&text).ok()).or_else(joined);
        let address = address.ok_or_else(|| Cause::Invalid.with("the redirect has no valid `Location`"))?;
        let (mut next, mut notes) = (Request { address, headers: self.first.headers.clone(), ..last.clone() }, Vec::new());
        let becomes_get = match status.as_u16() {
            301 | 302 => last.method == Method::POST,
            303 => !matches!(last.method, Method::GET | Method::HEAD),
            _ => false,
        };
        if becomes_get {
            notes.push(format!("after {}, the {} becomes a GET without a body", status.as_u16(), last.method));
            (next.method, next.body) = (Method::GET, Bytes::new());
        }
        if next.method != self.first.method {
            [CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING].iter().for_each(|name| drop(next.headers.remove(name)));
        }
        if next.address.url.origin() != self.first.address.url.origin() {
            let withheld = self.private.iter().filter(|name| next.headers.remove(*name).is_some());
            notes.extend(withheld.map(|name| format!("`{name}` is not sent to another host, port or scheme")));
        }
        Ok(Some((next, notes)))
    }
}
