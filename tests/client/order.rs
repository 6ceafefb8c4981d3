//! Tests that new jobs get their ids in the order of their documents, by `POST /jobs/batch`.

use serde_json::{Value, json};

use crate::simulated::serve;
use crate::teams::Teams;

#[test]
fn ids_follow_the_order_of_the_documents_and_a_refused_job_stops_no_other() {
    let teams = Teams::start();
    let team = teams.caller(&[("editor", "a")]);
    let mut jobs: Vec<Value> = (0..620).rev().map(|n| json!({"name": format!("a/{n}"), "command": "date"})).collect();
    // This one needs a request for itself.
    jobs[530]["command"] = "x".repeat(262_000).into();
    let names: String = jobs.iter().map(|job| format!("{}\n", job["name"].as_str().unwrap())).collect();
    jobs.insert(7, json!({"name": "b/other", "command": "date"}));
    jobs.insert(70, json!({"name": "a/told", "command": "date", "notify": {"to": ["none"]}}));
    let left = team.shell.run_with_input(&["apply", "-f", "-"], &json!(jobs).to_string());
    assert_eq!((left.code, left.out.lines().last()), (1, Some("620 created, 2 failed")), "{}", left.err);
    for said in ["(document 8): job `b/other`: this needs the role `editor`", "(document 71): job `a/told`: "] {
        assert!(left.err.contains(said), "{said}\n{}", left.err);
    }
    let listed = team.get("/jobs").expect(200);
    assert_eq!(listed.as_array().unwrap().iter().map(|job| format!("{}\n", job["name"].as_str().unwrap())).collect::<String>(), names);
}

#[test]
fn a_repeated_batch_creates_nothing_twice_and_each_job_has_its_own_result() {
    let teams = Teams::start();
    let api = teams.server.api();
    let job = |name: &str| json!({"name": name, "command": "date"});
    let body = json!({"jobs": [job("z"), {"name": "bad", "comand": "x"}, job("z"), job("a")]}).to_string();
    let send = |key: &str| {
        let answer = api.call("POST", "/jobs/batch", &[("idempotency-key", key)], Some(&body)).expect(200);
        let results = answer["results"].as_array().unwrap().iter();
        results.map(|result| if result["error"].is_null() { &result["id"] } else { &result["error"]["code"] }).cloned().collect::<Value>()
    };
    let first = json!([1, "unknown_field", "stale", 2]);
    assert_eq!([send("one"), send("one"), send("two")], [first.clone(), first, json!(["stale", "unknown_field", "stale", "stale"])]);
    for bad in [json!({}), json!({"jobs": [1]}), json!({"jobs": [], "more": 1}), json!({"jobs": vec![job("many"); 501]})] {
        assert_eq!(teams.admin().send("POST", "/jobs/batch", bad).status, 422);
    }
}

/// Applies two new jobs to a server that answers batches by `batch`. Returns the changing requests.
fn apply_to(batch: fn(usize) -> (u16, Value)) -> Vec<String> {
    let (shell, requests) = serve(move |request, before| match request {
        "GET /whoami" => (200, json!({"name": "a", "grants": [{"role": "admin", "folder": null}]})),
        "POST /jobs/batch" => batch(before),
        _ if request.starts_with("PUT ") => (201, json!({})),
        _ => (404, json!({"code": "no_such_job"})),
    });
    let text = "- {name: a, command: x, time_zone: UTC}\n- {name: b, command: x, time_zone: UTC}\n";
    let left = shell.run_with_input(&["apply", "-f", "-"], text);
    assert_eq!((left.code, left.out.lines().last()), (0, Some("2 created")), "{}", left.err);
    let requests = requests.lock().unwrap();
    let mut changes: Vec<_> = requests.iter().filter_map(|request| Some(request.split_once(" {")?.0.to_owned())).collect();
    changes.sort();
    changes
}

#[test]
fn an_older_server_gets_one_request_for_each_job() {
    let changes = apply_to(|_| (405, json!({"code": "method_not_allowed"})));
    assert_eq!(changes, ["POST /jobs/batch", "PUT /jobs/by-name/a", "PUT /jobs/by-name/b"]);
}

#[test]
fn a_batch_is_repeated_after_a_temporary_error_of_one_job() {
    let changes = apply_to(|before| match before {
        0 => (200, json!({"results": [{"id": 1}, {"error": {"status": 503, "code": "no_leader"}}]})),
        _ => (200, json!({"results": [{"id": 1}, {"id": 2}]})),
    });
    assert_eq!(changes, ["POST /jobs/batch"; 2]);
}
