//! Reads and sets cookies.

use hyper::header::{COOKIE, HeaderMap, HeaderValue, SET_COOKIE};
use warp::reply::Response;

/// The values of these cookies, in this order.
pub fn read<'a>(headers: &'a HeaderMap, names: &[&'static str]) -> Vec<&'a str> {
    let all = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok()).flat_map(|text| text.split(';'));
    let pairs: Vec<(&str, &str)> = all.filter_map(|pair| pair.trim().split_once('=')).collect();
    names.iter().filter_map(|wanted| pairs.iter().find(|(name, _)| name == wanted)).map(|(_, value)| *value).collect()
}

/// A cookie that scripts can't read.
pub struct Cookie<'a> {
    pub name: &'a str,
    pub value: &'a str,
    pub path: &'a str,
    /// 0 deletes the cookie.
    pub age_s: i64,
    /// `Strict` or `Lax`.
    pub same_site: &'a str,
    /// Browsers send it only over TLS.
    pub is_secure: bool,
}

/// Adds the cookie to those of the response. Leaves it out if it is not a valid header.
pub fn set(response: &mut Response, cookie: &Cookie) {
    let Cookie { name, value, path, age_s, same_site, is_secure } = *cookie;
    let secure = if is_secure { "; Secure" } else { "" };
    let text = format!("{name}={value}; Path={path}; Max-Age={age_s}; HttpOnly; SameSite={same_site}{secure}");
    // As bytes, because the conversions from text take only ASCII.
    if let Ok(header) = HeaderValue::from_bytes(text.as_bytes()) {
        response.headers_mut().append(SET_COOKIE, header);
    }
}
