//! `job run`, `run …`

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use crate::server::{Place, Server, eventually};
use crate::shell::{Shell, left};

fn create(shell: &Shell, name: &str, command: &str) {
    shell.ok(&["job", "create", name, "--catch-up", "none", "--command", command]);
}

#[test]
fn waiting_for_a_run_shows_its_output_and_exits_with_its_result() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    create(&shell, "good", "echo out; echo err >&2; echo more");
    create(&shell, "bad", "echo out; exit 3");
    let good = shell.run(&["job", "run", "good", "--wait"]);
    assert_eq!((good.code, good.out.as_str()), (0, "out\nmore\n"));
    let lines: Vec<&str> = good.err.lines().collect();
    assert!(lines[0].starts_with("run ") && lines[0].ends_with(" of job 1 `good`"), "{}", good.err);
    assert!(lines[1] == "err" && lines[2].contains(": succeeded after 0."), "{}", good.err);

    let bad = shell.run(&["job", "run", "bad", "--wait"]);
    assert_eq!((bad.code, bad.out.as_str()), (1, "out\n"));
    assert!(bad.err.contains(": failed: exit code 3 after 0."), "{}", bad.err);
    let bad = shell.run(&["-o", "json", "job", "run", "bad", "--wait"]);
    let run: serde_json::Value = serde_json::from_str(&bad.out).expect("one document");
    assert_eq!((bad.code, &run["state"], &run["exit_code"]), (1, &json!("failed"), &json!(3)));

    // The reader closes the pipe, and the run continues to its end.
    create(&shell, "long", "i=0; while [ $i -lt 50 ]; do echo 0123456789; i=$((i+1)); sleep 0.01; done; exit 4");
    let mut child = shell.command(&["job", "run", "long", "--wait"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    let long = left(child.wait_with_output().unwrap());
    assert_eq!(long.code, 1, "{}", long.err);
    assert!(long.err.contains("exit code 4"), "{}", long.err);
}

#[test]
fn runs_are_listed_shown_and_found_by_id_prefix() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    create(&shell, "good", "printf 'a\\r\\n\\377'; echo err >&2");
    create(&shell, "bad", "exit 3");
    let run = shell.json(&["job", "run", "good", "--idempotency-key", "k"]);
    assert_eq!(shell.json(&["job", "run", "1", "--idempotency-key", "k"])["id"], run["id"]);
    let id = run["id"].as_str().unwrap().to_owned();
    shell.run(&["job", "run", "bad", "--wait"]);
    shell.ok(&["run", "logs", "-f", &id]);

    let runs = shell.json(&["run", "list"]);
    assert_eq!(runs.as_array().unwrap().len(), 2);
    assert_eq!(shell.json(&["run", "list", "-n", "1"]), json!([runs[0]]));
    let ids = |args: &[&str]| shell.json(&[&["run", "list"], args].concat()).as_array().unwrap().len();
    assert_eq!((ids(&["--job", "good"]), ids(&["--job", "2"]), ids(&["--state", "failed,lost"])), (1, 1, 1));
    assert_eq!((ids(&["--since", "1h"]), ids(&["--until", "1h"]), ids(&["--since", "1h", "--job", "good", "-n", "0"])), (2, 0, 1));
    shell.fails(1, &["run", "list", "--state", "odd"]);
    shell.fails(1, &["run", "list", "--job", "none"]);
    let table = shell.ok(&["run", "list"]);
    assert!(table.starts_with("ID ") && table.contains("  exit code 3\n") && table.contains("  succeeded  20"), "{table}");

    assert_eq!(shell.json(&["run", "show", &id])["id"], id.as_str());
    // Ids of requests with a key come from a hash, so their beginning is unique.
    assert_eq!(shell.json(&["run", "show", &id[..12]])["id"], id.as_str());
    assert!(shell.ok(&["run", "show", &id]).contains("succeeded"));
    assert!(shell.fails(1, &["run", "show", "00000000"]).contains("nor the id of a recent run"));
    assert!(shell.fails(1, &["run", "show", "00000000-0000-0000-0000-000000000000"]).contains("[no_such_run]"));
    let raw = shell.command(&["run", "logs", &id, "--stream", "stdout"]).output().unwrap();
    assert_eq!(raw.stdout, b"a\r\n\xff");
    assert_eq!(shell.ok(&["run", "logs", &id, "--stream", "stderr"]), "err\n");

    shell.ok(&["job", "delete", "2"]);
    assert_eq!(ids(&["--job", "2"]), 1, "the history of a deleted job");
}

#[test]
fn runs_are_found_by_their_job_and_filtered() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    shell.ok(&["job", "create", "a/count", "--command", "echo run $N; echo >&2; exit $N", "--label", "team=ops", "--parameter", "N=0"]);
    create(&shell, "other", "true");
    assert!(shell.fails(1, &["run", "logs", "a/count"]).contains("has not run yet"));
    for n in ["N=0", "N=3"] {
        shell.run(&["job", "run", "a/count", "-p", n, "--wait"]);
    }
    let newest = shell.run(&["run", "logs", "a/count", "--stream", "stdout"]);
    assert_eq!((newest.code, newest.out.as_str()), (0, "run 3\n"), "{}", newest.err);
    assert!(newest.err.contains("exit code 3"), "it says which run that is: {}", newest.err);
    assert_eq!(shell.ok(&["run", "logs", "1", "--previous", "--stream", "stdout"]), "run 0\n");
    let id = shell.ok(&["job", "run", "other", "-q"]);
    assert_eq!(shell.json(&["run", "show", id.trim()])["job_name"], "other", "the id alone");
    assert_eq!(shell.json(&["run", "show", "other"])["id"], id.trim());

    let count = |args: &[&str]| shell.json(&[&["run", "list"], args].concat()).as_array().unwrap().len();
    assert_eq!((count(&["--label", "team=ops"]), count(&["--label", "team"]), count(&["--label", "team=x"])), (2, 2, 0));
    assert_eq!((count(&["--trigger", "manual"]), count(&["--trigger", "schedule"]), count(&["--worker", "nobody"])), (3, 0, 0));
    assert_eq!((count(&["--trigger", "manual", "-n", "1"]), count(&["--since", "yesterday"])), (1, 3));
    let wide = shell.ok(&["run", "list", "-o", "wide"]);
    assert!(wide.lines().any(|line| line.contains("  manual  ") && line.ends_with("  exit code 3  run 3")), "{wide}");
    assert!(!shell.ok(&["run", "list"]).contains("run 3"));
    assert_eq!(shell.ok(&["job", "list", "-o", "name"]), "a/count\nother\n");
    assert_eq!(shell.ok(&["cluster", "status", "-o", "name"]), "1\n");
    let next = ["schedule", "next", "30 2 * * *", "--time-zone", "Europe/Berlin", "-n", "2", "-o", "name"];
    assert_eq!(shell.ok(&next).lines().count(), 2, "only the instants, without the clock changes");
    assert_eq!(shell.ok(&["run", "list", "-o", "name", "--job", "other"]), id);

    let tokyo = Shell::new(&server).env("TZ", "Asia/Tokyo").ok(&["run", "list"]);
    assert!(tokyo.lines().nth(1).is_some_and(|line| line.contains(" JST (")), "{tokyo}");
}

#[test]
fn a_run_is_cancelled() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    create(&shell, "long", "sleep 600");
    let id = shell.json(&["job", "run", "long"])["id"].as_str().unwrap().to_owned();
    eventually("it runs", || (shell.json(&["run", "show", &id])["state"] == "running").then_some(()));
    shell.ok(&["run", "cancel", &id]);
    eventually("it ends", || (shell.json(&["run", "show", &id])["state"] == "cancelled").then_some(()));
    assert!(shell.ok(&["run", "cancel", &id]).contains(": cancelled"));
}

/// A proxy to the server that closes the first stream of output after some bytes.
fn cutting_proxy(server: &Server) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let target = server.address().to_owned();
    let follows = Arc::new(AtomicUsize::new(0));
    let counted = follows.clone();
    std::thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let (target, counted) = (target.clone(), counted.clone());
            std::thread::spawn(move || pass(client, &target, &counted));
        }
    });
    (address, follows)
}

fn pass(client: TcpStream, target: &str, follows: &AtomicUsize) {
    let server = TcpStream::connect(target).unwrap();
    let mut request = BufReader::new(client.try_clone().unwrap());
    let mut first = String::new();
    request.read_line(&mut first).unwrap();
    let is_cut = first.contains("follow=true") && follows.fetch_add(1, Ordering::SeqCst) == 0;
    let mut to_server = server.try_clone().unwrap();
    // This proxy reads only the first request, so the client must not reuse the connection.
    to_server.write_all(format!("{first}Connection: close\r\n").as_bytes()).unwrap();
    std::thread::spawn(move || std::io::copy(&mut request, &mut to_server));
    let mut to_client = client.try_clone().unwrap();
    // Enough for the head and a few events.
    let _ = std::io::copy(&mut server.take(if is_cut { 700 } else { u64::MAX }), &mut to_client);
    let _ = client.shutdown(std::net::Shutdown::Both);
}

#[test]
fn following_goes_on_after_a_broken_connection_and_ends_with_the_run() {
    let place = Place::new();
    let server = place.start();
    let (proxy, follows) = cutting_proxy(&server);
    let shell = Shell::at(&proxy);
    let gate = place.path("go");
    let lines = "for i in 1 2 3 4 5 6 7 8 9; do echo line $i of many; sleep 0.05; done";
    create(&shell, "chatty", &format!("{lines}; until [ -e '{}' ]; do sleep 0.02; done; echo last", gate.display()));
    let id = shell.json(&["job", "run", "chatty"])["id"].as_str().unwrap().to_owned();
    let mut child = shell.command(&["run", "logs", "-f", &id]).stdout(Stdio::piped()).spawn().unwrap();
    let mut seen = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    for line in 1..=9 {
        assert_eq!(seen.next(), Some(format!("line {line} of many")));
    }
    fs::write(&gate, "").unwrap();
    assert_eq!((seen.next(), seen.next()), (Some("last".to_owned()), None));
    assert_eq!(child.wait().unwrap().code(), Some(0));
    assert!(follows.load(Ordering::SeqCst) >= 2, "the connection was cut");
}

#[test]
fn the_latest_run_of_a_job_is_never_a_future_run() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let job = server.api().create(json!({"name": "tick", "schedule": "* * * * * *", "command": "true"}));
    eventually("it has run", || server.api().runs_of(&job).into_iter().find(|row| row.is_final()));
    let run = shell.json(&["run", "show", "tick"]);
    assert!(crate::api::instant_ms(&run["scheduled_at"]) <= crate::server::now_ms(), "{run}");
}

/// Creates a job from its fields.
fn create_from(shell: &Shell, job: serde_json::Value) {
    let left = shell.run_with_input(&["job", "create", "-f", "-"], &job.to_string());
    assert_eq!(left.code, 0, "{}", left.err);
}

#[test]
fn a_job_that_recovered_shows_its_last_attempt() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    let command = r#"echo "attempt $CHRONO_FLOW_ATTEMPT"; [ "$CHRONO_FLOW_ATTEMPT" = 3 ]"#;
    create_from(&shell, json!({"name": "flaky", "command": command, "retry": {"max_attempts": 3, "backoff_s": 0}}));
    // The ids are random, so the right order can be luck once, but hardly eight times.
    for round in 1..=8 {
        shell.ok(&["job", "run", "flaky"]);
        let succeeded = || shell.json(&["run", "list", "--state", "succeeded"]).as_array().unwrap().len();
        eventually("the third attempt succeeds", || (succeeded() == round).then_some(()));
        assert_eq!(shell.json(&["job", "show", "flaky"])["last_run"]["state"], "succeeded");
        assert_eq!(shell.ok(&["run", "logs", "flaky"]), "attempt 3\n");
        assert_eq!(shell.ok(&["run", "logs", "flaky", "--previous"]), "attempt 2\n");
    }
}

#[test]
fn a_run_keeps_its_parameters_and_runs_again_with_them() {
    let place = Place::new();
    let mut server = place.start();
    let shell = Shell::new(&server);
    let command = r#"echo "$DAY $MODE"; [ "$CHRONO_FLOW_ATTEMPT" = 2 ]"#;
    let parameters = json!({"DAY": "yesterday", "MODE": "full", "UNSET": null});
    create_from(
        &shell,
        json!({"name": "load", "command": command, "parameters": parameters, "retry": {"max_attempts": 2, "backoff_s": 0}}),
    );
    let used = json!({"DAY": "2026-12-14", "MODE": "full"});
    assert_eq!(shell.json(&["job", "run", "load", "-p", "DAY=2026-12-14"])["parameters"], used);
    eventually("the retry succeeds", || (shell.json(&["run", "list"])[0]["state"] == "succeeded").then_some(()));
    // After an orderly stop, only the database has the runs.
    server.stop();
    let server = place.start();
    let shell = Shell::new(&server);
    let runs = shell.json(&["run", "list"]);
    assert_eq!([&runs[0]["parameters"], &runs[1]["parameters"]], [&used; 2]);
    for shown in [shell.ok(&["run", "list"]), shell.ok(&["run", "show", "load"])] {
        assert!(shown.contains("DAY=2026-12-14, MODE=full"), "{shown}");
    }
    assert_eq!(shell.run_with_input(&["job", "edit", "load", "-f", "-"], r#"{"parameters": {"MODE": "quick"}}"#).code, 0);
    let again = shell.run(&["run", "again", "load", "--wait"]);
    assert_eq!(again.out, "2026-12-14 full\n", "the default of that time counts");
    assert!(again.err.contains("a retry follows"), "{}", again.err);
    shell.ok(&["job", "edit", "load", "--unset", "parameters.MODE"]);
    assert!(shell.fails(1, &["run", "again", runs[0]["id"].as_str().unwrap()]).contains("`MODE`, which the job no longer declares"));
}

#[test]
fn a_manual_run_says_that_it_is_skipped_or_what_it_waits_for() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    for (name, overlap) in [("skips", "skip"), ("queues", "queue_one")] {
        create_from(&shell, json!({"name": name, "command": "sleep 600", "overlap": overlap}));
        shell.ok(&["job", "run", name]);
    }
    assert!(shell.ok(&["job", "run", "queues"]).contains("queued: it starts when the earlier runs of the job have ended"));
    for args in [&["job", "run", "skips"][..], &["job", "run", "skips", "-q"], &["-o", "json", "job", "run", "queues"]] {
        let said = shell.fails(1, args);
        assert!(said.contains("was skipped, because another run of the job is still open"), "{said}");
    }
    create_from(&shell, json!({"name": "nowhere", "command": "true", "worker_selector": {"zone": "moon"}}));
    let left = shell.run(&["job", "run", "nowhere", "-q"]);
    assert!(left.code == 0 && left.err.contains("It is skipped unless one comes within 10 minutes"), "{}", left.err);
}

#[test]
fn a_scheduled_run_runs_again_with_the_defaults_that_it_had() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server);
    create_from(&shell, json!({"name": "s", "schedule": "* * * * * *", "command": "echo $D", "parameters": {"D": "old"}}));
    let run = eventually("it runs", || shell.json(&["run", "list", "--state", "succeeded"])[0]["id"].as_str().map(str::to_owned));
    shell.ok(&["job", "edit", "s", "--parameter", "D=new"]);
    assert_eq!(shell.ok(&["run", "again", &run, "--wait"]), "old\n");
}
