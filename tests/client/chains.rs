//! Imports chains, jobs for all machines and shared limits from Dkron and Cronicle.

use serde_json::{Value, json};

use crate::flows::has;
use crate::server::Place;
use crate::shell::Shell;

/// Imports into the folder `x`, applies the result, and checks fields of the jobs. Returns the warnings and the file.
fn carry(shell: &Shell, source: &str, input: &str, expected: Value) -> String {
    let left = shell.run_with_input(&["import", source, "--folder", "x"], input);
    let applied = shell.run_with_input(&["apply", "-f", "-"], &left.out);
    assert_eq!((left.code, applied.code), (0, 0), "{}{}", left.err, applied.err);
    for (place, value) in expected.as_object().unwrap() {
        let (name, pointer) = place.split_at(place.find('/').unwrap());
        assert_eq!(shell.json(&["job", "show", &format!("x/{name}")]).pointer(pointer).unwrap_or(&Value::Null), value, "{place}");
    }
    left.err + &left.out
}

#[test]
fn chains_and_tags_of_dkron_are_converted_or_reported() {
    let place = Place::new();
    let server = place.start();
    let mut jobs = json!([
        {"name": "child", "parent_job": "all", "schedule": "@daily", "tags": {"a": "b:1", "c": "d"}},
        {"name": "all", "schedule": "@yearly", "tags": {"a": "b"}, "dependent_jobs": ["child", "gone"]},
        {"name": "three", "parent_job": "nobody", "schedule": "@daily", "tags": {"a": "b:3"}},
        {"name": "ends", "parent_job": "child", "expires_at": "2090-01-01T00:00:00Z"},
    ]);
    jobs.as_array_mut().unwrap().iter_mut().for_each(|job| job["executor_config"] = json!({"command": "true"}));
    let expected = json!({
        "child/after": ["x/all"], "child/fan_out": null, "all/fan_out/each_worker": true, "three/fan_out/shards": 3, "three/schedule": null,
        "ends/after": null,
    });
    let warnings = carry(&Shell::new(&server), "dkron", &jobs.to_string(), expected);
    has(
        &warnings,
        &[
            "not start `gone`",
            "not run after `nobody`",
            "3 different nodes",
            "own `ends_at`",
            "after all parts",
            "worker drain",
            "Warnings: 6.",
        ],
    );
}

#[test]
fn chains_multiplexing_and_limits_of_cronicle_are_converted_or_reported() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let mut events = json!([
        {"id": "e1", "title": "a", "category": "db", "chain": "e2", "chain_error": "alarm"},
        {"id": "e2", "title": "a", "category": "db", "max_children": 2, "queue": 1, "chain": "any", "chain_error": "timed"},
        {"id": "alarm", "enabled": 0, "chain": "any"},
        {"id": "any", "chain": "all", "chain_error": "all"},
        {"id": "timed", "timing": {"minutes": [0]}},
        {"id": "all", "multiplex": 1, "stagger": 30},
        {"id": "loop", "chain": "loop"},
    ]);
    for event in events.as_array_mut().unwrap() {
        (event["plugin"], event["params"]) = (json!("shellplug"), json!({"script": "true"}));
    }
    let categories = json!({"items": [{"id": "db", "title": "Database", "enabled": 1, "max_children": 3}]});
    let export = format!("global/categories/0 - {categories}\nglobal/schedule/0 - {}\n", json!({"items": events}));
    let expected = json!({
        "a/locks": ["x/Database"], "a/wait_max_s": 0, "a-2/locks": ["x/a-2", "x/Database"], "a-2/wait_max_s": 2_678_400, "a-2/after": ["x/a"],
        "alarm/after/0/on": "failure", "any/after": null, "timed/after": null, "all/after/0/on": "done", "all/fan_out/parallel_max": 1,
    });
    let warnings = carry(&shell, "cronicle", &export, expected);
    has(&warnings, &["waits for all", "own `schedule`", "a disabled event", "`on: done`", "30 seconds apart", "a cycle", "Warnings: 6."]);
    has(&warnings, &["# Here, a worker that is down"]);
    has(&shell.ok(&["lock", "list"]), &["x/Database 3 cluster", "x/a-2 2 cluster"]);
    shell.ok(&["job", "run", "x/a", "--wait"]);
}
