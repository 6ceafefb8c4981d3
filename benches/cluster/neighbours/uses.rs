//! The costly uses by team `a`. The admin prepares each, and an editor of `a` sends its requests, all at once.

use std::time::Duration;

use anyhow::{Result, ensure};
use chrono_flow_model::UnixMs;
use serde_json::{Value, json};

use crate::support::now;

use super::caller::Caller;

pub type Prepare = fn(&Caller) -> Result<Vec<Request>>;

pub const USES: [(&str, Prepare); 13] = [
    ("nothing", |_| Ok(Vec::new())),
    ("10 runs print 15 MB each, with a secret of 64 KiB", masked_output),
    ("1,200 timers of 10,000 shards fail", wide_timers),
    ("1,000 timers of 1,000 steps fail", |admin| long_flows(admin, "exit 1", "success")),
    ("1,000 timers skip 1,000 final steps", |admin| long_flows(admin, "true", "flow_failure")),
    ("120 clients start runs of 10,000 shards", wide_manual_runs),
    ("10 jobs of 10,000 shards fail every second", wide_fires),
    ("20 batches of 1,000 timers meet a slow pattern, beside 20 readers", slow_pattern),
    ("20 clients preview a slow pattern for 2,000 timers", slow_previews),
    ("20 clients list 2,000 timers of 60 KB", large_lists),
    ("20 clients view a description of 16,384 quotes", nested_description),
    ("10 clients guess the parameters of a timer of b", guesses),
    ("10 clients run a job that prints the secret of a target", printed_secret),
];

const SLOW_PATTERN: &str = "(.*,?){1,100}";
const DAY_MS: i64 = 86_400_000;

#[derive(Clone)]
pub struct Request {
    method: &'static str,
    path: String,
    body: String,
    status: u16,
    /// The pause before it is sent again. None: it is sent once.
    again: Option<Duration>,
}

impl Request {
    fn once(method: &'static str, path: String, body: &Value, status: u16) -> Request {
        Request { method, path, body: if body.is_null() { String::new() } else { body.to_string() }, status, again: None }
    }

    fn repeated(self, clients: usize) -> Vec<Request> {
        vec![Request { again: Some(Duration::from_millis(100)), ..self }; clients]
    }

    /// The client leaves at the end, also if it has no response yet.
    pub fn send_until(&self, caller: &Caller, end: UnixMs) -> Result<()> {
        while let Ok(left_ms @ 1..) = u64::try_from(end.since(now())) {
            let mut response = match caller.open(self.method, &self.path, &self.body, Duration::from_millis(left_ms)) {
                Err(ureq::Error::Timeout(_)) => break,
                response => response?,
            };
            ensure!(response.status() == self.status, "{} {}: {:?}", self.method, self.path, response.body_mut().read_to_string());
            let is_read = std::io::copy(&mut response.body_mut().as_reader(), &mut std::io::sink()).is_ok();
            let Some(pause) = self.again.filter(|_| is_read) else { break };
            std::thread::sleep(pause);
        }
        Ok(())
    }
}

fn timers(keys: std::ops::Range<usize>, at: UnixMs, parameters: &Value) -> Value {
    json!({"set": Vec::from_iter(keys.map(|key| json!({"key": key.to_string(), "at": at, "parameters": parameters})))})
}

fn masked_output(admin: &Caller) -> Result<Vec<Request>> {
    let line = |number: u128| format!("{:031x}\n", number.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835) >> 4);
    admin.send("PUT", "/secrets/a/ca", &json!({"value": String::from_iter((1..=2_000).map(line))}))?;
    let job = admin.job(json!({"name": "a/noisy", "command": "seq 2000000", "overlap": "allow", "env": {"CA": {"secret": "ca"}}}))?;
    Ok(vec![Request::once("POST", format!("{job}/run"), &json!({}), 202); 10])
}

fn wide_job(admin: &Caller) -> Result<String> {
    let fan_out = json!({"shards": 10_000, "failures_max": 0, "parallel_max": 1});
    admin.job(json!({"name": "a/wide", "command": "exit 1", "overlap": "allow", "fan_out": fan_out}))
}

fn wide_timers(admin: &Caller) -> Result<Vec<Request>> {
    let path = format!("{}/timers", wide_job(admin)?);
    Ok([0..600, 600..1_200].map(|keys| Request::once("POST", path.clone(), &timers(keys, now(), &json!({})), 200)).into())
}

/// No step runs. The section `teams` has a flood of commands that do.
fn long_flows(admin: &Caller, command: &str, on: &str) -> Result<Vec<Request>> {
    let root = admin.job(json!({"name": "a/root", "command": command, "overlap": "allow"}))?;
    let step = |number| json!({"name": format!("a/{number}"), "command": "true", "after": [{"job": "a/root", "on": on}]});
    for half in [0..500, 500..999] {
        admin.send("POST", "/jobs/batch", &json!({"jobs": Vec::from_iter(half.map(step))}))?;
    }
    Ok(vec![Request::once("POST", format!("{root}/timers"), &timers(0..1_000, now(), &json!({})), 200)])
}

fn wide_manual_runs(admin: &Caller) -> Result<Vec<Request>> {
    Ok(Request::once("POST", format!("{}/run", wide_job(admin)?), &json!({}), 202).repeated(120))
}

fn wide_fires(_: &Caller) -> Result<Vec<Request>> {
    let fan_out = json!({"shards": 10_000, "failures_max": 0, "parallel_max": 1});
    let job = |number| json!({"name": format!("a/{number}"), "command": "exit 1", "schedule": "* * * * * *", "fan_out": fan_out});
    Ok(vec![Request::once("POST", "/jobs/batch".into(), &json!({"jobs": Vec::from_iter((0..10).map(job))}), 200)])
}

fn slow_pattern(admin: &Caller) -> Result<Vec<Request>> {
    let job = admin.job(json!({"name": "a/p", "command": "true", "parameters": {"V": {"pattern": SLOW_PATTERN}}}))?;
    let batch = timers(0..1_000, now() + DAY_MS, &json!({"V": "a".repeat(900)}));
    // Reads that wait behind the checks must not keep the connections of the database.
    let reads = Request::once("GET", job.clone(), &Value::Null, 200).repeated(20);
    Ok([vec![Request::once("POST", format!("{job}/timers"), &batch, 200); 20], reads].concat())
}

/// A job with 2,000 timers, each with a value of this size.
fn job_with_timers(admin: &Caller, bytes: usize) -> Result<String> {
    let job = admin.job(json!({"name": "a/p", "command": "true", "parameters": {"V": null}}))?;
    for first in (0..2_000).step_by(16) {
        admin.send("POST", &format!("{job}/timers"), &timers(first..first + 16, now() + DAY_MS, &json!({"V": "a".repeat(bytes)})))?;
    }
    Ok(job)
}

fn slow_previews(admin: &Caller) -> Result<Vec<Request>> {
    let edit = json!({"name": "a/p", "command": "true", "parameters": {"V": {"pattern": SLOW_PATTERN}}});
    Ok(Request::once("POST", format!("{}/preview", job_with_timers(admin, 900)?), &edit, 204).repeated(20))
}

fn large_lists(admin: &Caller) -> Result<Vec<Request>> {
    Ok(Request::once("GET", format!("{}/timers?limit=10000", job_with_timers(admin, 60_000)?), &Value::Null, 200).repeated(20))
}

fn nested_description(admin: &Caller) -> Result<Vec<Request>> {
    let job = admin.job(json!({"name": "a/quoted", "command": "true", "description": ">".repeat(16_384)}))?;
    Ok(Request::once("GET", format!("/ui{job}"), &Value::Null, 200).repeated(20))
}

fn guesses(admin: &Caller) -> Result<Vec<Request>> {
    let hidden = admin.job(json!({"name": "b/remind", "command": "true", "parameters": {"EMAIL": null}}))?;
    admin.send("POST", &format!("{hidden}/timers"), &timers(0..10, now() + DAY_MS, &json!({"EMAIL": "kim@shop.example"})))?;
    let own = admin.job(json!({"name": "a/x", "command": "true"}))?;
    let guess = json!({"name": "a/x", "command": "true", "after": ["b/remind"], "parameters": {"EMAIL": {"pattern": "k.*"}}});
    Ok(Request::once("POST", format!("{own}/preview"), &guess, 403).repeated(10))
}

fn printed_secret(admin: &Caller) -> Result<Vec<Request>> {
    admin.send("PUT", "/secrets/slack", &json!({"value": "https://chat.example/services/T1/B1/KEY"}))?;
    admin.send("PUT", "/targets/ops", &json!({"kind": "slack", "url": {"secret": "slack"}, "folders": ["ops"]}))?;
    let job = admin.job(json!({"name": "a/peek", "command": "echo $S", "overlap": "allow", "env": {"S": {"secret": "slack"}}}))?;
    Ok(Request::once("POST", format!("{job}/run"), &json!({}), 202).repeated(10))
}
