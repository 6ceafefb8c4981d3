//! Tests of a restore from the database, and of upgrades one by one.

use std::fs;

use chrono_flow_model::level::level_max;
use serde_json::json;

use crate::api::instant;
use crate::backups::Admin;
use crate::cluster::Cluster;
use crate::node::Node;
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::{Work, says_revision};

const QUIET_MS: i64 = 4_000;
/// How soon jobs must fire again after the ledger was lost.
const BACK_MS_MAX: i64 = 20_000;

#[test]
#[ignore = "needs PostgreSQL"]
fn a_lost_ledger_is_rebuilt_from_the_database_while_workers_keep_running() {
    let mut cluster = Cluster::start();
    // The workers must know a higher term than the first one of the new ledger.
    eventually("the leader has changed three times", || {
        let leader = cluster.wait_leader();
        cluster.api_of(leader).try_call("POST", "/cluster/transfer", &[], Some("{}")).ok()?;
        (cluster.view(leader)?["term"].as_u64()? > 3).then_some(())
    });
    cluster.wait_ready();
    let mut work = Work::default();
    for number in 1..=3 {
        work.add(&cluster, &format!("tick-{number}"), 1, "w end", json!({}));
    }
    work.add(&cluster, "long", 5, "sleep 8; w end", json!({}));
    cluster.witness.wait_starts(&work.jobs[3].value, 2);
    wait_until_ms(now_ms() + 1_000);
    for node in cluster.controllers.values_mut() {
        node.kill();
        fs::remove_dir_all(node.data_dir().join("raft")).expect("its ledger");
    }
    let lost_ms = now_ms();
    for node in cluster.controllers.values_mut() {
        node.start();
    }
    let back = eventually("jobs fire again", || {
        let starts = cluster.witness.starts_of(&work.jobs[0].value);
        starts.into_iter().map(|line| line.clock_ms).find(|clock_ms| *clock_ms > lost_ms + 3_000)
    });
    eprintln!("jobs fire again {} ms after the ledger was lost", back - lost_ms);
    assert!(back - lost_ms < BACK_MS_MAX, "it took {} ms", back - lost_ms);
    cluster.wait_ready();
    wait_until_ms(now_ms() + QUIET_MS);
    let made = cluster.api().create_manual("made afterwards", "true");
    assert!(made["id"].as_i64() > Some(1_000_000), "{made}");
    let (api, lines) = (cluster.api(), cluster.witness.lines());
    for job in &work.jobs {
        let mut instants: Vec<i64> =
            lines.iter().filter(|line| line.job == job.id() && line.word == "start").map(|line| line.at_ms).collect();
        let count = instants.len();
        instants.sort_unstable();
        instants.dedup();
        assert_eq!(instants.len(), count, "a fire of {} ran twice", job.name);
        // The worker reports the runs that were running when the ledger was lost. The database may lack runs that ended shortly before.
        let ended = |run: &str| lines.iter().find(|line| line.run == run && line.word == "end").map_or(i64::MAX, |line| line.clock_ms);
        for start in lines.iter().filter(|line| line.job == job.id() && line.word == "start" && ended(&line.run) > lost_ms) {
            assert_eq!(api.wait_ended(&start.run).state, "succeeded", "{start:?}");
        }
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_timer_that_outlives_its_ledger_keeps_its_key_and_its_parameters() {
    let mut cluster = Cluster::start();
    let go = cluster.path("go");
    let command = format!("echo $WHO >> {0}.log; until test -e {0}; do sleep 0.1; done; test $WHO = ann", go.display());
    let job = cluster.api().put(json!({"name": "mail", "command": command, "overlap": "allow", "parameters": {"WHO": "nobody"}}));
    let path = |rest: &str| format!("/jobs/{}/{rest}", job["id"]);
    for (key, ahead_ms) in [("ann", 0), ("bob", 0), ("far", 3_600_000)] {
        let timer = json!({"at": instant(now_ms() + ahead_ms), "parameters": {"WHO": key}});
        cluster.api().call("PUT", &path(&format!("timers/{key}")), &[], Some(&timer.to_string())).expect(201);
    }
    let starts =
        |count| eventually("they start", || fs::read_to_string(go.with_extension("log")).ok().filter(|it| it.lines().count() == count));
    starts(2);
    // A backup waits until the database has the timers.
    Admin::new(cluster.path(""), &cluster.http_address(cluster.wait_leader())).ok("backup file");
    for node in cluster.controllers.values_mut() {
        node.kill();
        fs::remove_dir_all(node.data_dir().join("raft")).expect("its ledger");
    }
    cluster.controllers.values_mut().for_each(|node| node.start());
    cluster.wait_ready();

    let api = cluster.api();
    let repeat = || api.try_call("POST", &path("repeat-timers"), &[], Some("{}")).ok().filter(|answer| answer.status == 202);
    let wait_for = |key: &str, result: &str| {
        eventually(result, || Some(api.get(&path(&format!("occurrences?key={key}"))).json()).filter(|all| all[0]["result"] == result));
    };
    ["ann", "bob"].into_iter().for_each(|key| wait_for(key, "open"));
    assert_eq!(eventually("the history is read", repeat).json()["repeated"], 0);
    fs::write(&go, "").unwrap();
    wait_for("ann", "done");
    wait_for("bob", "failed");
    eventually("one is not done", || cluster.api_of(cluster.wait_leader()).get("/metrics").text.find("failures{job_name=\"mail\"} 1"));
    assert_eq!(eventually("it is repeated", repeat).json()["repeated"], 1);
    assert_eq!(starts(3).lines().last(), Some("bob"));
    assert_eq!(api.get(&path("timers/far")).expect(200)["parameters"]["WHO"], "far");
}

/// Lets the node pretend to be a version that reads only level 2. `tests/releases/rolling.rs` uses the program of a real release.
fn make_old(node: &mut Node, is_old: bool) {
    node.env = if is_old { vec![("CHRONO_FLOW_LEVEL_MAX", "2".into())] } else { Vec::new() };
}

#[test]
#[ignore = "needs PostgreSQL"]
fn members_are_upgraded_one_by_one_and_may_go_back_until_all_are() {
    let mut cluster = Cluster::prepare(Default::default());
    for node in cluster.controllers.values_mut().chain(cluster.workers.values_mut()) {
        make_old(node, true);
    }
    cluster.start_all();
    cluster.wait_ready();
    let mut work = Work::start(&cluster);
    work.add(&cluster, "edited", 1, &says_revision(1), json!({}));
    let level = |cluster: &Cluster| cluster.view(cluster.wait_leader()).map(|view| view["level"].clone());
    let mut go_on = |cluster: &Cluster| {
        cluster.wait_ready();
        work.job("edited").edit(&cluster.api(), cluster);
        wait_until_ms(now_ms() + QUIET_MS);
    };
    let mut restart = |cluster: &mut Cluster, id: u64, is_old: bool| {
        let node = cluster.controller(id);
        node.kill();
        make_old(node, is_old);
        node.start();
        go_on(cluster);
    };
    let create = |cluster: &Cluster, name: &str| {
        let job = json!({"name": name, "exec": ["true"]}).to_string();
        cluster.api_of(1).call("POST", "/jobs", &[], Some(&job))
    };
    for (id, is_old) in [(1, false), (2, false), (2, true), (2, false)] {
        restart(&mut cluster, id, is_old);
        assert_eq!(level(&cluster), Some(json!(2)), "node 3 reads no more than that");
    }
    let refused = create(&cluster, "too early");
    assert!(refused.status == 409 && refused.text.contains("Upgrade and start all of them"), "{} {}", refused.status, refused.text);
    restart(&mut cluster, 3, false);
    eventually("the level rises", || (level(&cluster)? == json!(level_max())).then_some(()));
    let job = create(&cluster, "program").expect(201);
    let run = cluster.api().run_now(&job, None);
    // Workers can be upgraded last.
    for name in ["worker-1", "worker-2"] {
        wait_until_ms(now_ms() + QUIET_MS);
        let worker = cluster.worker(name);
        worker.stop();
        make_old(worker, false);
        worker.start();
        cluster.wait_ready();
    }
    assert_eq!(cluster.api().wait_ended(run["id"].as_str().unwrap()).state, "succeeded");
    // A controller of the old version could not read the log now.
    let node = cluster.controller(3);
    node.kill();
    make_old(node, true);
    node.start();
    eventually("it says why it can't go on", || {
        node.log().iter().any(|line| line.contains(&format!("level {}", level_max()))).then_some(())
    });
    node.kill();
    make_old(node, false);
    node.start();
    cluster.wait_ready();
    work.finish(&cluster).check_undisturbed(&work);
}
