//! Workers that leave, and workers that come back: who is missed, for how long, and how one gets in again.

use std::io::{BufRead, BufReader, Read, Write, copy};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread::spawn;

use serde_json::{Value, json};
use tokio::net::TcpSocket;

use crate::api::Api;
use crate::backups::Admin;
use crate::clock::Clock;
use crate::inbox::{Inbox, Manner};
use crate::node::Node;
use crate::port::reserve_port;
use crate::wait::{eventually, now_ms, wait_until_ms};

const HOUR_S: i64 = 3_600;

struct Site {
    server: Node,
    api: Api,
    admin: Admin,
    rpc: String,
    dir: tempfile::TempDir,
    _ports: [TcpSocket; 2],
}

impl Site {
    fn prepare() -> Site {
        let (dir, ports) = (tempfile::tempdir().unwrap(), ["127.0.0.1"; 2].map(reserve_port));
        let [http, rpc] = [0, 1].map(|place| ports[place].local_addr().unwrap().to_string());
        let flags = ["--http-listen", &http, "--rpc-listen", &rpc, "--private-targets"].map(str::to_owned);
        let server = Node::new("server", &dir.path().join("server"), flags.into());
        Site { server, api: Api::new(&http), admin: Admin::new(dir.path(), &http), rpc, dir, _ports: ports }
    }

    fn start(&mut self) {
        self.server.env.extend([("CHRONO_FLOW_SESSION_LEASE_MS", "8000".into()), ("CHRONO_FLOW_TROUBLE_LASTS_MS", "1000".into())]);
        self.server.start();
        eventually("the server is ready", || self.api.try_call("GET", "/readyz", &[], None).ok().filter(|answer| answer.status == 200));
    }

    fn invite(&self, line: &str) -> String {
        self.admin.ok(&format!("worker invite {line}")).trim().to_owned()
    }

    fn worker(&self, name: &str, invitation: &str) -> Node {
        let flags = ["--role", "worker", "--node-id", name].map(str::to_owned);
        let mut worker = Node::new(name, &self.dir.path().join(name), flags.into());
        worker.env.push(("CHRONO_FLOW_INVITATION", invitation.into()));
        worker
    }

    fn ready(&self, mut worker: Node) -> Node {
        worker.start();
        self.wait_state(&worker.name, "ready");
        worker
    }

    fn state(&self, name: &str) -> Value {
        let workers = self.api.get("/workers").expect(200);
        workers.as_array().unwrap().iter().find(|worker| worker["id"] == name).map_or(Value::Null, |worker| worker["state"].clone())
    }

    fn wait_state(&self, name: &str, state: &str) {
        eventually(&format!("{name} is {state}"), || (self.state(name) == state).then_some(()));
    }

    fn troubles(&self, code: &str) -> Vec<String> {
        let cluster = self.api.get("/cluster").expect(200);
        let of_code = cluster["troubles"].as_array().unwrap().iter().filter(|trouble| trouble["code"] == code);
        of_code.map(|trouble| trouble["subject"].as_str().unwrap().to_owned()).collect()
    }

    /// It is refused until the session has ended.
    fn forget(&self, name: &str) {
        eventually("it is forgotten", || (self.api.call("DELETE", &format!("/workers/{name}"), &[], None).status < 300).then_some(()));
    }
}

#[test]
#[ignore = "needs libfaketime"]
fn a_host_that_dies_on_friday_is_still_missed_on_monday() {
    let (mut site, inbox) = (Site::prepare(), Inbox::new(Manner::Answers(200)));
    let clock = Clock::give(&mut site.server);
    site.start();
    site.api.call("PUT", "/targets/ops", &[], Some(&json!({"kind": "webhook", "url": inbox.url()}).to_string())).expect(201);
    site.api.call("PUT", "/notifications", &[], Some(r#"{"cluster_to": ["ops"]}"#)).expect(200);
    let told = |kind: &str, part: &str| inbox.taken().iter().filter(|it| it.json()["type"] == kind && it.text.contains(part)).count();
    let token = format!("Bearer {}", site.admin.ok("token create deploy --role viewer --expires 80h").trim());
    site.admin.ok("token create unused --role viewer --expires 80h");
    let invited = [("db-1", "db-1"), ("web-1", "'web-*' --uses 9 --expires 80h"), ("spot-1", "'spot-*' --temporary")];
    let workers = invited.map(|(name, line)| site.ready(site.worker(name, &site.invite(line))));
    workers.into_iter().for_each(|mut worker| worker.kill());
    eventually("both are told", || (told("cluster.trouble", "does not respond") == 2).then_some(()));
    eventually("the temporary one has left", || site.state("spot-1").is_null().then_some(()));
    let waiting = || site.api.get("/targets/ops").expect(200)["waiting"].clone();
    eventually("nothing waits", || (waiting() == 0).then_some(()));

    site.server.kill();
    site.start();
    wait_until_ms(now_ms() + 3_000);
    assert_eq!(site.troubles("worker_away"), ["db-1", "web-1"], "after a restart");

    site.server.stop();
    clock.set(72 * HOUR_S);
    site.start();
    wait_until_ms(now_ms() + 2_000);
    assert_eq!(site.state("web-1"), "unreachable", "it could not return while the server was off");
    site.server.stop();
    site.server.env.push(("CHRONO_FLOW_RETURN_MS", "1000".into()));
    site.start();
    eventually("the expiring one is given up", || (told("cluster.trouble", "Given up: Worker web-1") == 1).then_some(()));
    assert_eq!((site.troubles("worker_away"), site.state("web-1")), (vec!["db-1".to_owned()], Value::Null));
    assert_eq!((told("cluster.recovery", "does not respond"), told("cluster.trouble", "spot-1")), (0, 0));

    site.api.call("GET", "/jobs", &[("authorization", &token)], None).expect(200);
    eventually("the token is told", || (told("cluster.trouble", "token `deploy` is in use") == 1).then_some(()));
    assert_eq!((site.troubles("token_ends").len(), site.troubles("invitation_ends")), (1, vec!["web-*".to_owned()]));

    site.admin.ok("worker forget 'db-*'");
    assert_eq!(site.troubles("worker_away"), [""; 0]);
}

#[test]
#[ignore = "needs libfaketime"]
fn a_stopped_worker_is_missed_before_it_expires_if_a_weekly_job_wants_it() {
    let mut site = Site::prepare();
    let clock = Clock::give(&mut site.server);
    site.start();
    let invitation = site.invite("'web-*' --uses 9");
    let workers = ["web-1", "web-2"].map(|name| site.ready(site.worker(name, &invitation)));
    site.api.put(json!({
        "name": "dump", "schedule": "@every 168h", "command": "true",
        "fan_out": {"each_worker": true}, "worker_selector": {"worker": "web-1"},
    }));
    workers.into_iter().for_each(|mut worker| worker.stop());
    ["web-1", "web-2"].iter().for_each(|name| site.wait_state(name, "unreachable"));
    assert_eq!(site.troubles("worker_away"), [""; 0], "it may be a reboot");
    site.server.stop();
    clock.set(2 * HOUR_S);
    site.start();
    assert_eq!(site.troubles("worker_away"), ["web-1"]);
}

#[test]
#[ignore = "needs libfaketime"]
fn a_valid_invitation_lets_in_a_worker_whose_certificate_has_expired() {
    let mut site = Site::prepare();
    let server_clock = Clock::give(&mut site.server);
    site.start();
    let invitation = site.invite("'web-*' --uses 9 --expires 90d");
    let mut worker = site.ready(site.worker("web-1", &invitation));
    worker.stop();
    site.server.stop();
    let worker_clock = Clock::give(&mut worker);
    worker.env.push(("CHRONO_FLOW_INVITATION", invitation.into()));
    [&server_clock, &worker_clock].iter().for_each(|clock| clock.set(40 * 24 * HOUR_S));
    site.start();
    site.ready(worker);
}

#[test]
#[ignore = "needs libfaketime"]
fn runs_that_wait_for_an_absent_worker_are_a_trouble_and_then_take_turns_at_their_lock() {
    let mut site = Site::prepare();
    let clock = Clock::give(&mut site.server);
    site.start();
    site.api.call("PUT", "/locks/db", &[], Some("{}")).expect(201);
    let job = |name| json!({"name": name, "command": "true", "locks": ["db"], "wait_max_s": 60, "worker_selector": {"zone": "eu"}});
    let runs = ["one", "two", "three"].map(|name| site.api.run_now(&site.api.put(job(name)), None));
    let has_trouble = || site.api.get("/cluster").text.contains("No connected worker matches some jobs that are due: one, two, three");
    assert!(!has_trouble());
    clock.set(360);
    eventually("it is a trouble", || has_trouble().then_some(()));
    site.admin.ok("worker label standalone zone=eu");
    assert_eq!(runs.map(|run| site.api.wait_ended(run["id"].as_str().unwrap()).state), ["succeeded"; 3]);
    eventually("the trouble is over", || (!has_trouble()).then_some(()));
}

#[test]
#[ignore = "needs libfaketime"]
fn the_fires_that_a_machine_has_slept_through_are_not_called_lost() {
    let mut site = Site::prepare();
    let clock = Clock::give(&mut site.server);
    // All its clocks jump, so the count of the due runs wakes together with the decisions.
    site.server.env.iter_mut().filter(|(name, _)| name.ends_with("DONT_FAKE_MONOTONIC")).for_each(|(_, value)| *value = "0".into());
    site.start();
    let job = site.api.put(json!({"name": "often", "schedule": "*/5 * * * *", "command": "true"}));
    for hours in 1..=6 {
        clock.set(hours * HOUR_S);
        wait_until_ms(now_ms() + 1_500);
    }
    // The server closes a connection that has been idle for hours.
    let runs = || site.api.try_call("GET", &format!("/jobs/{}/runs", job["id"]), &[], None).ok();
    eventually("its fires are decided", || runs().filter(|runs| runs.text.contains("scheduled_at")));
    assert!(!site.server.log().concat().contains("missing in the history"), "{}", site.server.tail());
}

#[test]
fn a_valid_invitation_lets_in_a_worker_that_was_forgotten() {
    let mut site = Site::prepare();
    site.start();
    let mut worker = site.ready(site.worker("web-1", &site.invite("'web-*' --uses 9")));
    worker.stop();
    site.forget("web-1");
    site.ready(worker);
}

#[test]
fn revoking_a_worker_says_that_it_ends_a_shared_invitation_and_can_keep_it() {
    let mut site = Site::prepare();
    site.start();
    let invitation = site.invite("'web-*' --uses 9");
    let _first = site.ready(site.worker("web-1", &invitation));
    site.admin.ok("worker revoke web-1 --keep-invitation");
    let _second = site.ready(site.worker("web-2", &invitation));
    assert!(site.api.get("/ui/cluster/revoke?worker=web-2").text.contains("Revoke only the worker"));
    let revoked = site.admin.command("", "worker revoke web-2").stderr(std::process::Stdio::piped()).output().unwrap();
    assert!(String::from_utf8_lossy(&revoked.stderr).contains("the invitation for `web-*` is revoked too"), "{revoked:?}");
    let mut third = site.worker("web-3", &invitation);
    third.start();
    assert!(!third.wait_exit().success());
    assert_ne!(site.state("web-1"), "ready", "its invitation was open all the time");
}

#[test]
fn revoking_a_temporary_worker_that_has_left_says_that_it_ends_its_invitation() {
    let mut site = Site::prepare();
    site.start();
    site.ready(site.worker("spot-1", &site.invite("'spot-*' --temporary --uses 9"))).stop();
    eventually("it has left", || site.state("spot-1").is_null().then_some(()));
    let revoked = site.admin.command("", "worker revoke spot-1").stderr(std::process::Stdio::piped()).output().unwrap();
    assert!(String::from_utf8_lossy(&revoked.stderr).contains("the invitation for `spot-*` is revoked too"), "{revoked:?}");
}

/// A slow proxy that leads every tunnel to `target`. Returns its URL, and for each tunnel the request and the first bytes.
fn proxy(target: String) -> (String, mpsc::Receiver<(String, Vec<u8>)>) {
    let (listener, (seen, tunnels)) = (TcpListener::bind("127.0.0.1:0").unwrap(), mpsc::channel());
    let url = format!("http://{}", listener.local_addr().unwrap());
    let carry = move |mut client: TcpStream| -> std::io::Result<()> {
        let head = Vec::from_iter(BufReader::new(&client).lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
        // So a short run ends before the worker has its last connection, which is for output.
        wait_until_ms(now_ms() + 500);
        let (mut server, mut first) = (TcpStream::connect(&target)?, vec![0; 4_096]);
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        let count = client.read(&mut first)?;
        server.write_all(&first[..count])?;
        let _ = seen.send((head.concat(), first));
        for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
            spawn(move || (copy(&mut from, &mut to), to.shutdown(std::net::Shutdown::Both)));
        }
        Ok(())
    };
    spawn(move || listener.incoming().flatten().for_each(|client| drop(carry(client))));
    (url, tunnels)
}

#[test]
fn a_worker_reaches_its_server_through_a_proxy_and_names_it_in_the_handshake() {
    let mut site = Site::prepare();
    site.server.add_flag("--rpc-advertise", "server.invalid:12000");
    site.start();
    let ((url, tunnels), mut worker) = (proxy(site.rpc.clone()), site.worker("far", &site.invite("far")));
    worker.add_flag("--rpc-proxy", &url);
    let _worker = site.ready(worker);
    let job = site.api.put(json!({"name": "job", "command": "seq 20000", "worker_selector": {"worker": "far"}}));
    let run = site.api.wait_ended(site.api.run_now(&job, None)["id"].as_str().unwrap());
    assert_eq!((&*run.state, site.api.output(&run.id).lines().count()), ("succeeded", 20_000));
    let (request, hello) = tunnels.recv().unwrap();
    assert!(request.starts_with("CONNECT server.invalid:12000 "), "{request}");
    assert!(String::from_utf8_lossy(&hello).contains("server.invalid"));
}
