//! A worker behind NAT, with nothing but an invitation. No connection from outside reaches it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use chrono_flow_model::limits::START_PERMIT_MS;
use serde_json::json;

use crate::api::Api;
use crate::cluster::{Cluster, Options};
use crate::network::{Network, run};
use crate::node::Node;
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

const ROUTER: &str = "router";

fn invited(network: &Network, api: &Api, dir: &Path) -> Node {
    let answer = api.call("POST", "/workers/worker-1/invitation", &[], None).expect(201);
    let mut node = Node::new("worker-1", dir, vec!["--role".into(), "worker".into()]);
    node.env.push(("CHRONO_FLOW_INVITATION", answer["invitation"].as_str().unwrap().into()));
    node.netns = Some(network.behind_nat(ROUTER));
    node.start();
    node
}

/// Starts a command that does not end, and follows its output until it has printed everything.
fn follow(api: &Api, name: &str) -> String {
    let job = api.put(json!({"name": name, "command": "seq 30000; echo the-end; sleep 600", "worker_selector": {"worker": "worker-1"}}));
    let id = api.run_now(&job, None)["id"].as_str().unwrap().to_owned();
    assert!(api.follow(&format!("/runs/{id}/output?follow=true"), &[]).any(|line| line.contains("the-end")));
    id
}

#[track_caller]
fn cancel(api: &Api, id: &str) {
    api.call("POST", &format!("/runs/{id}/cancel"), &[], None);
    assert_eq!(api.wait_ended(id).state, "cancelled");
}

/// The ports of the worker's connections, with the bytes that each has sent.
fn connections(worker: &Node) -> BTreeMap<u16, u64> {
    let after = |line: &str, word: &str| line.split_once(word)?.1.split(' ').next()?.parse::<u64>().ok();
    let table = run(worker.netns.as_deref(), "ss -HOtni state established");
    table.lines().filter_map(|line| Some((after(line, "10.78.0.2:")? as u16, after(line, "bytes_acked:")?))).collect()
}

/// A server with these variables, and its worker.
fn one_server(network: &Network, dir: &Path, env: &[(&'static str, PathBuf)]) -> (Node, Api, Node) {
    let mut server = Node::new("server", &dir.join("server"), vec!["--rpc-listen".into(), "10.77.0.1:12000".into()]);
    server.env.extend_from_slice(env);
    server.start();
    // This test has a network of its own, so the port is free.
    let api = Api::new("127.0.0.1:8080");
    eventually("the server is ready", || api.try_call("GET", "/readyz", &[], None).ok().filter(|answer| answer.status == 200));
    let worker = invited(network, &api, &dir.join("worker-1"));
    (server, api, worker)
}

#[test]
#[ignore = "needs root and iptables"]
fn in_a_large_fleet_the_connection_for_output_rests_and_stays_open() {
    let (network, dir) = (Network::new(&[ROUTER]), tempfile::tempdir().unwrap());
    let (_server, api, worker) = one_server(&network, dir.path(), &[("CHRONO_FLOW_SPARED_BEATS", "3".into())]);
    cancel(&api, &follow(&api, "first"));
    // The recorder fetches the output.
    wait_until_ms(now_ms() + 3_000);
    let before = connections(&worker);
    wait_until_ms(now_ms() + 8_000);
    let after = connections(&worker);
    assert!(after.len() == 3 && after.keys().eq(before.keys()), "{before:?}, {after:?}");
    assert_eq!(after.iter().filter(|(port, bytes)| before[port] == **bytes).count(), 1, "{before:?}, {after:?}");
    cancel(&api, &follow(&api, "second"));
}

#[test]
#[ignore = "needs root and iptables"]
fn a_worker_of_one_server_makes_each_dropped_connection_again_within_the_permit() {
    let (network, dir) = (Network::new(&[ROUTER]), tempfile::tempdir().unwrap());
    let (server, api, worker) = one_server(&network, dir.path(), &[]);
    let id = follow(&api, "first");
    assert_eq!(run(worker.netns.as_deref(), "ss -Hltn"), "", "it listens on no port");

    let all = || eventually("heartbeats, orders and output have a connection", || Some(connections(&worker)).filter(|all| all.len() == 3));
    let drop_while = |ports: &[u16], meanwhile: &dyn Fn()| {
        ports.iter().for_each(|port| network.drop_connection(ROUTER, *port));
        let dropped_ms = now_ms();
        meanwhile();
        eventually("there are new connections", || all().keys().all(|port| !ports.contains(port)).then_some(()));
        eprintln!("{} of 3 connections are made again after {} ms", ports.len(), now_ms() - dropped_ms);
        assert!(now_ms() - dropped_ms < START_PERMIT_MS);
    };
    let first = all();
    let output = *first.keys().max_by_key(|port| first[port]).unwrap();
    drop_while(&[output], &|| {
        cancel(&api, &id);
        assert!(connections(&worker).contains_key(&output), "the order did not wait for the connection with the output");
    });
    for port in first.into_keys().filter(|port| *port != output) {
        drop_while(&[port], &|| {});
    }
    cancel(&api, &follow(&api, "second"));
    drop_while(&all().into_keys().collect::<Vec<_>>(), &|| {});
    cancel(&api, &follow(&api, "third"));
    assert_eq!(server.log().iter().filter(|line| line.contains("worker worker-1 has joined")).count(), 1, "its session goes on");
}

#[test]
#[ignore = "needs PostgreSQL, root and iptables"]
fn a_killed_leader_costs_no_fire_and_every_controller_has_the_live_output() {
    let network = Network::new(&["controller-1", "controller-2", "controller-3", "database", ROUTER]);
    let mut cluster = Cluster::start_with(Options { places: Some(network.places()), workers: 0, ..Options::default() });
    cluster.wait_level(4);
    let worker = invited(&network, &cluster.api(), &cluster.path("worker-1"));
    cluster.workers.insert(worker.name.clone(), worker);
    cluster.wait_ready();
    let mut work = Work::start(&cluster);
    cluster.witness.wait_starts(&work.jobs[0].value, 3);
    let (from_ms, old) = (now_ms(), cluster.wait_leader());
    cluster.controller(old).kill();
    cluster.wait_leader_but(Some(old));
    wait_until_ms(from_ms + START_PERMIT_MS);
    cluster.controller(old).start();
    cluster.wait_ready();
    let verdict = work.finish(&cluster);
    verdict.check_undisturbed(&work);
    verdict.check_staged_ahead(&cluster, &work, from_ms, from_ms + START_PERMIT_MS);
    for id in cluster.up() {
        cancel(&cluster.api_of(id), &follow(&cluster.api_of(id), &format!("at-{id}")));
    }
}
