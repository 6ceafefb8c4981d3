//! Hooks across a takeover. `secrets` tests their keys under a new cluster secret.

use std::collections::BTreeSet;
use std::{fs, thread};

use serde_json::json;

use crate::api::Api;
use crate::cluster::{Cluster, Options};
use crate::wait::eventually;

const DELIVERIES: usize = 30;

/// Repeats a call until it is confirmed, as a sender does. Returns its run.
fn deliver(api: &Api, path: &str, number: usize) -> String {
    let send = || api.call("POST", path, &[("idempotency-key", &number.to_string())], Some(&format!("[{number}]")));
    let answer = eventually("the call is confirmed", || Some(send()).filter(|answer| answer.status != 503));
    answer.json()["run_id"].as_str().unwrap_or_else(|| panic!("{}", answer.text)).to_owned()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_delivery_that_is_repeated_across_a_takeover_starts_one_run() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::default() });
    cluster.wait_level(7);
    let leader = cluster.wait_leader();
    let followers = [leader % 3 + 1, (leader + 1) % 3 + 1].map(|id| cluster.api_of(id));
    let api = &followers[0];
    let file = cluster.path("delivered");
    let done = || Vec::from_iter(fs::read_to_string(&file).unwrap_or_default().lines().map(|line| line.parse::<usize>().unwrap()));
    let command = format!("echo $N >> {}", file.display());
    let job = api.create(json!({"name": "a/job", "command": command, "parameters": {"N": null}, "overlap": "skip"}));
    let made = api.call("PUT", "/hooks/a/h", &[], Some(r#"{"job": "a/job", "parameters": {"N": "/0"}}"#)).expect(201);
    let path = &format!("/hooks/a/h?key={}", made["key"].as_str().unwrap());

    // Every controller has the counts of all.
    (1..=3).for_each(|id| drop(cluster.api_of(id).call("POST", "/hooks/a/h", &[], None).expect(401)));
    eventually("all calls are counted", || (api.get("/hooks/a/h").json()["calls"][0]["count"] == 3).then_some(()));

    // Both followers get every delivery, and the leader dies after it has confirmed the first one.
    let first = deliver(&cluster.api_of(leader), path, 0);
    let [one, other] = thread::scope(|scope| {
        let senders = followers.each_ref().map(|api| scope.spawn(move || Vec::from_iter((1..DELIVERIES).map(|it| deliver(api, path, it)))));
        deliver(&cluster.api_of(leader), path, 1);
        cluster.controller(leader).kill();
        senders.map(|sender| sender.join().unwrap())
    });
    assert_eq!((&one, BTreeSet::from_iter(&one).len()), (&other, DELIVERIES - 1));
    cluster.controller(leader).start();
    cluster.wait_ready();
    assert_eq!(deliver(&cluster.api_of(leader), path, 0), first);
    deliver(api, path, DELIVERIES);
    eventually("the last one has run", || done().contains(&DELIVERIES).then_some(()));
    assert_eq!((done(), api.runs_of(&job).len()), (Vec::from_iter(0..=DELIVERIES), DELIVERIES + 1));
}
