//! Serves everything under the path of `--public-url`. Takes this prefix from each request, and adds it to the addresses in each response.
//!
//! Some proxies remove the prefix and others don't, and a request doesn't tell which. So the server accepts each path with and without the
//! prefix, and always answers with it. That also works for clients that connect directly.

use bytes::Bytes;
use hyper::Method;
use hyper::header::{ACCEPT, CONTENT_TYPE, COOKIE, HeaderMap, HeaderName, HeaderValue, LINK, LOCATION, REFRESH, SET_COOKIE};
use warp::reply::Response;

use crate::message::buffered::Buffered;
use crate::pages::assets::hash;
use crate::pages::preferences::BROWSER_ZONE_COOKIE;
use crate::routes::find::{self, is_route};
use crate::site::Site;
use chrono_flow_ui as ui;

/// The headers that have an address, and the text before it.
const ADDRESSES: [(HeaderName, &str); 3] = [(LOCATION, ""), (LINK, "<"), (REFRESH, "0;url=")];
/// These paths can be a prefix although routes continue them with a value, because that value is an id and never the name of a route.
const BEFORE_IDS: [&str; 2] = ["/jobs", "/runs"];
/// Routes with one of these segments are newer than release 3. A server may have their path as its prefix already, so they give way to it.
const NEWER: [&str; 7] = ["deadlines", "hook-keys", "hooks", "occurrences", "policies", "secrets", "timers"];

fn gives_way(pattern: &str) -> bool {
    pattern.split('/').any(|segment| NEWER.contains(&segment))
}

/// The patterns that also match the path of another route with the prefix.
fn rivals(site: &Site) -> impl Iterator<Item = &'static str> {
    let is_safe = site.prefix.is_empty() || BEFORE_IDS.contains(&site.prefix.as_str());
    find::all().filter(move |_| !is_safe).filter_map(|route| find::pattern_of(&site.outer(route.pattern)))
}

/// Reads `--public-url`. Refuses a path with which a request could have two meanings, unless one of them gives way.
pub fn site(public_url: Option<&str>) -> Result<Site, String> {
    let Some(url) = public_url else { return Ok(Site::default()) };
    let refuse = |why: String| format!("--public-url is `{url}`; {why}");
    let site = Site::parse(url).map_err(refuse)?;
    if !rivals(&site).all(gives_way) {
        return Err(refuse(format!("this server has routes of its own under `{}`. Choose another path, such as /cron", site.prefix)));
    }
    Ok(site)
}

/// Logs it if the prefix hides some paths of a route.
pub fn warn_of_rival(site: &Site) {
    if let Some(pattern) = rivals(site).next() {
        let (example, whole) = (site.outer("/jobs"), site.outer(pattern));
        log::warn!("with this --public-url, {example} means /jobs, and not {pattern}. Use {whole}, and let the proxy pass the path on");
    }
}

/// The path of a request without the prefix. The public URL itself leads a browser to the pages, also if a newer route has that path.
pub fn requested<'a>(site: &Site, method: &Method, path: &'a str, headers: &HeaderMap) -> &'a str {
    let wants_page =
        || method.is_safe() && headers.get(ACCEPT).is_some_and(|kinds| kinds.to_str().is_ok_and(|it| it.contains("text/html")));
    if path == site.prefix && wants_page() && find::pattern_of(path).is_some_and(gives_way) { "/" } else { inner(site, path) }
}

/// The address without the prefix, as the routes know it. It may have a query.
pub fn inner<'a>(site: &Site, address: &'a str) -> &'a str {
    let is_known = |address: &str| is_route(address.split('?').next().unwrap_or_default());
    match address.strip_prefix(&site.prefix).filter(|_| !site.prefix.is_empty()) {
        Some(rest) if rest.starts_with('/') && (is_known(rest) || !is_known(address)) => rest,
        Some("") if !is_known(address) => "/",
        _ => address,
    }
}

/// Servers under different paths of one host must not overwrite each other's cookies. `Path` can't separate them, because browsers accept
/// a `__Host-` cookie only with `Path=/`. So the names end with this text.
fn cookie_suffix(site: &Site) -> String {
    format!("-{}", hash(&site.prefix))
}

/// Keeps only the cookies of this site, with the names that handlers know.
pub fn take_cookies(site: &Site, headers: &mut HeaderMap) {
    if site.prefix.is_empty() {
        return;
    }
    let suffix = cookie_suffix(site);
    let own = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        // A script sets this one. It is the same for all sites.
        let name = if name.trim() == BROWSER_ZONE_COOKIE { name } else { name.strip_suffix(&suffix)? };
        Some(format!("{name}={value}"))
    };
    rewrite(headers, COOKIE, |cookies| cookies.split(';').filter_map(own).collect::<Vec<_>>().join(";"));
}

/// Adds the prefix to the headers, the cookies and the page of a response.
pub async fn add(site: &Site, response: Response) -> Response {
    if site.prefix.is_empty() {
        return response;
    }
    let (mut head, mut body) = response.into_parts();
    for (name, before) in ADDRESSES {
        rewrite(&mut head.headers, name, |value| match value.strip_prefix(before).filter(|address| address.starts_with('/')) {
            Some(address) => format!("{before}{}", site.outer(address)),
            None => value.to_owned(),
        });
    }
    rewrite(&mut head.headers, SET_COOKIE, |cookie| {
        let cookie = cookie.replacen('=', &format!("{}=", cookie_suffix(site)), 1);
        // Pages can be opened with and without the prefix.
        cookie.split("; ").map(|part| if part.starts_with("Path=") { "Path=/" } else { part }).collect::<Vec<_>>().join("; ")
    });
    if head.headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html")) {
        let page = Buffered::of(Response::new(body)).await.text;
        body = Bytes::from(ui::under(&site.prefix, page)).into();
    }
    Response::from_parts(head, body)
}

/// Changes each value of a header.
fn rewrite(headers: &mut HeaderMap, name: HeaderName, change: impl Fn(&str) -> String) {
    let values = headers.get_all(&name).iter().map(|value| change(&String::from_utf8_lossy(value.as_bytes())));
    // As bytes, because the conversions from text take only ASCII.
    let values: Vec<HeaderValue> = values.filter_map(|value| HeaderValue::from_bytes(value.as_bytes()).ok()).collect();
    headers.remove(&name);
    headers.extend(values.into_iter().map(|value| (name.clone(), value)));
}
