//! Workers only dial out, and follow the changes of the controllers. `tests/faults/nat.rs` has them behind NAT.

use std::net::TcpStream;

use serde_json::json;

use crate::cluster::{Cluster, Options};
use crate::invited::{invite, prepare};
use crate::wait::eventually;

#[track_caller]
fn runs_a_job(cluster: &Cluster, key: &str) {
    let api = cluster.api();
    let run = api.run_now(&api.put(json!({"name": "job", "command": "seq 20000"})), Some(key));
    let row = api.wait_ended(run["id"].as_str().unwrap());
    assert_eq!((&*row.state, api.output(&row.id).lines().count()), ("succeeded", 20_000));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_worker_finds_its_cluster_after_all_controllers_of_its_invitation_are_gone() {
    let mut cluster = Cluster::start_with(Options { controllers: 1, workers: 0, ..Options::default() });
    cluster.wait_level(4);
    let invitation = invite(&cluster, "worker-1", json!({}));
    let node = prepare(&mut cluster, 1, &invitation);
    ["--node-id", "--controllers", "--rpc-listen", "--rpc-advertise"].iter().for_each(|flag| node.take_flag(flag));
    node.start();
    let file = node.data_dir().join("cluster.json");
    let knows = |address: &str| std::fs::read_to_string(&file).unwrap().contains(address);
    cluster.wait_ready();

    cluster.prepare_controller(2, 2).start();
    let member = json!({"id": 2, "address": cluster.rpc_address(2)}).to_string();
    cluster.api().call("POST", "/cluster/members", &[], Some(&member)).expect(201);
    eventually("it knows the follower", || knows(&cluster.rpc_address(2)).then_some(()));
    cluster.api().call("POST", "/cluster/transfer", &[], Some(r#"{"to": 2}"#)).expect(200);
    cluster.wait_leader_but(Some(1));
    cluster.api_of(2).call("DELETE", "/cluster/members/1", &[], None).expect(204);
    cluster.controller(1).kill();
    eventually("it forgets the removed one", || (!knows(&cluster.rpc_address(1))).then_some(()));
    runs_a_job(&cluster, "before");
    cluster.worker("worker-1").stop();
    cluster.worker("worker-1").start();
    runs_a_job(&cluster, "after");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_worker_with_controllers_listens_until_the_level_rises() {
    let mut cluster = Cluster::prepare(Options { controllers: 1, workers: 1, ..Options::default() });
    cluster.controller(1).env.push(("CHRONO_FLOW_LEVEL_MAX", "3".into()));
    cluster.start_all();
    cluster.wait_ready();
    cluster.wait_level(3);
    runs_a_job(&cluster, "before");
    let address = cluster.api().get("/workers").expect(200)[0]["address"].as_str().unwrap().to_owned();
    assert!(TcpStream::connect(&address).is_ok());
    assert_eq!(invite(&cluster, "other", json!({})).len(), 82, "an older leader could not reach a worker without flags");

    let controller = cluster.controller(1);
    controller.stop();
    controller.env.clear();
    controller.start();
    eventually("the port is closed", || TcpStream::connect(&address).err());
    runs_a_job(&cluster, "after");
}
