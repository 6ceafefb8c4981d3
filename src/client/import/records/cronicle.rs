//! Imports events of Cronicle, from the response of `get_schedule` or the output of `control.sh export`.

use serde_json::{Map, Value, json};

use crate::client::import::carried::{Carried, Import};
use crate::client::import::fields::Times;
use crate::model::limits;

/// Unsupported fields, with the alternatives.
const LOST: &[(&str, &str)] = &[
    ("chain", "starting another event after a success is not supported (`chain`)"),
    ("chain_error", "starting another event after a failure is not supported (`chain_error`)"),
    ("multiplex", "multiplexing is not supported. The job runs on one worker, not on all servers of the group"),
    ("notify_success", "emails to these addresses are not sent. To get a message after a success, use `notify`"),
    ("notify_fail", "emails to these addresses are not sent. To get a message after a failure, use `notify`"),
    ("web_hook", "the web hook is not called. Use `notify` instead"),
    ("detached", "detached mode is not supported"),
];
/// The prefix of events in an export.
const SCHEDULE: &str = "global/schedule/";

pub fn read(path: &str, text: &crate::model::input::encoding::Text, zone: &str, import: &mut Import) {
    let events = match serde_json::from_str::<Value>(text) {
        Ok(Value::Array(events)) => events,
        Ok(answer) => match answer["rows"].as_array() {
            Some(rows) => rows.clone(),
            None => vec![answer],
        },
        Err(error) => match exported(text) {
            Some(events) => events,
            None => return import.fail(path, format!("it is neither valid JSON ({error}) nor an export of Cronicle")),
        },
    };
    for event in events {
        let title = event["title"].as_str().unwrap_or("event");
        let mut job = Carried::new(format!("{path}: event {title}"), title.replace('/', "-"));
        match job.set_event(&event, zone) {
            Err(why) => import.fail(job.source, why),
            Ok(()) => {
                let is_set =
                    |name: &str| !matches!(&event[name], Value::Null | Value::Bool(false)) && event[name] != 0 && event[name] != "";
                LOST.iter().filter(|(name, _)| is_set(name)).for_each(|(_, what)| import.lose(&job.source, *what));
                import.jobs.push(job);
            }
        }
    }
}

/// Parses an export, which has one record in each line: `global/schedule/0 - {"items": […]}`.
fn exported(text: &str) -> Option<Vec<Value>> {
    let pages = text.lines().filter_map(|line| line.strip_prefix(SCHEDULE)?.split_once(" - "));
    let pages: Vec<Value> = pages.filter_map(|(_, json)| serde_json::from_str(json).ok()).collect();
    (!pages.is_empty()).then(|| pages.iter().filter_map(|page| page["items"].as_array()).flatten().cloned().collect())
}

fn is_on(value: &Value) -> bool {
    *value == true || value.as_u64().is_some_and(|number| number > 0)
}

/// In Cronicle, both the date and the weekday must match. In a crontab, one of them is enough.
fn times(timing: &Value) -> Result<Times, String> {
    if timing["years"].as_array().is_some_and(|years| !years.is_empty()) {
        return Err("it runs only in some years. Use `starts_at` and `ends_at`".to_owned());
    }
    let mask = |name: &str, all: u64| match timing[name].as_array() {
        Some(values) if !values.is_empty() => {
            values.iter().filter_map(Value::as_u64).filter(|value| *value < 64).fold(0, |mask, value| mask | 1 << value)
        }
        _ => all,
    };
    let all = Times::ALL;
    Ok(Times {
        seconds: all.seconds,
        minutes: mask("minutes", all.minutes),
        hours: mask("hours", all.hours),
        days: mask("days", all.days),
        months: mask("months", all.months),
        weekdays: mask("weekdays", all.weekdays),
    })
}

impl Carried {
    fn set_event(&mut self, event: &Value, zone: &str) -> Result<(), String> {
        if event["timing"].is_object() {
            self.set("schedule", times(&event["timing"])?.expression()?);
            self.set("time_zone", event["timezone"].as_str().filter(|zone| !zone.is_empty()).unwrap_or(zone));
        }
        self.set_plugin(event)?;
        if event.get("enabled").is_some_and(|enabled| !is_on(enabled)) {
            self.set("is_enabled", false);
        }
        let number = |name: &str| event[name].as_u64().filter(|number| *number > 0);
        match (number("max_children"), is_on(&event["queue"])) {
            (Some(1), false) => self.set("overlap", "skip"),
            (Some(1), true) => {
                self.set("overlap", "queue_all");
                self.set_at_most("queue_max", number("queue_max").unwrap_or(100), limits::QUEUE_MAX_MAX);
            }
            (Some(several), _) => self.note(format!(
                "Cronicle allows up to {several} of these runs at once. Chrono-Flow has no such limit, except by `overlap`."
            )),
            (None, _) => {}
        }
        self.set("catch_up", if is_on(&event["catch_up"]) { "all" } else { "none" });
        if let Some(retries) = number("retries") {
            let wait = number("retry_delay").unwrap_or(0);
            let attempts = self.attempts(retries);
            self.set("retry", json!({"max_attempts": attempts, "backoff_s": wait, "max_backoff_s": wait}));
        }
        for (field, here) in [("timeout", "timeout_s"), ("memory_limit", "memory_max_bytes")] {
            if let Some(value) = number(field) {
                self.set(here, value);
            }
        }
        if let Some(bytes) = number("log_max_size") {
            self.set_at_most("max_output_bytes", bytes, limits::MAX_OUTPUT_BYTES_MAX);
        }
        if let Some(percent) = number("cpu_limit") {
            self.set("cpu_max", percent as f64 / 100.0);
            self.note("At its CPU limit, Cronicle stops a command. `cpu_max` only slows it down.");
        }
        if let Some(notes) = event["notes"].as_str().filter(|notes| !notes.trim().is_empty()) {
            self.set("description", notes);
        }
        if let Some(target) = event["target"].as_str().filter(|target| !["", "allgrp"].contains(target)) {
            self.set("worker_selector", json!({"target": target}));
            self.note(format!("Start the workers for this job with `--label target={target}`."));
        }
        Ok(())
    }

    fn set_plugin(&mut self, event: &Value) -> Result<(), String> {
        let parameters = &event["params"];
        match event["plugin"].as_str().unwrap_or_default() {
            "shellplug" => {
                let script = parameters["script"].as_str().unwrap_or_default();
                let (first, rest) = script.split_once('\n').unwrap_or((script, ""));
                match first.strip_prefix("#!").map(str::trim) {
                    Some(shell) => {
                        if shell != "/bin/sh" {
                            self.set("shell", shell);
                        }
                        self.set("command", rest);
                    }
                    None => self.set("command", script),
                }
            }
            "urlplug" => {
                let text = |name: &str| parameters[name].as_str().unwrap_or_default();
                let pair = |line: &str| line.split_once(':').map(|(name, value)| (name.trim().to_owned(), json!(value.trim())));
                let headers: Map<String, Value> = text("headers").lines().filter_map(pair).collect();
                let mut request = json!({"url": text("url"), "method": text("method").to_uppercase(), "headers": headers});
                if !text("data").is_empty() && !["GET", "HEAD"].contains(&text("method").to_uppercase().as_str()) {
                    request["body"] = text("data").into();
                }
                if is_on(&parameters["follow"]) {
                    request["follow_redirects"] = true.into();
                }
                if !text("success_match").is_empty() || !text("error_match").is_empty() {
                    self.note("The text of the response is not checked, only its status.");
                }
                self.set("http", request);
            }
            other => return Err(format!("the plugin `{other}` is not supported. Use its command in `exec`")),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event() -> Value {
        json!({
            "id": "e1", "title": "Night/Report", "enabled": 1, "plugin": "shellplug", "params": {"script": "#!/bin/bash\nreport | mail\n"},
            "timing": {"days": [1, 15], "weekdays": [1, 2, 3, 4, 5], "hours": [6], "minutes": [15, 45]}, "timezone": "America/New_York",
            "max_children": 1, "catch_up": 1, "retries": 2, "retry_delay": 30, "timeout": 3600, "target": "db", "chain": "e2", "notify_fail": "",
        })
    }

    #[test]
    fn an_event_keeps_its_times_and_rules() {
        for text in
            [json!({"code": 0, "rows": [event()]}).to_string(), format!("# export\nglobal/schedule/0 - {}\n", json!({"items": [event()]}))]
        {
            let mut import = Import::default();
            read("f", &text.as_str().into(), "UTC", &mut import);
            let job = &import.jobs[0];
            let expected = json!({
                "schedule": "15,45 6 */31,15 * MON-FRI", "time_zone": "America/New_York", "shell": "/bin/bash", "command": "report | mail\n",
                "overlap": "skip", "catch_up": "all", "retry": {"max_attempts": 3, "backoff_s": 30, "max_backoff_s": 30}, "timeout_s": 3600,
                "worker_selector": {"target": "db"},
            });
            assert_eq!((job.name.as_str(), Value::Object(job.fields.clone())), ("Night-Report", expected));
            assert_eq!(import.lost.len(), 1, "the chain: {:?}", import.lost);
        }
    }

    #[test]
    fn other_plugins_and_years_are_reported() {
        let mut import = Import::default();
        let (mut plugin, mut years) = (event(), event());
        plugin["plugin"] = "p1".into();
        years["timing"]["years"] = json!([2027]);
        read("f", &json!([plugin, years]).to_string().as_str().into(), "UTC", &mut import);
        assert_eq!((import.jobs.len(), import.failed.len()), (0, 2));
        read("f", &"nonsense".into(), "UTC", &mut import);
        assert_eq!(import.failed.len(), 3);
    }

    #[test]
    fn an_empty_list_of_years_means_every_year() {
        assert_eq!(times(&json!({"years": []})), Ok(Times::ALL));
    }
}
