//! Disconnects the leader: from the other controllers, from workers, and from the database, in both directions or in one.

use serde_json::json;

use crate::cluster::{Cluster, Options, SHORT_LEASE_MS};
use crate::network::{Network, Ways};
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

const NODES: &[&str] = &["controller-1", "controller-2", "controller-3", "worker-1", "worker-2", "database"];
const WORKERS: [&str; 2] = ["worker-1", "worker-2"];
/// How long the jobs run before and after each event.
const QUIET_MS: i64 = 2_000;
/// How long it lasts: longer than a start permit, shorter than a lease.
const CUT_MS: i64 = 6_000;
/// Longer than the short lease.
const LAPSE_MS: i64 = SHORT_LEASE_MS + 3_000;

fn rest(ms: i64) {
    wait_until_ms(now_ms() + ms);
}

fn start(options: Options) -> (Network, Cluster) {
    let network = Network::new(NODES);
    let cluster = Cluster::start_with(Options { places: Some(network.places()), ..options });
    (network, cluster)
}

fn name(id: u64) -> String {
    format!("controller-{id}")
}

fn others(id: u64) -> impl Iterator<Item = &'static str> {
    NODES[..3].iter().copied().filter(move |other| *other != name(id))
}

/// Restores the network, and waits until the cluster is ready. Prints how long each job that runs every second had no start.
#[track_caller]
fn heal(network: &Network, cluster: &Cluster, work: &Work) {
    network.heal();
    let healed_ms = now_ms();
    for job in work.jobs.iter().filter(|job| job.name.starts_with("tick")) {
        let next = eventually("it runs again", || {
            let starts = cluster.witness.starts_of(&job.value);
            starts.into_iter().map(|line| line.clock_ms).find(|clock_ms| *clock_ms > healed_ms)
        });
        eprintln!("{} runs again {} ms after the heal", job.name, next - healed_ms);
    }
    cluster.wait_ready();
    eprintln!("all is well {} ms after the heal", now_ms() - healed_ms);
    rest(QUIET_MS);
}

#[test]
#[ignore = "needs PostgreSQL, root and iptables"]
fn a_leader_cut_off_from_the_other_controllers_is_replaced_and_costs_no_fire() {
    let (network, cluster) = start(Options::default());
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    let mut cuts = Vec::new();
    for (ways, is_alone) in [(Ways::Both, false), (Ways::Out, false), (Ways::In, false), (Ways::Both, true)] {
        let old = cluster.wait_leader();
        eprintln!("{} is cut off: {ways:?}, from workers and database too: {is_alone}", name(old));
        cuts.push(now_ms());
        network.cut(&name(old), others(old).chain(NODES[3..].iter().copied().filter(|_| is_alone)), ways);
        let new = cluster.wait_leader_but(Some(old));
        // It no longer considers itself the leader. It can learn this only from others.
        eventually("the old one leads no more", || (cluster.view(old)?["leader"] != old).then_some(()));
        rest(CUT_MS);
        assert_eq!(cluster.wait_leader(), new, "the old one, or a storm of elections, disturbs nobody");
        heal(&network, &cluster, &work);
    }
    let verdict = work.finish(&cluster);
    verdict.check_undisturbed(&work);
    for cut in cuts {
        verdict.check_staged_ahead(&cluster, &work, cut - QUIET_MS, cut + CUT_MS);
    }
}

#[test]
#[ignore = "needs PostgreSQL, root and iptables"]
fn a_leader_cut_off_from_workers_may_start_runs_late_but_never_twice() {
    let (network, cluster) = start(Options::default());
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    for (workers, ways) in [(&WORKERS[..1], Ways::Both), (&WORKERS, Ways::Out), (&WORKERS, Ways::In)] {
        let leader = cluster.wait_leader();
        eprintln!("{} and {workers:?} are parted: {ways:?}", name(leader));
        network.cut(&name(leader), workers.iter().copied(), ways);
        rest(CUT_MS);
        heal(&network, &cluster, &work);
    }
    work.finish(&cluster).check_undisturbed(&work);
}

#[test]
#[ignore = "needs PostgreSQL, root and iptables"]
fn a_worker_isolated_past_its_lease_starts_nothing_late_and_reports_its_runs() {
    let (network, cluster) = start(Options::short_lease());
    let api = cluster.api();
    let mut work = Work::default();
    for number in 1..=3 {
        work.add(&cluster, &format!("tick-{number}"), 1, "w end", json!({}));
    }
    let retry = json!({"on_worker_lost": "retry", "kill_grace_s": 1});
    work.add(&cluster, "retried", 2, "sleep 3; w end", retry);
    let long = api.create_manual("long", &cluster.witness.command("sleep 18; w end"));
    let runs: Vec<String> =
        (0..4).map(|key| api.run_now(&long, Some(&key.to_string()))["id"].as_str().expect("an id").to_owned()).collect();
    for run in &runs {
        cluster.witness.wait_word(run, "start");
    }
    rest(QUIET_MS);
    let cut_ms = now_ms();
    network.cut("worker-1", NODES[..3].iter().copied(), Ways::Both);
    rest(LAPSE_MS);
    // A permit lasts 5 s from its heartbeat.
    let last =
        cluster.witness.lines().into_iter().filter(|line| line.word == "start" && line.place == "worker-1").map(|line| line.clock_ms);
    let last = last.max().expect("it worked");
    assert!(last < cut_ms + 6_000, "it started something {} ms after it was cut off", last - cut_ms);
    network.heal();
    cluster.wait_ready();
    for run in &runs {
        assert_eq!(api.wait_ended(run).state, "succeeded", "it went on where it was");
    }
    rest(QUIET_MS);
    let verdict = work.finish_beside(&cluster, &[&long]);
    // The guardian kills runs that end with the lease, and they get another attempt.
    verdict.check_fates(&work, |state, reason| (state, reason) == ("lost", "worker_lost"));
    for row in verdict.rows.iter().filter(|row| row.state == "lost") {
        assert!(verdict.rows.iter().any(|other| other.retry_of.as_ref() == Some(&row.id)), "lost, and no other attempt: {row:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL, root and iptables"]
fn a_leader_cut_off_from_the_database_goes_on_and_history_is_whole_afterwards() {
    let (network, cluster) = start(Options::default());
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    for (number, ways) in [Ways::Both, Ways::Out].into_iter().enumerate() {
        let leader = cluster.wait_leader();
        eprintln!("{} is cut off from the database: {ways:?}", name(leader));
        let cut_ms = now_ms();
        network.cut(&name(leader), ["database"], ways);
        let follower = 1 + leader % 3;
        for id in [leader, follower] {
            work.add_by(&cluster.api_of(id), &cluster, &format!("added-{number}-{id}"), 1, "w end", json!({}));
        }
        let starts = cluster.witness.starts_of(&work.jobs[0].value).len();
        cluster.witness.wait_starts(&work.jobs[0].value, starts + 5);
        wait_until_ms(cut_ms + CUT_MS);
        heal(&network, &cluster, &work);
    }
    work.finish(&cluster).check_undisturbed(&work);
}
