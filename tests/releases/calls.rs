//! Calls of the API that work with every release from 3 on.

use serde_json::{Value, json};

use crate::api::Api;
use crate::wait::eventually;

#[track_caller]
pub fn send(api: &Api, method: &str, path: &str, body: Value) -> Value {
    let answer = api.call(method, path, &[], Some(&body.to_string()));
    assert!(answer.status < 300, "{path}: {}", answer.text);
    answer.json()
}

#[track_caller]
pub fn wait_state(api: &Api, path: &str, state: &str) -> Value {
    eventually(&format!("{path} is {state}"), || Some(api.get(path).json()).filter(|found| found["state"] == state))
}

pub fn job(api: &Api, name: &str) -> Value {
    api.get(&format!("/jobs/by-name/{}", name.replace('/', "%2F"))).expect(200)
}

/// Returns the path of the root's run.
pub fn start_flow(api: &Api, root: &Value) -> String {
    let run = send(api, "POST", &format!("/jobs/{}/run", root["id"]), json!({"flow": true}));
    format!("/runs/{}", run["id"].as_str().unwrap())
}
