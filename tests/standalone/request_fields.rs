//! The things that a request tells its server about the run, and the effect of the response on the retry.

use std::io::Write;
use std::net::TcpListener;
use std::sync::mpsc;

use serde_json::{Value, json};

use crate::api::{Api, Row, instant};
use crate::inbox::Inbox;
use crate::inbox::Manner::{Answers, Hangs, InTurn, Says};
use crate::python::python_tool;
use crate::requests::read_request;
use crate::server::Place;
use crate::wait::eventually;

/// Runs a job, and returns its first attempt.
fn run(api: &Api, job: &Value, parameters: Value) -> Value {
    let body = json!({"parameters": parameters}).to_string();
    let run = Row::read(&api.call("POST", &format!("/jobs/{}/run", job["id"]), &[], Some(&body)).expect(202));
    api.wait_ended(&run.id);
    api.get(&format!("/runs/{}", run.id)).expect(200)
}

/// All attempts of the only run of a job, in their order.
fn attempts(api: &Api, job: &Value, count: usize) -> Vec<Row> {
    let have_ended = |runs: &Vec<Row>| runs.len() >= count && runs.iter().all(Row::is_final);
    let mut runs = eventually("the attempts end", || Some(api.runs_of(job)).filter(have_ended));
    runs.sort_by_key(|run| run.attempt);
    assert_eq!(runs.len(), count);
    runs
}

#[test]
fn a_retry_keeps_the_key_while_the_server_may_have_done_the_work() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let inbox = Inbox::new(InTurn(&[Hangs, Answers(409), Answers(503), Answers(500), Answers(429), Answers(504), Answers(200)]));
    let http = json!({"url": inbox.url(), "headers": {"X-Request": "${CHRONO_FLOW_IDEMPOTENCY_KEY}"}, "expand": true});
    let job = api.create(json!({"name": "shop/zählen 1%", "http": http, "timeout_s": 3, "retry": {"max_attempts": 9, "backoff_s": 0}}));
    let first = run(&api, &job, json!({}));
    let runs = attempts(&api, &job, 7);
    let letters = inbox.letters();
    assert_eq!(Vec::from_iter(letters.iter().map(|it| it.header("idempotency-key"))), [0, 0, 0, 0, 4, 5, 5].map(|at| &runs[at].id));
    for (letter, run) in letters.iter().zip(&runs) {
        let named = ["job", "run", "attempt", "scheduled-at", "shard"].map(|name| letter.header(&format!("chrono-flow-{name}")));
        assert_eq!(named, ["shop/z%C3%A4hlen 1%25", &run.id, &run.attempt.to_string(), first["scheduled_at"].as_str().unwrap(), ""]);
        assert_eq!(letter.header("x-request"), letter.header("idempotency-key"));
    }
}

#[test]
fn a_status_that_is_not_about_the_work_keeps_the_key() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let turns = InTurn(&[Answers(524), Answers(404), Answers(401), Says(303, "location: /receipt\r\n", ""), Answers(500), Answers(200)]);
    let inbox = Inbox::new(turns);
    let http = json!({"url": inbox.url(), "method": "POST", "follow_redirects": true});
    let job = api.create(json!({"name": "a", "http": http, "retry": {"max_attempts": 9, "backoff_s": 0}}));
    run(&api, &job, json!({}));
    let first = &attempts(&api, &job, 5)[0];
    assert_eq!(Vec::from_iter(inbox.letters().iter().map(|it| it.header("idempotency-key"))), [&first.id; 6]);
}

#[test]
fn each_part_names_its_shard_and_has_a_key_of_its_own() {
    let place = Place::new();
    let server = place.start();
    let inbox = Inbox::new(Answers(502));
    let job = json!({"name": "a", "http": {"url": inbox.url()}, "fan_out": {"shards": 2}, "retry": {"max_attempts": 2, "backoff_s": 0}});
    run(&server.api(), &server.api().create(job), json!({}));
    let letters = inbox.letters();
    let mut seen = Vec::from_iter(letters.iter().map(|it| (it.header("chrono-flow-shard"), it.header("idempotency-key"))));
    seen.sort_unstable();
    assert_eq!(seen, [("0", seen[0].1), ("0", seen[0].1), ("1", seen[2].1), ("1", seen[2].1)]);
    assert_ne!(seen[0].1, seen[2].1);
}

#[test]
fn a_response_lengthens_the_pause_or_ends_the_retries_only_if_the_job_says_so() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let turns = InTurn(&[Says(429, "retry-after: 1\r\n", ""), Says(503, "retry-after: 99999999999\r\n", ""), Answers(410)]);
    let http = json!({"url": Inbox::new(turns).url(), "obey_retry_after": true, "final_status": [410]});
    let job = api.create(json!({"name": "a", "http": http, "retry": {"max_attempts": 4, "backoff_s": 0, "max_backoff_s": 2}}));
    assert_eq!(run(&api, &job, json!({}))["error"], "HTTP 429 Too Many Requests (Retry-After: 1 s, expected status: 200 to 299)");
    let runs = attempts(&api, &job, 3);
    let pause_ms = |at: usize| runs[at + 1].started_ms.unwrap() - runs[at].finished_ms.unwrap();
    assert!(pause_ms(0) >= 1_000 && pause_ms(1) >= 2_000, "{runs:?}");
    assert_eq!(api.get("/jobs/1/occurrences").json()[0]["result"], "failed");
    let why = api.get(&format!("/jobs/1/explain?at={}", instant(runs[0].at_ms))).text;
    assert!(why.contains("Retry-After: 1 s") && why.contains("no retry, because of `http.final_status`"), "{why}");

    let plain = api.create(json!({"name": "b", "http": {"url": Inbox::new(turns).url()}, "retry": {"max_attempts": 4, "backoff_s": 0}}));
    let fields = Vec::from_iter(plain["http"].as_object().unwrap().keys());
    assert_eq!(fields, ["url", "method", "headers", "body", "expect_status", "follow_redirects"], "as in release 3");
    run(&api, &plain, json!({}));
    attempts(&api, &plain, 4);
}

#[test]
fn parameters_are_encoded_for_their_place_and_a_bad_one_sends_nothing() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let inbox = Inbox::new(Answers(200));
    api.call("PUT", "/secrets/token", &[], Some(r#"{"value": "horse${ID}"}"#)).expect(201);
    let http = json!({
        "url": format!("http://{}/users/${{ID}}?id=${{ID}}", inbox.address), "method": "POST", "expand": true,
        "headers": {"X-Id": "${ID}", "X-Token": {"secret": "token"}}, "body": r#"{"id": "${ID}", "try": "${CHRONO_FLOW_ATTEMPT}"}"#,
    });
    let job = api.create(json!({"name": "a", "http": http, "parameters": {"ID": null}, "env": {"PW": {"secret": "token"}}}));
    let id = "ä/ &\"${ID}";
    assert_eq!(run(&api, &job, json!({"ID": id}))["state"], "succeeded");
    let letter = &inbox.letters()[0];
    assert_eq!(letter.path, "/users/X?id=X".replace('X', "%C3%A4%2F%20%26%22%24%7BID%7D"));
    assert_eq!((letter.header("x-id"), letter.header("x-token"), letter.json()), (id, "horse${ID}", json!({"id": id, "try": "1"})));

    let assert_fails = |parameters: Value, cause: &str| {
        let error = run(&api, &job, parameters)["error"].to_string();
        assert!(error.contains("nothing was sent") && error.contains(cause), "{error}");
    };
    assert_fails(json!({}), "`${ID}` has no value");
    assert_fails(json!({"ID": ".."}), "segment of the path");
    assert_fails(json!({"ID": "1\r\nX-Admin: 1"}), "line break");
    for hidden in ["${PW}", "${CHRONO_FLOW_HTTP_SECRET_0}"] {
        api.patch(&job, json!({"http": {"headers": {"X-Id": hidden}}}));
        assert_fails(json!({"ID": "1"}), hidden);
    }
    api.patch(&job, json!({"http": {"headers": {"X-Id": null}, "sign": {"secret": "token"}}}));
    assert_fails(json!({"ID": "1"}), "the secret `token` is not a key");
    assert_eq!(inbox.letters().len(), 1);

    let wrong = json!({"url": "http://${ID}/", "body": "{\"id\": ${ID}}", "final_status": [204], "headers": {"Webhook-Signature": "a"}});
    for (field, value) in wrong.as_object().unwrap() {
        let refused = api.call("PATCH", "/jobs/1", &[], Some(&json!({"http": {field: value}}).to_string())).expect(422);
        assert_eq!(refused["field"], format!("http.{field}"));
    }
}

#[test]
fn a_connection_is_reused_only_on_request_and_its_loss_repeats_nothing() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/${{PAGE}}", listener.local_addr().unwrap());
    let (seen, connections) = mpsc::channel();
    std::thread::spawn(move || {
        for (number, mut stream) in listener.incoming().flatten().enumerate() {
            let seen = seen.clone();
            std::thread::spawn(move || {
                while let Some(request) = Some(read_request(&mut stream)).filter(|it| !it.is_empty()) {
                    seen.send(number).unwrap();
                    if request.starts_with("GET /drop") {
                        return;
                    }
                    stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
                }
            });
        }
    });
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let [reusing, plain] = [true, false].map(|reuses| {
        let http = json!({"url": url, "expand": true, "reuse_connection": reuses});
        api.create(json!({"name": reuses.to_string(), "http": http, "parameters": {"PAGE": "good"}}))
    });
    for job in [&plain, &plain, &reusing, &reusing] {
        assert_eq!(run(&api, job, json!({}))["state"], "succeeded");
    }
    assert_eq!(run(&api, &reusing, json!({"PAGE": "drop"}))["exit_code"], 2);
    assert_eq!(run(&api, &reusing, json!({}))["state"], "succeeded");
    assert_eq!(Vec::from_iter(connections.try_iter()), [0, 1, 2, 2, 2, 3]);
}

#[test]
#[ignore = "needs the Python tools"]
fn the_library_of_standard_webhooks_verifies_each_attempt() {
    const STORED: &str = "whsec_dGhlIGtleSB0aGF0IHRoZSBzZXJ2ZXIgc3RvcmVz";
    const IN_FILE: &str = "whsec_dGhlIGtleSBpbiB0aGUgZmlsZSBvZiBhIHdvcmtlcg==";
    let place = Place::new();
    std::fs::create_dir(place.path("secrets")).unwrap();
    std::fs::write(place.path("secrets/file"), format!("{IN_FILE}\n")).unwrap();
    let server = place.start_with(&["--secrets-dir", place.path("secrets").to_str().unwrap()], &[]);
    let api = server.api();
    api.call("PUT", "/secrets/stored", &[], Some(&json!({"value": STORED}).to_string())).expect(201);
    for (name, key, other) in [("stored", STORED, IN_FILE), ("file", IN_FILE, STORED)] {
        let inbox = Inbox::new(Says(503, "", key));
        let http = json!({"url": inbox.url(), "method": "POST", "body": r#"{"to": "${TO}"}"#, "expand": true, "sign": {"secret": name}});
        let job =
            api.create(json!({"name": name, "http": http, "parameters": {"TO": "Zoë"}, "retry": {"max_attempts": 2, "backoff_s": 0}}));
        assert_eq!(run(&api, &job, json!({}))["secrets"][0]["source"], name);
        let first = &attempts(&api, &job, 2)[0];
        let output = api.output(&first.id);
        assert!(output.contains("***") && !output.contains("whsec_"), "{output}");
        let verify = |attempt: usize, key: &str| {
            let letter = &inbox.letters()[attempt];
            assert_eq!(letter.header("webhook-id"), first.id);
            let headers = Value::from_iter(["webhook-id", "webhook-timestamp", "webhook-signature"].map(|it| (it, letter.header(it))));
            let arguments = ["-c", include_str!("verify_signature.py"), key, &headers.to_string(), &letter.text];
            let done = python_tool("python").args(arguments).output().unwrap();
            if done.status.success() { Ok(()) } else { Err(String::from_utf8(done.stderr).unwrap()) }
        };
        assert_eq!([verify(0, key), verify(1, key)], [Ok(()), Ok(())]);
        assert!(verify(0, other).unwrap_err().contains("No matching signature"));
    }
}
