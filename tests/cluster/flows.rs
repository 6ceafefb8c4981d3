//! Flows, fan-outs and locks, while leaders and workers are killed and the database is stopped. The commands themselves are the witness.

use std::path::Path;

use serde_json::{Value, json};

use crate::backups::Admin;
use crate::cluster::{Cluster, Options};
use crate::wait::eventually;

pub fn lines(witness: &Path) -> Vec<String> {
    std::fs::read_to_string(witness).unwrap_or_default().lines().map(str::to_owned).collect()
}

fn count(witness: &Path, start: &str) -> usize {
    lines(witness).iter().filter(|line| line.starts_with(start)).count()
}

pub fn wait_more(witness: &Path, start: &str) {
    let before = count(witness, start);
    eventually(start, || (count(witness, start) > before + 1).then_some(()));
}

/// The highest number of commands between their `in` and their `out`.
fn most_at_once(witness: &Path) -> i32 {
    let changes = lines(witness).into_iter().map(|line| if line.starts_with("in ") { 1 } else { -1 });
    changes.fold((0, 0), |(now, most), change| (now + change, most.max(now + change))).1
}

pub fn kill_leader(cluster: &mut Cluster) {
    let leader = cluster.wait_leader();
    cluster.controller(leader).kill();
    cluster.wait_leader_but(Some(leader));
    cluster.controller(leader).start();
}

/// Each fire of this paused root has one fate, and no step or part counts as a fire.
pub fn assert_balanced(cluster: &Cluster, root: &Value) {
    let paused = cluster.api().get(&format!("/jobs/{}", root["id"])).json();
    let fates = eventually("as many fates as fires", || {
        let fates = cluster.api().get("/fates").json();
        let states = ["succeeded", "failed", "timed_out", "cancelled", "skipped", "lost"];
        let recorded: i64 = states.iter().filter_map(|state| fates["total"][state].as_i64()).sum();
        (fates["counted_to"].as_str() > paused["effective_from"].as_str() && fates["total"]["due"] == recorded).then_some(fates)
    });
    assert_eq!(fates["unexplained"], json!([]));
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
    assert_balanced(&cluster, &root);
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

#[test]
#[ignore = "needs PostgreSQL"]
fn members_are_edited_paused_renamed_and_deleted_during_a_flow_without_the_database() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::default() });
    cluster.wait_level(5);
    let (api, witness, go) = (cluster.api(), cluster.path("steps"), cluster.path("go"));
    let says = |word: &str| format!("echo {word} >> {witness:?}");
    let command = format!("{}; until [ -e {go:?} ]; do sleep 0.1; done", says("root"));
    let root = api.create(json!({"name": "root", "overlap": "skip", "command": command}));
    let step = |name: &str, parent: &str| api.create(json!({"name": name, "after": [parent], "command": says("$CHRONO_FLOW_JOB_NAME")}));
    let [edited, paused, renamed, deleted] = ["edited", "paused", "old-name", "deleted"].map(|name| step(name, "root"));
    let (child, orphan) = (step("child", "old-name"), step("orphan", "deleted"));
    api.patch(&root, json!({"schedule": "* * * * * *"}));
    eventually("the root", || (count(&witness, "root") == 1).then_some(()));

    cluster.postgres.stop();
    api.patch(&edited, json!({"command": says("new-command"), "after": ["paused"]}));
    api.patch(&paused, json!({"is_enabled": false}));
    api.patch(&renamed, json!({"name": "new-name"}));
    let refusal = api.call("DELETE", &format!("/jobs/{}", deleted["id"]), &[], None).expect(409);
    assert!(refusal.to_string().contains("orphan"), "{refusal}");
    api.call("DELETE", &format!("/jobs/{}?force=true", deleted["id"]), &[], None);
    let added = step("added", "root");
    kill_leader(&mut cluster);
    api.patch(&root, json!({"is_enabled": false}));
    std::fs::write(go, "").unwrap();
    eventually("the last step", || (count(&witness, "child") == 1).then_some(()));
    cluster.postgres.start_again();
    api.wait_settled();

    let flow = ended_flow(&cluster, &api.runs_of(&child)[0].id, 0);
    let reason = |job: &Value| &flow["steps"].as_array().unwrap().iter().find(|step| step["job_id"] == job["id"]).unwrap()["run"]["reason"];
    assert_eq!([reason(&paused), reason(&deleted), reason(&orphan), &flow["state"]], ["paused", "deleted", "upstream", "failed"]);
    let mut ran = lines(&witness);
    ran.sort();
    assert_eq!(ran, ["child", "new-command", "new-name", "root"]);
    assert!(api.runs_of(&added).is_empty());
    assert_balanced(&cluster, &root);

    cluster.postgres.stop();
    let admin = Admin::new(cluster.path(""), &cluster.http_address(cluster.wait_leader()));
    admin.fails("run resume root", "the database is unreachable, so the newest flow of this job may be missing");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_lost_step_that_has_succeeded_is_not_repeated_by_a_resume() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::short_lease() });
    cluster.wait_level(5);
    let (api, witness, go) = (cluster.api(), cluster.path("steps"), cluster.path("go"));
    let command = format!("echo bill >> {witness:?}; until [ -e {go:?} ]; do sleep 0.1; done; echo SUM=7 > $CHRONO_FLOW_VALUES");
    let root = api.create(json!({"name": "bill", "command": command}));
    api.create(json!({"name": "send", "after": ["bill"], "parameters": {"SUM": null}, "command": format!("echo $SUM >> {witness:?}")}));
    let run = api.call("POST", &format!("/jobs/{}/run", root["id"]), &[], Some(r#"{"flow": true}"#)).json();
    let run = run["id"].as_str().unwrap();
    eventually("the root", || (count(&witness, "bill") == 1).then_some(()));
    cluster.worker("worker-1").freeze();
    std::fs::write(go, "").unwrap();
    eventually("the worker is given up", || (api.call("DELETE", "/workers/worker-1", &[], None).status < 300).then_some(()));
    assert_eq!(ended_flow(&cluster, run, 0)["steps"][0]["state"], "lost");
    let page = api.get(&format!("/ui/runs/{run}"));
    assert!(page.status == 200 && !page.text.contains("did not start"), "the command has run");

    cluster.worker("worker-1").thaw();
    eventually("the true outcome", || (api.get(&format!("/runs/{run}")).json()["state"] == "succeeded").then_some(()));
    assert_eq!(ended_flow(&cluster, run, 0)["state"], "failed");
    api.call("POST", &format!("/runs/{run}/resume"), &[], Some("{}")).expect(202);
    eventually("the next step", || (lines(&witness).len() > 1).then_some(()));
    assert_eq!(lines(&witness), ["bill", "7"]);
    assert_eq!(ended_flow(&cluster, run, 1)["state"], "succeeded");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn an_old_worker_is_a_trouble_and_fails_a_rollout_until_it_is_forgotten() {
    let mut cluster = Cluster::prepare(Options { workers: 2, ..Options::default() });
    cluster.worker("worker-2").env.push(("CHRONO_FLOW_LEVEL_MAX", "4".into()));
    cluster.start_all();
    cluster.wait_ready();
    cluster.wait_level(5);
    let api = cluster.api();
    let job = api.create(json!({"name": "roll", "fan_out": {"each_worker": true}, "start_deadline_s": 3, "command": "true"}));
    let run = api.run_now(&job, None)["id"].as_str().unwrap().to_owned();
    let part = ended_flow(&cluster, &run, 0)["steps"][0]["parts"][1]["run_id"].as_str().unwrap().to_owned();
    assert_eq!(api.get(&format!("/runs/{part}")).json()["error"], "the version of the worker worker-2 was too old for fan-outs");
    eventually("the trouble", || cluster.view(cluster.wait_leader())?.to_string().contains("flows and locks: worker-2").then_some(()));

    cluster.worker("worker-2").stop();
    eventually("it is forgotten", || (api.call("DELETE", "/workers/worker-2", &[], None).status == 204).then_some(()));
    api.call("POST", &format!("/runs/{run}/resume"), &[], Some("{}")).expect(202);
    assert_eq!(ended_flow(&cluster, &run, 1)["state"], "succeeded");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn flow_end_runs_once_for_each_round_through_killed_leaders() {
    let mut cluster = Cluster::start_with(Options { workers: 2, ..Options::default() });
    cluster.wait_level(7);
    let (api, witness, open) = (cluster.api(), cluster.path("witness"), cluster.path("open"));
    let root = api.create(json!({"name": "root", "same_worker": true, "command": "true"}));
    let work = format!("echo work >> {witness:?}; until test -e {open:?}; do sleep 0.05; done; test $CHRONO_FLOW_ATTEMPT = 3");
    api.create(json!({"name": "work", "after": ["root"], "command": work}));
    let end = format!("echo end $CHRONO_FLOW_RESULT >> {witness:?}; sleep 1");
    api.create(json!({"name": "end", "after": [{"job": "root", "on": "flow_end"}], "command": end}));
    let post = |path: String, key: &str, body: &str| api.call("POST", &path, &[("idempotency-key", key)], Some(body)).expect(202);
    let started = post(format!("/jobs/{}/run", root["id"]), "start", r#"{"flow": true}"#);
    let run = started["id"].as_str().unwrap();

    eventually("the work starts", || (count(&witness, "work") == 1).then_some(()));
    post(format!("/runs/{run}/cancel"), "cancel", r#"{"flow": true}"#);
    kill_leader(&mut cluster);
    ended_flow(&cluster, run, 0);
    std::fs::write(&open, "").unwrap();
    for (round, during) in [(1, "work"), (2, "end")] {
        post(format!("/runs/{run}/resume"), during, r#"{"from": "work"}"#);
        eventually(during, || (count(&witness, during) > round).then_some(()));
        kill_leader(&mut cluster);
        assert_eq!(ended_flow(&cluster, run, round as u32)["steps"][2]["state"], "succeeded");
    }
    assert_eq!(lines(&witness), ["work", "end incomplete", "work", "end failed", "work", "end done"]);
}
