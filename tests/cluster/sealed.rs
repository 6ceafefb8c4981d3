//! Tests that PostgreSQL and the cluster secret are a whole backup (PROTOCOL A5, F8), and that a cluster on hold takes no worker (A6).

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::backups::Admin;
use crate::cluster::{Cluster, Options};
use crate::invited::{invite, prepare, revoke};
use crate::node::Node;
use crate::postgres::binaries;
use crate::wait::{eventually, now_ms};

pub fn tool(cluster: &Cluster, name: &str, args: &[&str]) -> String {
    let output = Command::new(binaries().join(name)).args(["--dbname", &cluster.postgres.url()]).args(args).output().unwrap();
    assert!(output.status.success(), "{name}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn sql(cluster: &Cluster, text: &str) -> String {
    tool(cluster, "psql", &["--no-psqlrc", "--tuples-only", "--command", text])
}

#[track_caller]
pub fn wait_count(cluster: &Cluster, rows: &str, count: usize) {
    eventually(&format!("there are {count} of {rows}"), || {
        (sql(cluster, &format!("SELECT count(*) FROM {rows}")).parse() == Ok(count)).then_some(())
    });
}

/// All controllers lose their disks, and start again after `meanwhile`.
pub fn found_anew(cluster: &mut Cluster, meanwhile: impl FnOnce(&Cluster)) {
    for node in cluster.controllers.values_mut() {
        node.kill();
        node.wipe();
    }
    meanwhile(cluster);
    cluster.controllers.values_mut().for_each(|node| node.start());
}

pub fn has_trouble(cluster: &Cluster, id: u64, code: &str) -> bool {
    cluster.view(id).is_some_and(|view| view["troubles"].as_array().unwrap().iter().any(|trouble| trouble["code"] == code))
}

fn pause(cluster: &Cluster) {
    cluster.api().call("PUT", "/folders/bank", &[], Some(r#"{"pause": {"reason": "closed"}}"#)).expect(200);
}

/// A cluster whose only worker is invited, and a job that fires every second.
fn with_invited_worker() -> (Cluster, Value) {
    let mut cluster = Cluster::start_with(Options { workers: 0, ..Options::default() });
    cluster.wait_level(4);
    let invitation = invite(&cluster, "worker-1", json!({}));
    prepare(&mut cluster, 1, &invitation).start();
    cluster.wait_ready();
    let job = ticking(&cluster, "tick");
    (cluster, job)
}

fn ticking(cluster: &Cluster, name: &str) -> Value {
    cluster.api().create(json!({"name": name, "schedule": "* * * * * *", "command": cluster.witness.command("w end")}))
}

fn wait_next_start(cluster: &Cluster, job: &Value) {
    // The lost ledger has staged the first seconds.
    let after_ms = now_ms() + 3_000;
    eventually("the job runs again", || cluster.witness.starts_of(job).into_iter().find(|start| start.at_ms > after_ms));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn pg_dump_and_the_secret_restore_everything() {
    let (mut cluster, job) = with_invited_worker();
    let api = cluster.api();
    pause(&cluster);
    let paused = ticking(&cluster, "bank/tick");
    let token = api.call("POST", "/tokens", &[], Some(r#"{"name": "ci", "grants": [{"role": "admin"}]}"#)).expect(201);
    api.call("PUT", "/targets/ops", &[], Some(r#"{"kind": "job", "job": "tick"}"#)).expect(201);
    let unused = invite(&cluster, "worker-2", json!({}));
    let bearer = format!("Bearer {}", token["token"].as_str().unwrap());
    let read = |path| api.call("GET", path, &[("authorization", &bearer)], None).expect(200);
    let settings = || [read("/tokens"), read("/folders/bank")["pause"].clone(), read("/targets/ops")["job"].clone()];
    let (before, audit) = (settings(), read("/audit").as_array().unwrap().clone());
    wait_count(&cluster, "settings", 7);
    wait_count(&cluster, "jobs", 2);
    wait_count(&cluster, "audit", audit.len());
    let dump = cluster.path("dump").display().to_string();
    tool(&cluster, "pg_dump", &["--format=custom", "--file", &dump]);

    found_anew(&mut cluster, |cluster| {
        sql(cluster, "DROP SCHEMA public CASCADE; CREATE SCHEMA public");
        tool(cluster, "pg_restore", &[&dump]);
    });
    prepare(&mut cluster, 2, &unused).start();
    cluster.wait_ready();
    assert_eq!(settings(), before);
    wait_next_start(&cluster, &job);
    assert!(cluster.witness.starts_of(&paused).is_empty());
    let records = read("/audit").as_array().unwrap().clone();
    let (new, old) = records.split_at(records.len() - audit.len());
    assert_eq!((&new.last().expect("worker-2 has joined")["previous"], old), (&audit[0]["hash"], &audit[..]));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_cluster_on_hold_admits_and_certifies_no_worker_under_any_leader() {
    let (mut cluster, job) = with_invited_worker();
    let unused = invite(&cluster, "worker-2", json!({}));
    let command = cluster.witness.command(&format!("until [ -e {} ]; do sleep 0.2; done", cluster.path("end").display()));
    let long = cluster.api().create(json!({"name": "long", "schedule": "* * * * * *", "overlap": "skip", "command": command}));
    let running = cluster.witness.wait_starts(&long, 1).remove(0).run;
    Admin::new(cluster.path(""), &cluster.http_address(1)).ok("backup file");
    found_anew(&mut cluster, |cluster| drop(sql(cluster, &format!("INSERT INTO restored VALUES ({}, true)", now_ms()))));
    // The last address is that of a controller that is down.
    let controllers = [1, 2, 3, 4].map(|id| cluster.rpc_address(id)).join(",");
    prepare(&mut cluster, 2, &unused).set_flag("--controllers", &controllers);
    cluster.worker("worker-2").start();
    eventually("all are on hold", || (1..=3).all(|id| has_trouble(&cluster, id, "on_hold")).then_some(()));
    let first = cluster.wait_leader();
    cluster.controller(first).kill();
    let leader = cluster.wait_leader_but(Some(first));
    for node in cluster.workers.values() {
        eventually(&format!("{} says why it waits", node.name), || node.log().into_iter().find(|line| line.contains("on hold")));
    }
    let follower = cluster.api_of(1 + 2 + 3 - first - leader);
    eventually("the import is over", || (follower.get("/readyz").status == 200).then_some(()));
    assert_eq!(follower.get("/workers").expect(200), json!([]));
    assert!(follower.get("/invitations").expect(200).as_array().unwrap().iter().any(|invitation| invitation["joined"] == json!([])));
    follower.call("POST", &format!("/jobs/{}/run", job["id"]), &[], None).expect(409);
    assert_eq!(follower.wait_ended(&running).reason, "unknown");
    follower.call("POST", "/cluster/resume", &[], None).expect(200);
    cluster.wait_ready();
    wait_next_start(&cluster, &job);
    assert_eq!(cluster.witness.starts_of(&long).len(), 1, "a run has started beside the old one");
    fs::write(cluster.path("end"), "").unwrap();
    wait_count(&cluster, &format!("runs WHERE id = '{running}' AND state = 'succeeded'"), 1);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn settings_are_sealed_with_a_first_secret_and_anew_before_the_warning_about_it_ends() {
    const NEW: &str = "what only this cluster knows from now on";
    let mut cluster = Cluster::start_with(Options { controllers: 1, workers: 0, has_secret: false, ..Options::default() });
    pause(&cluster);
    assert!(has_trouble(&cluster, 1, "no_secret"));
    let secret = cluster.path("secret");
    cluster.controller(1).stop();
    wait_count(&cluster, "settings", 0);
    cluster.controller(1).add_flag("--cluster-secret-file", secret.to_str().unwrap());
    cluster.controller(1).start();
    wait_count(&cluster, "settings", 2);

    cluster.postgres.stop();
    fs::write(&secret, format!("{NEW}\nold: {}", fs::read_to_string(&secret).unwrap())).unwrap();
    eventually("the database needs the old secret", || has_trouble(&cluster, 1, "old_secret").then_some(()));
    cluster.postgres.start_again();
    eventually("the warning ends", || (!has_trouble(&cluster, 1, "old_secret")).then_some(()));
    found_anew(&mut cluster, |_| fs::write(&secret, NEW).unwrap());
    cluster.wait_ready();
    assert_eq!(cluster.api().get("/folders/bank").expect(200)["pause"]["reason"], "closed");
    assert!(!has_trouble(&cluster, 1, "settings_unreadable"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn one_server_names_the_workers_of_its_backup_that_do_not_return_and_keeps_its_own() {
    let (mut cluster, _) = with_invited_worker();
    let invitation = invite(&cluster, "standalone", json!({}));
    prepare(&mut cluster, 2, &invitation).set_flag("--node-id", "standalone");
    cluster.worker("worker-2").start();
    cluster.wait_worker_state("standalone", "ready");
    revoke(&cluster, "standalone");
    let mut server = Node::new("server", &cluster.path("server"), vec!["--http-listen".into(), cluster.http_address(9)]);
    let admin = Admin::new(cluster.path(""), &cluster.http_address(1));
    admin.ok("backup file");
    cluster.controllers.clear();
    admin.ok("restore file --resume --data-dir server/data");
    server.start();
    eventually("it misses a worker", || has_trouble(&cluster, 9, "workers_not_returned").then_some(()));
    let troubles = cluster.view(9).unwrap()["troubles"].to_string();
    assert!(troubles.contains("restore: worker-1.") && troubles.contains("--rpc-listen"), "{troubles}");
    eventually("its own worker is ready", || cluster.worker_state(9, "standalone").filter(|state| state == "ready"));
    cluster.api_of(9).call("DELETE", "/workers/worker-1/invitation", &[], None).expect(204);
    assert!(!has_trouble(&cluster, 9, "workers_not_returned"));
}
