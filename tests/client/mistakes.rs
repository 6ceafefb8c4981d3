//! The first start and the help say how to begin, and likely mistakes get the right suggestion.

use serde_json::json;

use crate::server::Place;
use crate::shell::Shell;

#[test]
fn the_start_names_the_pages_and_its_example_has_a_short_answer() {
    let place = Place::new();
    let server = place.start();
    assert!(server.wait_log("  pages ").ends_with(&format!(" http://{}/ui/", server.address())));
    let example = server.wait_log("  try   ");
    let mut shell = std::process::Command::new("sh");
    let answer = shell.args(["-c", example.split_once("  try   ").unwrap().1]).output().unwrap();
    assert!(answer.status.success() && answer.stdout.len() < 200, "{answer:?}");
    assert_eq!(Shell::new(&server).ok(&["job", "list", "-o", "name"]), "hello\n");

    let place = Place::new();
    let behind_proxy = place.start_with(&["--public-url", "https://example.com/cron/"], &[]);
    assert!(behind_proxy.wait_log("  pages ").ends_with(" https://example.com/cron/ui/"));
    let help = Shell::new(&server).ok(&["--help"]);
    assert!(help.find("chrono-flow job create ").unwrap() < help.find("Commands:").unwrap(), "{help}");
}

#[test]
fn an_unknown_command_gets_the_one_that_was_meant() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let fails = |line: &str| shell.fails(2, &line.split(' ').collect::<Vec<_>>());
    for (typed, meant) in [
        ("status", "cluster status"),
        ("-o json status", "cluster status"),
        ("logs etl/load", "run logs etl/load"),
        ("jobs", "job list"),
        ("jobs show a", "job show a"),
        ("list", "job list"),
        ("drain w1", "worker drain w1"),
        ("run etl/load -p PASSWORD=x", "job run etl/load …"),
        ("retry etl/load", "repair etl/load"),
        ("rerun", "repair JOB"),
        ("job rerun etl/load 2026-12-31", "repair etl/load 2026-12-31"),
        ("job repair etl/load", "repair etl/load"),
        ("flow retry etl/load --all", "repair etl/load …"),
        ("run retry 7f3a9c21", "repair JOB --run 7f3a9c21"),
        ("run wait a", "run logs --follow a"),
        ("job logs a;b", "run logs 'a;b'"),
    ] {
        let err = fails(typed);
        assert!(err.contains(&format!("did you mean `chrono-flow {meant}`?")), "{typed}: {err}");
    }
    assert!(fails("server").contains("run `chrono-flow` without a command"));
    for (typed, meant) in [("run lsit", "'list'"), ("clutser", "'cluster'")] {
        assert!(fails(typed).contains(meant), "{typed}: {}", fails(typed));
    }
}

#[test]
fn folders_fields_and_zones_get_the_right_suggestion() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server), server.api());
    for name in ["backups/db", "db-backups"] {
        api.create_manual(name, "true");
    }
    for (verb, meant) in [("pause", "folder pause"), ("resume", "folder resume"), ("show", "job list")] {
        let err = shell.fails(1, &["job", verb, "backups"]);
        assert!(err.contains(&format!("it is a folder: did you mean `chrono-flow {meant} backups`?")), "{err}");
    }
    assert!(shell.run(&["folder", "pause", "backups/db"]).err.contains("did you mean `chrono-flow job pause backups/db`?"));
    for folder in ["backups", "future"] {
        assert_eq!(shell.run(&["folder", "pause", folder]).err, "");
    }

    for (field, meant) in [("retries", json!("retry")), ("max_retries", json!("retry")), ("except", json!(null))] {
        let job = json!({"name": "a", "command": "true", field: 1}).to_string();
        assert_eq!(api.call("POST", "/jobs", &[], Some(&job)).expect(422)["suggestion"], meant, "{field}");
    }
    for (zone, meant) in [("Berlin", "Europe/Berlin"), ("new york", "America/New_York"), ("Europe/Tokio", "Asia/Tokyo")] {
        let err = shell.fails(1, &["job", "create", "a", "--command", "true", "--schedule", "@daily", "--time-zone", zone]);
        assert!(err.contains(&format!("Did you mean `{meant}`?")), "{err}");
    }
    assert!(shell.fails(1, &["worker", "invite", "w1"]).contains("this server runs in one process"));
}
