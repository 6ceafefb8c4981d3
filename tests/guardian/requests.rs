//! Tests of the process that HTTP requests share. The test is the server, so it decides when each request ends.

use std::path::Path;
use std::sync::Arc;

use chrono_flow_agent::guardian::{End, Guardian, Spawn, SpawnError};
use chrono_flow_platform::os::clock::boottime_ms;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{EXE, Fixture, Running, in_ms, is_alive, open_files_of, signal, soon, stat_field, until};

struct Site {
    fixture: Fixture,
    listener: TcpListener,
}

/// A request that has arrived.
struct Call {
    run: Running,
    pid: u32,
    connection: TcpStream,
}

impl Site {
    async fn of(fixture: Fixture) -> Site {
        Site { fixture, listener: TcpListener::bind("127.0.0.1:0").await.unwrap() }
    }

    fn make_request(&self, spawn: &mut Spawn, mut job: Value) {
        job["http"] = json!({"url": format!("http://{}/", self.listener.local_addr().unwrap())});
        spawn.spec = Arc::new(serde_json::from_value(job).unwrap());
    }

    async fn call(&mut self, name: &str) -> Call {
        self.call_with(json!({"name": name}), |_| {}).await
    }

    async fn call_with(&mut self, job: Value, change: impl FnOnce(&mut Spawn)) -> Call {
        let (mut spawn, stdout, stderr) = self.fixture.request("");
        self.make_request(&mut spawn, job);
        change(&mut spawn);
        let token = spawn.token;
        let spawned = soon(self.fixture.guardian.spawn(spawn)).await.unwrap();
        let (mut connection, _) = soon(self.listener.accept()).await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            assert_ne!(soon(connection.read_buf(&mut head)).await.unwrap(), 0);
        }
        Call { run: Running { token, spawned, stdout, stderr }, pid: spawned.pid, connection }
    }

    async fn answer(&mut self, mut call: Call) {
        let body = call.run.token.to_string();
        call.connection.write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes()).await.unwrap();
        let outcome = self.fixture.finish(call.run).await;
        assert_eq!((outcome.end, outcome.stdout), (End::Code(0), body), "{}", outcome.stderr);
    }

    async fn expect_hang_up(&mut self, mut call: Call, signal: i32) {
        assert_eq!(self.fixture.finish(call.run).await.end, End::Signal(signal));
        assert_eq!(soon(call.connection.read(&mut [0])).await.unwrap(), 0);
    }
}

async fn freeze(pid: u32) {
    signal(pid as i32, "STOP");
    until("it is stopped", || stat_field(pid, 3).as_deref() == Some("T")).await;
}

#[tokio::test]
async fn a_top_folder_shares_a_process_that_ends_when_it_is_idle() {
    let mut site = Site::of(Fixture::new()).await;
    let waiting = site.call("ops/a").await;
    let guardian_files = open_files_of(site.fixture.pid);
    let first = site.call("billing/a").await;
    let pid = first.pid;
    assert_ne!(pid, waiting.pid);
    let files = open_files_of(pid);
    for _ in 0..20 {
        let call = site.call("billing/eu/b").await;
        assert_eq!(call.pid, pid);
        site.answer(call).await;
    }
    until("their files are closed", || open_files_of(pid) == files).await;
    site.answer(first).await;
    until("the idle process has ended", || !is_alive(pid) && open_files_of(site.fixture.pid) <= guardian_files).await;
    site.answer(waiting).await;
    let later = site.call("billing/a").await;
    site.answer(later).await;
}

#[tokio::test]
async fn a_job_that_changes_its_process_has_its_own() {
    let mut site = Site::of(Fixture::new()).await;
    let shared = site.call("a").await;
    for job in [
        json!({"name": "b", "memory_max_bytes": 1 << 30}),
        json!({"name": "b", "processes_max": 1}),
        json!({"name": "b", "cpu_max": 1}),
        json!({"name": "b", "working_dir": "/usr"}),
        json!({"name": "b", "env": {"RES_OPTIONS": "ndots:1"}}),
    ] {
        let call = site.call_with(job.clone(), |_| {}).await;
        assert_ne!(call.pid, shared.pid, "{job}");
        site.answer(call).await;
    }
}

#[tokio::test]
#[ignore = "needs root"]
async fn each_user_has_a_process() {
    let rules = ["nobody", "daemon"].map(|user| ("billing".to_owned(), user.to_owned()));
    let mut site = Site::of(Fixture::of(|dir| Guardian::start(Path::new(EXE), &rules).unwrap().begin(dir).unwrap())).await;
    site.fixture.guardian.set_lease(u64::MAX, u64::MAX);
    for (user, uid) in [("nobody", 65_534), ("daemon", 1), ("nobody", 65_534)] {
        let call = site.call_with(json!({"name": "billing/a", "user": user}), |_| {}).await;
        let status = std::fs::read_to_string(format!("/proc/{}/status", call.pid)).unwrap();
        assert!(status.contains(&format!("Uid:\t{uid}\t{uid}\t{uid}\t{uid}\n")), "{status}");
        site.answer(call).await;
    }
    let (mut spawn, ..) = site.fixture.request("");
    site.make_request(&mut spawn, json!({"name": "billing/a", "user": "root"}));
    assert!(matches!(soon(site.fixture.guardian.spawn(spawn)).await, Err(SpawnError::Io { errno: libc::EPERM, .. })));
}

#[tokio::test]
async fn output_that_nobody_reads_holds_up_only_its_own_request() {
    let mut site = Site::of(Fixture::new()).await;
    let Call { run, mut connection, .. } = site.call("a").await;
    let body = "0123456789".repeat(200_000);
    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    tokio::spawn(async move { connection.write_all(response.as_bytes()).await });
    soon(run.stdout.readable()).await.unwrap();
    for _ in 0..10 {
        let call = site.call("b").await;
        site.answer(call).await;
    }
    assert!(site.fixture.finish(run).await.stdout == body);
}

#[tokio::test]
async fn a_stop_and_a_lapsed_lease_end_only_their_own_requests() {
    let mut site = Site::of(Fixture::new()).await;
    let other = site.call("a").await;
    let stopped = site.call("a").await;
    let marked = site.call_with(json!({"name": "a"}), |spawn| spawn.kill_on_lease_end = true).await;
    assert!(!site.fixture.guardian.revoke(other.run.token).await);
    site.fixture.guardian.stop(stopped.run.token, 0);
    site.expect_hang_up(stopped, libc::SIGTERM).await;
    site.fixture.guardian.set_lease(1, 1);
    site.expect_hang_up(marked, libc::SIGTERM).await;
    site.answer(other).await;
}

#[tokio::test]
async fn a_process_that_wakes_after_the_permit_sends_nothing() {
    let mut site = Site::of(Fixture::new()).await;
    let first = site.call("a").await;
    let pid = first.pid;
    site.answer(first).await;
    freeze(pid).await;
    let (mut spawn, ..) = site.fixture.request("");
    site.make_request(&mut spawn, json!({"name": "a"}));
    let permit_end = in_ms(500);
    site.fixture.guardian.set_lease(permit_end, u64::MAX);
    let wake = async {
        until("the permit has ended", || boottime_ms() > permit_end).await;
        signal(pid as i32, "CONT");
    };
    let (spawned, ()) = tokio::join!(soon(site.fixture.guardian.spawn(spawn)), wake);
    assert!(matches!(spawned, Err(SpawnError::TooLate | SpawnError::PermitOver)), "{spawned:?}");
    // This would accept the connection of the refused request, if it had one.
    site.fixture.guardian.set_lease(u64::MAX, u64::MAX);
    let next = site.call("a").await;
    site.answer(next).await;
}

#[tokio::test]
async fn requests_end_with_a_guardian_that_is_killed() {
    let mut site = Site::of(Fixture::new()).await;
    let call = site.call("a").await;
    freeze(call.pid).await;
    signal(site.fixture.pid as i32, "KILL");
    until("its keeper has killed it", || !is_alive(call.pid)).await;
}
