//! Notifications survive the deaths of controllers.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::cluster::{Cluster, Options};
use crate::inbox::{Inbox, Letter, Manner};
use crate::wait::eventually;

const JOBS: usize = 1_000;

/// The ids of the messages, by job.
fn ids(letters: &[Letter]) -> BTreeMap<String, BTreeSet<String>> {
    let mut ids: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for letter in letters {
        let name = letter.json()["data"]["runs"][0]["job_name"].as_str().expect("a job").to_owned();
        ids.entry(name).or_default().insert(letter.header("webhook-id").to_owned());
    }
    ids
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_thousand_failures_are_all_notified_despite_a_database_outage_and_a_dead_leader() {
    let mut cluster = Cluster::start_with(Options { controller_flags: &["--private-targets"], ..Options::default() });
    let (api, inbox) = (cluster.api(), Inbox::new(Manner::Answers(200)));
    let target = json!({"kind": "webhook", "url": inbox.url()}).to_string();
    // Needs the newest level, which a cluster uses when all members are up.
    eventually("there is a target", || (api.call("PUT", "/targets/ops", &[], Some(&target)).status < 300).then_some(()));
    let jobs: Vec<Value> =
        (0..JOBS).map(|number| api.put(json!({"name": format!("job-{number}"), "command": "exit 3", "notify": {"to": ["ops"]}}))).collect();
    cluster.postgres.stop();
    let leader = cluster.wait_leader();
    for (number, job) in jobs.iter().enumerate() {
        if number == JOBS / 2 {
            eventually("some have arrived", || (inbox.taken().len() > 50).then_some(()));
            cluster.controller(leader).kill();
        }
        // Any controller accepts it, and it is idempotent.
        cluster.api().run_now(job, Some(&format!("run-{number}")));
    }
    let told = eventually("all arrive", || Some(ids(&inbox.taken())).filter(|ids| ids.len() == JOBS));
    // A repeated message has the same id.
    assert!(told.values().all(|ids| ids.len() == 1), "{:?}", told.iter().find(|(_, ids)| ids.len() > 1));
    let waiting = || cluster.api().get("/targets/ops").expect(200)["waiting"].as_u64();
    eventually("nothing waits any more", || (waiting() == Some(0)).then_some(()));
    assert!(ids(&inbox.letters()).values().all(|ids| ids.len() == 1));
    cluster.postgres.start_again();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_target_is_told_that_the_database_is_away_and_that_it_is_back() {
    let mut cluster = Cluster::prepare(Options { workers: 1, controller_flags: &["--private-targets"], ..Options::default() });
    for node in cluster.controllers.values_mut() {
        node.env.push(("CHRONO_FLOW_TROUBLE_LASTS_MS", "1000".into()));
    }
    cluster.start_all();
    cluster.wait_ready();
    let (api, inbox) = (cluster.api(), Inbox::new(Manner::Answers(200)));
    for (path, body) in
        [("/targets/ops", json!({"kind": "webhook", "url": inbox.url()})), ("/notifications", json!({"cluster_to": ["ops"]}))]
    {
        eventually(path, || (api.call("PUT", path, &[], Some(&body.to_string())).status < 300).then_some(()));
    }
    let wait_told = |kind: &str| {
        let is_it = |letter: &Letter| letter.json()["type"] == kind && letter.text.contains("database is unreachable");
        eventually(kind, || inbox.taken().iter().any(is_it).then_some(()));
    };
    cluster.postgres.stop();
    wait_told("cluster.trouble");
    cluster.postgres.start_again();
    wait_told("cluster.recovery");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_deadline_is_told_once_without_the_database_and_the_old_leader() {
    let mut cluster = Cluster::start_with(Options { workers: 1, controller_flags: &["--private-targets"], ..Options::default() });
    let inbox = Inbox::new(Manner::Answers(200));
    let target = json!({"kind": "webhook", "url": inbox.url()}).to_string();
    eventually("there is a target", || (cluster.api().call("PUT", "/targets/ops", &[], Some(&target)).status < 300).then_some(()));
    cluster.postgres.stop();
    let time = (jiff::Timestamp::now() + jiff::SignedDuration::from_secs(8)).strftime("%T").to_string();
    let notify = json!({"to": ["ops"], "on": ["overdue"], "finish_by": time});
    cluster.api().put(json!({"name": "poll", "schedule": "* * * * * *", "command": "exit 3", "idle_exit_codes": [3], "notify": notify}));
    let leader = cluster.wait_leader();
    cluster.controller(leader).kill();
    eventually("it is told", || inbox.taken().pop());
    assert_eq!(cluster.api().get("/deadlines").expect(200)[0]["state"], "overdue");
    eventually("nothing waits any more", || (cluster.api().get("/targets/ops").expect(200)["waiting"] == 0).then_some(()));
    assert_eq!(ids(&inbox.letters())["poll"].len(), 1);
    cluster.postgres.start_again();
}
