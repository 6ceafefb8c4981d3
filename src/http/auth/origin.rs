//! Protects the API from pages of other sites in a browser on this machine.
//!
//! - Cross-site requests: with every request that may change something, a browser sends `Origin`. If it differs from `Host`, the request is
//!   refused. Besides, bodies must be `application/json`, and a page can't send that to another site without permission.
//! - DNS rebinding: an attacker can let the name of a page point to this server. Then `Origin` is right, but `Host` has a foreign name. So
//!   the server accepts only IP addresses, `localhost` and its configured names. This applies to every address, because published ports and
//!   port forwards make the server reachable for browsers.
//!
//! A reverse proxy may replace `Host`. So the origin and the host of `--public-url` count as the server's own, too. Headers such as
//! `X-Forwarded-Host` never count, because nothing proves that a proxy has written them.

use std::net::IpAddr;

use hyper::header::{HOST, HeaderMap, HeaderName, ORIGIN};
use warp::host::Authority;

use crate::message::problem::Problem;
use crate::site::Site;
use chrono_flow_model::ErrorCode;
use chrono_flow_model::text::shell::quoted;

const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// An error cuts a longer header.
const SHOWN_CHARS_MAX: usize = 100;

/// Why a request is accepted.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Way {
    Any,
    /// Only because of `--public-url`. So it has come through the proxy.
    Proxy,
}

/// Refuses a request if its host is not an IP address, `localhost`, one of the `allowed` names or that of the site. `authority` comes from
/// the target or the `Host` header.
pub fn check_host(headers: &HeaderMap, authority: Option<&Authority>, allowed: &[String], site: &Site) -> Result<Way, Problem> {
    let Some(authority) = authority.filter(|_| headers.get_all(HOST).iter().count() <= 1) else {
        return Err(Problem::malformed("the request must have exactly one `Host` header"));
    };
    if authority.as_str().contains('@') {
        return Err(Problem::malformed("the `Host` header must not contain a user"));
    }
    let host = authority.host();
    let name = host.strip_suffix('.').unwrap_or(host);
    let address = name.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(name);
    let is_name = |known: &str| known.eq_ignore_ascii_case(name);
    if address.parse::<IpAddr>().is_ok() || is_name("localhost") || allowed.iter().any(|known| is_name(known)) {
        return Ok(Way::Any);
    }
    if !site.host.is_empty() && is_name(&site.host) {
        return Ok(Way::Proxy);
    }
    let shown = shown(name);
    let detail = format!("the host name `{shown}` is not allowed. To allow it, start the server with --http-host {}", quoted(&shown));
    Err(Problem::new(ErrorCode::UnknownHost, detail))
}

/// Refuses a change that comes from a page of another site.
pub fn check_origin(method: &str, headers: &HeaderMap, authority: Option<&Authority>, site: &Site) -> Result<Way, Problem> {
    if matches!(method, "GET" | "HEAD" | "OPTIONS") {
        return Ok(Way::Any);
    }
    let host = authority.map_or("", Authority::as_str);
    let mut way = Way::Any;
    for origin in headers.get_all(ORIGIN) {
        let origin = String::from_utf8_lossy(origin.as_bytes());
        match origin.split_once("://") {
            Some((_, named)) if !host.is_empty() && named.eq_ignore_ascii_case(host) => {}
            Some(_) if origin.eq_ignore_ascii_case(&site.origin) => way = Way::Proxy,
            _ => return Err(cross_origin(&shown(&origin), &shown(host), site)),
        }
    }
    Ok(way)
}

fn cross_origin(origin: &str, host: &str, site: &Site) -> Problem {
    let advice = match site.origin.as_str() {
        _ if origin == "null" => "If a proxy adds the header `Referrer-Policy: no-referrer`, remove it there".to_owned(),
        "" => "If this is the address of your own reverse proxy, start the server with it as --public-url".to_owned(),
        public => format!("--public-url is at `{public}`. Open the pages there, or correct this flag"),
    };
    let detail =
        format!("pages of other sites may not send changes to this server: `Host` is `{host}`, but `Origin` is `{origin}`. {advice}");
    Problem::new(ErrorCode::CrossOrigin, detail)
}

fn shown(text: &str) -> String {
    text.chars().take(SHOWN_CHARS_MAX).collect()
}

/// Refuses a change by the session of a browser, unless the browser confirms that it comes from a page of this site.
pub fn check_session(method: &str, headers: &HeaderMap) -> Result<(), Problem> {
    let is_own_page = || headers.contains_key(ORIGIN) || headers.get(FETCH_SITE).is_some_and(|site| site == "same-origin");
    if matches!(method, "GET" | "HEAD" | "OPTIONS") || is_own_page() {
        return Ok(());
    }
    Err(Problem::new(ErrorCode::CrossOrigin, "a request with a browser session needs the header `Origin`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(text: &str) -> Authority {
        text.parse().unwrap()
    }

    #[test]
    fn only_ip_addresses_localhost_and_configured_host_names_are_accepted() {
        let allowed = ["Build.Example".to_owned()];
        let check = |authority: &str| check_host(&HeaderMap::new(), Some(&host(authority)), &allowed, &Site::default());
        for own in ["localhost:8080", "LOCALHOST", "localhost.", "127.0.0.1:8080", "[::1]:8080", "192.168.1.7", "build.example:80"] {
            assert_eq!(check(own), Ok(Way::Any), "{own}");
        }
        for other in ["evil.example:8080", "localhost.evil.example", "127.0.0.1.evil.example", "xlocalhost", "x.localhost", "localhost.."] {
            assert_eq!(check(other).unwrap_err().status.as_u16(), 421, "{other}");
        }
        assert_eq!(check("evil.example@127.0.0.1").unwrap_err().status.as_u16(), 400);
    }

    #[test]
    fn a_request_names_its_host_once() {
        let check = |names: &[&str]| {
            let mut headers = HeaderMap::new();
            for name in names {
                headers.append(HOST, name.parse().unwrap());
            }
            check_host(&headers, names.first().map(|name| host(name)).as_ref(), &[], &Site::default())
                .map_err(|problem| problem.status.as_u16())
        };
        assert_eq!(check(&["localhost"]), Ok(Way::Any));
        assert_eq!(check(&[]), Err(400));
        assert_eq!(check(&["localhost", "localhost"]), Err(400));
    }

    #[test]
    fn only_the_same_site_may_change_something() {
        let check = |method: &str, origins: &[&str]| {
            let mut headers = HeaderMap::new();
            for origin in origins {
                headers.append(ORIGIN, origin.parse().unwrap());
            }
            check_origin(method, &headers, Some(&host("localhost:8080")), &Site::default()).is_ok()
        };
        assert!(check("POST", &[]), "curl sends no Origin");
        assert!(check("POST", &["http://localhost:8080"]));
        assert!(check("DELETE", &["https://LOCALHOST:8080"]));
        assert!(check("GET", &["http://evil.example"]), "reading is the browser's to guard");
        for method in ["POST", "PUT", "PATCH", "DELETE"] {
            for origin in ["http://evil.example", "http://localhost:9999", "http://localhost", "null", "localhost:8080", ""] {
                assert!(!check(method, &[origin]), "{method} {origin}");
            }
        }
        assert!(!check("POST", &["http://localhost:8080", "http://evil.example"]));
    }
}
