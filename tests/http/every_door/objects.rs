//! Creates the objects that a route names, so that a caller with the right succeeds.

use chrono_flow_test_support::api::Api;
use serde_json::{Value, json};

use crate::wait::eventually;

#[track_caller]
pub fn send(api: &Api, method: &str, path: &str, body: Value) -> Value {
    let answer = api.call(method, path, &[], Some(&body.to_string()));
    assert!(answer.status < 300, "{method} {path}: {}", answer.text);
    answer.json()
}

/// A job in folder `a`, and the path of a route with its objects.
pub struct Objects {
    pub name: String,
    pub job: i64,
    pub path: String,
}

impl Objects {
    pub fn create(api: &Api, pattern: &str, number: usize) -> Objects {
        let name = format!("a/secret-{number}");
        // A backfill must stay open, so its runs find no worker.
        let selector = if pattern.contains("{backfill}") { json!({"site": "none"}) } else { json!({}) };
        let job = api.create(json!({
            "name": name, "schedule": "0 0 29 2 *", "command": "echo printed in secret-x", "env": {"KEY": "hidden value"},
            "worker_selector": selector, "notify": {"finish_by": "06:00"},
        }));
        let mut objects = Objects { name, job: job["id"].as_i64().unwrap(), path: String::new() };
        objects.path = pattern.split('/').map(|part| objects.fill(api, pattern, part)).collect::<Vec<_>>().join("/");
        objects
    }

    /// Creates the object for a part of the pattern, and returns its name in the path.
    fn fill(&self, api: &Api, pattern: &str, part: &str) -> String {
        let of_job = |what: &str, body| send(api, "POST", &format!("/jobs/{}/{what}", self.job), body);
        let id = |made: Value| made["id"].as_str().unwrap().to_owned();
        let put = |list: &str, name: String, body| {
            send(api, "PUT", &format!("/{list}/{name}"), body);
            name
        };
        let encoded = self.name.replace('/', "%2F");
        match part {
            "{id}" => self.job.to_string(),
            "{name}" if pattern.starts_with("/locks") => put("locks", encoded, json!({})),
            "{name}" if pattern.starts_with("/calendars") => put("calendars", encoded, json!({})),
            "{name}" if pattern.starts_with("/hook") => put("hooks", encoded, json!({"job": self.name, "key": "example.com/hidden"})),
            "{name}" => encoded,
            "{path}" if pattern.starts_with("/secrets") => put("secrets", encoded, json!({"value": "example.com/hidden"})),
            "{path}" => "a".into(),
            "timers" => {
                put(&format!("jobs/{}/timers", self.job), "secret-key".into(), json!({"at": "in 1d"}));
                part.into()
            }
            "{key}" => "secret-key".into(),
            "{at}" => of_job("skips", json!({}))["at"].as_str().unwrap().into(),
            "{run}" => {
                api.create(json!({"name": format!("{}-step", self.name), "after": [self.name], "command": "false"}));
                let run = id(of_job("run", json!({"flow": true})));
                eventually("the flow has failed", || (api.get(&format!("/runs/{run}/flow")).json()["state"] == "failed").then_some(()));
                // Only the step has work left.
                if pattern.ends_with("/mark-done") {
                    id(api.get(&format!("/runs/{run}/flow")).json()["steps"][1]["run"].clone())
                } else {
                    run
                }
            }
            "{backfill}" => {
                let backfill = id(of_job("backfills", leap_day()));
                if pattern.ends_with("/resume") {
                    send(api, "POST", &format!("/backfills/{backfill}/pause"), json!({}));
                }
                backfill
            }
            "{worker}" if pattern.ends_with("/invitation") => {
                send(api, "POST", "/workers/guest/invitation", json!({}));
                "guest".into()
            }
            "{worker}" => "standalone".into(),
            "{member}" => "1".into(),
            "{person}" => "nobody".into(),
            "{token}" => {
                let owner = format!("Bearer {}", super::callers::with_role(api, "owner", Some("a")));
                id(api.call("POST", "/tokens", &[("authorization", &owner)], Some(&token().to_string())).expect(201))
            }
            "{rule}" => put("access", "ops".into(), json!({"group": "ops", "grants": [{"role": "viewer"}]})),
            "{target}" if pattern.ends_with("/test") => "starter".into(),
            "{target}" => put("targets", "chat".into(), chat_of_a()),
            _ if part.starts_with('{') => panic!("{pattern}: create an object for {part}"),
            _ => part.into(),
        }
    }
}

pub fn leap_day() -> Value {
    json!({"from": "2024-02-01T00:00:00Z", "until": "2024-03-02T00:00:00Z", "only": "all"})
}

/// No rule names it, so it gets no message.
pub fn chat() -> Value {
    json!({"kind": "slack", "url": "https://example.com/hidden"})
}

pub fn chat_of_a() -> Value {
    json!({"kind": "slack", "url": "https://example.com/hidden", "owner": "a", "folders": ["a"]})
}

pub fn token() -> Value {
    json!({"name": "secret-token", "grants": [{"role": "viewer", "folder": "a"}]})
}
