//! Calls every route and page of the real program with every kind of caller. The objects exist, so a bare 404 is a refusal.

mod callers;
mod objects;
mod previews;
mod requests;

use chrono_flow_http::routes;
use chrono_flow_model::Role;
use chrono_flow_test_support::api::{Api, Response};
use chrono_flow_test_support::server::Place;
use serde_json::json;

use callers::{FORM, NEIGHBOUR, PASSED_ON, Somebody, everybody, on_job};
use objects::{Objects, chat, send};
use requests::{Body, is_list, request};

/// One healthy server without an identity provider can't do these. Its reason shows that the call has passed the guard.
const IMPOSSIBLE: &[(&str, &str)] = &[
    ("DELETE /workers/{worker}", "may still be running"),
    ("POST /cluster/members", "can't have other controllers"),
    ("DELETE /cluster/members/{member}", "at least one voting controller"),
    ("POST /cluster/transfer", "no other voting controller"),
    ("POST /cluster/forgive-clock", "no job waits"),
    ("DELETE /sessions/{person}", "nobody with this name is signed in"),
    ("POST /cluster/resume", "not on hold"),
];

/// Besides these, a runner may read everything under `/runs`.
const OF_RUNNERS: &str = "/whoami /jobs /jobs/by-name/{name} /jobs/{id} /jobs/{id}/runs /jobs/{id}/next /jobs/{id}/explain /jobs/{id}/flow \
    /jobs/{id}/occurrences /jobs/{id}/deadline /jobs/{id}/skips /next /fates /occurrences /deadlines /ui/ /ui/jobs /ui/jobs/{id} \
    /ui/jobs/{id}/definition /ui/jobs/{id}/run /ui/runs /ui/runs/{run} /ui/why /timers /jobs/{id}/timers /jobs/{id}/timers/{key} \
    /ui/jobs/{id}/timers";

fn is_allowed(somebody: &Somebody, method: &str, pattern: &str, needed: Role) -> bool {
    let own = match pattern {
        _ if needed == Role::Admin => somebody.everywhere,
        // These are about all jobs.
        "/plan" | "/ui/plan" => somebody.everywhere,
        // An export is refused if it would lack the secrets of a job.
        "/ui/export" => somebody.somewhere.filter(|_| somebody.on_a.is_none_or(|role| role >= Role::Editor)),
        // Its job can name the calendars of the folder.
        "/calendars/{name}" if method == "GET" && somebody.who == NEIGHBOUR => somebody.somewhere,
        _ if is_list(method, pattern) => somebody.somewhere,
        _ => somebody.on_a,
    };
    match (own, method) {
        (Some(Role::Runner), "GET") => pattern.starts_with("/runs") || OF_RUNNERS.split(' ').any(|own| own == pattern),
        // The timer belongs to somebody else.
        (Some(Role::Runner), "DELETE") => false,
        (Some(Role::Runner), _) => {
            ["/jobs/{id}/run", "/ui/do", "/jobs/{id}/timers", "/jobs/{id}/timers/{key}", "/ui/timers"].contains(&pattern)
        }
        _ => own >= Some(needed),
    }
}

fn is_right(route: &str, somebody: &Somebody, is_allowed: bool, answer: &Response) -> bool {
    if is_allowed {
        answer.status < 400 || IMPOSSIBLE.iter().any(|(known, reason)| *known == route && answer.text.contains(reason))
    } else if somebody.somewhere.is_none() {
        answer.status == 401
    } else {
        answer.status == 403 || answer.status == 404 && somebody.on_a.is_none()
    }
}

fn leak(somebody: &Somebody, text: &str) -> Option<&'static str> {
    if somebody.on_a.is_none() && text.contains("secret-") && !text.contains("no_such") && !text.contains("this needs the role") {
        Some("what lies in a")
    } else if somebody.on_a < Some(Role::Editor) && text.contains("hidden value") {
        Some("a secret")
    } else {
        text.contains("example.com/hidden").then_some("the secret of a target")
    }
}

/// Creates one object of each kind, so that every list has something to hide.
fn fill_lists(api: &Api) {
    api.create_manual("a/started", "true");
    send(api, "PUT", "/targets/starter", json!({"kind": "job", "job": "a/started", "owner": "a", "folders": ["a"]}));
    send(api, "PUT", "/targets/ops", chat());
    for (number, pattern) in
        ["/runs/{run}", "/hooks/{name}", "/locks/{name}", "/secrets/{path}", "/calendars/{name}", "/backfills/{backfill}"]
            .into_iter()
            .enumerate()
    {
        Objects::create(api, pattern, number);
    }
}

#[test]
fn every_route_and_page_enforces_permissions() {
    let place = Place::new();
    let server = place.start_with(&["--rpc-listen", "127.0.0.1:0"], &[]);
    let api = server.api().without_redirects();
    let origin = format!("http://{}", server.address());
    let everybody = everybody(&api, &origin);
    fill_lists(&api);
    let newest_change = || api.get("/audit?limit=1").expect(200)[0]["number"].as_u64().unwrap();
    let mut number = 100;
    let mut wrong = Vec::new();
    for (method, pattern, needed) in routes() {
        let Some(needed) = needed else { continue };
        let route = format!("{method} {pattern}");
        let objects = Objects::create(&api, pattern, number + 1);
        let runner = on_job(&api, Role::Runner, objects.job);
        let mut untouched = Some((objects, newest_change()));
        for somebody in [&runner].into_iter().chain(&everybody) {
            number += 1;
            let (objects, before) = untouched.get_or_insert_with(|| (Objects::create(&api, pattern, number), newest_change()));
            let headers = [FORM, PASSED_ON, ("origin", &origin), (somebody.header.0, &somebody.header.1)];
            let answer = match request(method, pattern, objects) {
                (path, Body::Form(form)) => api.form(&path, &headers, &form),
                (path, Body::Json(body)) => api.call(method, &path, &headers[1..], body.as_deref()),
            };
            let is_allowed = is_allowed(somebody, method, pattern, needed);
            let case = format!("{route} by {} ({:?} on a): {}", somebody.who, somebody.on_a, answer.status);
            if !is_right(&route, somebody, is_allowed, &answer) {
                wrong.push(format!("{case} {:.300}", answer.text.rsplit("<main").next().unwrap()));
            }
            let lists_calendars =
                somebody.who == NEIGHBOUR && (pattern.contains("/calendars") || ["/ui/new", "/ui/save", "/ui/export"].contains(&pattern));
            wrong.extend(leak(somebody, &answer.text).filter(|_| !lists_calendars).map(|what| format!("{case} shows {what}")));
            if method != "GET" && is_allowed {
                untouched = None;
            } else if method != "GET" && newest_change() != *before {
                wrong.push(format!("{case} has changed something"));
            }
        }
    }
    assert!(number > 2_000 && wrong.is_empty(), "{number} requests\n{}", wrong.join("\n"));
}
