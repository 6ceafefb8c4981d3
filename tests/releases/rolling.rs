//! Upgrades a cluster of a real release node by node, while its jobs run and change. `scripts/test-upgrade` runs this.

use std::collections::BTreeMap;

use chrono_flow::level::level_max;
use serde_json::{Value, json};

use crate::cluster::{Cluster, Options};
use crate::node::Node;
use crate::stored::{check_same, items, old_program};
use crate::wait::eventually;
use crate::work::{Work, says_revision};

/// How many more jobs fire every second, beside the usual mix.
const TICKS: u32 = 10;

#[derive(Clone, Copy)]
enum Restart {
    Controller(u64),
    Worker(&'static str),
}

/// Edits a job, runs one by hand, and waits for some more fires.
fn use_it(cluster: &Cluster, work: &mut Work) {
    cluster.wait_ready();
    let api = cluster.api();
    work.job("edited").edit(&api, cluster);
    let job = api.put(json!({"name": "by-hand", "command": "echo $DAY; seq 20000", "parameters": {"DAY": "today"}}));
    let run = api.run_now(&job, Some(&work.job("edited").value["revision"].to_string()));
    assert_eq!(api.wait_ended(run["id"].as_str().unwrap()).state, "succeeded");
    let tick = &work.jobs[0].value;
    cluster.witness.wait_starts(tick, cluster.witness.starts_of(tick).len() + 3);
}

fn restart(node: &mut Node, is_old: bool) {
    node.stop();
    node.exe = is_old.then(old_program);
    node.start();
}

/// Restarts the nodes in this order, each as the old or the new version.
fn upgrade(order: impl FnOnce(&Cluster) -> Vec<(Restart, bool)>) {
    let mut cluster = Cluster::prepare(Default::default());
    cluster.controllers.values_mut().chain(cluster.workers.values_mut()).for_each(|node| node.exe = Some(old_program()));
    cluster.start_all();
    cluster.wait_ready();
    let mut work = Work::start(&cluster);
    for number in 1..=TICKS {
        work.add(&cluster, &format!("load-{number}"), 1, "echo $CHRONO_FLOW_RUN_ID; w end", json!({}));
    }
    work.add(&cluster, "edited", 1, &says_revision(1), json!({}));
    use_it(&cluster, &mut work);
    let level = |cluster: &Cluster| eventually("the leader answers", || cluster.view(cluster.wait_leader())?["level"].as_u64());
    let (old_level, before) = (level(&cluster), cluster.api().get("/runs?state=succeeded&limit=10000").expect(200));
    // A follower shows a run with all of its times only when it is recorded.
    let before: Value = items(&before).iter().filter(|run| run["staged_at"].is_string()).cloned().collect();
    assert!(!items(&before).is_empty());
    let outputs: BTreeMap<&str, String> =
        items(&before).iter().filter_map(|run| run["id"].as_str()).map(|id| (id, cluster.api().output(id))).collect();

    for (node, is_old) in order(&cluster) {
        match node {
            Restart::Controller(id) => restart(cluster.controller(id), is_old),
            Restart::Worker(name) => restart(cluster.worker(name), is_old),
        }
        use_it(&cluster, &mut work);
        if cluster.controllers.values().any(|node| node.exe.is_some()) {
            assert_eq!(level(&cluster), old_level, "a controller of the release reads no more than that");
            let sharded = json!({"name": "sharded", "command": "true", "fan_out": {"shards": 2}}).to_string();
            for (id, _) in cluster.controllers.iter().filter(|(_, node)| node.exe.is_none() && old_level < 5) {
                let refusal = cluster.api_of(*id).call("POST", "/jobs", &[], Some(&sharded)).json().to_string();
                assert!(refusal.contains("level 5"), "{refusal}");
            }
        }
    }
    cluster.wait_level(level_max().into());
    use_it(&cluster, &mut work);
    eprintln!("the level was {old_level}, and is {}", level(&cluster));

    let verdict = work.finish(&cluster);
    verdict.check_undisturbed(&work);
    eprintln!("{} runs, {} lines in the witness", verdict.rows.len(), verdict.lines.len());
    let api = cluster.api();
    for (run, (id, output)) in items(&before).iter().map(|run| (run, outputs.get_key_value(run["id"].as_str().unwrap()).unwrap())) {
        check_same(run, &api.get(&format!("/runs/{id}")).expect(200), id);
        assert_eq!(&api.output(id), output, "{run}");
    }
    for row in verdict.rows.iter().filter(|row| row.state == "succeeded") {
        if work.jobs.iter().any(|job| job.id() == row.job && job.name.starts_with("load-")) {
            assert_eq!(api.output(&row.id).trim(), row.id);
        }
    }
    for node in cluster.controllers.values().chain(cluster.workers.values()) {
        assert!(!node.log().iter().any(|line| line.contains("panicked")), "{}", node.name);
    }
}

const WORKERS: [(Restart, bool); 2] = [(Restart::Worker("worker-1"), false), (Restart::Worker("worker-2"), false)];

#[test]
#[ignore = "needs the program of a release: scripts/test-upgrade runs it"]
fn workers_first_and_the_leader_last() {
    upgrade(|cluster| {
        let (leader, mut controllers) = (cluster.wait_leader(), cluster.up());
        controllers.sort_by_key(|id| *id == leader);
        WORKERS.into_iter().chain(controllers.into_iter().map(|id| (Restart::Controller(id), false))).collect()
    });
}

#[test]
#[ignore = "needs the program of a release: scripts/test-upgrade runs it"]
fn the_leader_first_and_a_worker_goes_back_once() {
    upgrade(|cluster| {
        let (leader, mut controllers) = (cluster.wait_leader(), cluster.up());
        controllers.sort_by_key(|id| *id != leader);
        let and_back = [WORKERS[0], (WORKERS[0].0, true)];
        and_back.into_iter().chain(controllers.into_iter().map(|id| (Restart::Controller(id), false))).chain(WORKERS).collect()
    });
}

#[test]
#[ignore = "needs the program of a release: scripts/test-upgrade runs it"]
fn a_worker_of_the_release_joins_new_controllers_by_the_short_form_of_an_invitation() {
    let mut cluster = Cluster::start_with(Options { workers: 0, ..Options::default() });
    cluster.wait_level(level_max().into());
    let made = cluster.api().call("POST", "/workers/worker-1/invitation", &[], Some("{}")).expect(201);
    let worker = cluster.prepare_worker(1);
    worker.take_flag("--cluster-secret-file");
    worker.env = vec![("CHRONO_FLOW_INVITATION", made["invitation"].as_str().unwrap()[..82].into())];
    worker.exe = Some(old_program());
    worker.start();
    cluster.wait_ready();
    let api = cluster.api();
    let run = api.run_now(&api.put(json!({"name": "job", "command": "seq 20000", "worker_selector": {"worker": "worker-1"}})), None);
    let row = api.wait_ended(run["id"].as_str().unwrap());
    assert_eq!((&*row.state, api.output(&row.id).lines().count()), ("succeeded", 20_000));

    let mut invite = std::process::Command::new(env!("CARGO_BIN_EXE_chrono-flow"));
    let server = format!("http://{}", cluster.http_address(cluster.wait_leader()));
    let said =
        String::from_utf8(invite.env_clear().args(["--server", &server, "worker", "invite", "next"]).output().unwrap().stderr).unwrap();
    // Only release 2 needs the short form. Its workers name no version.
    let is_release_2 = cluster.api_of(cluster.wait_leader()).get("/workers").json()[0]["version"].is_null();
    assert_eq!(said.contains("worker-1 has an older version") && said.contains("the first 82 characters"), is_release_2, "{said}");
}
