//! Costly requests of one team, beside the requests of another.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};

use chrono_flow_model::limits::PAGE_BYTES_MAX;
use chrono_flow_test_support::api::{Api, instant};
use chrono_flow_test_support::server::{Place, Server};
use chrono_flow_test_support::wait::{eventually, now_ms};

const LATER: &str = "2099-01-01T00:00:00Z";

fn send(api: &Api, method: &str, path: &str, body: Value, status: u16) -> Value {
    api.call(method, path, &[], Some(&body.to_string())).expect(status)
}

fn bearer(api: &Api, role: &str, folder: &str) -> String {
    let token =
        send(api, "POST", "/tokens", json!({"name": format!("{role}-{folder}"), "grants": [{"role": role, "folder": folder}]}), 201);
    format!("Bearer {}", token["token"].as_str().unwrap())
}

fn timers(keys: std::ops::Range<usize>, at: &str, parameters: Value) -> Value {
    json!({"set": Vec::from_iter(keys.map(|key| json!({"key": key.to_string(), "at": at, "parameters": parameters})))})
}

/// Sends a request, and does not wait for its response.
fn begin(server: &Server, path: &str, bearer: &str, body: &Value) -> TcpStream {
    let body = body.to_string();
    let mut stream = TcpStream::connect(server.address()).unwrap();
    let head = format!("host: localhost\r\nauthorization: {bearer}\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
    write!(stream, "POST {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").unwrap();
    stream.set_nonblocking(true).unwrap();
    stream
}

fn is_answered(mut stream: &TcpStream) -> bool {
    !stream.read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

/// Job 1 starts many steps, and each of them checks the value `V`. So a small request is work for many minutes.
fn create_slow_flow(api: &Api) {
    api.create(json!({"name": "a/root", "command": "true"}));
    let parameters = json!({"V": {"pattern": "(.*,?){1,100}"}});
    let step = |number| json!({"name": format!("a/{number}"), "command": "true", "after": ["a/root"], "parameters": parameters});
    send(api, "POST", "/jobs/batch", json!({"jobs": Vec::from_iter((0..500).map(step))}), 200);
}

#[test]
fn slow_checks_hold_up_only_their_team_and_end_when_their_clients_leave() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    create_slow_flow(&api);
    api.create(json!({"name": "b/deploy", "command": "true"}));
    let hook = send(&api, "PUT", "/hooks/b/push", json!({"job": "b/deploy"}), 201);
    let runner = bearer(&api, "runner", "a");
    let viewer = bearer(&api, "viewer", "b");

    // As many requests as the server has connections.
    let batch = timers(0..100, LATER, json!({"V": "a".repeat(100)}));
    let slow = Vec::from_iter((0..512).map(|_| begin(&server, "/jobs/1/timers", &runner, &batch)));
    let own = || api.try_call("GET", "/jobs/1", &[("authorization", &runner), ("connection", "close")], None).ok();
    let fresh = Api::new(server.address());
    fresh.get("/healthz").expect(200);
    assert_eq!(fresh.call("GET", "/jobs", &[("authorization", &viewer)], None).expect(200)[0]["name"], "b/deploy");
    let key = format!("Bearer {}", hook["key"].as_str().unwrap());
    fresh.call("POST", "/hooks/b/push", &[("authorization", &key)], Some("{}")).expect(202);
    assert!(slow.iter().filter(|stream| !is_answered(stream)).count() > 400, "the checks go on, and wait their turns");

    drop(slow);
    eventually("the team has its threads again", || own().filter(|answer| answer.status == 200));
    assert_eq!(api.get("/jobs/1/timers").expect(200), json!([]));
}

/// The rows of all pages. Each page must be small.
fn all_pages(api: &Api, path: &str) -> Vec<Value> {
    let mut rows = Vec::new();
    let mut next = Some(format!("{path}?limit=10000"));
    while let Some(path) = next {
        let page = api.get(&path);
        assert!(page.text.len() < PAGE_BYTES_MAX + (1 << 20), "{path} has {} bytes", page.text.len());
        assert_eq!([page.header("x-chrono-flow-source"), page.header("x-chrono-flow-searched-to")], [None, None], "{path}");
        next = page.header("link").map(|link| link[1..link.find('>').unwrap()].to_owned());
        rows.extend(page.expect(200).as_array().unwrap().iter().cloned());
    }
    rows
}

#[test]
fn lists_of_large_rows_come_in_pages_that_have_each_row_once() {
    const COUNT: usize = 165;
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let job = api.create(json!({"name": "big", "command": "true", "overlap": "allow", "is_enabled": false, "parameters": {"BODY": null}}));
    for first in (0..COUNT).step_by(15) {
        send(&api, "POST", "/jobs/1/timers", timers(first..first + 15, &instant(now_ms()), json!({"BODY": "x".repeat(60_000)})), 200);
    }
    let assert_all_keys = |path| {
        let mut keys = Vec::from_iter(all_pages(&api, path).iter().map(|row| row["key"].as_str().unwrap().parse::<usize>().unwrap()));
        keys.sort_unstable();
        assert_eq!(keys, Vec::from_iter(0..COUNT), "{path}");
    };
    assert_all_keys("/jobs/1/timers");
    api.patch(&job, json!({"is_enabled": true}));
    eventually("all timers have ended", || (api.get("/timers").expect(200) == json!([])).then_some(()));
    for path in ["/runs", "/jobs/1/runs", "/occurrences", "/jobs/1/occurrences"] {
        assert_all_keys(path);
    }

    for number in 3..=42 {
        api.patch(&job, json!({"command": format!("true {number} {}", "x".repeat(250_000))}));
    }
    let revisions = all_pages(&api, "/jobs/1/revisions");
    assert_eq!(Vec::from_iter(revisions.iter().map(|it| it["revision"].as_u64().unwrap())), Vec::from_iter((1..=42).rev()));
    assert!(revisions[..40].iter().all(|it| it["changed"] == json!(["command"])), "also at the end of a page");
}

#[test]
fn wide_manual_runs_wait_their_turn_and_a_wide_backfill_opens_only_a_few() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let fan_out = json!({"shards": 10_000, "parallel_max": 1});
    let job =
        api.create(json!({"name": "a/wide", "command": "sleep 600", "schedule": "0 0 1 1 *", "overlap": "allow", "fan_out": fan_out}));
    let years = json!({"from": "2000-01-01T00:00:00Z", "until": "2020-01-01T00:00:00Z", "only": "all", "parallel_max": 100});
    api.call("POST", "/jobs/1/backfills", &[], Some(&years.to_string())).expect(201);
    let open = || api.get("/runs?trigger=backfill").expect(200).as_array().unwrap().len();
    assert_eq!(eventually("the backfill has begun", || Some(open()).filter(|open| *open > 0)), 2);

    let began = now_ms();
    let started_at = Vec::from_iter((0..5).map(|_| chrono_flow_test_support::api::instant_ms(&api.run_now(&job, None)["scheduled_at"])));
    assert!(started_at[4] - began >= 1_900, "after a head start, 10,000 runs a second: {started_at:?}");
}
