//! Tests of connections: limits of their number and time, and the shutdown of the server.

use std::net::TcpListener;
use std::time::Duration;

use chrono_flow_http::{Server, Settings};
use chrono_flow_model::{RunId, RunState, Stream};

use crate::client::Connection;
use crate::engine::run;
use crate::server::TestServer;
use crate::wait::eventually;

const ALIVE: &str = "GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n";
const LIST: &str = "GET /jobs HTTP/1.1\r\nhost: localhost\r\n\r\n";

#[test]
fn requests_follow_each_other_on_one_connection_and_may_be_sent_at_once() {
    let server = TestServer::start();
    let mut connection = server.connect();
    for _ in 0..3 {
        assert_eq!(connection.send(ALIVE).answer().0, 200);
    }
    connection.send(format!("{ALIVE}GET /nope HTTP/1.1\r\nhost: localhost\r\n\r\n{ALIVE}"));
    let statuses: Vec<u16> = (0..3).map(|_| connection.answer().0).collect();
    assert_eq!(statuses, [200, 404, 200], "in their order");
}

#[test]
fn a_connection_that_says_nothing_or_stops_in_the_middle_is_closed() {
    let server = TestServer::with(Settings { idle_ms: 1_000, ..Settings::default() });
    let beginnings = ["", "G", "PRI * HTTP/2.0\r\n", "GET /healthz HTTP/1.1\r\nhost: loc", ALIVE];
    let mut connections: Vec<Connection> = beginnings.iter().map(|_| server.connect()).collect();
    connections.iter_mut().zip(beginnings).for_each(|(connection, beginning)| {
        connection.send(beginning);
    });
    for (connection, beginning) in connections.iter_mut().zip(beginnings) {
        assert_eq!(connection.rest().starts_with(b"HTTP/1.1 200"), beginning == ALIVE, "{beginning:?}");
    }
}

#[test]
fn an_http2_connection_without_requests_is_closed() {
    let server = TestServer::with(Settings { idle_ms: 1_000, ..Settings::default() });
    let mut connection = server.connect();
    let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    connection.send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").send(settings);
    assert!(!connection.rest().is_empty(), "it speaks HTTP/2, and says goodbye");
}

#[test]
fn heads_beyond_the_limits_are_refused() {
    let server = TestServer::start();
    let mut connection = server.connect();
    let many: String = (0..101).map(|number| format!("x-{number}: y\r\n")).collect();
    connection.send(format!("GET /healthz HTTP/1.1\r\nhost: localhost\r\n{many}\r\n"));
    assert_eq!(connection.answer().0, 431);
    let mut connection = server.connect();
    connection.try_send(format!("GET /healthz HTTP/1.1\r\nhost: localhost\r\nx: {}\r\n\r\n", "y".repeat(1024 * 1024)));
    let answer = connection.rest();
    assert!(answer.is_empty() || answer.starts_with(b"HTTP/1.1 431"), "{}", String::from_utf8_lossy(&answer));
    let mut connection = server.connect();
    connection.try_send(format!("GET /{} HTTP/1.1\r\nhost: localhost\r\n\r\n", "y".repeat(1024 * 1024)));
    let answer = connection.rest();
    assert!(answer.is_empty() || answer.starts_with(b"HTTP/1.1 4"), "{}", String::from_utf8_lossy(&answer));
    assert_eq!(server.get("/healthz").status, 200);
}

/// A running run, and the request for its output.
fn live_run(server: &TestServer) -> (RunId, String) {
    let live = run(1, 1, RunState::Running);
    server.engine.state().live.insert(live.id, live.clone());
    (live.id, format!("GET /runs/{}/output?follow=true HTTP/1.1\r\nhost: localhost\r\n\r\n", live.id))
}

#[test]
fn connections_that_keep_the_server_waiting_lock_nobody_out() {
    const NEVER_MS: u64 = 600_000;
    let patient = || Settings { idle_ms: NEVER_MS, body_ms: NEVER_MS, drain_ms: 100, ..Settings::default() };
    let server = TestServer::with(Settings { connections_max: 4, ..patient() });
    let (run, _) = live_run(&server);
    server.engine.print(run, Stream::Stdout, &"x".repeat(64 * 1024 * 1024), false);
    let deaf = format!("GET /runs/{run}/output HTTP/1.1\r\nhost: localhost\r\n\r\n");
    let half = "POST /jobs HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 10\r\n\r\n{";
    for (what, start) in [("silent", ""), ("idle", ALIVE), ("half a head", "GET /"), ("half a body", half), ("deaf", &deaf)] {
        let mut tiresome: Vec<Connection> = (0..8).map(|_| server.connect()).collect();
        for connection in &mut tiresome {
            connection.try_send(start);
        }
        eventually(what, || (server.get("/jobs").status == 200).then_some(()));
    }
    // The first server may still work for the deaf clients. Then it can make room only by closing the kept connection.
    let server = TestServer::with(Settings { connections_max: 4, ..patient() });
    let mut kept = server.connect();
    let mut idle = Vec::new();
    for _ in 0..20 {
        assert_eq!(kept.send(LIST).answer().0, 200, "who asks now and then stays");
        idle.push(server.connect());
        assert_eq!(idle.last_mut().unwrap().send(ALIVE).answer().0, 200);
    }
}

#[test]
fn with_all_connections_busy_probes_are_answered_and_other_requests_must_retry() {
    let server = TestServer::with(Settings { connections_max: 2, ..Settings::default() });
    let (_, follow) = live_run(&server);
    let mut served: Vec<Connection> = (0..2).map(|_| server.connect()).collect();
    for connection in &mut served {
        connection.send(&follow);
    }
    eventually("both follow", || (server.engine.state().waiting == 2).then_some(()));
    let _silent: Vec<Connection> = (0..100).map(|_| server.connect()).collect();
    for _ in 0..3 {
        assert_eq!((server.get("/healthz").status, server.get("/readyz").status), (200, 200));
        let refused = server.get("/jobs");
        assert_eq!(refused.header("retry-after"), Some("1"));
        assert_eq!(refused.problem(), (503, "too_many_connections".into(), String::new()));
    }
    assert_eq!(server.engine.state().waiting, 2, "they go on");
    drop(served.pop());
    eventually("there is room again", || (server.get("/jobs").status == 200).then_some(()));
}

#[test]
fn output_followers_have_their_own_limit() {
    let server = TestServer::with(Settings { followers_max: 2, ..Settings::default() });
    let (run, follow) = live_run(&server);
    let mut followers: Vec<Connection> = (0..2).map(|_| server.connect()).collect();
    for connection in &mut followers {
        connection.send(&follow);
    }
    eventually("both follow", || (server.engine.state().waiting == 2).then_some(()));
    let refused = server.get(&format!("/runs/{run}/output?follow=true"));
    assert_eq!(refused.header("retry-after"), Some("1"));
    assert_eq!(refused.problem(), (503, "too_many_followers".into(), String::new()));
    assert_eq!(server.get(&format!("/runs/{run}/output")).status, 200);
    drop(followers.pop());
    eventually("there is room again", || (server.get(&format!("/runs/{run}/output?follow=true")).status == 200).then_some(()));
}

#[test]
fn clients_that_do_not_read_their_response_make_room_for_a_list() {
    const ONE_LIST: usize = 16 * 1024 * 1024;
    let server = TestServer::with(Settings { answers_bytes_max: ONE_LIST, drain_ms: 100, ..Settings::default() });
    let (run, _) = live_run(&server);
    server.engine.print(run, Stream::Stdout, &"x".repeat(64 * 1024 * 1024), false);
    let mut deaf: Vec<Connection> = (0..3).map(|_| server.connect()).collect();
    for connection in &mut deaf {
        connection.send(format!("GET /runs/{run}/output HTTP/1.1\r\nhost: localhost\r\n\r\n"));
        eventually("it has its answer's beginning", || connection.is_answered_or_closed().then_some(()));
    }
    assert_eq!(server.get("/jobs").status, 200);
}

#[test]
fn a_client_that_reads_nothing_is_cut_off() {
    let server = TestServer::with(Settings { idle_ms: 100, ..Settings::default() });
    let (run, _) = live_run(&server);
    const BYTES: usize = 64 * 1024 * 1024;
    server.engine.print(run, Stream::Stdout, &"x".repeat(BYTES), false);
    let mut deaf = server.connect();
    deaf.send(format!("GET /runs/{run}/output HTTP/1.1\r\nhost: localhost\r\n\r\n"));
    // Sending fails when the server has closed the connection. HTTP allows empty lines between requests.
    eventually("it is cut off", || (!deaf.try_send("\r\n")).then_some(()));
    assert!(deaf.rest().len() < BYTES, "it was waited for");
}

#[test]
fn a_client_that_sends_all_of_its_body_first_still_gets_to_read_why_it_was_refused() {
    let server = TestServer::start();
    let body = vec![b' '; 20_000_000];
    for (target, kind, status) in [("/jobs", "application/json", 413), ("/jobs", "text/plain", 415), ("/nope", "application/json", 404)] {
        let mut connection = server.connect();
        let length = body.len();
        connection.send(format!("POST {target} HTTP/1.1\r\nhost: localhost\r\ncontent-type: {kind}\r\ncontent-length: {length}\r\n\r\n"));
        for piece in body.chunks(1_000_000) {
            connection.send(piece);
            // The response was sent long before.
            std::thread::sleep(Duration::from_millis(2));
        }
        assert_eq!(connection.answer().0, status, "{target} {kind}");
        assert_eq!(connection.send(ALIVE).answer().0, 200, "and goes on");
    }
}

#[test]
fn a_stopping_server_closes_idle_connections_and_takes_no_new_ones() {
    let mut server = TestServer::with(Settings { drain_ms: 60_000, ..Settings::default() });
    let mut idle = server.connect();
    assert_eq!(idle.send(ALIVE).answer().0, 200);
    let mut silent = server.connect();
    server.stop();
    assert!(idle.rest().is_empty() && silent.rest().is_empty());
    assert!(std::net::TcpStream::connect(server.address).is_err());
}

#[test]
fn a_request_that_never_ends_does_not_hold_up_the_stop() {
    let mut server = TestServer::with(Settings { drain_ms: 100, ..Settings::default() });
    let mut half = server.connect();
    half.send("POST /jobs HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 10\r\n\r\n{");
    let mut deaf = server.connect();
    deaf.send("GET /healthz HTTP/1.1\r\nhost:");
    server.stop();
    assert!(half.rest().is_empty());
}

#[test]
fn an_address_in_use_is_named() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let error = runtime.block_on(Server::bind(&address, Settings::default())).err().unwrap();
    assert_eq!(
        error.to_string(),
        format!("can't listen for HTTP on {address}: another process uses this address. Stop it, or choose another address")
    );
    assert!(runtime.block_on(Server::bind("nonsense", Settings::default())).is_err());
}
