//! Imports jobs of Dkron from the response of `GET /v1/jobs`.

use serde_json::{Map, Value, json};

use super::go;
use crate::client::import::carried::{Carried, Import};
use crate::client::import::shell_words::words;
use crate::client::import::units::binary_bytes;

/// Unsupported parts of a job, with the alternatives.
const LOST: &[(&str, &str)] = &[
    ("parent_job", "dependencies on other jobs are not supported (`parent_job`)"),
    ("processors", "processors are not supported. The output is in the history of each run"),
    ("ephemeral", "`ephemeral` is not supported. The job stays after its last run"),
];
/// The settings in `executor_config` that are converted, or that have a note of their own.
const OF_SHELL: &[&str] = &["command", "shell", "env", "cwd", "su", "timeout", "mem_limit", "mem_limit_kb"];
const OF_HTTP: &[&str] = &["url", "method", "headers", "body", "expectCode", "expectBody", "timeout"];

pub fn read(path: &str, text: &crate::model::input::encoding::Text, zone: &str, import: &mut Import) {
    let jobs = match serde_json::from_str::<Value>(text) {
        Ok(Value::Array(jobs)) => jobs,
        Ok(job @ Value::Object(_)) => vec![job],
        Ok(_) => return import.fail(path, "it is neither a job nor a list of jobs"),
        Err(error) => return import.fail(path, format!("it is not valid JSON: {error}")),
    };
    for job in jobs {
        let name = job["name"].as_str().unwrap_or("job");
        let mut carried = Carried::new(format!("{path}: job {name}"), name);
        if let Err(why) = carried.set_schedule(&job, zone) {
            import.fail(carried.source, why);
            continue;
        }
        if let Err(why) = carried.set_executor(&job) {
            import.fail(carried.source, why);
            continue;
        }
        carried.set_others(&job);
        for (field, what) in LOST {
            if !matches!(&job[*field], Value::Null | Value::Bool(false)) && job[*field] != "" && job[*field] != json!({}) {
                import.lose(&carried.source, *what);
            }
        }
        let known = if job["executor"] == "http" { OF_HTTP } else { OF_SHELL };
        for (name, value) in job["executor_config"].as_object().into_iter().flatten() {
            if !known.contains(&name.as_str()) && *value != "" {
                import.lose(&carried.source, format!("`{name}` in `executor_config` is not supported"));
            }
        }
        import.jobs.push(carried);
    }
}

fn is_true(value: &Value) -> bool {
    *value == true || *value == "true"
}

impl Carried {
    fn set_schedule(&mut self, job: &Value, zone: &str) -> Result<(), String> {
        let text = job["schedule"].as_str().unwrap_or_default().trim();
        if let Some(at) = text.strip_prefix("@at ") {
            self.set("at", at.trim());
        } else if text != "@manually" && !text.is_empty() {
            self.set("schedule", go::schedule(text)?);
            let named = job["timezone"].as_str().filter(|zone| !zone.is_empty());
            self.set("time_zone", named.unwrap_or(zone));
        }
        if text.contains('~') {
            self.note("`~` is now `H`. Both depend on the name of the job, but their values differ.");
        }
        Ok(())
    }

    fn set_executor(&mut self, job: &Value) -> Result<(), String> {
        let config = &job["executor_config"];
        let text = |name: &str| config[name].as_str().unwrap_or_default().to_owned();
        match job["executor"].as_str().unwrap_or_default() {
            "shell" | "" => {
                let command = text("command");
                if is_true(&config["shell"]) {
                    self.set("command", command);
                } else {
                    self.set("exec", words(&command).ok_or_else(|| format!("the quotes in `{command}` don't match"))?);
                }
                let env: Map<String, Value> = text("env")
                    .split(',')
                    .filter_map(|pair| pair.split_once('='))
                    .map(|(name, value)| (name.trim().to_owned(), value.into()))
                    .collect();
                if !env.is_empty() {
                    self.set("env", env);
                }
                if !text("cwd").is_empty() {
                    self.set("working_dir", text("cwd"));
                }
                if !text("su").is_empty() {
                    self.set("user", text("su").split(':').next().unwrap_or_default());
                }
            }
            "http" => self.set_request(config),
            other => return Err(format!("the executor `{other}` is not supported")),
        }
        self.set_executor_limits(config);
        Ok(())
    }

    fn set_executor_limits(&mut self, config: &Value) {
        let text = |name: &str| config[name].as_str().unwrap_or_default();
        let timeout = text("timeout");
        match timeout.parse::<f64>().ok().or_else(|| go::duration_s(timeout)) {
            Some(seconds) if seconds > 0.0 => self.set("timeout_s", seconds.ceil() as u64),
            None if !timeout.is_empty() => self.note(format!("The timeout `{timeout}` is ignored, because it is not a valid duration.")),
            // In Dkron, 0 means no timeout.
            _ => {}
        }
        match (text("mem_limit"), binary_bytes(text("mem_limit"))) {
            (_, Some(bytes)) => self.set("memory_max_bytes", bytes),
            ("", None) => {}
            (limit, None) => self.note(format!("The memory limit `{limit}` is ignored, because it is not a valid size.")),
        }
        if let Some(kib @ 1..) = text("mem_limit_kb").parse::<u64>().ok().or_else(|| config["mem_limit_kb"].as_u64()) {
            self.set("memory_max_bytes", kib.saturating_mul(1024));
        }
    }

    fn set_request(&mut self, config: &Value) {
        let text = |name: &str| config[name].as_str().unwrap_or_default();
        let mut request =
            Map::from_iter([("url".to_owned(), json!(text("url"))), ("method".to_owned(), json!(text("method").to_uppercase()))]);
        let headers: Vec<String> = serde_json::from_str(text("headers")).unwrap_or_default();
        let pair = |header: &String| header.split_once(':').map(|(name, value)| (name.trim().to_owned(), json!(value.trim())));
        request.insert("headers".to_owned(), Value::Object(headers.iter().filter_map(pair).collect()));
        if !text("body").is_empty() {
            request.insert("body".to_owned(), json!(text("body")));
        }
        let statuses: Vec<u16> = text("expectCode").split(',').filter_map(|status| status.trim().parse().ok()).collect();
        request.insert("expect_status".to_owned(), json!(statuses));
        if !text("expectBody").is_empty() {
            self.note("`expectBody` is not supported. Only the status of the response is checked.");
        }
        request.retain(|_, value| *value != json!([]) && *value != json!({}) && *value != json!(""));
        self.set("http", request);
    }

    fn set_others(&mut self, job: &Value) {
        if is_true(&job["disabled"]) {
            self.set("is_enabled", false);
        }
        if job["concurrency"] == "forbid" {
            self.set("overlap", "skip");
        }
        self.set("catch_up", "none");
        if let Some(retries @ 1..) = job["retries"].as_u64() {
            let attempts = self.attempts(retries);
            self.set("retry", json!({"max_attempts": attempts}));
        }
        for (field, here) in [("starts_at", "starts_at"), ("expires_at", "ends_at")] {
            if let Some(at) = job[field].as_str().filter(|at| !at.is_empty() && !at.starts_with("0001")) {
                self.set(here, at);
            }
        }
        if let Some(name) = job["displayname"].as_str().filter(|name| !name.is_empty()) {
            self.set("description", name);
        }
        if let Some(labels) = job["metadata"].as_object().filter(|labels| !labels.is_empty()) {
            self.set("labels", labels.clone());
        }
        let mut selector = Map::new();
        let mut counts = Vec::new();
        for (name, value) in job["tags"].as_object().into_iter().flatten() {
            let (value, count) = value.as_str().unwrap_or_default().split_once(':').unwrap_or((value.as_str().unwrap_or_default(), ""));
            counts.extend(count.parse::<u64>().ok());
            selector.insert(name.clone(), value.into());
        }
        // The smallest count of all tags applies.
        match counts.into_iter().min() {
            Some(1) => {}
            Some(count) => self.note(format!("Dkron runs this job on {count} of these nodes at once. Chrono-Flow runs it on one worker.")),
            None => self.note("Dkron runs this job on ALL of these nodes at once. Chrono-Flow runs it on one worker. If all must run it, create one job per worker."),
        }
        if !selector.is_empty() {
            self.set("worker_selector", selector);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(job: Value) -> (Value, Vec<String>) {
        let mut import = Import::default();
        read("f", &json!([job]).to_string().as_str().into(), "Europe/Rome", &mut import);
        let job = import.jobs.pop().unwrap_or_else(|| panic!("{:?}", import.failed));
        (Value::Object(job.fields), job.notes.into_iter().chain(import.lost.into_iter().map(|(_, what)| what)).collect())
    }

    #[test]
    fn a_command_without_a_shell_is_imported_as_exec() {
        let (job, notes) = one(json!({
            "name": "a", "displayname": "A job", "schedule": "0 30 2 */2 * FRI", "timezone": "Europe/Berlin", "disabled": true, "retries": 2,
            "concurrency": "forbid", "tags": {"role": "web:1"}, "metadata": {"team": "ops"}, "expires_at": "2027-01-01T00:00:00Z", "processors": {"log": {}},
            "executor": "shell", "executor_config": {"command": "backup --to 'a b'", "shell": "false", "env": "A=1,B=2", "cwd": "/srv", "timeout": "1m30s"},
        }));
        let expected = json!({
            "schedule": "30 2 1-31/2 * FRI", "time_zone": "Europe/Berlin", "exec": ["backup", "--to", "a b"], "env": {"A": "1", "B": "2"},
            "working_dir": "/srv", "timeout_s": 90, "is_enabled": false, "overlap": "skip", "catch_up": "none", "retry": {"max_attempts": 3},
            "ends_at": "2027-01-01T00:00:00Z", "description": "A job", "labels": {"team": "ops"}, "worker_selector": {"role": "web"},
        });
        assert_eq!((job, notes.len()), (expected, 1), "{notes:?}");
    }

    #[test]
    fn requests_and_single_runs_are_carried_over() {
        let config = json!({"url": "https://a.example", "method": "post", "headers": "[\"A: 1\"]", "body": "x", "expectCode": "200,204", "timeout": "30"});
        let (job, notes) = one(json!({"name": "a", "schedule": "@at 2027-01-01T00:00:00Z", "executor": "http", "executor_config": config}));
        let request =
            json!({"url": "https://a.example", "method": "POST", "headers": {"A": "1"}, "body": "x", "expect_status": [200, 204]});
        assert_eq!(job, json!({"at": "2027-01-01T00:00:00Z", "http": request, "timeout_s": 30, "catch_up": "none"}));
        assert!(notes.iter().any(|note| note.contains("ALL of these nodes")), "without a count, all nodes run it");
        let (job, _) = one(
            json!({"name": "a", "schedule": "@manually", "executor": "shell", "executor_config": {"command": "x | y", "shell": "true"}}),
        );
        assert_eq!(job, json!({"command": "x | y", "catch_up": "none"}));
    }

    #[test]
    fn settings_of_the_executor_are_converted_or_reported() {
        let with = |name: &str, value: &str| one(json!({"tags": {"a": "b:1"}, "executor_config": {"command": "x", name: value}}));
        assert_eq!(with("mem_limit", "512MB").0["memory_max_bytes"], 536_870_912);
        assert_eq!(with("timeout", "0s"), (json!({"exec": ["x"], "catch_up": "none", "worker_selector": {"a": "b"}}), vec![]));
        for (name, value, word) in [("mem_limit", "much", "`much`"), ("timeout", "soon", "`soon`"), ("payload", "eA==", "`payload`")] {
            assert!(with(name, value).1[0].contains(word), "{name}");
        }
    }

    #[test]
    fn the_note_for_a_tag_has_its_count() {
        let (_, notes) = one(json!({"tags": {"role": "web:2", "zone": "a:3"}, "executor_config": {"command": "x"}}));
        assert!(notes[0].contains("on 2 of these nodes"), "{notes:?}");
    }
}
