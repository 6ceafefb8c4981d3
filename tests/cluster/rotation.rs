//! Replaces the cluster secret while everything is running.

use std::fs;
use std::path::PathBuf;

use serde_json::json;

use crate::cluster::{Cluster, Options};
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

const QUIET_MS: i64 = 3_000;
const OLD: &str = "what only this cluster knows";
const NEW: &str = "what only this cluster knows from now on";
const TAKEN: &str = "this node has reloaded the cluster secret";

fn secret_of(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.path(&format!("{name}-secret"))
}

/// Writes the secret for one node after the other, and waits until each uses it.
fn write(cluster: &Cluster, names: &[String], text: &str) {
    for name in names {
        let log = || {
            let nodes = cluster.controllers.values().chain(cluster.workers.values());
            nodes.filter(|node| node.name == *name).flat_map(|node| node.log()).filter(|line| line.contains(TAKEN)).count()
        };
        let before = log();
        fs::write(secret_of(cluster, name), text).expect("it can be written");
        eventually(&format!("{name} takes the secret"), || (log() > before).then_some(()));
        cluster.wait_ready();
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_cluster_secret_is_replaced_node_by_node_while_jobs_run() {
    let mut cluster = Cluster::prepare(Options::default());
    let names: Vec<String> = cluster.controllers.values().chain(cluster.workers.values()).map(|node| node.name.clone()).collect();
    for name in &names {
        fs::write(secret_of(&cluster, name), OLD).expect("it can be written");
        let path = secret_of(&cluster, name).to_string_lossy().into_owned();
        let mut nodes = cluster.controllers.values_mut().chain(cluster.workers.values_mut());
        nodes.find(|node| node.name == *name).expect("a node").set_flag("--cluster-secret-file", &path);
    }
    // Invited workers renew their certificates every few seconds instead of every hour.
    cluster.controllers.values_mut().for_each(|node| node.env.push(("CHRONO_FLOW_CERTIFICATE_LIFE_MS", "30000".into())));
    cluster.start_all();
    cluster.wait_ready();
    cluster.wait_level(3);
    let invited = cluster.api().call("POST", "/workers/worker-3/invitation", &[], None).expect(201);
    let node = cluster.prepare_worker(3);
    node.take_flag("--cluster-secret-file");
    node.env = vec![("CHRONO_FLOW_INVITATION", invited["invitation"].as_str().unwrap().into())];
    node.start();
    cluster.wait_ready();
    let mut work = Work::start(&cluster);
    wait_until_ms(now_ms() + QUIET_MS);

    write(&cluster, &names, &format!("{NEW}\nold: {OLD}\n"));
    let ready = |cluster: &Cluster| cluster.up().into_iter().map(|id| cluster.api_of(id).get("/readyz").text).collect::<String>();
    eventually("nobody uses the old secret any more", || (!ready(&cluster).contains("old cluster secret")).then_some(()));
    write(&cluster, &names, NEW);
    wait_until_ms(now_ms() + QUIET_MS);

    // A node with only the old secret is refused now.
    let node = cluster.prepare_worker(4);
    node.start();
    eventually("it is refused", || node.log().iter().any(|line| line.contains("the cluster secrets differ")).then_some(()));
    cluster.workers.remove("worker-4");
    cluster.wait_ready();
    work.add(&cluster, "afterwards", 1, "w end", json!({}));
    wait_until_ms(now_ms() + QUIET_MS);
    work.finish(&cluster).check_undisturbed(&work);
}
