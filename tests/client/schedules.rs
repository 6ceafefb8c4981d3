//! Tests of `schedule next`, which needs no server, and of warnings about schedules.

use serde_json::json;

use crate::server::Place;
use crate::shell::Shell;

fn offline() -> Shell {
    Shell::at("http://127.0.0.1:1")
}

#[test]
fn an_expression_is_evaluated_without_a_server() {
    let args = ["schedule", "next", "0 9 * * MON", "--time-zone", "Europe/Berlin", "-n", "2", "--from", "2026-03-23T00:00:00Z"];
    let fires = json!({"next": ["2026-03-23T08:00:00Z", "2026-03-30T07:00:00Z"], "clock_changes": []});
    assert_eq!(offline().json(&args), fires);
    let table = offline().ok(&args);
    let lines: Vec<&str> = table.lines().collect();
    assert!(lines[0].starts_with("UTC ") && lines[0].contains("Europe/Berlin"), "{table}");
    assert!(lines[1].starts_with("2026-03-23T08:00:00Z  Mon 2026-03-23 09:00:00 +01:00"), "{table}");
    assert!(lines[2].starts_with("2026-03-30T07:00:00Z  Mon 2026-03-30 09:00:00 +02:00"), "{table}");
    assert_eq!(lines.len(), 3);
}

#[test]
fn the_next_clock_changes_are_shown() {
    let text =
        offline().ok(&["schedule", "next", "30 2 * * *", "--time-zone", "Europe/Berlin", "-n", "1", "--from", "2026-03-23T00:00:00Z"]);
    assert!(text.contains("\n\nOn 29 March 2026 at 02:00 the clock jumps to 03:00: this job runs at 03:00 and not at 02:30.\n"), "{text}");
}

#[test]
fn errors_point_at_the_wrong_part_of_an_expression() {
    let err = offline().fails(1, &["schedule", "next", "0 25 * * *"]);
    let lines: Vec<&str> = err.lines().collect();
    assert!(lines[0].starts_with("error: hour, column 3: found `25`") && lines[0].contains("[invalid_schedule, field schedule]"), "{err}");
    assert_eq!(lines[1..], ["  0 25 * * *", "    ^^"]);
    let err = offline().fails(1, &["schedule", "next", "@daily", "--time-zone", "Mars/Olympus"]);
    assert!(err.contains("field time_zone") && err.contains("\n  Mars/Olympus\n  ^^^^^^^^^^^^\n"), "{err}");
}

#[test]
fn a_schedule_of_aws_gets_a_warning_wherever_it_is_entered() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server), server.api());
    for args in [
        &["schedule", "next", "0 12 * * ? *"][..],
        &["job", "create", "a", "--schedule", "0 12 * * ? *", "--command", "true"],
        &["job", "edit", "a", "--schedule", "0 12 * * ? *", "-o", "json"],
        &["job", "next", "a"],
        &["job", "show", "a"],
    ] {
        let left = shell.run(args);
        assert!(left.code == 0 && left.err.starts_with("warning: ") && left.err.contains("write `0 12 * * *`"), "{args:?}: {}", left.err);
    }
    for page in ["/ui/jobs/1", "/ui/jobs/1/edit", "/ui/preview?schedule=0+12+*+*+%3F+*"] {
        assert!(api.get(page).text.contains("write <code>0 12 * * *</code>"), "{page}");
    }
    let preview =
        |schedule: &str| api.call("POST", "/schedules/preview", &[], Some(&json!({"schedule": schedule}).to_string())).expect(200);
    assert!(preview("0 12 * * ? *")["warnings"][0].is_string() && preview("0 12 * * *").get("warnings").is_none());
    let changed = api.patch(&json!({"id": 1}), json!({"schedule": "0 0 7 ? * 6L"}));
    assert!(changed["warnings"][0].as_str().unwrap().contains("`0 0 7 * * FRIL`"), "{changed}");
    api.call("PUT", "/jobs/1", &[], Some(&changed.to_string())).expect(200);
    // On the last Friday of a month, an enabled job would get a warning that it loses this month's run.
    assert_eq!(api.patch(&changed, json!({"schedule": "0 0 7 ? * FRIL", "is_enabled": false})).get("warnings"), None);
}

#[test]
fn wrong_usage_is_exit_code_2() {
    for args in [
        &["schedule", "next"][..],
        &["schedule", "next", "@daily", "-n", "0"],
        &["schedule", "next", "@daily", "--from", "someday"],
        &["job", "nope"],
        &["job", "list", "-o", "xml"],
        &["--data-dir", "x", "job", "list"],
        &["--server", "ftp://a", "job", "list"],
    ] {
        offline().fails(2, args);
    }
}
