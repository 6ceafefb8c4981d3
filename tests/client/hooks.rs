//! Hooks on one server: their senders, their refusals, their keys, and their life beside their jobs.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use chrono_flow_model::jobs::request::signature;
use chrono_flow_test_support::api::{Api, Response};
use chrono_flow_test_support::backups::{Admin, files_with};
use ring::hmac;
use serde_json::{Value, json};

use crate::server::Place;
use crate::shell::Shell;
use crate::wait::{eventually, now_ms};

/// The example in GitHub's "Validating webhook deliveries", for the body `Hello, World!`.
const GITHUB_KEY: &str = "It's a Secret to Everybody";
const GITHUB_SIGNATURE: &str = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
const FORM: (&str, &str) = ("content-type", "application/x-www-form-urlencoded");

fn printer(api: &Api, name: &str) -> Value {
    api.create(json!({"name": name, "command": "printf %s \"$A\"", "parameters": {"A": "none"}}))
}

fn put(api: &Api, name: &str, hook: Value) -> Response {
    api.call("PUT", &format!("/hooks/{name}"), &[], Some(&hook.to_string()))
}

/// Returns the key.
fn create(api: &Api, name: &str, hook: Value) -> String {
    put(api, name, hook).expect(201)["key"].as_str().unwrap().to_owned()
}

fn call(api: &Api, name: &str, key: &str, body: &str) -> Response {
    api.call("POST", &format!("/hooks/{name}"), &[("authorization", &format!("Bearer {}", key.trim()))], Some(body))
}

#[track_caller]
fn output(api: &Api, accepted: Response) -> String {
    let run = accepted.expect(202)["run_id"].as_str().unwrap().to_owned();
    eventually("the run has succeeded", || (api.get(&format!("/runs/{run}")).json()["state"] == "succeeded").then_some(()));
    api.output(&run)
}

#[test]
fn github_starts_one_run_for_each_push_and_its_payload_stays_text() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let job = printer(&api, "deploy");
    let made = put(&api, "push", json!({"job": "deploy", "verify": "github", "parameters": {"A": ""}, "key": GITHUB_KEY})).expect(201);
    assert_eq!((&made["url"], &made["key"]), (&json!(format!("http://{}/hooks/push", server.address())), &Value::Null));
    put(&api, "push", made).expect(200);
    let example = |body| api.call("POST", "/hooks/push", &[("x-hub-signature-256", GITHUB_SIGNATURE)], Some(body));
    assert_eq!(output(&api, example("Hello, World!")), "Hello, World!");
    example("Hello, World! ").expect(401);

    let when = json!({"/ref": "main", "/deleted": false});
    put(&api, "push", json!({"job": "deploy", "verify": "github", "parameters": {"A": "/a"}, "when": when})).expect(200);
    let send = |event: &str, id: &str, body: &str| {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, GITHUB_KEY.as_bytes()), body.as_bytes());
        let signature = format!("sha256={}", hex::encode(tag));
        api.form("/hooks/push", &[FORM, ("x-github-event", event), ("x-github-delivery", id), ("x-hub-signature-256", &signature)], body)
    };
    let push = |value: &str| format!(r#"{{"ref": "main",  "deleted": false, "a": {value}}}"#);
    let text = "$(echo no) `id` ${A} <b>\n'\"ä";
    assert_eq!(output(&api, send("push", "1", &push(&json!(text).to_string()))), text);
    let form = form_urlencoded::Serializer::new(String::new()).append_pair("payload", &push("12345678901234567890123")).finish();
    assert_eq!(output(&api, send("push", "2", &form)), "12345678901234567890123");

    let again = send("push", "2", &push("7")).expect(200);
    assert_eq!((&again["result"], &send("push", "another id", &form).expect(200)), (&json!("repeated"), &again));
    assert_eq!(send("ping", "3", r#"{"zen": "…"}"#).expect(200)["result"], "filtered");
    assert_eq!(send("create", "4", r#"{"ref": "<i>other"}"#).expect(200)["result"], "filtered");
    assert_eq!(send("push", "5", r#"{"ref": "main", "a": 1}"#).expect(422)["detail"], "the payload has no `/deleted`");
    assert_eq!(api.runs_of(&job).len(), 3);
    assert!(api.get("/ui/hooks").text.contains("&lt;i&gt;other"));
}

#[test]
fn gitlab_standard_webhooks_and_tokens_each_start_the_flow_once_for_each_id() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    api.create_manual("build", "true");
    let step = api.create(json!({"name": "ship", "after": ["build"], "command": "test $A = 1", "parameters": {"A": "0"}}));
    // The base64 of 18 zero bytes.
    let key = "whsec_AAAAAAAAAAAAAAAAAAAAAAAA";
    let seconds = now_ms() / 1_000;
    let (timestamp, signed) = (seconds.to_string(), signature::sign(&[0; 18], "1", seconds, b"[1]"));
    let standard = [("webhook-id", "1"), ("webhook-timestamp", &timestamp), ("webhook-signature", &signed)];
    for (verify, query, headers) in [
        ("gitlab", String::new(), &[("x-gitlab-token", key), ("idempotency-key", "1")][..]),
        ("standard", String::new(), &standard),
        ("token", format!("?key={key}"), &[("idempotency-key", "1")]),
    ] {
        put(&api, verify, json!({"job": "build", "verify": verify, "parameters": {"A": "/0"}, "key": key})).expect(201);
        let send = |method| api.call(method, &format!("/hooks/{verify}{query}"), headers, (method == "POST").then_some("[1]"));
        // The preview of a link starts nothing.
        send("GET");
        assert_eq!(send("POST").expect(202)["run_id"], send("POST").expect(200)["run_id"], "{verify}");
        api.call("POST", &format!("/hook-keys/{verify}"), &[], None).expect(200);
        send("POST").expect(401);
    }
    eventually("each step has got its value", || {
        (api.runs_of(&step).iter().filter(|run| run.state == "succeeded").count() == 3).then_some(())
    });
}

#[test]
fn refused_calls_are_counted_write_nothing_and_leave_the_sender_its_rate() {
    const ROUNDS: u64 = 20;
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    api.create(json!({"name": "deploy", "command": "true", "parameters": {"A": {"type": "integer", "required": true}}}));
    let key = create(&api, "h", json!({"job": "deploy", "parameters": {"A": "/1"}, "when": {"/0": "go"}, "rate_per_minute": 1}));
    let commit = || api.get("/cluster").expect(200)["commit"].as_u64().unwrap();
    let before = commit();
    for _ in 0..ROUNDS {
        assert_eq!(call(&api, "h", "wrong", "[]").expect(401), call(&api, "unknown", &key, "[]").expect(401));
        call(&api, "h", &key, r#"["stop", 1]"#).expect(200);
        call(&api, "h", &key, r#"["go", "one"]"#).expect(422);
        // The refusal does not wait for the body.
        let mut stream = TcpStream::connect(server.address()).unwrap();
        stream.write_all(b"POST /hooks/h HTTP/1.1\r\nhost: localhost\r\ncontent-length: 2000000\r\n\r\n").unwrap();
        assert!(BufReader::new(stream).lines().next().unwrap().unwrap().contains("413"));
    }
    call(&api, "h", &key, r#"["go", 1]"#).expect(202);
    for _ in 0..ROUNDS {
        let limited = call(&api, "h", &key, r#"["go", 2]"#);
        assert_eq!((limited.status, limited.header("retry-after")), (429, Some("60")));
    }
    // The run and the recorder write a few entries. Any one kind of refusal would write one in each round.
    assert!(commit() - before < ROUNDS, "{} entries", commit() - before);

    let why = Shell::new(&server).ok(&["why", "deploy"]).split_whitespace().collect::<Vec<_>>().join(" ");
    let counts = "1 accepted, 20 filtered, 20 refused (unverified), 20 refused (too large), 20 refused (invalid), 20 refused (limited)";
    assert!([counts, "its key is wrong", "`stop`, not `go`", "got the text `one`"].iter().all(|part| why.contains(part)), "{why}");
    assert!(api.get("/metrics").text.contains("chrono_flow_hook_calls_total{result=\"unverified\"} 40\n"));
}

#[test]
fn a_hook_never_starts_a_job_that_its_author_could_not_start() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let [own, lent, _, _] = ["a/own", "b/lent", "c/other", "a/root"].map(|name| printer(&api, name));
    api.create(json!({"name": "c/step", "after": ["a/root"], "command": "true"}));
    let grants = json!({"name": "t", "grants": [{"role": "editor", "folder": "a"}, {"role": "runner", "job": lent["id"]}]});
    let bearer = format!("Bearer {}", api.call("POST", "/tokens", &[], Some(&grants.to_string())).expect(201)["token"].as_str().unwrap());
    let as_editor = |method, path: &str, body: Value| api.call(method, path, &[("authorization", &bearer)], Some(&body.to_string())).status;
    let set = |job: &str| as_editor("PUT", "/hooks/a/h", json!({"job": job, "key": GITHUB_KEY, "parameters": {"A": ""}}));
    assert_eq!(["c/other", "c/none", "a/root", "a/none", "a/own"].map(set), [403, 403, 403, 422, 201]);
    create(&api, "a/of-admin", json!({"job": "c/other"}));
    assert_eq!(as_editor("POST", "/hook-keys/a/of-admin", json!({})), 403);

    let send = || call(&api, "a/h", GITHUB_KEY, "x");
    api.patch(&own, json!({"parameters": {"A": null}}));
    assert!(send().expect(409)["detail"].as_str().unwrap().contains("no longer fits"));
    api.patch(&own, json!({"name": "a/deeper/own", "parameters": {"A": "none"}}));
    assert_eq!((output(&api, send()), api.get("/hooks/a/h").json()["job"].clone()), ("x".into(), json!("a/deeper/own")));
    api.patch(&own, json!({"name": "c/own"}));
    send().expect(409);
    eventually("the trouble shows", || api.get("/cluster").text.contains("hook_broken").then_some(()));
    printer(&api, "a/own");
    assert_eq!(output(&api, send()), "x");

    // The grant was for one job, not for its name.
    assert_eq!(set("b/lent"), 200);
    api.delete(&lent);
    printer(&api, "b/lent");
    send().expect(409);
}

#[test]
fn files_create_and_prune_hooks_and_only_its_first_response_has_the_key() {
    let place = Place::new();
    let mut server = place.start();
    let (admin, api) = (Admin::new(&place, server.address()), server.api());
    let write = |documents: &[&str]| fs::write(place.path("all.yaml"), documents.join("\n---\n")).unwrap();
    let hook = "hook: a/h\njob: a/job\nwhen: {/0: 12345678901234567890123, /1: 1.10}";
    let job = "name: a/job\ncommand: printf %s \"$A\"\nparameters: {A: none}";
    write(&[hook]);
    admin.fails("apply -f all.yaml --dry-run", "there is no job `a/job`");
    write(&[hook, job]);
    admin.ok("check -f all.yaml");
    let mut shown = admin.ok("apply -f all.yaml 2>&1");
    let key = admin.ok("hook new-key a/h");
    admin.fails("hook set a/h --parameter B=/1", "a parameter that the job or a later step declares");
    admin.fails("hook set a/../h --job a/job", "URL");
    shown += &admin.ok("hook set a/h --parameter A=/1");
    write(&[&admin.ok("export")]);
    assert!(admin.ok("apply -f all.yaml 2>&1").contains("no changes"));
    let send = |api: &Api| call(api, "a/h", &key, "[12345678901234567890123, 1.10]");
    assert_eq!(output(&api, send(&api)), "1.10");

    admin.ok("backup file");
    shown.extend(["hook list", "hook show a/h", "secret list"].map(|line| admin.ok(line)));
    shown.extend(["/hooks", "/ui/hooks?edit=a/h", "/ui/export", "/audit"].map(|path| api.get(path).text));
    shown.extend(server.log());
    assert!(shown.contains("set_hook_key") && !shown.contains("whsec_"), "{shown}");
    assert_eq!(files_with(place.as_ref(), key.trim()), "");

    write(&[hook]);
    admin.fails("apply -f all.yaml --prune a", "the hook `a/h` starts it");
    write(&[job]);
    admin.ok("apply -f all.yaml --prune a");
    send(&api).expect(401);
    server.stop();

    for (flags, dir, status) in [("", "whole", 202), ("--without-credentials", "without", 401)] {
        assert!(admin.ok(&format!("restore file --resume {flags} --data-dir {dir}")).contains("key of a hook"));
        let server = place.start_in(dir);
        eventually("the server has its settings", || Some(send(&server.api())).filter(|it| it.status != 503)).expect(status);
        assert_eq!(server.api().get("/hooks/a/h").expect(200)["problem"].is_null(), status == 202);
    }
}

#[test]
fn the_listener_for_hooks_serves_nothing_else() {
    let place = Place::new();
    let mut server = place.start_with(&["--hooks-listen", "127.0.0.1:0"], &[]);
    let api = server.api();
    printer(&api, "job");
    let made = Shell::new(&server).json(&["hook", "set", "bücher/a b", "--job", "job"]);
    let (address, name) = made["url"].as_str().unwrap().trim_start_matches("http://").split_once("/hooks/").unwrap();
    let outside = Api::new(address);
    let path = format!("/hooks/{name}?key={}", made["key"].as_str().unwrap());
    assert_eq!(output(&api, outside.call("POST", &path, &[("host", "hooks.example")], None)), "none");
    for (method, pattern, _) in chrono_flow_http::routes() {
        let expected = match (method, pattern) {
            ("GET", "/healthz") => 200,
            ("POST", "/hooks/{name}") => 401,
            (_, "/hooks/{name}") => 405,
            _ => 404,
        };
        assert_eq!(outside.call(method, &pattern.replace(['{', '}'], ""), &[], None).status, expected, "{method} {pattern}");
    }
    server.stop();
}
