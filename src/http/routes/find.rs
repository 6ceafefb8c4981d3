//! Finds the route of a request.
//!
//! With a table, a wrong path gets 404, and a wrong method gets 405 with `Allow`. A chain of warp's filters can't do that exactly.

use crate::message::problem::Problem;
use crate::message::query;

use super::api::ROUTES;
use super::pages::PAGES;
use super::route::Route;

/// The values that may contain slashes. Each is the end of its pattern. Clients send `%2F`, but nginx decodes that if it removes a prefix.
const WITH_SLASHES: [&str; 5] = ["{name}", "{key}", "{path}", "{rule}", "{person}"];

/// The routes of the API, and then the pages.
pub fn all() -> impl Iterator<Item = &'static Route> + Clone {
    ROUTES.iter().chain(PAGES)
}

/// Whether a browser can open this address.
pub fn is_page(address: &str) -> bool {
    address.starts_with("/ui/") && find("GET", address.split('?').next().unwrap_or_default()).is_ok()
}

/// Whether a route has this path, with any method.
pub fn is_route(path: &str) -> bool {
    pattern_of(path).is_some()
}

/// The pattern of the routes that have this path.
pub fn pattern_of(path: &str) -> Option<&'static str> {
    all().map(|route| route.pattern).find(|pattern| matched(pattern, path).is_some())
}

pub enum Found {
    Handler(&'static Route, Vec<String>),
    /// The methods of the path, for an OPTIONS request.
    Options(String),
}

pub fn find(method: &str, path: &str) -> Result<Found, Problem> {
    let Some((pattern, raw_values)) = all().find_map(|route| Some((route.pattern, matched(route.pattern, path)?))) else {
        return Err(no_route(path));
    };
    let of_path = || all().filter(|route| route.pattern == pattern);
    let wanted = if method == "HEAD" { "GET" } else { method };
    if let Some(route) = of_path().find(|route| route.method == wanted) {
        let values: Option<Vec<String>> = raw_values.into_iter().map(|value| query::decode(value, false)).collect();
        let values = values.ok_or_else(|| Problem::malformed("the path is not percent-encoded UTF-8"))?;
        return Ok(Found::Handler(route, values));
    }
    let mut allowed: Vec<&str> = of_path().map(|route| route.method).collect();
    if allowed.contains(&"GET") {
        allowed.push("HEAD");
    }
    allowed.push("OPTIONS");
    let allowed = allowed.join(", ");
    if method == "OPTIONS" { Ok(Found::Options(allowed)) } else { Err(Problem::method_not_allowed(method, &allowed)) }
}

fn no_route(path: &str) -> Problem {
    let mut problem = Problem::no_such_path(path);
    if path.find("/ui/").is_some_and(|at| is_route(&path[at..])) {
        problem.detail += ". If a reverse proxy serves the pages under this path, --public-url must end with the part before /ui/";
    }
    problem
}

/// The values for the braces in the pattern. None if the path does not match.
fn matched<'a>(pattern: &str, path: &'a str) -> Option<Vec<&'a str>> {
    // Each request tries many patterns, and nearly all differ at one of their ends.
    let agree = |(expected, found): (u8, u8)| expected == found;
    let heads = pattern.bytes().take_while(|byte| *byte != b'{').zip(path.bytes());
    let tails = pattern.bytes().rev().take_while(|byte| *byte != b'}').zip(path.bytes().rev());
    if !heads.chain(tails).all(agree) {
        return None;
    }
    let mut values = Vec::new();
    let takes_rest = WITH_SLASHES.iter().any(|value| pattern.ends_with(value));
    let mut segments = path.splitn(if takes_rest { pattern.split('/').count() } else { usize::MAX }, '/');
    for expected in pattern.split('/') {
        let segment = segments.next()?;
        if expected.starts_with('{') {
            if segment.is_empty() {
                return None;
            }
            values.push(segment);
        } else if segment != expected {
            return None;
        }
    }
    segments.next().is_none().then_some(values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::reply;

    fn found(method: &str, path: &str) -> Result<(&'static str, Vec<String>), (u16, String)> {
        match find(method, path) {
            Ok(Found::Handler(route, values)) => Ok((route.pattern, values)),
            Ok(Found::Options(allowed)) => Err((204, allowed)),
            Err(problem) => {
                let response = reply::problem(problem);
                let allowed = response.headers().get("allow").map_or("", |value| value.to_str().unwrap()).to_owned();
                Err((response.status().as_u16(), allowed))
            }
        }
    }

    #[test]
    fn paths_find_their_route_and_values_are_decoded() {
        assert_eq!(found("GET", "/jobs"), Ok(("/jobs", vec![])));
        assert_eq!(found("HEAD", "/jobs/7"), Ok(("/jobs/{id}", vec!["7".into()])));
        assert_eq!(found("PUT", "/jobs/by-name/a%2Fb%20%C3%A9+"), Ok(("/jobs/by-name/{name}", vec!["a/b é+".into()])));
        assert_eq!(found("GET", "/jobs/by-name/7"), Ok(("/jobs/by-name/{name}", vec!["7".into()])));
        assert_eq!(found("PUT", "/jobs/by-name/run"), Ok(("/jobs/by-name/{name}", vec!["run".into()])));
        assert_eq!(found("POST", "/jobs/7/run"), Ok(("/jobs/{id}/run", vec!["7".into()])));
    }

    #[test]
    fn an_unknown_path_is_404_whatever_the_method() {
        for path in ["", "*", "/nope", "/jobs/", "//jobs", "/jobs/1/", "/jobs//run", "/jobs/1/runs/2", "/JOBS", "/jobs/1/2/3"] {
            for method in ["GET", "POST", "DELETE", "BREW"] {
                assert_eq!(found(method, path), Err((404, String::new())), "{method} {path}");
            }
        }
    }

    #[test]
    fn a_wrong_method_is_405_and_names_the_right_ones() {
        assert_eq!(found("DELETE", "/jobs"), Err((405, "GET, POST, HEAD, OPTIONS".into())));
        assert_eq!(found("POST", "/jobs/1"), Err((405, "GET, PUT, PATCH, DELETE, HEAD, OPTIONS".into())));
        assert_eq!(found("GET", "/jobs/1/run"), Err((405, "POST, OPTIONS".into())));
        assert_eq!(found("POST", "/jobs/by-name/run"), Err((405, "GET, PUT, HEAD, OPTIONS".into())));
        assert_eq!(found("TRACE", "/healthz"), Err((405, "GET, HEAD, OPTIONS".into())));
        assert_eq!(found("OPTIONS", "/jobs/1/run"), Err((204, "POST, OPTIONS".into())));
    }

    #[test]
    fn a_path_with_invalid_utf8_is_refused() {
        for path in ["/jobs/%ff", "/jobs/%", "/jobs/by-name/%zz"] {
            let method = if path.contains("by-name") { "PUT" } else { "GET" };
            assert_eq!(found(method, path), Err((400, String::new())), "{path}");
        }
    }

    #[test]
    fn no_route_is_defined_twice() {
        let all: Vec<&Route> = all().collect();
        for (index, route) in all.iter().enumerate() {
            assert!(!all[..index].iter().any(|other| (other.method, other.pattern) == (route.method, route.pattern)), "{}", route.pattern);
        }
    }
}
