//! A restart of a worker keeps its runs.

use serde_json::json;

use crate::cluster::{Cluster, Options};
use crate::wait::{eventually, now_ms, wait_until_ms};
use chrono_flow_test_support::long_run;

use long_run::{COUNTS, LongRun};

const WORKER: &str = "worker-1";

#[test]
#[ignore = "needs PostgreSQL"]
fn a_command_that_prints_for_a_minute_survives_sigterm_a_crash_and_an_upgrade_of_its_worker() {
    let mut cluster =
        Cluster::start_with(Options { controllers: 1, workers: 1, worker_flags: &["--keep-runs-s", "60"], ..Options::default() });
    let (api, began_ms) = (cluster.api(), now_ms());
    // This one must also get the leases of later sessions.
    let first = LongRun::start(&api, COUNTS, json!({"on_worker_lost": "retry"}));
    first.wait_progress();
    cluster.worker(WORKER).kill();
    first.wait_progress();
    cluster.worker(WORKER).start();
    let [second, cancelled] = [COUNTS, "sleep 300"].map(|command| LongRun::start(&api, command, json!({})));
    cluster.worker(WORKER).stop();
    api.call("POST", &format!("/runs/{}/cancel", cancelled.id), &[], None).expect(202);
    second.wait_progress();
    cluster.worker(WORKER).start();
    cancelled.wait_state(&api, "cancelled");
    assert!(!cancelled.is_alive());

    let next = cluster.path("next");
    assert!(std::process::Command::new("cp").arg(env!("CARGO_BIN_EXE_chrono-flow")).arg(&next).status().unwrap().success());
    let worker = cluster.worker(WORKER);
    worker.stop();
    worker.exe = Some(next);
    worker.take_flag("--keep-runs-s");
    worker.start();
    wait_until_ms(began_ms + 60_000);
    first.finish_counting(&api, 1);
    second.finish_counting(&api, 0);
    assert_eq!(api.runs().len(), 3);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_kept_run_is_given_up_only_when_it_is_dead_even_by_another_leader() {
    let mut cluster = Cluster::start_with(Options { workers: 1, worker_flags: &["--keep-runs-s", "25"], ..Options::short_lease() });
    let waits = LongRun::start(&cluster.api(), "sleep 300", json!({"lost_after_s": 1, "kill_grace_s": 1}));
    let retries = LongRun::start(&cluster.api(), "sleep 300", json!({"on_worker_lost": "retry", "kill_grace_s": 1}));
    let refusal = cluster.api().call("DELETE", &format!("/workers/{WORKER}"), &[], None).expect(409).to_string();
    assert!(refusal.contains("Stop it"), "{refusal}");
    cluster.worker(WORKER).kill();
    let leader = cluster.wait_leader();
    cluster.controller(leader).kill();
    let api = cluster.api();
    retries.wait_dead();
    assert!(waits.is_alive(), "only the lease has ended");
    retries.wait_state(&api, "lost");
    let forget = || api.call("DELETE", &format!("/workers/{WORKER}"), &[], None);
    assert!(forget().expect(409).to_string().contains("--keep-runs-s"));
    waits.wait_state(&api, "lost");
    assert!(!waits.is_alive());
    eventually("the worker can be forgotten", || (forget().status < 300).then_some(()));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_kept_run_that_the_ledger_has_closed_is_killed() {
    let mut cluster =
        Cluster::start_with(Options { controllers: 1, workers: 1, worker_flags: &["--keep-runs-s", "10"], ..Options::short_lease() });
    let api = cluster.api();
    let [closed, open] =
        [1, 3600].map(|lost_after_s| LongRun::start(&api, COUNTS, json!({"lost_after_s": lost_after_s, "kill_grace_s": 0})));
    // The guardian waits for a worker that hangs, but the leader does not.
    cluster.worker(WORKER).freeze();
    closed.wait_state(&api, "lost");
    cluster.worker(WORKER).kill();
    closed.wait_progress();
    cluster.worker(WORKER).start();
    closed.wait_dead();
    open.wait_progress();
    open.finish_counting(&api, 1);
    closed.wait_state(&api, "lost");
}
