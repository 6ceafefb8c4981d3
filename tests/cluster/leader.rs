//! The leader dies, is paused, or transfers its leadership, or all controllers restart: the jobs are not affected.

use rustix::process::Signal;

use crate::api::{Api, instant, instant_ms};
use crate::cluster::{Cluster, Options};
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

/// How long the jobs run before and after each event.
const QUIET_MS: i64 = 5_000;
/// Fires from this long before a leader's death until this long after it are checked individually.
const BEFORE_MS: i64 = 3_000;
const AFTER_MS: i64 = 4_000;

fn rest(ms: i64) {
    wait_until_ms(now_ms() + ms);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn killing_the_leader_loses_no_fire_and_delays_no_run_that_could_be_staged() {
    let mut cluster = Cluster::start();
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    let mut deaths = Vec::new();
    for _ in 0..2 {
        let leader = cluster.wait_leader();
        deaths.push(now_ms());
        cluster.controller(leader).kill();
        cluster.wait_leader_but(Some(leader));
        rest(QUIET_MS);
        cluster.controller(leader).start();
        cluster.wait_ready();
        rest(1_000);
    }
    let verdict = work.finish(&cluster);
    verdict.check_undisturbed(&work);
    for death in deaths {
        verdict.check_staged_ahead(&cluster, &work, death - BEFORE_MS, death + AFTER_MS);
    }
    let lines = cluster.controllers.values().chain(cluster.workers.values()).flat_map(|node| node.log());
    let raw: Vec<String> =
        lines.filter(|line| ["RpcError", "DeadlineExceeded", "errored out"].iter().any(|word| line.contains(word))).collect();
    assert!(raw.is_empty(), "these messages of a library tell users nothing: {raw:#?}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_takeover_delays_no_run_if_followers_get_few_heartbeats() {
    let mut cluster = Cluster::prepare(Options::default());
    cluster.controllers.values_mut().for_each(|node| node.env.push(("CHRONO_FLOW_SPARED_BEATS", "7".into())));
    cluster.start_all();
    cluster.wait_ready();
    let leader = cluster.wait_leader();
    let worker_at = |id| cluster.api_of(id).get("/workers").expect(200)[0].clone();
    let age_ms = |worker: &serde_json::Value| instant_ms(&worker_at(leader)["lease_expires_at"]) - instant_ms(&worker["lease_expires_at"]);
    let spared = eventually("a follower misses heartbeats", || {
        Some(worker_at(leader % 3 + 1)).filter(|it| it["lease_expires_at"].is_string() && age_ms(it) > 3_500)
    });
    assert!(spared["state"] == "ready" && spared["trouble"].is_null(), "{spared}");

    let mut work = Work::default();
    work.add(&cluster, "second", 1, "w end", serde_json::json!({}));
    rest(QUIET_MS + 3_000);
    // A frozen leader closes no connection.
    let froze_ms = now_ms();
    cluster.controller(leader).freeze();
    rest(QUIET_MS);
    cluster.controller(leader).kill();
    let verdict = work.finish(&cluster);
    verdict.check_undisturbed(&work);
    verdict.check_staged_ahead(&cluster, &work, froze_ms - BEFORE_MS, froze_ms + AFTER_MS);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_frozen_leader_can_do_nothing_when_it_resumes() {
    let mut cluster = Cluster::start();
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    let leader = cluster.wait_leader();
    let froze_ms = now_ms();
    cluster.controller(leader).freeze();
    cluster.wait_leader_but(Some(leader));
    wait_until_ms(froze_ms + 10_000);
    let log_at = cluster.controllers[&leader].log_end();
    cluster.controller(leader).thaw();
    eventually("the old leader hears of the new one", || (cluster.view(leader)?["leader"] != leader).then_some(()));
    rest(QUIET_MS);
    let said = cluster.controllers[&leader].log_from(log_at);
    assert!(said.iter().any(|line| line.contains("This node is now a FOLLOWER")), "{said:#?}");
    let verdict = work.finish(&cluster);
    verdict.check_undisturbed(&work);
    verdict.check_staged_ahead(&cluster, &work, froze_ms - BEFORE_MS, froze_ms + AFTER_MS);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_leader_that_is_asked_to_stop_hands_over_before_it_goes() {
    let mut cluster = Cluster::start();
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    let leader = cluster.wait_leader();
    let elections = cluster.elections();
    let asked_ms = now_ms();
    cluster.controller(leader).signal(Signal::TERM);
    assert_eq!(cluster.controller(leader).wait_exit().code(), Some(0));
    // It had already transferred its leadership, so nobody had to wait for an election timeout.
    let has_handed_over = cluster.controllers[&leader].log().iter().any(|line| line.contains("stopping: another controller now leads"));
    assert!(has_handed_over, "it went before it had handed over:\n{}", cluster.controllers[&leader].tail());
    let has_successor =
        |cluster: &Cluster| cluster.elections().into_iter().any(|(id, terms)| id != leader && terms.len() > elections[&id].len());
    eventually("another one leads", || has_successor(&cluster).then_some(()));
    rest(QUIET_MS);
    cluster.controller(leader).start();
    cluster.wait_ready();
    let verdict = work.finish(&cluster);
    verdict.check_undisturbed(&work);
    verdict.check_staged_ahead(&cluster, &work, asked_ms - BEFORE_MS, asked_ms + AFTER_MS);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn when_all_controllers_are_killed_at_once_and_come_back_every_fire_runs_once() {
    let mut cluster = Cluster::start();
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    for away_ms in [0, 6_000] {
        for node in cluster.controllers.values_mut() {
            node.kill();
        }
        rest(away_ms);
        for node in cluster.controllers.values_mut() {
            node.start();
        }
        cluster.wait_ready();
        rest(QUIET_MS);
    }
    // The same with the command for operators.
    for node in cluster.controllers.values_mut() {
        node.signal(Signal::TERM);
    }
    for node in cluster.controllers.values_mut() {
        assert_eq!(node.wait_exit().code(), Some(0), "{}", node.tail());
        node.start();
    }
    cluster.wait_ready();
    rest(QUIET_MS);
    work.finish(&cluster).check_undisturbed(&work);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_run_has_its_decision_and_staging_times_and_a_new_leader_invents_none() {
    let mut cluster = Cluster::start();
    let api = cluster.api();
    let at_ms = now_ms() / 1_000 * 1_000 + 8_000;
    let once = |name: &str, command: &str| api.create(serde_json::json!({"name": name, "at": instant(at_ms), "command": command}));
    let (short, long) = (once("short", "true"), once("long", "sleep 600"));
    let wait = |job, state: &str| eventually(state, || api.runs_of(job).into_iter().find(|row| row.state == state)).id;
    let (short, long) = (wait(&short, "succeeded"), wait(&long, "running"));
    let leader = cluster.wait_leader();
    let read = |api: &Api, id: &str| api.get(&format!("/runs/{id}")).expect(200);

    // A follower has the second time only from the database.
    let follower = cluster.api_of(leader % 3 + 1);
    let run = eventually("the run is recorded", || Some(read(&follower, &short)).filter(|run| !run["staged_at"].is_null()));
    let times = ["decided_at", "staged_at", "started_at", "finished_at"].map(|name| instant_ms(&run[name]));
    assert!(times.is_sorted() && times[0] > at_ms - 4_000, "{run}");
    assert!(run["cpu_ms"].is_u64(), "{run}");
    let page = follower.get(&format!("/ui/runs/{short}")).text;
    assert!(page.contains("Decided") && page.contains("Sent to"), "{page}");

    cluster.controller(leader).kill();
    let api = cluster.api_of(cluster.wait_leader_but(Some(leader)));
    // The new leader sends the run again before it sends the cancellation.
    api.call("POST", &format!("/runs/{long}/cancel"), &[], None).expect(202);
    api.wait_ended(&long);
    let after = read(&api, &long);
    assert!(after["decided_at"] == run["decided_at"] && after["staged_at"].is_null(), "{after}");
}
