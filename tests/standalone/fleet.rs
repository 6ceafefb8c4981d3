//! One server takes workers, which need nothing but an invitation.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Output};

use serde_json::{Value, json};

use crate::backups::Admin;
use crate::server::{Place, Server, eventually};

const LISTEN: &[&str] = &["--rpc-listen", "127.0.0.1:0"];

fn program(place: &Place) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_chrono-flow"));
    command.current_dir(place).env_clear().env("PATH", "/usr/bin:/bin").env("HOME", place.as_ref());
    command
}

fn said(output: Output) -> Result<String, String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn client(server: &Server, line: &str) -> Result<String, String> {
    said(program(&Place::new()).args(["--server", &format!("http://{}", server.address())]).args(line.split(' ')).output().unwrap())
}

/// Killed when it is dropped.
struct Worker(Child, PathBuf);

impl Worker {
    fn start(machine: &Place, invitation: &str, flags: &[&str]) -> Worker {
        let (mut command, log) = (program(machine), machine.path("log"));
        command.args(["--role", "worker"]).args(flags).env("CHRONO_FLOW_INVITATION", invitation).stderr(File::create(&log).unwrap());
        Worker(command.spawn().unwrap(), log)
    }

    fn ready(machine: &Place, invitation: &str, flags: &[&str]) -> Worker {
        let worker = Worker::start(machine, invitation, flags);
        eventually("the worker is ready", || health(machine).ok());
        worker
    }

    fn error(mut self) -> String {
        assert!(!eventually("the worker ends", || self.0.try_wait().unwrap()).success());
        fs::read_to_string(&self.1).unwrap()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.0.kill().and(self.0.wait());
        if std::thread::panicking() {
            eprintln!("--- log of the worker\n{}", fs::read_to_string(&self.1).unwrap_or_default());
        }
    }
}

fn health(machine: &Place) -> Result<String, String> {
    said(program(machine).args(["healthcheck", "--ready", "--role", "worker"]).output().unwrap())
}

/// Starts a run with more output than a report carries.
fn start_run(server: &Server, selector: Value) -> String {
    let job = server.api().put(json!({"name": "job", "command": "seq 20000", "worker_selector": selector}));
    server.api().run_now(&job, None)["id"].as_str().unwrap().to_owned()
}

#[track_caller]
fn worker_of(server: &Server, run: &str) -> String {
    let row = server.api().wait_ended(run);
    assert_eq!((&*row.state, server.api().output(run).lines().count()), ("succeeded", 20_000));
    row.worker
}

fn labels(server: &Server, name: &str) -> Value {
    server.api().get("/workers").expect(200).as_array().unwrap().iter().find(|worker| worker["id"] == name).unwrap()["labels"].clone()
}

#[test]
fn a_worker_gets_its_name_its_labels_and_its_server_from_the_invitation_and_keeps_them() {
    let (place, machine) = (Place::new(), Place::new());
    let server = place.start_with(LISTEN, &[]);
    let worker = Worker::ready(&machine, &client(&server, "worker invite web-1 --label zone=eu").unwrap(), &[]);
    for name in ["web-1", "standalone"] {
        assert_eq!(worker_of(&server, &start_run(&server, json!({"worker": name}))), name);
    }
    drop(worker);
    assert!(health(&machine).unwrap_err().contains("no response from the worker"));
    let _worker = Worker::ready(&machine, "", &[]);
    assert_eq!(worker_of(&server, &start_run(&server, json!({"zone": "eu"}))), "web-1");
}

#[test]
fn an_admin_changes_labels_without_a_restart_and_they_outlast_one() {
    let (place, machine) = (Place::new(), Place::new());
    let server = place.start_with(LISTEN, &[]);
    let worker = Worker::ready(&machine, &client(&server, "worker invite w --label zone=eu --label disk=ssd").unwrap(), &[]);
    let waiting = start_run(&server, json!({"gpu": "yes"}));
    assert_eq!(client(&server, "worker label w gpu=yes,zone=us --remove disk").unwrap(), "worker w has the labels gpu=yes, zone=us");
    assert_eq!(worker_of(&server, &waiting), "w");
    drop(worker);
    let _worker = Worker::ready(&machine, "", &[]);
    assert_eq!((labels(&server, "w"), labels(&server, "standalone")), (json!({"gpu": "yes", "zone": "us"}), json!({})));
    for (wrong, named) in
        [("nobody a=b", "worker"), ("w a=b --remove a", "`a`"), ("w --remove gpu=yes", "without `=`"), ("w a", "name=value")]
    {
        assert!(client(&server, &format!("worker label {wrong}")).unwrap_err().contains(named), "{wrong}");
    }
    client(&server, "worker label w --reset").unwrap();
    assert_eq!(labels(&server, "w"), json!({"disk": "ssd", "zone": "eu"}));
    eventually("the audit has both changes", || (server.api().get("/audit").text.matches("label_worker").count() == 2).then_some(()));
    client(&server, "worker label w gpu=yes").unwrap();
    client(&server, "worker revoke w").unwrap();
    assert_eq!(labels(&server, "w")["gpu"], Value::Null, "the next machine with this name inherits nothing");
}

#[test]
fn one_start_with_controllers_leads_a_worker_to_a_server_that_has_moved() {
    let (place, machine) = (Place::new(), Place::new());
    let mut server = place.start_with(LISTEN, &[]);
    let invitation = client(&server, "worker invite w").unwrap();
    drop(Worker::ready(&machine, &invitation, &[]));
    server.stop();
    // The advertised address leads nowhere, as behind a forwarded port.
    let port = crate::port::reserve_port("127.0.0.1");
    let listen = port.local_addr().unwrap().to_string();
    let server = place.start_with(&["--rpc-listen", &listen, "--rpc-advertise", "127.0.0.1:1"], &[]);
    let worker =
        Worker::ready(&machine, &invitation, &["--controllers", &listen, "--rpc-listen=127.0.0.1:0", "--rpc-advertise=127.0.0.1:1"]);
    let file = machine.path("chrono-flow-data/worker/cluster.json");
    eventually("it saves the address", || fs::read_to_string(&file).ok().filter(|text| text.contains(&listen)));
    drop(worker);
    let _worker = Worker::ready(&machine, &invitation, &[]);
    assert_eq!(worker_of(&server, &start_run(&server, json!({"worker": "w"}))), "w");
}

#[test]
fn mistakes_with_an_invitation_are_named() {
    let (place, machine) = (Place::new(), Place::new());
    assert!(client(&Place::new().start(), "worker invite w").unwrap_err().contains("--rpc-listen"));
    let server = place.start_with(LISTEN, &[]);
    assert!(client(&server, "worker invite standalone").unwrap_err().contains("own worker"));
    let invitation = client(&server, "worker invite w").unwrap();
    for (text, why) in [("", "CHRONO_FLOW_INVITATION"), (&invitation[..82], "does not name them"), (&invitation[..90], "copied all of it")]
    {
        assert!(Worker::start(&machine, text, &[]).error().contains(why), "{why}");
    }
    fs::write(machine.path("nothing"), "\n").unwrap();
    assert!(Worker::start(&machine, "", &["--invitation-file", "nothing"]).error().contains("the invitation nothing is empty"));
    drop(Worker::ready(&machine, &invitation, &[]));
    assert!(Worker::start(&machine, &client(&server, "worker invite x").unwrap(), &[]).error().contains("belongs to worker w"));
}

#[test]
fn an_old_copy_of_a_worker_is_refused_and_an_invitation_to_another_server_is_not_used_up() {
    let (place, machine, copy) = (Place::new(), Place::new(), Place::new());
    let server = place.start_with(LISTEN, &[]);
    let worker = Worker::ready(&machine, &client(&server, "worker invite w").unwrap(), &[]);
    let file = machine.path("chrono-flow-data/worker/cluster.json");
    eventually("it saves its cluster", || fs::read_to_string(&file).ok().filter(|text| !text.contains("null")));
    drop(worker);
    assert!(Command::new("cp").arg("-a").arg(machine.path("chrono-flow-data")).arg(copy.as_ref()).status().unwrap().success());
    let _original = Worker::ready(&machine, "", &[]);
    assert_eq!(worker_of(&server, &start_run(&server, json!({"worker": "w"}))), "w");
    let second = Worker::start(&copy, "", &[]);
    eventually("the copy is refused", || server.api().get("/workers").text.contains("a copy of the data directory").then_some(()));
    assert_eq!(server.log().iter().filter(|line| line.contains("worker w has joined")).count(), 2);
    drop(second);

    let elsewhere = Place::new();
    let other = elsewhere.start_with(LISTEN, &[]);
    let invitation = client(&other, "worker invite w").unwrap();
    assert!(Worker::start(&copy, &invitation, &[]).error().contains("this invitation and an empty --data-dir"));
    Worker::ready(&Place::new(), &invitation, &[]);
}

#[test]
fn labels_that_may_not_mean_what_was_typed_get_a_warning() {
    let place = Place::new();
    let server = place.start();
    for (line, warning) in [
        ("job|create|x|--command|true|--worker-selector|worker=a|--worker-selector|worker=b", "several values for `worker`"),
        ("job|edit|x|--worker-selector|worker=standalon", "no worker has the labels worker=standalon now"),
        ("worker|label|standalone|a=b c=d", "Separate labels by commas"),
        ("worker|label|standalone|--remove|dsk", "has no label `dsk`"),
    ] {
        let output = program(&place).args(["--server", &format!("http://{}", server.address())]).args(line.split('|')).output().unwrap();
        assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains(warning), "{output:?}");
    }
    let edit = format!("--server http://{} job edit x --worker-selector worker=standalone", server.address());
    assert_eq!(program(&place).args(edit.split(' ')).output().unwrap().stderr, b"");
}

#[test]
fn the_commands_of_the_units_have_help() {
    let help = |line: &str| said(program(&Place::new()).args(line.split(' ')).output().unwrap()).unwrap();
    assert!(help("--help").contains("\n  supervise ") && help("--help").contains("\n  reload "));
    assert!(help("supervise --help").contains("--keep-runs-s") && help("reload --help").contains("<PID>"));
}

#[test]
fn a_restore_does_not_say_that_a_used_invitation_works_again() {
    let (place, machine) = (Place::new(), Place::new());
    let server = place.start_with(LISTEN, &[]);
    let _worker = Worker::ready(&machine, &client(&server, "worker invite joined").unwrap(), &[]);
    client(&server, "worker invite awaited").unwrap();
    let admin = Admin::new(&place, server.address());
    admin.ok("backup file");
    let listed = said(program(&place).args(["restore", "file", "--dry-run"]).output().unwrap()).unwrap();
    assert!(listed.contains("\nawaited ") && !listed.contains("\njoined ") && listed.contains("Invited workers: joined"), "{listed}");
}

#[test]
fn a_restore_names_what_an_editor_has_added_to_the_secret() {
    let place = Place::new();
    let server = place.start();
    let admin = Admin::new(&place, server.address());
    admin.ok("backup file");
    fs::create_dir(place.path("copy")).unwrap();
    fs::write(place.path("copy/cluster-secret"), fs::read_to_string(place.path("data/cluster-secret")).unwrap() + "\n\n").unwrap();
    admin.fails("restore file --data-dir copy", "an extra line end");
}

#[test]
fn a_silent_worker_does_not_count_as_idle() {
    let (place, machine) = (Place::new(), Place::new());
    let mut server = place.start_with(LISTEN, &[]);
    let worker = Worker::ready(&machine, &client(&server, "worker invite w").unwrap(), &[]);
    let job = server.api().put(json!({"name": "job", "command": "sleep 300", "worker_selector": {"worker": "w"}}));
    server.api().run_now(&job, None);
    let listed = |server: &Server| server.api().get("/workers").expect(200)[1].clone();
    eventually("it runs", || (listed(&server)["running"] == 1).then_some(()));
    drop(worker);
    eventually("the silence shows", || listed(&server)["trouble"].as_str().filter(|text| text.contains("no heartbeats")).map(drop));
    server.stop();
    let server = place.start_with(LISTEN, &[]);
    assert_eq!(listed(&server)["running"], 1);
    assert!(client(&server, "worker drain w").unwrap_err().contains("its commands may still be running"));
}
