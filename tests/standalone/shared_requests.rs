//! Requests share a process, and still fare as if each had its own. The test is the server, so it decides when each one ends.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::api::{Api, Row};
use crate::server::{Place, eventually};
use chrono_flow_test_support::long_run::is_alive;

/// The body ends when the connection does.
const HEAD: &str = "HTTP/1.1 200 OK\r\n\r\n";

/// A request that has arrived.
struct Call {
    run: String,
    listener: TcpListener,
    connection: TcpStream,
}

impl Call {
    fn start(api: &Api, mut job: Value) -> Call {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        job["http"]["url"] = json!(format!("http://{}/", listener.local_addr().unwrap()));
        let run = Row::read(&api.run_now(&api.create(job), None)).id;
        let (connection, _) = eventually("the request arrives", || listener.accept().ok());
        assert!(BufReader::new(&connection).lines().any(|line| line.unwrap().is_empty()));
        Call { run, listener, connection }
    }

    fn send(&self, text: &str) {
        (&self.connection).write_all(text.as_bytes()).unwrap();
    }

    fn finish(&self, text: &str) {
        self.send(text);
        self.connection.shutdown(std::net::Shutdown::Write).unwrap();
    }

    /// Responds until the worker hangs up.
    fn flood(&self) -> std::thread::JoinHandle<()> {
        self.send(HEAD);
        let mut connection = self.connection.try_clone().unwrap();
        std::thread::spawn(move || while connection.write_all(&[b'x'; 8192]).is_ok() {})
    }

    fn wait_hang_up(&self) {
        self.connection.set_nonblocking(true).unwrap();
        eventually("the worker hangs up", || (&self.connection).read(&mut [0]).ok());
    }

    fn cancel(&self, api: &Api) {
        api.call("POST", &format!("/runs/{}/cancel", self.run), &[], None).expect(202);
    }

    #[track_caller]
    fn expect(&self, api: &Api, state: &str) -> Value {
        api.wait_ended(&self.run);
        let run = api.get(&format!("/runs/{}", self.run)).expect(200);
        assert_eq!(run["state"], state, "{run}");
        assert!(self.listener.accept().is_err(), "it was sent again");
        run
    }
}

/// The only process for requests below the newest guardian.
fn sender(place: &Place) -> Pid {
    let guardian = std::fs::read_to_string(place.path("data/worker/guardian.lock")).unwrap();
    let parent = |pid: &str| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        status.lines().find_map(|line| line.strip_prefix("PPid:\t")).map(str::to_owned)
    };
    let all = std::fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| entry.file_name().into_string().ok());
    let found = Vec::from_iter(all.filter(|pid| parent(pid).and_then(|keeper| parent(&keeper)).as_deref() == Some(guardian.trim())));
    assert_eq!(found.len(), 1, "{found:?}");
    Pid::from_raw(found[0].parse().unwrap()).unwrap()
}

#[test]
fn requests_that_hang_or_never_end_leave_the_only_slot_to_others() {
    let place = Place::new();
    let server = place.start_with(&["--slots", "1", "--requests", "100"], &[]);
    let api = server.api();
    let [hangs, cancelled] = ["hangs", "cancelled"].map(|name| Call::start(&api, json!({"name": name})));
    // So many that the worker always has output to read.
    let endless = Vec::from_iter((0..16).map(|n| Call::start(&api, json!({"name": format!("endless {n}")}))));
    let floods = Vec::from_iter(endless.iter().map(Call::flood));
    let quick = Call::start(&api, json!({"name": "quick"}));
    quick.finish(HEAD);
    quick.expect(&api, "succeeded");
    endless.iter().for_each(|call| call.cancel(&api));
    floods.into_iter().for_each(|flood| flood.join().unwrap());
    let late = Call::start(&api, json!({"name": "late", "timeout_s": 2, "kill_grace_s": 0}));
    cancelled.cancel(&api);
    cancelled.expect(&api, "cancelled");
    late.expect(&api, "timed_out");
    [cancelled, late].iter().for_each(Call::wait_hang_up);
    hangs.finish(HEAD);
    hangs.expect(&api, "succeeded");
}

#[test]
fn slots_that_an_admin_has_set_limit_requests_too() {
    for (flags, at_once) in [(&["--slots", "2"][..], 2), (&["--slots", "1", "--requests", "2"], 3)] {
        let place = Place::new();
        let server = place.start_with(flags, &[]);
        let api = server.api();
        let calls = Vec::from_iter((0..at_once).map(|n| Call::start(&api, json!({"name": format!("slow {n}")}))));
        let next = api.create(json!({"name": "next", "http": {"url": format!("http://{}/", calls[0].listener.local_addr().unwrap())}}));
        api.run_now(&next, None);
        // Far longer than a request takes to free its slot.
        std::thread::sleep(std::time::Duration::from_secs(1));
        assert!(calls[0].listener.accept().is_err(), "{flags:?}");
        calls[0].finish(HEAD);
        eventually("the next request arrives", || calls[0].listener.accept().ok());
    }
}

#[test]
fn without_flags_more_requests_wait_than_there_are_slots() {
    let place = Place::new();
    let server = place.start();
    let api = server.api();
    let calls = Vec::from_iter((0..65).map(|n| Call::start(&api, json!({"name": format!("slow {n}")}))));
    calls[0].finish(HEAD);
    calls[0].expect(&api, "succeeded");
}

#[test]
fn too_many_requests_are_refused() {
    let place = Place::new();
    let mut server = place.launch(&["--requests", "10001"], &[]);
    server.wait_log("--requests is 10001; allowed: 0 to 10000");
    assert!(!server.wait_exit().success());
}

#[test]
fn if_the_process_dies_or_freezes_its_runs_say_so_and_are_not_sent_again() {
    for (signal, words) in [(Signal::KILL, "for requests has died"), (Signal::STOP, "for requests did not respond")] {
        let place = Place::new();
        let server = place.start();
        let api = server.api();
        let calls = ["billing/a", "billing/b"].map(|name| Call::start(&api, json!({"name": name})));
        let pid = sender(&place);
        let other = Call::start(&api, json!({"name": "ops/a"}));
        kill_process(pid, signal).unwrap();
        calls[0].expect(&api, "failed");
        for call in [other, Call::start(&api, json!({"name": "billing/c"}))] {
            call.finish(HEAD);
            call.expect(&api, "succeeded");
        }
        for call in calls {
            let run = call.expect(&api, "failed");
            assert!(run["error"].as_str().unwrap().contains(words), "{run}");
            call.wait_hang_up();
        }
    }
}

#[test]
fn requests_outlive_a_restart_with_their_output_masks_and_time_outs() {
    let place = Place::new();
    let start = || place.start_with(&["--keep-runs-s", "60"], &[]);
    let mut server = start();
    let api = server.api();
    let streams = Call::start(&api, json!({"name": "streams", "http": {"headers": {"authorization": "Bearer opensesame"}}}));
    let [meanwhile, cancelled] = ["meanwhile", "cancelled"].map(|name| Call::start(&api, json!({"name": name})));
    streams.send(&format!("{HEAD}before open"));
    eventually("its output is live", || api.output(&streams.run).contains("before").then_some(()));
    let late = Call::start(&api, json!({"name": "late", "timeout_s": 3}));
    let old = sender(&place);
    server.hand_over();
    streams.send("sesame between");
    meanwhile.finish(HEAD);
    late.wait_hang_up();
    let server = start();
    let api = server.api();
    meanwhile.expect(&api, "succeeded");
    late.expect(&api, "timed_out");
    cancelled.cancel(&api);
    cancelled.expect(&api, "cancelled");
    streams.finish(" after");
    streams.expect(&api, "succeeded");
    let output = api.output(&streams.run);
    assert!(output.contains("*** between after") && !output.contains("open"), "{output}");
    eventually("the old process ends", || (!is_alive(old.as_raw_nonzero())).then_some(()));
}
