//! Tests of `--public-url`: a server under a path, and the checks of `Host` and `Origin` behind a reverse proxy.

use std::collections::BTreeSet;

use chrono_flow_http::{Settings, routes};
use chrono_flow_model::{OutputPart, RunState, Stream};
use chrono_flow_ui::ASSETS;
use serde_json::json;

use crate::client::Response;
use crate::engine::run;
use crate::server::{JSON, TestServer};

const FORM: &str = "content-type: application/x-www-form-urlencoded";
const ORIGIN: &str = "origin: https://example.com:8443";
/// A user's text that looks like links.
const TEXT: &str = "<a href=\"/ui/text\" src=\"/ui/text\"> /ui/text";

fn start(prefix: &str, is_open: bool) -> TestServer {
    TestServer::with(Settings { public_url: Some(format!("https://example.com:8443{prefix}")), is_open, ..Settings::default() })
}

/// The names and values of all attributes.
fn attributes(page: &str) -> Vec<(&str, String)> {
    let parts: Vec<&str> = page.split('"').collect();
    let (pairs, _) = parts.as_chunks();
    pairs.iter().map(|[before, value]| (before.trim_end_matches('=').rsplit(' ').next().unwrap(), value.replace("&amp;", "&"))).collect()
}

/// The addresses in a page. Any attribute that begins with a slash counts, unless it is the value of a field.
fn addresses(page: &str) -> impl Iterator<Item = (&str, String)> {
    attributes(page)
        .into_iter()
        .filter(|(name, value)| value.len() > 1 && value.starts_with('/') && !["value", "placeholder"].contains(name))
}

#[test]
fn every_address_in_every_page_has_the_prefix_and_the_text_of_users_stays() {
    let server = start("/cron", false);
    server.create("shop/stock", json!({"command": TEXT, "description": TEXT, "working_dir": "/ui/text"}));
    let failed = run(1, 1, RunState::Failed);
    server.record(std::slice::from_ref(&failed));
    server.record_output(failed.id, vec![OutputPart { offset: 0, stream: Stream::Stdout, bytes: TEXT.into() }]);
    let pages = routes().filter(|(method, pattern, _)| *method == "GET" && pattern.starts_with("/ui/"));
    let starts = pages.map(|(_, pattern, _)| format!("/cron{pattern}").replace("{id}", "1").replace("{run}", &failed.id.to_string()));
    let starts: BTreeSet<String> = starts.collect();
    let (mut seen, mut open) = (starts.clone(), Vec::from_iter(starts.clone()));
    let mut with_text = BTreeSet::new();
    while let Some(address) = open.pop() {
        let answer = server.get(&address);
        // This engine has no repairs, whichever run the link names.
        let is_refused_repair = answer.status == 409 && address.contains("/repair?");
        assert!(answer.status < 400 || starts.contains(&address) || is_refused_repair, "{address}: {}", answer.status);
        if !answer.header("content-type").is_some_and(|kind| kind.starts_with("text/html")) {
            continue;
        }
        let page = answer.text();
        assert!(!page.contains("/cron/ui/text"), "{address}: {page}");
        if page.contains("&lt;a href=&quot;/ui/text&quot; src=&quot;/ui/text&quot;&gt; /ui/text") {
            with_text.insert(address.clone());
        }
        for (name, link) in addresses(&page) {
            assert!(link.starts_with("/cron/") && !link.starts_with("/cron/cron"), "{address} has {name}={link}");
            // A style hides these links from readers who may not use them.
            let is_for_editors = link.starts_with("/cron/ui/new") || link.ends_with("/edit") || link.ends_with("/delete");
            assert!(
                !is_for_editors || !page.replace(&format!("data-needs=\"editor\" href=\"{link}\""), "").contains(&format!("\"{link}\""))
            );
            if !name.ends_with("action") && seen.insert(link.clone()) {
                open.push(link);
            }
        }
    }
    assert!(with_text.contains("/cron/ui/jobs/1/edit") && with_text.contains(&format!("/cron/ui/runs/{}", failed.id)), "{with_text:?}");
    assert!(seen.iter().any(|address| address.ends_with("/app.js")) && seen.contains(&format!("/cron/runs/{}/output", failed.id)));
}

#[test]
fn no_script_or_style_has_an_address_that_ignores_the_prefix() {
    for (name, text) in ASSETS {
        for opening in ["'/", "\"/", "`/", "url(/"] {
            for (at, _) in text.match_indices(opening) {
                let is_address = text[at + opening.len()..].starts_with(char::is_alphabetic);
                assert!(!is_address || text[..at].ends_with("rooted("), "{name} has {}", text[at..].lines().next().unwrap());
            }
        }
    }
}

#[test]
fn requests_work_with_and_without_the_prefix_and_responses_always_have_it() {
    // All but the first are also paths of routes.
    let prefixes = ["/tools/cron", "/jobs", "/hooks", "/hooks/cron", "/hook-keys", "/secrets", "/timers"];
    for (prefix, sent) in prefixes.into_iter().flat_map(|prefix| [(prefix, prefix), (prefix, "")]) {
        let server = start(prefix, false);
        let get = |path: &str| server.get(&format!("{sent}{path}"));
        let location = |answer: Response| answer.header("location").unwrap().strip_prefix(prefix).unwrap().to_owned();
        let job = json!({"command": "true", "schedule": "@daily"});
        assert_eq!(location(server.send_json("PUT", &format!("{sent}/jobs/by-name/a%2Fb"), &job)), "/jobs/1");
        assert_eq!(location(server.send_json("PUT", &format!("{sent}/jobs/by-name/a/runs"), &job)), "/jobs/2");
        assert_eq!((get("/jobs/by-name/a/b").json()["id"].clone(), get("/jobs/2").json()["name"].clone()), (json!(1), json!("a/runs")));
        assert!(get("/jobs?limit=1").header("link").unwrap().starts_with(&format!("<{prefix}/jobs?")));
        assert_eq!(get("/runs").json(), json!([]));
        assert_eq!(get("/openapi.json").json()["servers"], json!([{"url": prefix}]));
        assert_eq!(get("/").json()["paths"][0], format!("{prefix}/jobs"));
        assert_eq!(location(get("/ui")), "/ui/");
        // There, `ui/nothing` is a name for a route without GET.
        let unknown = if ["/hook-keys", "/secrets"].contains(&sent) { 405 } else { 404 };
        assert_eq!((get("/healthz").status, get("/ui/").status, get("/ui/nothing").status), (200, 200, unknown));
        assert_eq!(server.get(&format!("{prefix}x/jobs")).status, 404);
    }
}

#[test]
fn a_new_route_takes_no_prefix_away() {
    let of_release_3 = "access audit backfills backup calendars cluster fates folders healthz invitations jobs locks metrics next \
        notifications openapi.json plan readyz runs schedules sessions targets tokens ui whoami workers";
    let firsts = BTreeSet::from_iter(routes().filter_map(|(_, pattern, _)| pattern.split('/').nth(1)));
    let newer = firsts.into_iter().filter(|first| !first.is_empty() && !of_release_3.split(' ').any(|old| old == *first));
    for prefix in newer.chain(["cron", "secrets/cron", "jobs/a/timers"]).map(|path| format!("/{path}")) {
        let server = start(&prefix, false);
        assert_eq!(server.send("GET", &prefix, &["accept: text/html"], "").header("location"), Some(&*format!("{prefix}/ui/")));
        for path in ["/jobs", "/hooks", &format!("{prefix}/jobs"), &format!("{prefix}/hooks")] {
            assert_eq!(server.get(path).json(), json!([]), "{path} under {prefix}");
        }
    }
}

#[test]
fn a_form_returns_to_its_page_and_keeps_its_input_after_an_error() {
    let server = start("/cron", true);
    server.create("a", json!({}));
    let post =
        |path: &str, form: &str| server.send("POST", path, &[FORM, ORIGIN, "referer: https://example.com:8443/cron/ui/jobs?name=a"], form);
    assert_eq!(post("/cron/ui/do", "do=pause&job=1").header("location"), Some("/cron/ui/jobs?name=a"));
    for (path, form, typed) in
        [("/cron/ui/save?view=form", "name=b&schedule=never&command=typed", "typed"), ("/cron/ui/do", "do=delete&job=1", "Delete")]
    {
        let page = post(path, form).text();
        assert!(page.contains(typed) && page.contains(&format!("action=\"{path}\"")), "{page}");
        assert!(addresses(&page).all(|(_, link)| link.starts_with("/cron/ui/")), "{page}");
    }
}

#[test]
fn the_zone_of_the_browser_also_applies_under_a_path() {
    let page = start("/a", true).send("GET", "/a/ui/", &["cookie: other=1; browser_zone=Asia/Tokyo"], "").text();
    assert!(page.contains("Time zone: Tokyo time"), "{page}");
}

#[test]
fn servers_under_one_host_do_not_share_cookies() {
    let servers = ["", "/a", "/b"].map(|prefix| start(prefix, true));
    for (owner, server) in servers.iter().enumerate() {
        let answer = server.send("POST", "/ui/theme", &[FORM, ORIGIN], "theme=dark");
        let cookie = format!("cookie: other=1; {}", answer.header("set-cookie").unwrap().split(';').next().unwrap());
        for (reader, server) in servers.iter().enumerate() {
            assert_eq!(server.send("GET", "/ui/", &[&cookie], "").text().contains("data-theme=\"dark\""), reader == owner, "{cookie}");
        }
    }
}

#[test]
fn only_the_exact_public_origin_and_host_are_added_to_those_of_the_server() {
    let server = start("/cron", true);
    let preview = |headers: &[&str]| server.send("POST", "/schedules/preview", &[headers, &[JSON]].concat(), r#"{"schedule": "@daily"}"#);
    for host in ["host: 127.0.0.1:8080", "host: example.com", "host: example.com:8443"] {
        assert_eq!(preview(&[host, ORIGIN]).status, 200, "{host}");
    }
    for other in ["http://example.com:8443", "https://example.com", "https://a.example.com:8443", "https://example.com:84430", "null", ""] {
        assert_eq!(preview(&[&format!("origin: {other}")]).problem().1, "cross_origin", "{other}");
    }
    assert_eq!(preview(&["origin: https://other.example", "x-forwarded-host: other.example"]).status, 403);
    assert_eq!(preview(&["host: other.example", "x-forwarded-host: example.com", ORIGIN]).status, 421);
}

#[test]
fn a_request_that_only_the_public_url_admits_does_not_count_as_the_user_of_the_server() {
    let server = start("", false);
    server.create("a", json!({}));
    assert_eq!(server.send("GET", "/jobs", &["host: example.com"], "").status, 401);
    assert_eq!(server.send("DELETE", "/jobs/1", &[ORIGIN], "").status, 401);
}

#[test]
fn a_refusal_names_the_missing_setting() {
    let (without, with) = (TestServer::start(), start("", false));
    let detail = |answer: Response| answer.json()["detail"].as_str().unwrap().to_owned();
    let refused = |server: &TestServer| detail(server.send("DELETE", "/jobs/1", &["origin: https://example.com"], ""));
    assert!(refused(&without).contains("`Origin` is `https://example.com`") && refused(&without).contains("as --public-url"));
    assert!(refused(&with).contains("--public-url is at `https://example.com:8443`"));
    assert!(detail(without.get("/cron/ui/")).contains("--public-url must end with"));
}

#[test]
fn a_page_is_not_sent_again_if_a_proxy_has_made_its_tag_weak() {
    let server = TestServer::start();
    let tag = server.get("/ui/sign-in").header("etag").unwrap().to_owned();
    assert_eq!(server.send("GET", "/ui/sign-in", &[&format!("if-none-match: W/{tag}")], "").status, 304);
}
