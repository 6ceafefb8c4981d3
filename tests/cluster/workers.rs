//! Workers die, are paused, and stop: nothing starts twice, and no result is guessed.

use std::collections::BTreeSet;

use chrono_flow_model::limits::SESSION_LEASE_MS;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::api::Row;
use crate::audit::Story;
use crate::cluster::{Cluster, Options, SHORT_LEASE_MS};
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::witness::Line;
use crate::work::Work;

const QUIET_MS: i64 = 4_000;
/// Longer than the short lease.
const LAPSE_MS: i64 = SHORT_LEASE_MS + 2_000;
/// A run that continues longer than the test, and regularly writes to the witness.
const ALIVE: &str = "while :; do w alive; sleep 0.2; done";
/// A run that ends after the short lease, and regularly writes to the witness.
const ALIVE_FOR_18_S: &str = "n=0; while [ $n -lt 90 ]; do w alive; sleep 0.2; n=$((n+1)); done; w end";
/// How many manual runs a job has, so that each worker gets some.
const RUNS: usize = 4;

/// Starts runs that continue. Returns each run with its worker.
fn ask(cluster: &Cluster, job: &Value) -> Vec<(String, String)> {
    let api = cluster.api();
    let runs: Vec<String> = (0..RUNS).map(|number| Row::read(&api.run_now(job, Some(&format!("key {number}")))).id).collect();
    runs.into_iter().map(|run| (run.clone(), cluster.witness.wait_word(&run, "start").place)).collect()
}

fn on<'a>(runs: &'a [(String, String)], worker: &str) -> Vec<&'a str> {
    let here: Vec<&str> = runs.iter().filter(|(_, place)| place == worker).map(|(run, _)| run.as_str()).collect();
    assert!(!here.is_empty(), "{worker} has none: {runs:?}");
    here
}

fn row(cluster: &Cluster, run: &str) -> Row {
    Row::read(&cluster.api().get(&format!("/runs/{run}")).expect(200))
}

fn lines_of(cluster: &Cluster, run: &str) -> Vec<Line> {
    cluster.witness.lines().into_iter().filter(|line| line.run == run).collect()
}

#[track_caller]
fn cancel(cluster: &Cluster, runs: &[(String, String)]) {
    for (run, _) in runs {
        cluster.api().call("POST", &format!("/runs/{run}/cancel"), &[], None).expect(202);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_killed_worker_that_is_restarted_starts_nothing_twice_and_only_what_ran_is_lost() {
    let mut cluster = Cluster::start();
    let mut work = Work::start(&cluster);
    wait_until_ms(now_ms() + QUIET_MS);
    let mut deaths = Vec::new();
    for away_ms in [0, 1_500, 4_000] {
        deaths.push(now_ms());
        cluster.worker("worker-1").kill();
        wait_until_ms(now_ms() + away_ms);
        cluster.worker("worker-1").start();
        cluster.wait_ready();
        wait_until_ms(now_ms() + QUIET_MS);
    }
    let verdict = work.finish(&cluster);
    verdict.check_fates(&work, |state, reason| (state, reason) == ("lost", "worker_restarted"));
    for row in verdict.rows.iter().filter(|row| row.state == "lost") {
        assert_eq!(row.worker, "worker-1", "the other one did not die: {row:?}");
        assert!(deaths.iter().any(|death| (death - 6_000..death + 100).contains(&row.at_ms)), "nothing died then: {row:?}");
    }
    // Runs that ended well before the worker died are not lost.
    for line in verdict.lines.iter().filter(|line| line.word == "end") {
        let is_near = deaths.iter().any(|death| (line.clock_ms - 500..line.clock_ms + 1_500).contains(death));
        let row = verdict.rows.iter().find(|row| row.id == line.run).expect("a row");
        assert!(is_near || row.state != "lost", "{row:?} {line:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn runs_of_an_absent_worker_are_lost_only_after_they_are_surely_dead() {
    let mut cluster = Cluster::start_with(Options::short_lease());
    let api = cluster.api();
    let mut work = Work::default();
    work.add(&cluster, "tick", 1, "w end", json!({}));
    let long = |name: &str, more: Value| {
        let mut job = json!({"name": name, "catch_up": "none", "command": cluster.witness.command(ALIVE)});
        job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        api.put(job)
    };
    let retried = long("retried", json!({"on_worker_lost": "retry", "kill_grace_s": 1}));
    let waiting = long("waiting", json!({}));
    let given_up = long("given-up", json!({"lost_after_s": 13}));
    let [retried_runs, waiting_runs, given_up_runs] = [&retried, &waiting, &given_up].map(|job| ask(&cluster, job));
    wait_until_ms(now_ms() + QUIET_MS);

    let died_ms = now_ms();
    cluster.worker("worker-1").kill();
    for run in on(&waiting_runs, "worker-1") {
        eventually("it is unreachable", || (row(&cluster, run).state == "unreachable").then_some(()));
    }
    // Another attempt runs on another worker, after the last line of the first one.
    for run in on(&retried_runs, "worker-1") {
        let second = eventually("a second attempt runs", || {
            let rows = api.runs_of(&retried).into_iter().find(|row| row.retry_of.as_deref() == Some(run));
            rows.filter(|row| row.state == "running")
        });
        assert_eq!((second.attempt, second.worker.as_str(), second.trigger.as_str()), (2, "worker-2", "retry"));
        let first = row(&cluster, run);
        assert_eq!(first.state, "lost", "{first:?}");
        let last_sign = lines_of(&cluster, run).pop().expect("it ran").clock_ms;
        let began = cluster.witness.wait_word(&second.id, "start").clock_ms;
        assert!(last_sign < began, "the first was alive at {last_sign}, and the second began at {began}");
    }
    for run in on(&given_up_runs, "worker-1") {
        let lost = eventually("it is given up", || Some(row(&cluster, run)).filter(|row| row.state == "lost"));
        assert!(now_ms() >= died_ms + 11_500, "too early: {lost:?}");
    }
    for run in on(&waiting_runs, "worker-1") {
        assert_eq!(row(&cluster, run).state, "unreachable", "nobody guesses about it");
        let after = lines_of(&cluster, run).into_iter().filter(|line| line.clock_ms > died_ms + 2_000).count();
        assert_eq!(after, 0, "the guardian ended it");
    }
    for (run, _) in retried_runs.iter().chain(&waiting_runs).filter(|(_, place)| place == "worker-2") {
        assert_eq!(row(&cluster, run).state, "running", "the other worker's runs are nobody's business");
    }

    eventually("the leader names the runs of the lost worker", || {
        let mut lines = cluster.controllers.values().flat_map(|node| node.log());
        let run = on(&waiting_runs, "worker-1")[0];
        // A long list of runs is cut short.
        lines.find(|line| line.contains("chrono-flow worker forget worker-1") && (line.contains(run) || line.contains(" more.")))
    });

    // The worker returns, and reports the results.
    cluster.worker("worker-1").start();
    cluster.wait_ready();
    for run in on(&waiting_runs, "worker-1") {
        let ended = api.wait_ended(run);
        assert_eq!((ended.state.as_str(), ended.reason.as_str()), ("lost", "worker_restarted"));
    }
    for job in [&retried, &waiting, &given_up] {
        for row in api.runs_of(job).iter().filter(|row| !row.is_final()) {
            api.call("POST", &format!("/runs/{}/cancel", row.id), &[], None);
        }
    }
    let verdict = work.finish_beside(&cluster, &[&retried, &waiting, &given_up]);
    // Runs that may have started when the worker died waited for it.
    verdict.check_fates(&work, |state, reason| (state, reason) == ("lost", "worker_restarted"));
    for job in [&retried, &waiting, &given_up] {
        let story = Story::of(job, &verdict.rows, &verdict.lines);
        let first_attempts = story.lines.iter().filter(|line| line.word == "start" && line.attempt == 1).count();
        assert_eq!(first_attempts, RUNS, "nothing was started twice");
    }
}

/// Pauses a worker for longer than its lease: only the agent, or also its guardian.
fn past_its_lease(is_all: bool) {
    let mut cluster = Cluster::start_with(Options::short_lease());
    let api = cluster.api();
    let mut work = Work::default();
    for number in 1..=3 {
        work.add(&cluster, &format!("tick-{number}"), 1, "w end", json!({}));
    }
    let long = |name: &str, more: Value| {
        let command = cluster.witness.command(ALIVE_FOR_18_S);
        let mut job = json!({"name": name, "catch_up": "none", "command": command, "kill_grace_s": 1});
        job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        api.put(job)
    };
    let waiting = long("waiting", json!({}));
    let retried = long("retried", json!({"on_worker_lost": "retry"}));
    let [waiting_runs, retried_runs] = [&waiting, &retried].map(|job| ask(&cluster, job));
    let sessions = |cluster: &Cluster| {
        let joined = |line: &&String| line.contains("worker worker-1 has joined");
        cluster.controllers.values().map(|node| node.log().iter().filter(joined).count()).sum::<usize>()
    };
    let sessions_before = sessions(&cluster);

    let froze_ms = now_ms();
    if is_all {
        cluster.worker("worker-1").freeze_all()
    } else {
        cluster.worker("worker-1").freeze()
    }
    for run in on(&waiting_runs, "worker-1") {
        eventually("it is unreachable", || (row(&cluster, run).state == "unreachable").then_some(()));
    }
    wait_until_ms(froze_ms + LAPSE_MS);
    // After an election, the lease counts from the start of the new term (PROTOCOL C4).
    eventually("its session has ended", || {
        let workers = api.get("/workers").expect(200);
        let is_over = |worker: &Value| worker["id"] == "worker-1" && worker["lease_expires_at"].is_null();
        workers.as_array()?.iter().any(is_over).then_some(())
    });
    let log_at = cluster.workers["worker-1"].log_end();
    let thawed_ms = now_ms();
    cluster.worker("worker-1").thaw();
    cluster.wait_ready();
    // The other worker is ready all the time.
    eventually("it opens a new session", || (sessions(&cluster) > sessions_before).then_some(()));

    // Runs that continued are taken over, and end normally.
    for (run, _) in &waiting_runs {
        assert_eq!(api.wait_ended(run).state, "succeeded");
    }
    for run in on(&retried_runs, "worker-1") {
        assert_eq!(api.wait_ended(run).state, "lost", "its lease had run out");
        let second = eventually("another attempt ends", || {
            let rows = api.runs_of(&retried);
            rows.into_iter().find(|row| row.retry_of.as_deref() == Some(run)).filter(|row| row.state == "succeeded")
        });
        let last_sign = lines_of(&cluster, run).pop().expect("it ran").clock_ms;
        let began = cluster.witness.wait_word(&second.id, "start").clock_ms;
        // If the guardian was paused, too, attempts may overlap (PROTOCOL, "Not guaranteed").
        assert!(is_all || last_sign < began, "the first was alive at {last_sign}, and the second began at {began}");
    }
    let verdict = work.finish_beside(&cluster, &[&waiting, &retried]);
    verdict.check_undisturbed(&work);
    // It started only runs that it got again.
    let log = cluster.workers["worker-1"].log_from(log_at);
    let staged: BTreeSet<&str> = log.iter().filter_map(|line| line.split_once("staged run ")?.1.split(' ').next()).collect();
    let late = verdict.lines.iter().filter(|line| line.word == "start" && line.place == "worker-1" && line.clock_ms > thawed_ms);
    for line in late {
        assert!(staged.contains(line.run.as_str()), "it was taken in before the pause: {line:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_worker_frozen_past_its_lease_starts_nothing_late_and_adopts_running_commands() {
    past_its_lease(false);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_machine_frozen_past_its_lease_starts_nothing_late_and_adopts_running_commands() {
    past_its_lease(true);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_worker_that_is_asked_to_stop_drains() {
    let mut cluster = Cluster::start_with(Options { worker_flags: &["--drain-s", "6"], ..Options::default() });
    let mut work = Work::default();
    for number in 1..=3 {
        work.add(&cluster, &format!("tick-{number}"), 1, "w end", json!({}));
    }
    let api = cluster.api();
    let quick = api.create_manual("quick", &cluster.witness.command("sleep 4; w end"));
    let slow = api.create_manual("slow", &cluster.witness.command(ALIVE));
    let slow_runs = ask(&cluster, &slow);
    let quick_runs = ask(&cluster, &quick);
    cluster.worker("worker-1").signal(Signal::TERM);
    cluster.wait_worker_state("worker-1", "draining");
    let draining_ms = now_ms();
    let ended = cluster.worker("worker-1").wait_exit();
    assert_eq!(ended.code(), Some(0), "{}", cluster.workers["worker-1"].tail());
    let ended_ms = now_ms();
    for (run, _) in &quick_runs {
        assert_eq!(api.wait_ended(run).state, "succeeded");
    }
    for run in on(&slow_runs, "worker-1") {
        let row = api.wait_ended(run);
        assert_eq!((row.state.as_str(), row.reason.as_str()), ("lost", "drained"));
    }
    // During and after the drain, the other worker ran everything in time.
    wait_until_ms(ended_ms + QUIET_MS);
    let started = cluster.witness.lines().into_iter().filter(|line| line.word == "start" && line.at_ms > draining_ms + 2_500);
    let places: BTreeSet<String> = started.map(|line| line.place).collect();
    assert_eq!(places, BTreeSet::from(["worker-2".to_owned()]));
    let back_ms = now_ms();
    cluster.worker("worker-1").start();
    cluster.wait_ready();
    cancel(&cluster, &slow_runs.into_iter().filter(|(_, place)| place == "worker-2").collect::<Vec<_>>());
    wait_until_ms(ended_ms + 6_000);
    let verdict = work.finish_beside(&cluster, &[&quick, &slow]);
    verdict.check_undisturbed(&work);
    // Runs that it had not started moved to the other worker immediately, not when it returned.
    let waited: Vec<_> =
        verdict.rows.iter().filter(|row| row.at_ms < ended_ms && row.worker == "worker-2").map(|row| row.id.clone()).collect();
    let late = |line: &&Line| line.word == "start" && waited.contains(&line.run) && line.at_ms < ended_ms && line.clock_ms >= back_ms;
    assert_eq!(verdict.lines.iter().find(late), None);
    verdict.check_staged_ahead(&cluster, &work, ended_ms + 2_500, ended_ms + 5_500);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn no_fire_is_lost_when_a_worker_leaves_for_good() {
    let mut cluster = Cluster::start();
    let mut work = Work::default();
    for number in 1..=5 {
        work.add(&cluster, &format!("tick-{number}"), 1, "w end", json!({}));
    }
    cluster.witness.wait_starts(&work.jobs[4].value, 2);
    cluster.worker("worker-1").signal(Signal::TERM);
    let ended = cluster.worker("worker-1").wait_exit();
    assert_eq!(ended.code(), Some(0), "{}", cluster.workers["worker-1"].tail());
    let left_ms = now_ms();
    // It closed its session itself, so nobody waited for the lease.
    cluster.wait_worker_state("worker-1", "unreachable");
    assert!(now_ms() < left_ms + SESSION_LEASE_MS, "that took as long as the lease");
    wait_until_ms(left_ms + QUIET_MS);
    let verdict = work.finish(&cluster);
    verdict.check_undisturbed(&work);
    let is_its = |line: &&Line| line.place == "worker-1" && line.at_ms > left_ms;
    assert_eq!(verdict.lines.iter().find(is_its), None);
}

/// This also measures the real lease.
#[test]
#[ignore = "needs PostgreSQL"]
fn a_second_worker_of_the_same_name_waits_until_the_first_is_surely_gone() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::default() });
    let mut work = Work::default();
    for number in 1..=3 {
        work.add(&cluster, &format!("tick-{number}"), 1, "w end", json!({"lost_after_s": 16}));
    }
    cluster.witness.wait_starts(&work.jobs[0].value, 2);
    let twin = cluster.prepare_worker(2);
    twin.set_flag("--node-id", "worker-1");
    twin.start();
    let mut twin = cluster.workers.remove("worker-2").expect("just made");
    wait_until_ms(now_ms() + QUIET_MS);
    assert!(!twin.has_exited(), "it waits:\n{}", twin.tail());
    let died_ms = now_ms();
    cluster.worker("worker-1").kill();
    let of_twin = |cluster: &Cluster| cluster.witness.lines().into_iter().find(|line| line.place == "worker-2");
    let first = eventually("the second one gets work", || of_twin(&cluster));
    // The lease counts from the last heartbeat.
    assert!(first.clock_ms >= died_ms + 13_000, "too early: {first:?}");
    wait_until_ms(now_ms() + QUIET_MS);
    let verdict = work.finish(&cluster);
    // Runs that the first worker may have started are lost with its proof. All others ran, but late.
    verdict.check_fates(&work, |state, reason| (state, reason) == ("lost", "worker_lost"));
    for row in verdict.rows.iter().filter(|row| row.state == "lost") {
        assert!((died_ms - 2_000..died_ms + 6_000).contains(&row.at_ms), "the first one can't have started it: {row:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_warning_about_a_lost_worker_names_only_the_jobs_that_wait_for_its_runs() {
    let mut cluster = Cluster::start_with(Options { workers: 1, ..Options::short_lease() });
    let api = cluster.api();
    let runs = [("blocked", "skip"), ("free", "allow")].map(|(name, overlap)| {
        let job = api.put(json!({"name": name, "overlap": overlap, "catch_up": "none", "command": cluster.witness.command("sleep 300")}));
        let run = api.run_now(&job, Some(name));
        cluster.witness.wait_word(run["id"].as_str().expect("an id"), "start").run
    });
    cluster.worker("worker-1").kill();
    let warning = eventually("the leader names both runs", || {
        let mut lines = cluster.controllers.values().flat_map(|node| node.log());
        lines.find(|line| line.contains("worker forget worker-1") && runs.iter().all(|run| line.contains(run.as_str())))
    });
    assert!(warning.contains(r#"These jobs wait for them: "blocked". "#), "{warning}");
}
