//! Flows, fan-outs and locks, while leaders and workers are killed and the database is stopped. The commands themselves are the witness.

use std::path::Path;

use serde_json::{Value, json};

use crate::cluster::{Cluster, Options};
use crate::wait::eventually;

fn lines(witness: &Path) -> Vec<String> {
    std::fs::read_to_string(witness).unwrap_or_default().lines().map(str::to_owned).collect()
}

fn count(witness: &Path, start: &str) -> usize {
    lines(witness).iter().filter(|line| line.starts_with(start)).count()
}

fn wait_more(witness: &Path, start: &str) {
    let before = count(witness, start);
    eventually(start, || (count(witness, start) > before + 1).then_some(()));
}

/// The highest number of commands between their `in` and their `out`.
fn most_at_once(witness: &Path) -> i32 {
    let changes = lines(witness).into_iter().map(|line| if line.starts_with("in ") { 1 } else { -1 });
    changes.fold((0, 0), |(now, most), change| (now + change, most.max(now + change))).1
}

fn kill_leader(cluster: &mut Cluster) {
    let leader = cluster.wait_leader();
    cluster.controller(leader).kill();
    cluster.wait_leader_but(Some(leader));
    cluster.controller(leader).start();
}

fn ended_flow(cluster: &Cluster, run: &str, resumes: u32) -> Value {
    eventually("the end of the flow", || {
        let flow = cluster.api().get(&format!("/runs/{run}/flow")).json();
        (flow["finished_at"].is_string() && flow["resumes"] == resumes).then_some(flow)
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_last_step_of_a_diamond_runs_once_for_each_fire_and_two_locks_exclude_through_all_faults() {
    let mut cluster = Cluster::start_with(Options { workers: 2, ..Options::short_lease() });
    cluster.wait_level(5);
    let (api, steps, held) = (cluster.api(), cluster.path("steps"), cluster.path("held"));
    let steady = json!({"worker": "worker-1"});
    let root = api.create(json!({"name": "a", "command": "echo DUE=$CHRONO_FLOW_SCHEDULED_AT > $CHRONO_FLOW_VALUES"}));
    let shard = format!("sleep 0.8; echo shard $CHRONO_FLOW_SCHEDULED_AT $CHRONO_FLOW_SHARD >> {steps:?}");
    api.create(json!({"name": "b", "after": ["a"], "fan_out": {"shards": 8}, "command": shard}));
    api.create(json!({"name": "c", "after": ["a"], "command": "true"}));
    let last = format!("echo last $DUE . >> {steps:?}");
    api.create(json!({"name": "d", "after": ["b", "c"], "parameters": {"DUE": null}, "worker_selector": steady, "command": last}));
    api.patch(&root, json!({"schedule": "* * * * * *"}));
    for lock in ["x", "y"] {
        api.call("PUT", &format!("/locks/{lock}"), &[], Some("{}"));
    }
    let command = format!("echo in $CHRONO_FLOW_JOB_NAME >> {held:?}; sleep 0.6; echo out >> {held:?}");
    let rivals = [["x", "y"], ["y", "x"]].map(|locks| {
        let job = api.create(json!({"name": locks.concat(), "locks": locks, "worker_selector": steady, "command": command}));
        api.patch(&job, json!({"schedule": "* * * * * *"}))
    });

    wait_more(&steps, "last");
    cluster.postgres.stop();
    for _ in 0..2 {
        kill_leader(&mut cluster);
        wait_more(&steps, "last");
        cluster.worker("worker-2").kill();
        cluster.worker("worker-2").start();
        wait_more(&held, "in xy");
        wait_more(&held, "in yx");
    }
    cluster.postgres.start_again();
    for job in rivals.iter().chain([&root]) {
        api.patch(job, json!({"is_enabled": false}));
    }
    api.wait_settled();

    assert_eq!(most_at_once(&held), 1);
    assert_eq!(api.get("/locks/x").json()["holders"], json!([]));
    let mut ran = 0;
    for fire in api.runs_of(&root).iter().filter(|fire| !fire.is_skipped()) {
        let flow = ended_flow(&cluster, &fire.id, 0);
        let (due, last) = (flow["scheduled_at"].as_str().unwrap(), &flow["steps"][3]["run"]);
        if last["state"] == "succeeded" {
            ran += 1;
            assert!((0..8).all(|shard| count(&steps, &format!("shard {due} {shard}")) == 1), "{flow}");
            assert_eq!(lines(&steps).into_iter().rfind(|line| line.contains(due)), Some(format!("last {due} .")));
        } else {
            assert_eq!(last["reason"], "upstream", "{flow}");
            assert!(["`b` ", "`c` "].iter().any(|parent| last["error"].as_str().unwrap().starts_with(parent)), "{last}");
        }
    }
    assert_eq!(count(&steps, "last"), ran);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_rollout_to_20_workers_halts_at_an_absent_one_and_resumes_without_repeating_any() {
    let mut cluster = Cluster::start_with(Options { workers: 20, ..Options::short_lease() });
    cluster.wait_level(5);
    let (api, witness) = (cluster.api(), cluster.path("rollout"));
    cluster.worker("worker-12").kill();
    cluster.wait_worker_state("worker-12", "unreachable");
    let command = format!("echo in $CHRONO_FLOW_WORKER . >> {witness:?}; sleep 1; echo out >> {witness:?}");
    let fan_out = json!({"each_worker": true, "parallel_max": 2, "failures_max": 0});
    let job = api.create(json!({"name": "roll", "fan_out": fan_out, "start_deadline_s": 4, "command": command}));
    let run = api.run_now(&job, None)["id"].as_str().unwrap().to_owned();
    let flow = ended_flow(&cluster, &run, 0);
    let parts = &flow["steps"][0]["parts"];
    assert_eq!([&flow["state"], &parts[3]["worker_id"], &parts[3]["reason"]], ["failed", "worker-12", "no_worker"], "{flow}");
    assert_eq!(parts[19]["reason"], "halted");

    cluster.worker("worker-12").start();
    api.patch(&job, json!({"start_deadline_s": 60}));
    cluster.postgres.stop();
    api.call("POST", &format!("/runs/{run}/resume"), &[], Some("{}")).expect(202);
    wait_more(&witness, "in");
    kill_leader(&mut cluster);
    eventually("all parts", || (count(&witness, "out") >= 20).then_some(()));
    cluster.postgres.start_again();
    assert_eq!(ended_flow(&cluster, &run, 1)["state"], "succeeded");
    assert!((1..=20).all(|number| count(&witness, &format!("in worker-{number} .")) == 1), "{:?}", lines(&witness));
    assert_eq!(most_at_once(&witness), 2);
}
