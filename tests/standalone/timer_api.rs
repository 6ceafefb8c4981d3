//! Timers through the API of the real program.

use serde_json::{Value, json};

use chrono_flow_test_support::api::{Api, Response, instant};
use chrono_flow_test_support::server::Place;
use chrono_flow_test_support::wait::{eventually, now_ms};

const LATER: &str = "2099-01-01T00:00:00Z";

fn put(api: &Api, key: &str, timer: Value) -> Response {
    api.call("PUT", &format!("/jobs/1/timers/{key}"), &[], Some(&timer.to_string()))
}

fn delete(api: &Api, key: &str) -> Response {
    api.call("DELETE", &format!("/jobs/1/timers/{key}"), &[], None)
}

fn batch(api: &Api, body: Value) -> Response {
    api.call("POST", "/jobs/1/timers", &[], Some(&body.to_string()))
}

fn column(rows: &Value, field: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

fn wait_until_none_is_left(api: &Api) {
    eventually("all timers have ended", || (api.get("/timers").expect(200) == json!([])).then_some(()));
}

#[test]
fn a_timer_runs_once_with_its_last_values_and_then_it_is_too_late() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    api.create(json!({"name": "remind", "command": "echo $CHRONO_FLOW_KEY $N", "parameters": {"N": "0"}}));
    put(&api, "unwanted", json!({"at": "3d"})).expect(201);
    assert_eq!([delete(&api, "unwanted").status, delete(&api, "unwanted").status], [204, 404]);

    let first = put(&api, "a%2F%C3%A9", json!({"at": LATER, "parameters": {"N": 1}})).expect(201);
    assert_eq!([&first["key"], &first["state"], &first["parameters"]["N"]], ["a/é", "waiting", "1"]);
    assert_eq!(api.get("/jobs/1/timers/a/%C3%A9").expect(200), first, "a proxy may decode the slash");
    let timer = json!({"at": instant(now_ms() + 1_000), "parameters": {"N": "2"}});
    let last = put(&api, "a%2F%C3%A9", timer.clone()).expect(200);
    wait_until_none_is_left(&api);

    assert_eq!(put(&api, "a%2F%C3%A9", timer).expect(200)["state"], "ended");
    assert_eq!(delete(&api, "a%2F%C3%A9").expect(409)["code"], "too_late");
    assert_eq!(api.get("/jobs/1/timers/a%2F%C3%A9").expect(404)["code"], "no_such_timer");
    let runs = api.get("/runs").expect(200);
    assert_eq!([column(&runs, "trigger"), column(&runs, "scheduled_at")], [json!(["timer"]), json!([last["at"]])]);
    assert_eq!(api.output(runs[0]["id"].as_str().unwrap()), "a/é 2\n");
}

#[test]
fn a_wrong_timer_gets_the_same_error_alone_and_in_a_batch() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    assert_eq!(put(&api, "k", json!({"at": LATER, "parameters": {"N": "1"}})).expect(404)["code"], "no_such_job");
    api.create(json!({"name": "remind", "command": "true", "parameters": {"N": {"type": "integer"}, "T": null}}));
    for (key, mut timer, field) in [
        ("k", json!({}), "at"),
        ("k", json!({"at": null}), "at"),
        ("k", json!({"at": "soon"}), "at"),
        ("k", json!({"at": "11m ago"}), "at"),
        ("k", json!({"at": "9000-01-01T00:00:00Z"}), "at"),
        ("k", json!({"at": LATER, "parameter": {}}), "parameter"),
        ("k", json!({"at": LATER, "parameters": {"N": "x"}}), "parameters.N"),
        ("k", json!({"at": LATER, "parameters": {"T": "\0"}}), "parameters.T"),
        ("k", json!({"at": LATER, "parameters": {"PATH": "/"}}), "parameters.PATH"),
        ("k", json!({"at": LATER, "parameters": {"=key": "other"}}), "parameters.=key"),
        (&"k".repeat(201), json!({"at": LATER}), "key"),
    ] {
        let alone = put(&api, key, timer.clone()).expect(422);
        assert_eq!(alone["field"], field, "{alone}");
        timer["key"] = key.into();
        assert_eq!(batch(&api, json!({"set": [timer]})).expect(200)["set"][0]["error"]["field"], field);
    }
    let timer = |key: u32| json!({"key": key, "at": LATER});
    for body in [
        json!({"set": [timer(1)], "delete": ["1"]}),
        json!({"set": Vec::from_iter((0..1_000).map(timer)), "delete": ["k"]}),
        json!({"set": timer(1)}),
        json!({"sets": [timer(1)]}),
        json!({"delete": "a, b"}),
        json!({"delete": [null]}),
    ] {
        batch(&api, body).expect(422);
    }
    assert_eq!(api.get("/jobs/1/timers").expect(200), json!([]));
}

#[test]
fn a_batch_has_a_result_for_each_change_and_pages_list_each_timer_once() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    api.create_manual("shop/remind", "true");
    api.call("PATCH", "/folders/shop", &[], Some(r#"{"policy": {"timers_max": 1001}}"#)).expect(200);
    let timer = |key: u32| json!({"key": key.to_string(), "at": LATER});
    assert_eq!(batch(&api, json!({"set": Vec::from_iter((0..1_000).map(timer))})).expect(200)["failed"], 0);
    let mixed = batch(&api, json!({"set": [timer(7), 7, timer(1_000), timer(1_001)], "delete": ["none", "0"]})).expect(200);
    assert_eq!([column(&mixed["set"], "status"), column(&mixed["delete"], "status")], [json!([200, 422, 201, 409]), json!([404, 204])]);
    assert_eq!(mixed["failed"], 3);
    assert_eq!(api.get("/policies").expect(200)[0]["timers"], 1_000);

    let mut keys = Vec::new();
    let mut next = Some("/jobs/1/timers?limit=250".to_owned());
    while let Some(path) = next {
        let page = api.get(&path);
        assert_eq!(page.header("x-total-count"), Some("1000"));
        next = page.header("link").map(|link| link.split(['<', '>']).nth(1).unwrap().to_owned());
        keys.extend(page.expect(200).as_array().unwrap().iter().map(|timer| timer["key"].clone()));
    }
    assert_eq!(keys, Vec::from_iter((1..=1_000).map(|key| key.to_string())));
    api.get("/jobs/1/timers?cursor=7").expect(400);
}

#[test]
fn why_names_the_timer_that_waits_and_then_the_one_that_has_failed_among_successes() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let job = api.create(json!({"name": "remind", "command": "true", "is_enabled": false}));
    api.create(json!({"name": "send", "after": ["remind"], "command": "test $CHRONO_FLOW_KEY != b"}));
    let minute = now_ms() / 60_000 * 60_000 - 120_000;
    let first = ["a", "b", "c"].map(|key| put(&api, key, json!({"at": instant(minute + 7_000)})).expect(201));
    let why = |job: u32| api.get(&format!("/jobs/{job}/explain?at={}", instant(minute))).expect(200);
    let answer = why(1)["answer"].to_string();
    assert!(answer.contains("The timer `a` was due") && answer.contains("They wait for the end of the job's pause"), "{answer}");
    assert_eq!(api.get("/timers?job=1").expect(200)[0]["waits_for"]["kind"], "pause");
    let metrics = api.get("/metrics").text;
    let metric = |name: &str| {
        let start = format!("chrono_flow_job_timers_{name}{{job_name=\"remind\"}} ");
        metrics.lines().find_map(|line| line.strip_prefix(&start)?.parse::<f64>().ok())
    };
    assert!(metric("due") == Some(3.0) && metric("delay_seconds") > Some(110.0), "{metrics}");

    api.patch(&job, json!({"is_enabled": true}));
    wait_until_none_is_left(&api);
    for told in [why(1), why(2)] {
        assert_eq!([&told["run"]["key"], &told["occurrence"]["result"]], ["b", "failed"], "{told}");
    }
    assert_eq!(why(1)["run"]["id"], first[1]["run_id"]);
}
