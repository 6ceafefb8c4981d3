//! A change touches only what it names: by a flag, and by `apply`.

use serde_json::{Value, json};

use chrono_flow_model::JobSpec;
use chrono_flow_model::form;

use crate::flows::has;
use crate::teams::Teams;

/// A value other than the default for each field that is not the action.
fn common() -> Value {
    let text = r#"{
        "schedule": "0 9 * * *", "time_zone": "Asia/Tokyo", "calendar": "one", "when_closed": "next", "business_days": [1],
        "parameters": {"P": "1", "Q": null}, "is_enabled": false, "description": "d", "labels": {"a": "1"}, "env": {"A": {"secret": "a"}},
        "user": "u", "working_dir": "/a", "memory_max_bytes": 100000000, "cpu_max": 0.5, "processes_max": 9, "timeout_s": 9,
        "kill_grace_s": 9, "success_exit_codes": [0, 9], "retry": {"max_attempts": 9, "backoff_s": 9, "max_backoff_s": 90},
        "overlap": "skip", "queue_max": 9, "needs": [{"job": "one"}], "locks": ["one"], "priority": 9, "wait_max_s": 9,
        "fan_out": {"shards": 9, "parallel_max": 3, "failures_max": 3}, "catch_up": "all", "catch_up_window_s": 9, "catch_up_max": 9,
        "start_deadline_s": 9, "worker_selector": {"a": "1"}, "on_worker_lost": "retry", "lost_after_s": 9,
        "starts_at": "2040-01-01T00:00:00Z", "ends_at": "2050-01-01T00:00:00Z", "jitter_s": 9, "max_output_bytes": 9,
        "ignore_warnings": ["no_coming_run"],
        "notify": {
            "to": ["one"], "on": ["failure"], "after_failures": 9, "late_after_s": 9, "long_running_after_s": 9, "overdue_after_s": 9,
            "remind_after_s": 900, "finish_by": "19:00"
        }
    }"#;
    serde_json::from_str(text).unwrap()
}

/// The flag for a field, with another value than the jobs have.
fn flag(path: &str, schema: &Value) -> String {
    let value = match path {
        "schedule" => "0 10 * * *",
        "time_zone" => "UTC",
        "when_closed" => "previous",
        "overlap" => "replace",
        "catch_up" => "none",
        "on_worker_lost" => "wait",
        "needs" => "two=due",
        "working_dir" => "/b",
        "starts_at" => "2044-01-01T00:00:00Z",
        "ends_at" => "2045-01-01T00:00:00Z",
        "memory_max_bytes" => "200MB",
        "cpu_max" | "business_days" | "success_exit_codes" => "2",
        "notify.finish_by" => "20:00:30",
        "idle_exit_codes" => "75",
        "notify.on" => "late",
        "notify.remind_after_s" | "http.expect_status" => "599",
        "ignore_warnings" => "edges_exclude",
        "http.url" => "https://b.example",
        "http.method" => "PUT",
        "http.follow_redirects" | "http.obey_retry_after" | "http.expand" | "http.reuse_connection" => "false",
        "http.final_status" => "404",
        "http.sign" => return "--http-sign-secret=two".into(),
        "container.login" => return "--container-login-secret=two".into(),
        "container.pull" => "never",
        "container.mounts" => "/b:/b",
        "is_enabled" => "true",
        _ if form::takes(schema, "integer") => "20",
        _ if schema["additionalProperties"].is_object() => "NEW=1",
        _ => "two",
    };
    let name = path.replace(['.', '_'], "-").replace("is-", "");
    let is_plural = (form::takes(schema, "array") || schema["additionalProperties"].is_object()) && !name.ends_with("us");
    let name = name.strip_suffix('s').filter(|_| is_plural && !["needs", "business-days"].contains(&&*name)).unwrap_or(&name);
    format!("--{name}={value}")
}

#[test]
fn a_flag_changes_only_its_field_and_an_export_changes_nothing() {
    let teams = Teams::start();
    let (api, shell) = (teams.server.api(), teams.admin().shell);
    for name in ["one", "two"] {
        api.create_manual(name, "true");
        shell.ok(&["lock", "set", name, "--max", "1"]);
        shell.ok(&["calendar", "set", name]);
        shell.ok(&["target", "set", name, "kind=slack", "url=https://a.example"]);
    }
    let request = json!({
        "url": "https://a.example", "method": "POST", "headers": {"A": "1", "a.b": "2"}, "body": {"secret": "b"}, "expect_status": [201],
        "follow_redirects": true, "final_status": [410], "obey_retry_after": true, "sign": {"secret": "k"}, "expand": true,
        "reuse_connection": true,
    });
    let leaves = form::properties(JobSpec::schema()).flat_map(|(name, schema)| match schema["properties"].is_object() {
        true => form::properties(schema).map(|(inner, schema)| (format!("{name}.{inner}"), schema)).collect(),
        false => vec![(name.to_owned(), schema)],
    });
    // These replace or exclude another field, as docs/api.md says.
    let mut left: Vec<_> = leaves
        .filter(|(path, _)| !["name", "at", "after", "exec", "fan_out.each_worker", "same_worker", "undoes"].contains(&&**path))
        .collect();
    for action in [
        json!({"name": "a/c", "command": "x", "shell": "sh", "stdin": "i", "idle_exit_codes": [8]}),
        json!({"name": "a/h", "http": request}),
        json!({"name": "a/docker", "on_worker_lost": "wait", "container": {
            "image": "a:1", "pull": "always", "args": ["a"], "login": {"secret": "a"}, "mounts": ["/a:/a"], "network": "a",
        }}),
        json!({"name": "a/pod", "on_worker_lost": "wait", "user": null, "processes_max": null, "container": {
            "image": "a:1", "template": "a",
        }}),
    ] {
        let mut job = common();
        job.as_object_mut().unwrap().extend(action.as_object().unwrap().clone());
        let (name, mut before) = (action["name"].as_str().unwrap(), api.create(job));
        let pointer = |path: &str| format!("/{}", path.replace('.', "/"));
        let mut assert_only = |pointer: &str, flags: &[&str]| {
            let after = shell.json(&[&["job", "edit", name], flags].concat());
            assert_ne!(after.pointer(pointer), before.pointer(pointer), "{flags:?}");
            let (parent, field) = pointer.rsplit_once('/').unwrap();
            let parent = before.pointer_mut(parent).unwrap().as_object_mut().unwrap();
            // The newer fields are left out at their defaults.
            parent.shift_remove(field).unwrap();
            parent.extend(after.pointer(pointer).map(|value| (field.to_owned(), value.clone())));
            form::properties(JobSpec::schema()).for_each(|(field, _)| assert_eq!(after[field], before[field], "{flags:?}"));
        };
        let is_own = |(path, _): &mut (String, &Value)| match path.split_once('.') {
            Some(("http", _)) => action["http"].is_object(),
            Some(("container", field)) => !action["container"][field].is_null(),
            _ => true,
        };
        for (path, schema) in left.extract_if(.., is_own).collect::<Vec<_>>() {
            assert_only(&pointer(&path), &[&flag(&path, schema)]);
        }
        if action["http"].is_object() {
            assert_only("/http/sign", &["--unset", "http.sign"]);
            assert_only("/http/body", &["--unset", "http.body"]);
            assert_only("/http/headers", &["--unset", "http.headers.a.b"]);
            assert_only("/http/headers", &["--http-header", "a=2"]);
            assert_eq!(before["http"]["headers"], json!({"a": "2", "NEW": "1"}));
        }
    }
    assert!(left.is_empty());
    api.create(json!({"name": "a/step", "command": "true", "after": ["a/c"]}));
    shell.ok(&["folder", "pause", "a", "--reason", "now"]);
    shell.ok(&["folder", "notify", "a", "to=one", "remind_after_s=1h"]);
    for format in ["yaml", "json"] {
        let left = shell.run_with_input(&["apply", "-f", "-", "--prune", "/"], &shell.ok(&["export", "-o", format]));
        assert_eq!((left.code, &*left.out), (0, "no changes: 14 up to date\n"), "{}", left.err);
    }
}

#[test]
fn apply_ends_only_the_pause_that_a_file_has_made_or_names() {
    let teams = Teams::start();
    let (admin, shell) = (teams.admin(), teams.admin().shell);
    let apply = |fields: &str| {
        let left = shell.run_with_input(&["apply", "-f", "-"], &format!("{{folder: etl, {fields}}}"));
        assert_eq!(left.code, 0, "{}", left.err);
        (admin.get("/folders/etl").json()["pause"]["reason"].clone(), left.err.contains("[pause_kept]"))
    };
    assert_eq!(apply("pause: {reason: file}"), (json!("file"), false));
    assert_eq!(apply("notify: {after_failures: 2}"), (Value::Null, false));
    let by_hand: [&dyn Fn(); 3] = [
        &|| drop(shell.ok(&["folder", "pause", "etl", "--reason", "fire"])),
        &|| drop(admin.send("PUT", "/folders/etl", json!({"pause": {"reason": "fire"}})).expect(200)),
        &|| drop(admin.form("/ui/do", "do=pause&folder=etl&reason=fire")),
    ];
    for pause in by_hand {
        pause();
        shell.ok(&["folder", "notify", "etl", "late_after_s=5"]);
        for fields in ["notify: {after_failures: 3}", "notify: {after_failures: 3}", ""] {
            assert_eq!(apply(fields), (json!("fire"), true), "{fields}");
        }
        assert_eq!(admin.get("/folders/etl").json()["notify"]["after_failures"], Value::Null);
        assert!(!shell.ok(&["export"]).contains("by_hand") && !admin.get("/folders").text.contains("by_hand"));
        has(&shell.run_with_input(&["apply", "-f", "-", "--dry-run"], "{folder: etl, pause: {reason: old}}").err, &["[pause_replaced]"]);
        assert_eq!(apply("pause: null"), (Value::Null, false));
    }
}

#[test]
fn all_or_nothing_writes_nothing_if_a_document_would_be_refused() {
    let teams = Teams::start();
    let (admin, team) = (teams.admin(), teams.caller(&[("editor", "a"), ("viewer", "b")]));
    for name in ["a/old", "b/root"] {
        admin.shell.ok(&["job", "create", name, "--command", "true"]);
    }
    let apply = |more: &str| {
        let text = format!("{{name: a/new, command: date}}\n---\n{{folder: a, pause: {{reason: x}}}}\n---\n{more}");
        team.shell.run_with_input(&["apply", "-f", "-", "--prune", "a", "--all-or-nothing"], &text)
    };
    let before = admin.shell.ok(&["export"]);
    for wrong in [
        "{name: a/x, comand: x}",
        "{name: a/x, command: [",
        "{name: a/x, command: x, after: [a/gone]}",
        "{name: a/x, command: x, after: [b/root]}",
        "{name: a/x, command: x, notify: {to: [nobody]}}",
        "{name: b/x, command: x}",
        "{target: t, kind: slack, url: 'https://a.example'}",
    ] {
        let left = apply(wrong);
        assert!(left.code == 1 && admin.shell.ok(&["export"]) == before, "{wrong}\n{}{}", left.out, left.err);
        has(&left.err, &["nothing is changed"]);
        assert!(!left.out.contains("created") && !left.out.contains("a/new"), "{}", left.out);
    }
    let viewer = teams.caller(&[("viewer", "a")]).shell;
    let left = viewer.run_with_input(&["apply", "-f", "-", "--all-or-nothing"], "{name: a/new, command: date}");
    assert!(left.code == 1 && left.err.contains("nothing is changed") && !left.out.contains("a/new"), "{}{}", left.out, left.err);
    has(&apply("").out, &["+ job a/new", "1 created, 1 changed, 1 deleted"]);
}
