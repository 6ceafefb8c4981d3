//! Tests of retries, with a simulated server. A real controller can't be made slow on request.

use std::sync::Mutex;

use serde_json::{Value, json};

use crate::server::Place;
use crate::simulated::serve;

fn cluster(role: &str, is_reachable: bool) -> Value {
    let member = |id: u64, role: &str, reachable: bool| json!({"id": id, "address": format!("c-{id}:1"), "role": role, "reachable": reachable, "applied": 5});
    json!({"cluster_id": "x", "leader": 1, "term": 2, "commit": 9, "applied": 9,
        "members": [member(1, "leader", true), member(3, role, is_reachable)]})
}

fn not_yet() -> (u16, Value) {
    (503, json!({"code": "unavailable", "detail": "node 3 has not caught up", "status": 503}))
}

fn changes(requests: &Mutex<Vec<String>>) -> Vec<String> {
    requests.lock().unwrap().iter().filter(|request| !request.starts_with("GET")).cloned().collect()
}

#[test]
fn adding_a_member_is_retried_until_it_votes_and_shows_progress() {
    let (shell, requests) = serve(|request, before| match request {
        "POST /cluster/members" if before < 2 => not_yet(),
        "POST /cluster/members" => (201, cluster("follower", true)),
        _ => (200, cluster("learner", true)),
    });
    let left = shell.run(&["cluster", "add", "3", "c-3:1"]);
    assert_eq!((left.code, left.out.as_str()), (0, "controller 3 at c-3:1 is a voting member now\n"), "{}", left.err);
    assert_eq!(left.err.lines().next(), Some("waiting: controller 3 is a learner, and has 5 of 9 entries"));
    assert_eq!(changes(&requests), [r#"POST /cluster/members {"id":3,"address":"c-3:1"}"#; 3]);
}

#[test]
fn a_dead_controller_is_replaced_and_a_replacement_that_was_broken_off_goes_on() {
    let add = r#"POST /cluster/members {"id":3,"address":"c-3:1"}"#;
    let (shell, requests) = serve(|request, _| match request {
        "POST /cluster/members" => (201, cluster("follower", true)),
        "DELETE /cluster/members/3" => (204, Value::Null),
        _ => (200, cluster("follower", false)),
    });
    let left = shell.run(&["cluster", "replace", "3"]);
    assert_eq!(left.code, 0, "{}", left.err);
    assert!(left.err.contains("(--node-id 3) and an empty --data-dir, reachable at c-3:1"), "{}", left.err);
    assert_eq!(changes(&requests), ["DELETE /cluster/members/3", add]);

    let (shell, requests) = serve(|request, _| match request {
        "POST /cluster/members" => (201, cluster("follower", true)),
        _ => (200, cluster("learner", false)),
    });
    assert_eq!(shell.run(&["cluster", "replace", "3"]).code, 0);
    assert_eq!(changes(&requests), [add], "what is new already is not taken out again");
}

#[test]
fn only_idempotent_requests_are_retried() {
    let (shell, requests) = serve(|_, _| not_yet());
    let err = shell.fails(3, &["cluster", "transfer"]);
    assert!(err.contains("node 3 has not caught up [unavailable]; try again later"), "{err}");
    assert_eq!(changes(&requests).len(), 1);

    let place = Place::new();
    let server = place.start();
    let job = server.api().create_manual("a", "true");
    let mut run = server.api().run_now(&job, None);
    (run["state"], run["error"]) = (json!("queued"), Value::Null);
    let id = run["id"].as_str().unwrap().to_owned();
    let (shell, requests) = serve(move |request, before| match request {
        "POST /jobs/1/run" if before == 0 => not_yet(),
        "POST /jobs/1/run" => (202, run.clone()),
        _ => (200, job.clone()),
    });
    let out = shell.ok(&["job", "run", "1"]);
    assert_eq!(out, format!("run {id} of job 1 `a`: queued\n"));
    assert_eq!(changes(&requests).len(), 2);
}
