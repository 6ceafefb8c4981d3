//! Scenarios in which the daemon gives an answer that is wrong for a moment. The real one does that too rarely for a test.

use std::collections::HashSet;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::json;

use super::scenario::Scenario;
use crate::sandbox::until;

/// Podman sends the status 200 first. Then it copies, while its clean-up may unmount the container.
pub fn a_broken_copy_of_the_values_is_not_believed(s: &mut Scenario) {
    let relay = Relay::before_worker(s);
    let job = s.job("count", json!({"command": "printf ROWS=12345 >$CHRONO_FLOW_VALUES"}));
    let step = s.job("use", json!({"after": [job["name"]], "parameters": {"ROWS": {}}, "command": "echo $ROWS"}));
    let mut seen = HashSet::new();
    let cut = s.sandbox.sh(&format!("cd {:?}; printf ROWS=12345 >values; tar cf values.tar values; head -c 519 values.tar", s.path("")));
    for (status, body) in [(200, &*cut), (200, ""), (500, "{}")] {
        relay.answer_once("GET", "/archive", status, body);
        let first = s.api.call("POST", &format!("/jobs/{}/run", job["id"]), &[], Some(r#"{"flow": true}"#)).expect(202);
        s.ends(first["id"].as_str().unwrap(), "succeeded");
        let second = until("the step has its turn", || s.api.runs_of(&step).into_iter().find(|run| seen.insert(run.id.clone())));
        assert_eq!(s.prints(&second.id), "12345\n");
        assert!(relay.has_answered());
    }
    s.fails(&s.run_new("folder", json!({"command": "rm $CHRONO_FLOW_VALUES; mkdir $CHRONO_FLOW_VALUES"})), "not a regular file");
}

pub fn a_passing_refusal_before_the_start_fails_no_run(s: &mut Scenario) {
    let relay = Relay::before_worker(s);
    let job = s.job("short", json!({"command": s.witness.greet()}));
    for (method, path, status, message) in [
        ("POST", "/containers/create", 409, "that name is already in use"),
        ("POST", "/containers/create", 404, "No such image: localhost/busybox:1"),
        ("GET", "/images/", 500, "layer not known"),
    ] {
        relay.answer_once(method, path, status, &json!({"message": message}).to_string());
        s.ends(&s.run(&job), "succeeded");
        assert!(relay.has_answered());
    }
}

pub fn a_refused_removal_is_no_proof_of_the_end(s: &mut Scenario) {
    let relay = Relay::before_worker(s);
    let job = s.job("long", json!({"command": s.witness.hold_stubbornly()}));
    let old = s.run(&job);
    s.wait_running(&old);
    s.worker.kill();
    s.worker.wipe();
    s.invite();
    relay.answer_once("DELETE", "/containers/", 500, r#"{"message": "could not kill the container"}"#);
    s.start(&[]);
    until("the worker tries to remove it", || relay.has_answered().then_some(()));
    let new = s.run(&job);
    s.wait_running(&new);
    assert!(!s.witness.is_alive(&old));
    s.witness.release(&new);
    s.ends(&new, "succeeded");
}

/// Passes all calls on to the daemon, except one.
#[derive(Clone, Default)]
struct Relay(Arc<Mutex<Option<Answer>>>);

struct Answer {
    method: &'static str,
    part_of_path: &'static str,
    text: String,
}

impl Relay {
    fn before_worker(s: &mut Scenario) -> Relay {
        let path = s.path("relay");
        let listener = UnixListener::bind(&path).unwrap();
        let socket = s.sandbox.socket().unwrap();
        let relay = Relay::default();
        let relays = std::iter::repeat(relay.clone());
        thread::spawn(move || {
            for (worker, relay) in listener.incoming().zip(relays) {
                thread::spawn(move || relay.serve(&worker?, &UnixStream::connect(socket)?));
            }
        });
        s.start(&[("--container-socket", path.to_str().unwrap())]);
        relay
    }

    fn answer_once(&self, method: &'static str, part_of_path: &'static str, status: u16, body: &str) {
        let text = format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        *self.0.lock().unwrap() = Some(Answer { method, part_of_path, text });
    }

    fn has_answered(&self) -> bool {
        self.0.lock().unwrap().is_none()
    }

    fn serve(&self, mut worker: &UnixStream, mut daemon: &UnixStream) -> io::Result<()> {
        let (mut from, mut to) = (daemon.try_clone()?, worker.try_clone()?);
        thread::spawn(move || io::copy(&mut from, &mut to).and(to.shutdown(Shutdown::Both)));
        let mut buffer = [0; 8192];
        while let Ok(length @ 1..) = worker.read(&mut buffer) {
            let call = String::from_utf8_lossy(&buffer[..length]);
            let answer = self.0.lock().unwrap().take_if(|it| call.starts_with(it.method) && call.contains(it.part_of_path));
            match answer {
                Some(answer) => worker.write_all(answer.text.as_bytes())?,
                None => daemon.write_all(&buffer[..length])?,
            }
        }
        daemon.shutdown(Shutdown::Both)
    }
}
