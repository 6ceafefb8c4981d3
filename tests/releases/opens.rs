//! The data of every release opens whole at the first start, and can be used.

use std::process::Command;

use serde_json::{Value, json};

use crate::api::{Api, instant_ms};
use crate::stored::{Standalone, Stored, check_no_error, check_whole, cluster, items, releases, releases_from, run, use_stored_addresses};
use crate::wait::{eventually, now_ms};

/// Other data of releases, with fan-outs and odd names.
const MORE: [&str; 2] = ["3-057aa17-more", "4-dd92af1-more"];

/// Checks that the old jobs run and can be changed, and that a new one gets a new id.
fn check_usable(api: &Api, said: &Value) {
    let job = items(&said["jobs"]).iter().find(|job| job["name"] == "big output").unwrap();
    let run = api.run_now(job, None);
    assert_eq!(api.wait_ended(run["id"].as_str().unwrap()).state, "succeeded");
    assert_eq!(api.output(run["id"].as_str().unwrap()).lines().count(), 30_000);

    // The same fields again are not a change, so `apply` and other programs that repeat them leave the job alone.
    let same = json!({"schedule": job["schedule"], "command": job["command"]}).to_string();
    assert_eq!(api.call("PUT", "/jobs/by-name/big%20output", &[], Some(&same)).expect(200)["revision"], job["revision"]);
    assert_eq!(items(&api.get(&format!("/jobs/{}/revisions", job["id"])).expect(200))[0]["revision"], job["revision"]);
    let labelled = api.get("/jobs?label=team=ops").expect(200);
    assert_eq!(items(&labelled).iter().map(|job| &job["name"]).collect::<Vec<_>>(), ["Nächtlicher Bericht"]);

    let deleted = items(&said["runs"]).iter().find(|run| items(&said["jobs"]).iter().all(|job| job["id"] != run["job_id"])).unwrap();
    assert_eq!(api.get(&format!("/jobs/{}/runs", deleted["job_id"])).expect(200)[0]["id"], deleted["id"]);
    let new = api.create_manual("new", "true");
    let highest = items(&said["jobs"]).iter().filter_map(|job| job["id"].as_i64()).max().unwrap();
    assert_eq!(new["id"], highest + 1);
    assert_eq!(api.patch(&new, json!({"description": "changed"}))["revision"], 2);
    api.delete(&new);
}

/// Checks that the first scheduled run gets the last success of the release, and that a backfill distrusts the time before its history.
fn check_past(api: &Api, said: &Value) {
    let tick = items(&said["jobs"]).iter().find(|job| job["name"] == "tick").unwrap();
    let successes = items(&said["runs"]).iter().filter(|run| run["job_id"] == tick["id"] && run["state"] == "succeeded");
    let (last, began) = (successes.map(|run| &run["scheduled_at"]).max_by_key(|due| instant_ms(due)).unwrap(), now_ms());
    api.patch(tick, json!({"is_enabled": true, "overlap": "skip", "command": "printf %s $CHRONO_FLOW_LAST_SUCCESS_AT"}));
    let new = || api.runs_of(tick).into_iter().filter(|row| row.at_ms > began && row.state == "succeeded");
    let first = eventually("it has fired", || new().min_by_key(|row| row.at_ms));
    assert_eq!(api.output(&first.id), *last);
    let before = json!({"from": "2020-01-01T00:00:00Z", "until": "2020-01-01T00:00:05Z", "dry_run": true}).to_string();
    let preview = api.call("POST", &format!("/jobs/{}/backfills", tick["id"]), &[], Some(&before));
    // A release with calendars notes what it deletes, so its history is known.
    if said.get("calendars").is_some() {
        preview.expect(200);
    } else {
        assert_eq!(preview.json()["code"], "history_unknown");
    }
}

#[test]
fn one_machine_opens_the_data_of_every_release() {
    for release in releases() {
        eprintln!("release {release}");
        let stored = Stored::of(release);
        let (mut standalone, said) = (Standalone::with(&stored), stored.said("standalone"));
        let api = standalone.start();
        check_whole(&api, &said);
        check_usable(&api, &said);
        standalone.node.stop();
        check_whole(&standalone.start(), &said);
        check_past(&api, &said);
        check_no_error(&standalone.node);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_cluster_opens_the_data_of_every_release() {
    for release in releases() {
        eprintln!("release {release}");
        let (stored, mut cluster) = (Stored::of(release), cluster());
        let (_lock, said) = (use_stored_addresses(&mut cluster), stored.said("cluster"));
        stored.give_all(&cluster);
        cluster.start_all();
        cluster.wait_ready();
        cluster.up().into_iter().for_each(|id| check_whole(&cluster.api_of(id), &said));
        check_usable(&cluster.api(), &said);
        cluster.wait_level(chrono_flow::level::level_max().into());
        check_past(&cluster.api(), &said);
        cluster.controllers.values().chain(cluster.workers.values()).for_each(check_no_error);
        cluster.controllers.values_mut().chain(cluster.workers.values_mut()).for_each(|node| node.kill());
    }
}

#[test]
fn one_machine_opens_more_data_of_releases() {
    for stored in MORE.into_iter().map(Stored::of) {
        let mut standalone = Standalone::with(&stored);
        check_whole(&standalone.start(), &stored.said("standalone"));
        check_no_error(&standalone.node);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_cluster_opens_more_data_of_releases() {
    for stored in MORE.into_iter().map(Stored::of) {
        let mut cluster = cluster();
        let _lock = use_stored_addresses(&mut cluster);
        stored.give_all(&cluster);
        cluster.start_all();
        cluster.wait_ready();
        check_whole(&cluster.api_of(cluster.wait_leader()), &stored.said("cluster"));
        for node in cluster.controllers.values_mut().chain(cluster.workers.values_mut()) {
            check_no_error(node);
            node.kill();
        }
    }
}

#[test]
fn the_backup_of_every_release_is_restored_whole() {
    for stored in releases_from(3).into_iter().chain(MORE.map(str::to_owned)).map(Stored::of) {
        let mut standalone = Standalone::new();
        let mut restore = Command::new(env!("CARGO_BIN_EXE_chrono-flow"));
        restore.arg("restore").arg(stored.backup(standalone.node.dir()));
        run(restore.args(["--resume", "--data-dir"]).arg(standalone.node.data_dir()));
        check_whole(&standalone.start(), &stored.said("standalone"));
        check_no_error(&standalone.node);
    }
}
