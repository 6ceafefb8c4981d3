//! The idempotency key of a request under faults (PROTOCOL D2), and requests in a fleet with older workers.

use serde_json::json;

use crate::api::Row;
use crate::backups::Admin;
use crate::cluster::{Cluster, Options};
use crate::inbox::{Inbox, Manner};
use crate::wait::eventually;

#[test]
#[ignore = "needs PostgreSQL"]
fn a_key_outlives_its_worker_and_its_leader_and_new_fields_wait_for_a_new_worker() {
    let mut cluster = Cluster::prepare(Options { workers: 1, ..Options::short_lease() });
    cluster.worker("worker-1").env.push(("CHRONO_FLOW_LEVEL_MAX", "6".into()));
    cluster.start_all();
    cluster.wait_ready();
    cluster.wait_level(7);
    cluster.wait_worker_version("worker-1");
    let leader = cluster.wait_leader();
    let api = cluster.api_of(leader % 3 + 1);
    let newer = api.create(json!({"name": "newer", "http": {"url": Inbox::new(Manner::Answers(200)).url(), "final_status": [410]}}));
    let waiting = Row::read(&api.run_now(&newer, None));
    let why = Admin::new(cluster.path(""), &cluster.http_address(leader)).ok("why newer");
    assert!(why.contains("older ones don't know all fields of the job"), "{why}");

    let inbox = Inbox::new(Manner::InTurn(&[Manner::Answers(503), Manner::Hangs, Manner::Answers(200)]));
    let job = json!({"name": "a", "http": {"url": inbox.url()}, "on_worker_lost": "retry", "retry": {"max_attempts": 2, "backoff_s": 0}});
    let first = Row::read(&api.run_now(&api.create(job), None));
    eventually("the second attempt hangs", || inbox.letters().get(1).cloned());
    cluster.worker("worker-1").kill();
    cluster.controller(leader).kill();
    cluster.worker("worker-1").env.pop();
    cluster.worker("worker-1").start();

    eventually("the third attempt arrives", || inbox.taken().pop());
    let letters = inbox.letters();
    let sent = Vec::from_iter(letters.iter().map(|it| (it.header("chrono-flow-attempt"), it.header("idempotency-key"))));
    assert_eq!(sent, ["1", "2", "3"].map(|attempt| (attempt, first.id.as_str())));
    assert_eq!(api.wait_ended(letters[1].header("chrono-flow-run")).state, "lost");
    assert_eq!(api.wait_ended(&waiting.id).state, "succeeded");
}
