//! Teams on one real cluster: a policy through a takeover and repairs, and a flood without any policy.

use serde_json::{Value, json};

use crate::cluster::{Cluster, Options};
use crate::invited::{invite, prepare};
use crate::wait::eventually;

#[test]
#[ignore = "needs PostgreSQL"]
fn a_policy_holds_for_a_flow_its_resume_and_its_repeat_through_a_takeover() {
    let mut cluster = Cluster::start_with(Options { workers: 1, worker_flags: &["--label", "team=a"], ..Options::default() });
    cluster.wait_level(7);
    let api = cluster.api();
    api.call("PUT", "/folders/a", &[], Some(r#"{"policy": {"workers": {"team": "a"}, "runs_max": 2}}"#)).expect(200);
    let mended = cluster.path("mended");
    let command = cluster.witness.command(&format!("sleep 0.2; w end; test -e {}", mended.display()));
    let root = api.create(json!({"name": "b/root", "command": "true"}));
    let step = api.create(json!({"name": "a/step", "after": [{"job": "b/root"}], "fan_out": {"shards": 5}, "command": command}));
    let run = api.call("POST", &format!("/jobs/{}/run", root["id"]), &[], Some(r#"{"flow": true}"#)).expect(202);

    // The only worker has labelled itself.
    let waiting = eventually("the step waits", || api.open_runs_of(&step).pop());
    let wait = api.get(&format!("/runs/{}", waiting.id)).expect(200)["waits_for"].clone();
    assert_eq!(wait["kind"], "policy", "{wait}");
    let invitation = invite(&cluster, "worker-2", json!({"labels": {"team": "a"}}));
    prepare(&mut cluster, 2, &invitation).start();
    cluster.witness.wait_starts(&step, 1);
    let leader = cluster.wait_leader();
    cluster.controller(leader).kill();
    let api = cluster.api_of(cluster.wait_leader_but(Some(leader)));
    api.wait_settled();

    std::fs::write(mended, "").unwrap();
    for repair in ["resume", "repeat"] {
        api.call("POST", &format!("/runs/{}/{repair}", run["id"].as_str().unwrap()), &[], None).expect(202);
        api.wait_settled();
    }
    assert_eq!(cluster.witness.wait_starts(&step, 15).len(), 15);
    let mut running = 0;
    for line in cluster.witness.lines() {
        running += if line.word == "end" { -1 } else { 1 };
        assert!(running <= 2 && line.place == "worker-2", "{running} commands at {line:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn nineteen_teams_miss_no_fire_while_another_one_floods_all_slots() {
    let cluster = Cluster::start_with(Options { worker_flags: &["--slots", "4"], ..Options::default() });
    cluster.wait_level(7);
    let api = cluster.api();
    let bulk = api.create(json!({"name": "a/bulk", "command": "sleep 0.5", "priority": 1, "fan_out": {"shards": 10_000}}));
    api.run_now(&bulk, None);
    let command = cluster.witness.command("w end");
    let tick = |team| json!({"name": format!("{team}/tick"), "schedule": "*/2 * * * * *", "command": command, "overlap": "allow", "catch_up": "none"});
    let ticks: Vec<Value> = (1..20).map(|team| api.put(tick(team))).collect();
    for tick in &ticks {
        cluster.witness.wait_starts(tick, 4);
        assert_eq!(api.runs_of(tick).iter().find(|run| run.is_skipped()), None);
    }
    assert!(!api.open_runs_of(&bulk).is_empty(), "the flood is over");
}
