//! A leader that stands still, a controller at a new address, and a majority that is lost for good.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use crate::cluster::{Cluster, Options};
use crate::members::client;
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

fn wait_trouble(cluster: &Cluster, id: u64, part: &str) {
    eventually(part, || cluster.view(id)?["troubles"].to_string().contains(part).then_some(()));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_leader_that_decides_nothing_hands_over() {
    let mut cluster = Cluster::prepare(Options { workers: 1, ..Options::default() });
    for node in cluster.controllers.values_mut() {
        node.env.push(("CHRONO_FLOW_FAILPOINT", node.dir().join("failpoint")));
    }
    cluster.start_all();
    cluster.wait_ready();
    let mut work = Work::default();
    work.add(&cluster, "tick", 1, "w end", json!({}));
    let stuck = cluster.wait_leader();
    let file = cluster.controllers[&stuck].dir().join("failpoint");
    fs::write(&file, "stall").unwrap();
    let other = 1 + stuck % 3;
    eventually("another one leads", || cluster.view(other)?["leader"].as_u64().filter(|leader| *leader != stuck));
    let before = cluster.witness.starts_of(&work.jobs[0].value).len();
    cluster.witness.wait_starts(&work.jobs[0].value, before + 4);
    fs::remove_file(file).unwrap();
    cluster.wait_ready();
    work.finish(&cluster).check_undisturbed(&work);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_controller_is_replaced_at_a_new_address_and_the_others_restart_with_their_old_flags() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::default() });
    cluster.wait_level(7);
    let lost = 1 + cluster.wait_leader() % 3;
    cluster.controller(lost).kill();
    cluster.controllers[&lost].wipe();
    let address = cluster.rpc_address(9);
    let replaced = client(&cluster, &["cluster", "replace", &lost.to_string(), &address]);
    cluster.wait_no_vote(lost);
    wait_trouble(&cluster, 1 + lost % 3, "too_few_voters");
    let list = Vec::from_iter((1..=3).map(|id| format!("{id}={}", cluster.rpc_address(if id == lost { 9 } else { id })))).join(",");
    let node = cluster.controller(lost);
    node.set_flag("--cluster", &list);
    node.set_flag("--rpc-listen", &address);
    node.start();
    let replaced = replaced.wait_with_output().expect("it ends");
    assert!(replaced.status.success(), "{}", String::from_utf8_lossy(&replaced.stderr));
    cluster.wait_ready();

    // The two that remain must reach each other.
    let (restarted, third) = (1 + lost % 3, 1 + (lost + 1) % 3);
    cluster.controller(third).kill();
    cluster.controller(restarted).kill();
    cluster.controller(restarted).start();
    let (api, job) = (cluster.api_of(lost), json!({"name": "afterwards", "command": "true"}).to_string());
    eventually("they take a change", || api.try_call("PUT", "/jobs/by-name/afterwards", &[], Some(&job)).ok().filter(|it| it.status < 300));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn recover_keeps_what_only_the_survivor_knows_and_each_fire_of_the_gap_has_a_row() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::default() });
    cluster.wait_level(7);
    let api = cluster.api_of(1);
    let tick = api.create(json!({"name": "tick", "schedule": "* * * * * *", "command": cluster.witness.command("w end")}));
    let first_ms = cluster.witness.wait_starts(&tick, 2)[0].at_ms;
    cluster.postgres.stop();
    let job = api.create_manual("only in the ledger", "exit 3");
    let run = api.wait_ended(api.run_now(&job, None)["id"].as_str().unwrap());
    api.call("PUT", "/locks/db", &[], Some(r#"{"max": 2}"#)).expect(201);
    for id in [2, 3] {
        cluster.controller(id).kill();
        cluster.controllers[&id].wipe();
    }
    let lost_ms = now_ms();
    wait_trouble(&cluster, 1, "chrono-flow recover");
    cluster.postgres.start_again();

    let data_dir = cluster.controllers[&1].data_dir().display().to_string();
    let recover = |cluster: &Cluster| cluster.controllers[&1].run("recover", &["--data-dir", &data_dir]);
    assert!(recover(&cluster).unwrap_err().contains("stop this controller first"));
    cluster.controller(1).stop();
    assert!(recover(&cluster).unwrap().contains("2 jobs"));
    wait_until_ms(lost_ms + 6_000);
    cluster.controllers.values_mut().for_each(|node| node.start());
    cluster.wait_ready();

    assert_eq!(api.get(&format!("/runs/{}", run.id)).expect(200)["exit_code"], 3);
    assert_eq!(api.get(&format!("/jobs/{}", job["id"])).expect(200)["command"], "exit 3");
    assert_eq!(api.get("/locks/db").expect(200)["max"], 2);
    let back_ms = now_ms();
    let last_ms = eventually("it fires again", || cluster.witness.starts_of(&tick).iter().map(|line| line.at_ms).find(|at| *at > back_ms));
    let starts = Vec::from_iter(cluster.witness.starts_of(&tick).iter().map(|line| line.at_ms));
    assert!(starts.iter().all(|at| starts.iter().filter(|other| *other == at).count() == 1), "a fire ran twice: {starts:?}");
    eventually("each fire has a row", || {
        let rows = api.runs_of(&tick);
        let has_row = |at: i64| rows.iter().any(|row| (row.skipped.map_or(row.at_ms, |(from, _)| from)..=row.at_ms).contains(&at));
        (first_ms..=last_ms).step_by(1_000).all(has_row).then_some(())
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn every_controller_shows_what_only_one_node_can_see() {
    let mut cluster = Cluster::prepare(Options { workers: 1, ..Options::default() });
    let copy = cluster.path("copy");
    fs::copy(cluster.path("secret"), &copy).unwrap();
    cluster.controller(2).set_flag("--cluster-secret-file", &copy.to_string_lossy());
    cluster.worker("worker-1").set_flag("--cluster-secret-file", &copy.to_string_lossy());
    cluster.start_all();
    cluster.wait_ready();
    fs::set_permissions(cluster.path(""), PermissionsExt::from_mode(0o755)).unwrap();
    fs::set_permissions(&copy, PermissionsExt::from_mode(0o644)).unwrap();
    for id in [1, 3] {
        for node in ["controller 2", "worker worker-1"] {
            wait_trouble(&cluster, id, &format!("On {node}: All users of the machine can read the secret"));
        }
    }
    fs::set_permissions(&copy, PermissionsExt::from_mode(0o600)).unwrap();
    eventually("it ends", || (!cluster.view(1)?["troubles"].to_string().contains("secret_readable")).then_some(()));
}
