//! On a terminal, a command says what it waits for. That line leaves no trace, and programs never get it.

use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;

use serde_json::json;

use crate::server::{Place, eventually};
use crate::shell::Shell;
use crate::terminal::Terminal;

/// A command that ends when this file exists.
fn until(gate: &Path) -> String {
    format!("until [ -e {} ]; do sleep 0.05; done", gate.display())
}

#[test]
fn the_progress_of_a_run_never_mixes_with_its_output_or_its_verdict() {
    let place = Place::new();
    let server = place.start();
    let (shell, gate) = (Shell::new(&server), place.path("gate"));
    server.api().create_manual("a", &format!("echo one; {}; echo two >&2; printf half; sleep 1.2; printf ' a line'", until(&gate)));
    let mut terminal = Terminal::start(shell.command(&["job", "run", "a", "--wait"]));
    terminal.shows("running: on standalone for ");
    let mut json = Terminal::start(shell.command(&["run", "logs", "a", "--follow", "-o", "json"]));
    let mut piped = Terminal::start_with(shell.command(&["run", "logs", "a", "--follow"]), Some(Stdio::piped()));
    std::fs::write(&gate, "").unwrap();
    assert_eq!([terminal.end(), json.end(), piped.end()], [0, 0, 0]);
    let lines = terminal.lines();
    assert_eq!(lines[1..4], ["one", "two", "half a line"], "{lines:#?}");
    assert!(lines.len() == 5 && lines[4].starts_with("run ") && lines[4].contains(": succeeded after "), "{lines:#?}");
    assert!(!json.written().contains('\x1b') && !piped.written().contains('\x1b'), "{}{}", json.written(), piped.written());
}

#[test]
fn a_log_gets_the_verdict_in_a_line_of_its_own() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    server.api().create_manual("a", "printf half");
    let log = std::fs::File::create(place.path("log")).unwrap();
    shell.command(&["job", "run", "a", "--wait"]).stdout(log.try_clone().unwrap()).stderr(log).status().unwrap();
    let both = std::fs::read_to_string(place.path("log")).unwrap();
    assert!(both.contains("\nhalf\nrun "), "{both}");
    let apart = shell.run(&["job", "run", "a", "--wait"]);
    assert_eq!((apart.out.as_str(), apart.err.lines().count()), ("half", 2), "{}", apart.err);
}

#[test]
fn a_run_that_has_not_started_says_what_it_waits_for() {
    let place = Place::new();
    let server = place.start_with(&["--slots", "1"], &[]);
    let (shell, api) = (Shell::new(&server), server.api());
    let wait = |job| Terminal::start(shell.command(&["job", "run", job, "--wait"]));
    api.create(json!({"name": "flaky", "command": "false", "retry": {"max_attempts": 2, "backoff_s": 600}}));
    shell.fails(1, &["job", "run", "flaky", "--wait"]);
    let retry = Terminal::start(shell.command(&["run", "logs", "--follow", "flaky"]));
    api.create(json!({"name": "far", "command": "true", "worker_selector": {"host": "web-1"}}));
    let job = api.create(json!({"name": "long", "command": "sleep 100", "overlap": "queue_all"}));
    let first = api.run_now(&job, None);
    api.create_manual("short", "true");
    let (far, second, short) = (wait("far"), wait("long"), wait("short"));
    retry.shows("queued: waiting for the delay before this retry");
    far.shows("queued: no worker has the labels host=web-1");
    second.shows(&format!("queued: waiting for the end of the earlier run {}", first["id"].as_str().unwrap()));
    short.shows("staged: standalone starts it when it has a free slot");
}

#[test]
fn a_drain_names_the_jobs_that_it_waits_for() {
    let place = Place::new();
    let server = place.start();
    let (api, gate) = (server.api(), place.path("gate"));
    api.run_now(&api.create_manual("backups/db", &until(&gate)), None);
    eventually("the command is running", || (api.get("/workers").expect(200)[0]["running"] == 1).then_some(()));
    let mut terminal = Terminal::start(Shell::new(&server).command(&["worker", "drain", "standalone"]));
    terminal.shows("waiting: 1 running, 0 to return: backups/db for ");
    std::fs::write(&gate, "").unwrap();
    assert_eq!(terminal.end(), 0);
    assert_eq!(terminal.lines(), ["worker standalone has no runs left, and takes no new ones"]);
}

#[test]
fn a_server_that_is_silent_or_gone_is_named() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let terminal = Terminal::start(Shell::at(&url).command(&["job", "list"]));
    terminal.shows(&format!("waiting for a response from {url}"));
    drop(silent);
    terminal.shows(&format!("retrying: can't reach {url}"));
}

#[test]
fn backup_and_restore_show_their_progress_and_a_terminal_gets_no_backup() {
    let place = Place::new();
    let server = place.start();
    let (shell, file) = (Shell::new(&server), place.path("file").display().to_string());
    server.api().create_manual("a", "true");
    for (args, progress) in [(&["backup", &file][..], "saving: "), (&["restore", &file, "--dry-run"], "checking: ")] {
        let mut terminal = Terminal::start(shell.command(args));
        assert_eq!(terminal.end(), 0);
        assert!(terminal.written().contains(progress) && !terminal.lines().concat().contains(progress), "{}", terminal.written());
    }
    assert_eq!(Terminal::start(shell.command(&["backup", "-"])).end(), 2);
}
