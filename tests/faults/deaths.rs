//! Kills a process at each named place on the way of a launch: in the log, at the worker, in its process, and in the history.

use std::path::PathBuf;

use chrono_flow_model::testing::failpoint;
use serde_json::json;

use crate::cluster::{Cluster, Options};
use crate::node::Node;
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

const QUIET_MS: i64 = 2_000;
/// Places that followers also reach.
const OF_ALL: [&str; 4] = ["before-log-write", "before-log-commit", "after-log-commit", "after-apply"];

fn file(node: &Node) -> PathBuf {
    node.dir().join("failpoint")
}

fn tell(node: &Node, place: &str) {
    let next = file(node).with_extension("next");
    std::fs::write(&next, place).expect("a file");
    std::fs::rename(next, file(node)).expect("a file");
}

/// Tells the leader to die at this place. If another controller is elected first, tells that one. Returns the one that has reached it.
#[track_caller]
fn kill_leader_at(cluster: &Cluster, place: &str) -> u64 {
    let mut told = cluster.wait_leader();
    tell(&cluster.controllers[&told], place);
    eventually(&format!("the leader reaches {place}"), || {
        // A node dies only if it deletes the file itself, so at most one dies.
        if let Some(leader) = cluster.leader()
            && leader != told
            && std::fs::remove_file(file(&cluster.controllers[&told])).is_ok()
        {
            told = leader;
            tell(&cluster.controllers[&told], place);
        }
        (!file(&cluster.controllers[&told]).exists()).then_some(told)
    })
}

/// Waits until a node has died at this place, and restarts it.
#[track_caller]
fn wait_death(node: &mut Node, place: &str) {
    eventually(&format!("{} dies at {place}", node.name), || node.has_exited().then_some(()));
    node.wait_exit();
    assert!(
        !file(node).exists() && node.log_of_life().iter().any(|line| line.contains(place)),
        "it died of something else:\n{}",
        node.tail()
    );
    node.start();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_crash_at_any_step_of_a_launch_neither_loses_nor_duplicates_a_fire() {
    let mut cluster = Cluster::prepare(Options::default());
    for node in cluster.controllers.values_mut().chain(cluster.workers.values_mut()) {
        node.env = vec![("CHRONO_FLOW_FAILPOINT", file(node))];
    }
    cluster.start_all();
    cluster.wait_ready();
    let mut work = Work::start(&cluster);
    wait_until_ms(now_ms() + QUIET_MS);
    for place in failpoint::NAMES {
        if *place == "worker-after-revoked" {
            // The change waits until the worker has reported that the run did not start.
            let (name, api) = ("worker-1", cluster.api());
            // Without the selector, the other worker could get every run that a pause meets.
            work.add(&cluster, "edited", 1, "w end", json!({"worker_selector": {"worker": name}}));
            tell(&cluster.workers[name], place);
            eventually("something is taken back from it", || {
                // After quick changes, no run is on its way.
                wait_until_ms(now_ms() + 2 * QUIET_MS);
                std::thread::scope(|scope| {
                    let changing = scope.spawn(|| {
                        work.job("edited").pause(&api);
                        work.job("edited").resume(&api);
                    });
                    while !changing.is_finished() {
                        if cluster.worker(name).has_exited() {
                            wait_death(cluster.worker(name), place);
                        }
                        std::thread::sleep(std::time::Duration::from_millis(20));
                    }
                });
                (!file(&cluster.workers[name]).exists()).then_some(())
            });
            cluster.wait_ready();
        } else if place.starts_with("worker-") {
            tell(&cluster.workers["worker-1"], place);
            wait_death(cluster.worker("worker-1"), place);
            cluster.wait_ready();
        } else {
            let leader = kill_leader_at(&cluster, place);
            wait_death(cluster.controller(leader), place);
            cluster.wait_ready();
            if OF_ALL.contains(place) {
                let follower = 1 + cluster.wait_leader() % 3;
                tell(&cluster.controllers[&follower], place);
                wait_death(cluster.controller(follower), place);
                cluster.wait_ready();
            }
        }
    }
    wait_until_ms(now_ms() + QUIET_MS);
    let verdict = work.finish(&cluster);
    // Runs on the worker that died are lost, and reported as such.
    verdict.check_fates(&work, |state, reason| (state, reason) == ("lost", "worker_restarted"));
    let elsewhere = verdict.rows.iter().find(|row| row.state == "lost" && row.worker != "worker-1");
    assert_eq!(elsewhere, None, "the other one did not die");
}
