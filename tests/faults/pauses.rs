//! Nodes are paused for longer than a lease, and continue. (`tests/cluster` has a paused worker and a paused machine.)

use rustix::process::{Signal, kill_process};

use crate::cluster::{Cluster, Options, SHORT_LEASE_MS};
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

const QUIET_MS: i64 = 3_000;
/// Longer than a lease.
const LAPSE_MS: i64 = SHORT_LEASE_MS + 2_000;

#[test]
#[ignore = "needs PostgreSQL"]
fn freezing_a_leader_and_a_guardian_past_a_lease_loses_and_duplicates_nothing() {
    let mut cluster = Cluster::start_with(Options::short_lease());
    let mut work = Work::start(&cluster);
    wait_until_ms(now_ms() + QUIET_MS);
    // Pauses the leader and a guardian. The worker of this guardian continues, but can't start anything.
    let leader = cluster.wait_leader();
    let guardian = cluster.workers["worker-1"].guardian().expect("a worker has a guardian");
    let froze_ms = now_ms();
    cluster.controller(leader).freeze();
    kill_process(guardian, Signal::STOP).expect("it lives");
    cluster.wait_leader_but(Some(leader));
    wait_until_ms(froze_ms + LAPSE_MS);
    let log_at = cluster.controllers[&leader].log_end();
    cluster.controller(leader).thaw();
    kill_process(guardian, Signal::CONT).expect("it lives");
    eventually("the old leader hears of the new one", || (cluster.view(leader)?["leader"] != leader).then_some(()));
    wait_until_ms(now_ms() + QUIET_MS);
    let said = cluster.controllers[&leader].log_from(log_at);
    assert!(said.iter().any(|line| line.contains("This node is now a FOLLOWER")), "{said:#?}");
    cluster.wait_ready();

    // A follower.
    let follower = 1 + cluster.wait_leader() % 3;
    let froze_ms = now_ms();
    cluster.controller(follower).freeze();
    wait_until_ms(froze_ms + LAPSE_MS);
    cluster.controller(follower).thaw();
    cluster.wait_ready();
    wait_until_ms(now_ms() + QUIET_MS);
    work.finish(&cluster).check_undisturbed(&work);
}
