//! Tests of rights: tokens, sessions and single rules. `every_door` calls all routes with all callers.

use std::time::{Duration, Instant};

use chrono_flow_http::Settings;
use chrono_flow_model::RunState;
use serde_json::{Value, json};

use crate::client::Response;
use crate::engine::run;
use crate::server::{JSON, TestServer};

/// Makes the request look like one from another machine, because this header comes from a proxy.
const PASSED_ON: &str = "x-forwarded-for: 192.0.2.7";
const FORM: &str = "content-type: application/x-www-form-urlencoded";

fn make(server: &TestServer, grants: Value) -> Value {
    let answer = server.send_json("POST", "/tokens", &json!({"name": "t", "grants": grants}));
    assert_eq!(answer.status, 201);
    answer.json()
}

fn token(server: &TestServer, role: &str, folder: Option<&str>) -> String {
    bearer(&make(server, json!([{"role": role, "folder": folder}])))
}

fn bearer(made: &Value) -> String {
    format!("authorization: Bearer {}", made["token"].as_str().unwrap())
}

fn code(answer: Response) -> (u16, String) {
    let (status, code, _) = answer.problem();
    (status, code)
}

#[test]
fn beyond_this_machine_a_token_is_needed_unless_the_api_is_open() {
    let server = TestServer::start();
    assert_eq!(server.get("/jobs").status, 200, "the server's own user");
    for header in ["x-forwarded-for: 127.0.0.1", "forwarded: for=127.0.0.1", "via: 1.1 proxy", "x-forwarded-host: localhost"] {
        assert_eq!(code(server.send("GET", "/jobs", &[header], "")), (401, "token_needed".into()), "{header}");
    }
    assert_eq!(server.send("GET", "/readyz", &[PASSED_ON], "").status, 200);
    let open = TestServer::with(Settings { is_open: true, ..Settings::default() });
    assert_eq!(open.send("GET", "/jobs", &[PASSED_ON], "").status, 200);
    assert_eq!(code(open.send("GET", "/jobs", &["authorization: Bearer x"], "")), (401, "invalid_token".into()), "whoever shows one");
}

#[test]
fn a_lagging_controller_accepts_no_tokens() {
    let server = TestServer::start();
    let admin = token(&server, "admin", None);
    server.engine.state().is_behind = true;
    assert_eq!(server.send("GET", "/jobs", &[&admin], "").problem().0, 503);
    assert_eq!(server.get("/jobs").status, 200, "the server's own user goes on");
}

#[test]
fn an_open_stream_ends_within_a_second_of_its_token() {
    let server = TestServer::start();
    let job = server.create("a/x", json!({}))["id"].as_i64().unwrap();
    let live = run(1, job, RunState::Running);
    let id = live.id;
    server.engine.state().live.insert(id, live);
    for is_revoked in [true, false] {
        let made = make(&server, json!([{"role": "viewer", "folder": "a"}]));
        let answer = server.send("GET", &format!("/runs/{id}/output?follow=true"), &[&bearer(&made)], "");
        assert_eq!(answer.status, 200);
        let started = Instant::now();
        if is_revoked {
            assert_eq!(server.send("DELETE", &format!("/tokens/{}", made["id"].as_str().unwrap()), &[], "").status, 204);
        } else {
            server.engine.state().later_ms = 91 * 86_400_000;
        }
        let mut body = answer;
        assert!(body.is_cut_off(), "it is cut off, not finished");
        assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    }
}

#[test]
fn moving_a_job_needs_write_access_to_both_folders() {
    let server = TestServer::start();
    server.create("a/x", json!({"env": {"KEY": "v"}}));
    let (of_a, of_both) =
        (token(&server, "editor", Some("a")), make(&server, json!([{"role": "editor", "folder": "a"}, {"role": "editor", "folder": "b"}])));
    let rename = |header: &str, name: &str| server.send("PATCH", "/jobs/1", &[header, JSON], &json!({"name": name}).to_string()).status;
    assert_eq!((rename(&of_a, "b/x"), rename(&of_a, "x"), rename(&of_a, "ab/x"), rename(&of_a, "a/c/x")), (403, 403, 403, 200));
    assert_eq!(rename(&bearer(&of_both), "b/x"), 200);
    assert_eq!((server.send("GET", "/jobs/1", &[&of_a], "").status, rename(&of_a, "a/x")), (404, 404));
    assert_eq!(server.get("/jobs/1").json()["env"], json!({"KEY": "v"}));
}

#[test]
fn an_operator_pauses_and_runs_and_adds_nothing() {
    let server = TestServer::start();
    let job = json!({"env": {"KEY": "v"}, "stdin": "s", "parameters": {"DAY": null}, "command": "true"});
    server.create("a/x", job);
    let operator = token(&server, "operator", Some("a"));
    let send = |method: &str, target: &str, body: Value| server.send(method, target, &[&operator, JSON], &body.to_string());
    let seen = send("GET", "/jobs/1", json!({})).json();
    assert_eq!((&seen["env"], &seen["stdin"]), (&json!({"KEY": "***"}), &json!("***")));
    let paused = send("PATCH", "/jobs/1", json!({"is_enabled": false}));
    assert_eq!((paused.status, paused.json()["env"].clone()), (200, json!({"KEY": "***"})));
    let kept = server.get("/jobs/1").json();
    assert_eq!((&kept["env"], &kept["stdin"], &kept["is_enabled"]), (&json!({"KEY": "v"}), &json!("s"), &json!(false)));
    for change in [json!({"command": "id"}), json!({"env": {"KEY": "x"}}), json!({"env": {"LD_PRELOAD": "x"}}), json!({"name": "a/y"})] {
        assert_eq!(send("PATCH", "/jobs/1", change.clone()).status, 403, "{change}");
    }
    assert_eq!(send("POST", "/jobs/1/run", json!({"parameters": {"DAY": "1"}})).status, 202);
    for body in [json!({"parameters": {"LD_PRELOAD": "x"}}), json!({"command": "id"}), json!({"env": {"KEY": "x"}})] {
        assert_eq!(send("POST", "/jobs/1/run", body.clone()).status, 422, "{body}");
    }
    assert_eq!(server.get("/jobs/1").json()["revision"], 2);
}

#[test]
fn revisions_name_their_author() {
    let server = TestServer::start();
    server.create("a/x", json!({}));
    let made = server.send_json("POST", "/tokens", &json!({"name": "deploy", "grants": [{"role": "editor"}]})).json();
    let changed = server.send("PATCH", "/jobs/1", &[&bearer(&made), JSON], r#"{"command": "date"}"#);
    assert_eq!(changed.status, 200);
    let authors: Vec<Value> =
        server.get("/jobs/1/revisions").json().as_array().unwrap().iter().map(|version| version["author"].clone()).collect();
    assert_eq!(authors, [json!("deploy"), json!("local")]);
    let who = server.send("GET", "/whoami", &[&bearer(&made)], "").json();
    assert_eq!((&who["name"], &who["grants"]), (&json!("deploy"), &json!([{"role": "editor", "folder": null}])));
    assert_eq!(server.get("/whoami").json()["name"], "local");
}

#[test]
fn idempotency_keys_are_separate_for_each_caller() {
    let server = TestServer::start();
    server.create("a/x", json!({}));
    let key = "idempotency-key: deploy-1";
    let run = |header: &str| server.send("POST", "/jobs/1/run", &[header, key], "").json()["id"].clone();
    let (one, other) = (token(&server, "operator", Some("a")), token(&server, "operator", Some("a")));
    assert_eq!(run(&one), run(&one));
    assert_ne!(run(&one), run(&other));
}

#[test]
fn a_token_is_checked_before_it_is_made_and_never_shown_again() {
    let server = TestServer::start();
    for (body, code) in [
        (json!({"name": "n"}), "missing_field"),
        (json!({"name": "n", "grants": []}), "invalid_value"),
        (json!({"name": "n", "grants": [{"role": "boss"}]}), "invalid_value"),
        (json!({"name": "n", "grants": [{"role": "admin", "folder": "a"}]}), "invalid_value"),
        (json!({"name": "n", "grants": [{"role": "viewer", "folder": "a//b"}]}), "invalid_parameter"),
        (json!({"name": "n", "grants": [{"role": "viewer"}], "expires_at": "2020-01-01T00:00:00Z"}), "invalid_value"),
    ] {
        assert_eq!(server.send_json("POST", "/tokens", &body).problem().1, code, "{body}");
    }
    let made = make(&server, json!([{"role": "viewer"}]));
    let secret = made["token"].as_str().unwrap()[14..57].to_owned();
    assert!(!server.get("/tokens").text().contains(&secret));
    assert_eq!(server.send("DELETE", "/tokens/nope", &[], "").problem().1, "no_such_token");
}

#[test]
fn a_runner_is_told_if_earlier_runs_are_missing_on_the_first_page() {
    let server = TestServer::start();
    server.create("a/n", json!({}));
    let runner = token(&server, "runner", Some("a"));
    for is_away in [false, true] {
        server.store.set_away(is_away);
        assert_eq!(server.send("GET", "/ui/", &[&runner], "").text().contains("earlier runs are missing"), is_away);
    }
}

fn sign_in(server: &TestServer, made: &Value, origin: &str) -> Response {
    let host = format!("host: {}", origin.split("//").nth(1).unwrap());
    let form = format!("token={}", made["token"].as_str().unwrap());
    server.send("POST", "/ui/sign-in", &[PASSED_ON, FORM, &host, &format!("origin: {origin}"), "referer: http://x/ui/jobs?folder=a"], &form)
}

/// The cookie header for the next request.
fn cookie(answer: &Response) -> String {
    format!("cookie: theme=dark; {}", answer.header("set-cookie").unwrap().split(';').next().unwrap())
}

#[test]
fn a_browser_signs_in_with_a_token_and_out_again() {
    let server = TestServer::start();
    server.create("a/x", json!({}));
    let stranger = server.send("GET", "/ui/jobs/1", &[PASSED_ON], "");
    assert_eq!(stranger.status, 401);
    let page = stranger.text();
    assert!(page.contains("action=\"/ui/sign-in\"") && !page.contains("a/x"), "{page}");

    let made = make(&server, json!([{"role": "operator", "folder": "a"}]));
    let own = format!("http://{}", server.address);
    let answer = sign_in(&server, &made, &own);
    assert_eq!((answer.status, answer.header("location")), (303, Some("/ui/jobs?folder=a")));
    let set = answer.header("set-cookie").unwrap();
    assert!(set.starts_with("cflow=") && set.ends_with("; Path=/; Max-Age=43200; HttpOnly; SameSite=Strict"), "{set}");
    let session = cookie(&answer);
    let page = server.send("GET", "/ui/jobs/1", &[PASSED_ON, &session], "").text();
    assert!(page.contains("data-role=\"operator\"") && page.contains("Sign out t"), "{page}");

    // With a session, only pages of this server can change something.
    let run = |headers: &[&str]| server.send("POST", "/jobs/1/run", &[&[PASSED_ON, &session], headers].concat(), "").status;
    assert_eq!((run(&[]), run(&["sec-fetch-site: same-site"]), run(&["origin: http://evil.example"])), (403, 403, 403));
    assert_eq!((run(&["sec-fetch-site: same-origin"]), run(&[&format!("origin: {own}")])), (202, 202));

    let out = server.send("POST", "/ui/sign-out", &[PASSED_ON, &session, FORM, &format!("origin: {own}")], "x=y");
    assert!(out.status == 303 && out.header("set-cookie").unwrap().contains("Max-Age=0"));
    assert_eq!(server.send("GET", "/jobs", &[PASSED_ON, &session], "").status, 401);

    let secure = sign_in(&server, &made, "https://localhost");
    let set = secure.header("set-cookie").unwrap().to_owned();
    assert!(set.starts_with("__Host-cflow=") && set.ends_with("; Secure"), "{set}");
    let session = cookie(&secure);
    assert_eq!(server.send("GET", "/jobs", &[PASSED_ON, &session], "").status, 200);
    server.engine.state().later_ms = 12 * 3_600_000;
    assert_eq!(server.send("GET", "/jobs", &[PASSED_ON, &session], "").status, 401, "a session lasts for 12 hours");
    server.engine.state().later_ms = 0;
    server.send("DELETE", &format!("/tokens/{}", made["id"].as_str().unwrap()), &[], "");
    assert_eq!(server.send("GET", "/jobs", &[PASSED_ON, &session], "").status, 401, "it ends with its token");
}

#[test]
fn the_page_of_tokens_makes_and_revokes_them() {
    let server = TestServer::start();
    let origin = format!("origin: http://{}", server.address);
    let post = |form: &str| server.send("POST", "/ui/tokens", &[FORM, &origin], form);
    let page = post("name=%3Cb%3E&role=editor&folder=a%2F&days=30&make=yes").text();
    let text = page.split("<pre>").find_map(|part| part.strip_prefix("cflow_")).unwrap().split('<').next().unwrap();
    let header = format!("authorization: Bearer cflow_{text}");
    let who = server.send("GET", "/whoami", &[&header], "").json();
    assert_eq!((&who["name"], &who["grants"]), (&json!("<b>"), &json!([{"role": "editor", "folder": "a"}])));
    assert!(page.contains("&lt;b&gt;") && !server.get("/ui/tokens").text().contains(&text[8..]), "its secret is shown once");
    assert_eq!(post("name=&role=editor").status, 422);
    assert_eq!(post(&format!("revoke={}", &text[..8])).status, 303);
    assert_eq!(server.send("GET", "/whoami", &[&header], "").status, 401);
}

#[test]
fn a_refresh_never_shows_the_page_of_somebody_with_other_rights() {
    let server = TestServer::start();
    server.create("billing/salaries", json!({}));
    let (inside, outside) = (token(&server, "viewer", Some("billing")), token(&server, "viewer", Some("web")));
    let sees = |token: &str| server.send("GET", "/ui/jobs", &[token, "cache-control: max-age=1"], "").text().contains("salaries");
    assert_eq!([sees(&inside), sees(&outside), sees(&inside)], [true, false, true]);
}

#[test]
fn an_action_on_several_jobs_continues_after_a_failure_and_names_only_visible_jobs() {
    let server = TestServer::start();
    for name in ["a/read-only", "b/secret-job", "c/mine"] {
        server.create(name, json!({}));
    }
    let caller = bearer(&make(&server, json!([{"role": "viewer", "folder": "a"}, {"role": "editor", "folder": "c"}])));
    let origin = format!("origin: http://{}", server.address);
    let pause = |jobs: &str| server.send("POST", "/ui/do", &[caller.as_str(), FORM, origin.as_str()], &format!("do=pause&sure=yes&{jobs}"));
    assert_eq!(pause("job=1&job=2").status, 403);
    let page = pause("job=1&job=2&job=3").text();
    assert!(["2 of 3 jobs", "a/read-only", "Job 2"].into_iter().all(|text| page.contains(text)) && !page.contains("secret-job"), "{page}");
    assert_eq!([1, 2, 3].map(|id| server.get(&format!("/jobs/{id}")).json()["is_enabled"].as_bool().unwrap()), [true, true, false]);
}
