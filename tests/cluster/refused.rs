//! Tests of what users see of workers: why one is refused, that one is still drained, the versions, and the line that invites one.

use std::path::Path;
use std::process::Command;

use chrono_flow_model::rights::invitation;
use serde_json::{Value, json};

use crate::api::Api;
use crate::cluster::{Cluster, Options};
use crate::invited::{invite, prepare, revoke};
use crate::node::Node;
use crate::wait::eventually;

const PROGRAM: &str = env!("CARGO_BIN_EXE_chrono-flow");
const VERSION: &str = env!("CARGO_PKG_VERSION");

fn client(cluster: &Cluster, id: u64, words: &str) -> String {
    let server = format!("http://{}", cluster.http_address(id));
    let output = Command::new(PROGRAM).args(words.split(' ')).args(["--server", &server]).output().expect("the program starts");
    assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn worker(api: &Api, name: &str) -> Option<Value> {
    api.get("/workers").expect(200).as_array()?.iter().find(|worker| worker["id"] == name).cloned()
}

/// Waits until every controller shows the reason, in all places.
fn wait_refused(cluster: &Cluster, name: &str, state: &str, why: &str) {
    for id in cluster.up() {
        let api = cluster.api_of(id);
        let has_reason =
            |worker: &Value| worker["state"] == state && worker["refusal"]["reason"].as_str().is_some_and(|it| it.contains(why));
        eventually(&format!("controller {id} says that {name} {why}"), || worker(&api, name).filter(has_reason));
        let pages = ["/ui/", "/ui/cluster"].map(|page| api.get(page).text);
        let told = [client(cluster, id, "cluster status"), client(cluster, id, "worker list")];
        assert!(pages.iter().chain(&told).all(|text| text.contains(why) && !text.contains("All is well.")), "{why}: {told:?}");
        assert!(api.get("/metrics").text.contains(r#"chrono_flow_troubles{code="worker_refused"}"#));
    }
}

fn wait_all_well(cluster: &Cluster) {
    for id in cluster.up() {
        eventually("all is well", || cluster.view(id).filter(|view| view["troubles"] == json!([])));
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn every_controller_says_why_a_worker_is_refused_until_it_is_admitted_or_forgotten() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::default() });
    cluster.wait_level(3);
    let text = invite(&cluster, "worker-2", json!({}));
    prepare(&mut cluster, 2, &text).start();
    cluster.wait_ready();

    let node = cluster.worker("worker-2");
    node.stop();
    node.add_flag("--label", "gpu=yes");
    node.start();
    wait_refused(&cluster, "worker-2", "refused", "may not have the label gpu=yes");
    let node = cluster.worker("worker-2");
    node.kill();
    node.take_flag("--label");
    node.start();
    cluster.wait_ready();
    wait_all_well(&cluster);

    // These two end at once, and have asked only one controller. The first is a stranger.
    let revoked = invite(&cluster, "worker-4", json!({}));
    revoke(&cluster, "worker-4");
    let made_up = invitation::write([7; 16], &invitation::read(&text).expect("an invitation").authority);
    for (number, text) in [(3, &made_up), (4, &revoked)] {
        let node = prepare(&mut cluster, number, text);
        node.start();
        assert!(!node.wait_exit().success());
    }
    wait_refused(&cluster, "worker-4", "refused", "shows an invitation that was revoked");
    assert_eq!(worker(&cluster.api(), "worker-3"), None);
    client(&cluster, 2, "worker forget worker-4");
    wait_all_well(&cluster);

    let twin = cluster.prepare_worker(5);
    twin.set_flag("--node-id", "worker-1");
    twin.start();
    wait_refused(&cluster, "worker-1", "ready", "has the name of a worker that is still connected");
    cluster.worker("worker-5").kill();
    revoke(&cluster, "worker-2");
    wait_refused(&cluster, "worker-2", "refused", "has no valid invitation");

    // The handshake refuses a worker of another cluster with the same secret.
    let mut other = Cluster::start_with(Options { controllers: 1, workers: 1, ..Options::default() });
    let node = other.worker("worker-1");
    node.stop();
    node.set_flag("--controllers", &cluster.rpc_address(1));
    node.set_flag("--node-id", "strayed");
    node.start();
    wait_refused(&cluster, "strayed", "refused", "has a data directory of another cluster");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_status_names_versions_and_the_database_and_a_worker_that_is_still_drained_after_its_restart() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::default() });
    cluster.prepare_worker(2).start();
    cluster.wait_ready();
    let api = cluster.api_of(2);
    let has_versions = |nodes: &Value| nodes.as_array().unwrap().iter().all(|node| node["version"] == VERSION);
    let is_known = |view: &Value| has_versions(&view["members"]) && view["database"]["version"].is_string();
    let database = eventually("it knows all versions", || cluster.view(2).filter(is_known))["database"].clone();
    eventually("it knows those of the workers", || has_versions(&api.get("/workers").expect(200)).then_some(()));
    let (version, place) = (database["version"].as_str().unwrap(), database["place"].as_str().unwrap());
    assert!(version.parse::<f64>().is_ok() && place.contains(&cluster.postgres.port().to_string()) && !place.contains('@'), "{database}");
    let status = client(&cluster, 2, "cluster status");
    assert!(status.contains(&format!("PostgreSQL {version} at {place}, reachable")) && status.matches(VERSION).count() >= 3, "{status}");

    client(&cluster, 1, "worker drain worker-1");
    cluster.wait_worker_state("worker-1", "draining");
    wait_all_well(&cluster);
    cluster.worker("worker-1").stop();
    cluster.worker("worker-1").start();
    let says = |text: &str| eventually(text, || client(&cluster, 2, "cluster status").contains(text).then_some(()));
    says("Worker worker-1 is back, but still drained.");
    client(&cluster, 1, "worker drain --undo worker-1");
    wait_all_well(&cluster);

    cluster.postgres.stop();
    api.wait_ended(api.run_now(&api.create_manual("waits", "true"), None)["id"].as_str().unwrap());
    let is_away = |view: &Value| view["database"]["reachable"] == false && view["database"]["unrecorded_runs"] == 1;
    eventually("the run waits for the database", || cluster.view(2).filter(is_away));
    assert!(api.get("/ui/cluster").text.contains("1 run and 1 KiB of changes wait to be written"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_line_from_the_page_starts_the_worker_in_a_shell() {
    let cluster = Cluster::start_with(Options { controllers: 1, workers: 0, ..Options::default() });
    cluster.wait_level(3);
    let (api, origin) = (cluster.api_of(1), format!("http://{}", cluster.http_address(1)));
    let send = |path: &str, form: &str| api.form(path, &[("origin", &origin), ("content-type", "application/x-www-form-urlencoded")], form);
    for (wrong, named) in [("labels=a%3D1+b%3D2", "labels"), ("uses=0", "uses"), ("folders=a//b", "folder")] {
        let answer = send("/ui/cluster/invite", &format!("worker=w&{wrong}"));
        assert!(answer.status >= 400 && answer.text.contains(&format!("<code>{named}")), "{wrong}: {}", answer.status);
    }
    assert_eq!(api.get("/invitations").expect(200), json!([]));

    let page = send("/ui/cluster/invite", "worker=it's+*&labels=note%3D$(exit)+%26+more&folders=shop&uses=1&expires_at=1h").text;
    let line = page.split(['<', '>']).find(|text| text.starts_with("CHRONO_FLOW_INVITATION=")).expect("a line");
    let line = line.replace("&quot;", "\"").replace("&amp;", "&");
    let mut shell = Node::new("shell", &cluster.path("shell"), vec!["-c".into(), line]);
    shell.exe = Some("/bin/bash".into());
    shell.env.push(("PATH", format!("{}:/usr/bin:/bin", Path::new(PROGRAM).parent().unwrap().display()).into()));
    shell.start();
    let job = api.create(json!({"name": "shop/hello", "command": "true", "worker_selector": {"note": "$(exit) & more"}}));
    let run = api.wait_ended(api.run_now(&job, None)["id"].as_str().unwrap());
    assert_eq!((&*run.state, run.worker.strip_prefix("it's ").is_some_and(|host| host != "*")), ("succeeded", true), "{}", shell.tail());

    let listed = api.get("/ui/cluster/invite").text;
    assert!(listed.contains(&run.worker) && !listed.contains("cflow_join_"));
    send("/ui/cluster", "do=revoke&worker=it's+*");
    assert_eq!(api.get("/invitations").expect(200), json!([]));
}
