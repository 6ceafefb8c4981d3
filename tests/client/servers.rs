//! Tests of the choice of a server, and of commands without one.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::fd::FromRawFd;
use std::process::Stdio;
use std::ptr::{null, null_mut};
use std::time::Instant;

use serde_json::json;

use crate::server::{Place, eventually};
use crate::shell::Shell;

#[test]
fn without_a_server_the_exit_code_is_3_after_a_while() {
    let started = Instant::now();
    let err = Shell::at("http://127.0.0.1:1").fails(3, &["job", "list"]);
    assert!(err.starts_with("error: can't reach http://127.0.0.1:1: "), "{err}");
    let elapsed_s = started.elapsed().as_secs();
    assert!((5..30).contains(&elapsed_s), "{elapsed_s} s");
}

#[test]
fn the_server_that_responds_is_used() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::at(&format!("127.0.0.1:1, http://{}/", server.address()));
    let started = Instant::now();
    assert_eq!(shell.json(&["job", "list"]), json!([]));
    shell.ok(&["job", "create", "a", "--schedule", "@daily", "--command", "true"]);
    assert_eq!(shell.json(&["job", "list", "--server", server.address()]).as_array().unwrap().len(), 1);
    assert!(started.elapsed().as_secs() < 10, "no time is lost on a server that is not there");
}

#[test]
fn the_client_ignores_environment_variables_of_the_server() {
    let place = Place::new();
    let server = place.start();
    let shell = Shell::new(&server).env("CHRONO_FLOW_SLOTS", "many").env("CHRONO_FLOW_ROLE", "nonsense").env("CHRONO_FLOW_DATA_DIR", "");
    assert_eq!(shell.json(&["job", "list"]), json!([]));
}

#[test]
fn workers_and_the_cluster_are_shown() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server), server.api());
    assert_eq!(shell.json(&["worker", "list"])[0]["id"], api.get("/workers").json()[0]["id"]);
    let workers = shell.ok(&["worker", "list"]);
    assert!(workers.starts_with("ID ") && workers.contains("  ready  "), "{workers}");
    assert_eq!(shell.json(&["worker", "invitations"]), json!([]));
    assert!(shell.ok(&["worker", "invitations"]).starts_with("WORKER "));
    assert_eq!(shell.json(&["cluster", "status"])["cluster_id"], api.get("/cluster").json()["cluster_id"]);
    let status = shell.ok(&["cluster", "status"]);
    assert!(status.starts_with("All is well.\n\n"), "{status}");
    assert!(status.contains("leader     1\n") && status.contains("  leader  yes  "), "{status}");

    // The only member can't be removed, and there is no other leader.
    let err = shell.fails(1, &["cluster", "remove", "1"]);
    assert!(err.contains("[conflict]"), "{err}");
    assert!(shell.fails(1, &["cluster", "add", "2", "nowhere"]).contains("[invalid_value, field address]"));
    shell.fails(2, &["cluster", "replace", "9"]);
}

#[test]
fn a_drain_waits_for_running_commands_and_can_be_undone() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server), server.api());
    let worker = |field: &str| api.get("/workers").expect(200)[0][field].clone();
    let gate = place.path("gate");
    let job = api.create_manual("long", &format!("until [ -e {} ]; do sleep 0.05; done", gate.display()));
    let run = api.run_now(&job, None);
    eventually("the command is running", || (worker("running") == 1).then_some(()));

    let mut drain = shell.command(&["worker", "drain", "standalone"]).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(drain.stderr.take().unwrap()).lines();
    let note = notes.next().unwrap().unwrap();
    std::fs::write(&gate, "").unwrap();
    assert!(drain.wait().unwrap().success());
    assert!(note.contains("waiting: 1 running"), "{note}");
    assert_eq!(api.wait_ended(run["id"].as_str().unwrap()).state, "succeeded");
    eventually("the worker stays drained", || (worker("state") == "draining").then_some(()));
    assert!(shell.fails(1, &["worker", "forget", "standalone", "--yes"]).contains("may still be running"));

    shell.ok(&["worker", "drain", "standalone", "--undo"]);
    shell.ok(&["job", "run", "long", "--wait"]);
}

#[test]
fn a_drain_waits_for_a_command_that_no_heartbeat_has_counted() {
    let place = Place::new();
    let server = place.start();
    let (shell, api, mark) = (Shell::new(&server), server.api(), place.path("mark"));
    api.run_now(&api.create_manual("long", &format!("touch {0}; sleep 3; rm {0}", mark.display())), None);
    eventually("the command is running", || mark.exists().then_some(()));
    shell.ok(&["worker", "drain", "standalone"]);
    assert!(!mark.exists());
}

#[test]
fn the_status_begins_with_what_is_wrong_and_what_to_do() {
    let place = Place::new();
    let server = place.start_with(&["--http-open"], &[]);
    let status = Shell::new(&server).ok(&["cluster", "status"]);
    assert!(status.starts_with("One thing needs attention:\n\nwrong  The API is open: "), "{status}");
    assert!(status.contains("\nsince  20") && status.contains("\nmeans  ") && status.contains("\ndo     Create tokens"), "{status}");
    assert!(server.api().get("/readyz").json()["warnings"].to_string().contains("The API is open"));
}

/// A controller without a database. All its lists come from the ledger.
fn without_database(rows: &'static str) -> Shell {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let shell = Shell::at(&listener.local_addr().unwrap().to_string());
    std::thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let head = BufReader::new(client.try_clone().unwrap()).lines().map_while(Result::ok);
            head.take_while(|line| !line.is_empty()).for_each(drop);
            let head = format!("HTTP/1.1 200 OK\r\nx-chrono-flow-source: ledger\r\nconnection: close\r\ncontent-length: {}", rows.len());
            client.write_all(format!("{head}\r\n\r\n{rows}").as_bytes()).unwrap();
        }
    });
    shell
}

#[test]
fn a_list_without_the_database_is_marked_as_incomplete() {
    let shell = without_database("[]");
    for args in [&["run", "list", "--state", "lost"][..], &["-o", "json", "run", "list"]] {
        let left = shell.run(args);
        assert_eq!(left.code, 3, "{args:?}");
        assert!(left.out.starts_with("ID ") || left.out == "[]\n", "{}", left.out);
        assert!(left.err.contains("the database is unreachable") && left.err.contains("only recent runs"), "{}", left.err);
    }
    assert!(shell.fails(3, &["run", "show", "0123"]).contains("the database is unreachable"));
    let jobs = shell.run(&["job", "list"]);
    assert_eq!(jobs.code, 0, "the ledger has all jobs");
    assert!(jobs.err.contains("the database is unreachable"), "{}", jobs.err);
}

/// A pseudo-terminal: the side of the user, and the side of the program.
fn terminal() -> (File, File) {
    let (mut user, mut program) = (0, 0);
    // SAFETY: both pointers are valid, and the other arguments may be null.
    assert_eq!(unsafe { libc::openpty(&mut user, &mut program, null_mut(), null(), null()) }, 0);
    // SAFETY: both descriptors are open, and nothing else owns them.
    let (user, program) = unsafe { (File::from_raw_fd(user), File::from_raw_fd(program)) };
    // Other processes don't inherit the copies.
    (user.try_clone().unwrap(), program.try_clone().unwrap())
}

#[test]
fn at_a_terminal_worker_forget_sends_its_request_only_after_a_yes() {
    let place = Place::new();
    let server = place.start();
    let (shell, api) = (Shell::new(&server), server.api());
    eventually("the worker is ready", || (api.get("/workers").expect(200)[0]["state"] == "ready").then_some(()));
    // The server refuses to forget a live worker. So exit code 1 shows that it got the request.
    for (answer, code) in [("n", 0), ("", 0), ("y", 1)] {
        let (mut user, program) = terminal();
        writeln!(user, "{answer}").unwrap();
        let output =
            shell.command(&["worker", "forget", "standalone"]).stdin(program.try_clone().unwrap()).stderr(program).output().unwrap();
        let mut bytes = Vec::new();
        // A closed terminal ends with an error.
        let _ = user.read_to_end(&mut bytes);
        let shown = String::from_utf8_lossy(&bytes);
        assert_eq!(output.status.code(), Some(code), "{answer:?}: {shown}");
        assert!(shown.contains("Is the machine of worker standalone gone for good?"), "{shown}");
        assert_eq!(shown.contains("may still be running"), code == 1, "{shown}");
    }
}
