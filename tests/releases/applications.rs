//! The stored timers, hook, secret, policy, typed parameters and container job of a release go on working.

use serde_json::{Value, json};

use crate::api::{Api, Response, instant, instant_ms};
use crate::calls::{job, send};
use crate::stored::{Standalone, Stored, check_no_error, items, releases_from};
use crate::wait::{eventually, now_ms};

const HOOK_KEY: &str = "the-key-of-the-stored-hook";
/// The timer `soon` is due after this time.
const SOON_MS: i64 = 1_800_000;

fn timer_path(api: &Api, key: &str) -> String {
    format!("/jobs/{}/timers/{key}", job(api, "shop/remind")["id"])
}

fn set_timer(api: &Api, key: &str, at: &str, order: &str) -> Value {
    send(api, "PUT", &timer_path(api, key), json!({"at": at, "parameters": {"ORDER": order}}))
}

fn deliver(api: &Api, id: &str, commit: &str) -> Response {
    let headers = [("authorization", &*format!("Bearer {HOOK_KEY}")), ("idempotency-key", id)];
    api.call("POST", "/hooks/shop/push", &headers, Some(&json!({"after": commit}).to_string()))
}

/// Waits until the run of a timer or a delivery has this state. Returns its output.
#[track_caller]
fn wait_run(api: &Api, accepted: &Value, state: &str) -> String {
    let id = accepted["run_id"].as_str().unwrap();
    eventually(&format!("run {id} is {state}"), || (api.get(&format!("/runs/{id}")).json()["state"] == state).then_some(()));
    api.output(id)
}

/// Stores the policy, the jobs and the timers, with the program of a release.
pub fn begin(api: &Api) -> Value {
    send(api, "PUT", "/folders/shop", json!({"policy": {"runs_max": 4, "jobs_max": 4, "timers_max": 50, "priority_max": 5}}));
    api.create(json!({
        "name": "shop/box", "command": "true", "container": {"image": "localhost/report:3", "pull": "never", "network": "none"},
    }));
    api.create(json!({
        "name": "shop/remind", "command": "echo $ORDER $REGION; test $ORDER != 13",
        "parameters": {"ORDER": {"type": "integer", "required": true}, "REGION": {"choices": ["eu", "us"], "default": "eu"}},
    }));
    wait_run(api, &set_timer(api, "done", &instant(now_ms()), "1"), "succeeded");
    wait_run(api, &set_timer(api, "failed", &instant(now_ms()), "13"), "failed");
    set_timer(api, "far", "2099-01-01T00:00:00Z", "2");
    json!({"soon": set_timer(api, "soon", &instant(now_ms() + SOON_MS), "3")})
}

/// Stores a secret, and a hook with a delivery that has run and one that waits. These need a cluster secret.
pub fn begin_sealed(api: &Api) -> Value {
    send(api, "PUT", "/secrets/shop/db", json!({"value": "correct horse"}));
    api.create(json!({"name": "shop/login", "env": {"DB": {"secret": "db"}}, "command": "echo $DB | tr a-z A-Z"}));

    let deploy = api.create(json!({"name": "shop/deploy", "parameters": {"COMMIT": null}, "command": "echo $COMMIT"}));
    send(api, "PUT", "/hooks/shop/push", json!({"job": "shop/deploy", "parameters": {"COMMIT": "/after"}, "key": HOOK_KEY}));
    let done = deliver(api, "push-1", "aaa").expect(202);
    wait_run(api, &done, "succeeded");
    api.patch(&deploy, json!({"is_enabled": false}));
    json!({"done": done, "waiting": deliver(api, "push-2", "bbb").expect(202)})
}

fn check_rules(api: &Api) {
    let wrong_type = json!({"parameters": {"ORDER": "many"}}).to_string();
    let refusal = api.call("POST", &format!("/jobs/{}/run", job(api, "shop/remind")["id"]), &[], Some(&wrong_type));
    assert!(refusal.status >= 400 && refusal.text.contains("ORDER"), "{}", refusal.text);

    let refusal = api.call("POST", "/jobs", &[], Some(r#"{"name": "shop/fifth", "command": "true"}"#));
    assert!(refusal.status >= 400 && refusal.text.contains("jobs_max"), "{}", refusal.text);
}

fn check_secret(api: &Api) {
    let run = api.wait_ended(api.run_now(&job(api, "shop/login"), None)["id"].as_str().unwrap());
    assert_eq!(api.output(&run.id), "CORRECT HORSE\n");
}

fn check_hook(api: &Api, deliveries: &Value) {
    assert_eq!(deliver(api, "push-1", "aaa").expect(200)["run_id"], deliveries["done"]["run_id"]);
    assert_eq!(deliver(api, "push-2", "bbb").expect(200)["run_id"], deliveries["waiting"]["run_id"]);

    let deploy = api.patch(&job(api, "shop/deploy"), json!({"is_enabled": true}));
    assert_eq!(wait_run(api, &deliveries["waiting"], "succeeded"), "bbb\n");
    assert_eq!(wait_run(api, &deliver(api, "push-3", "ccc").expect(202), "succeeded"), "ccc\n");
    assert_eq!(api.runs_of(&deploy).len(), 3);
}

/// Checks that the timer that has failed is still counted, and can be repeated.
fn check_failed_timer(api: &Api) {
    let remind = api.patch(&job(api, "shop/remind"), json!({"command": "echo $ORDER $REGION"}));
    assert_eq!(send(api, "POST", &format!("/jobs/{}/repeat-timers", remind["id"]), json!({}))["repeated"], 1);
    let path = format!("/jobs/{}/occurrences?key=failed", remind["id"]);
    let found = eventually("the timer is done", || Some(api.get(&path).json()).filter(|found| found[0]["result"] == "done"));
    assert_eq!(wait_run(api, &found[0], "succeeded"), "13 eu\n");
}

#[test]
#[ignore = "needs libfaketime"]
fn the_timers_hooks_and_secrets_of_every_release_go_on() {
    for stored in releases_from(4).into_iter().map(Stored::of) {
        let said = stored.said("standalone");
        let soon = &said["applications"]["soon"];
        let mut standalone = Standalone::with(&stored);

        let api = standalone.start_at(instant_ms(&said["at"]) + 60_000);
        assert_eq!(api.get(&timer_path(&api, "soon")).expect(200), *soon);
        check_rules(&api);
        check_secret(&api);
        check_hook(&api, &said["deliveries"]);
        check_failed_timer(&api);
        standalone.node.stop();

        let api = standalone.start_at(instant_ms(&soon["at"]) - 2_000);
        assert_eq!(wait_run(&api, soon, "succeeded"), "3 eu\n");
        let runs = api.get(&format!("/jobs/{}/runs?key=soon", soon["job_id"])).expect(200);
        assert_eq!(items(&runs).len(), 1);
        check_no_error(&standalone.node);
    }
}
