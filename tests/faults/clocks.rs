//! The wall clock of one node, or of all nodes, is set forward or back.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::{Value, json};

use crate::api::{Api, instant, instant_ms};
use crate::clock::Clock;
use crate::cluster::{Cluster, Options};
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::Work;

const QUIET_MS: i64 = 2_500;
const HOUR_S: i64 = 3_600;
/// A session ends 15.45 s after its last heartbeat, and heartbeats come every second.
const BEFORE_LAPSE_MS: i64 = 14_400;

fn rest(ms: i64) {
    wait_until_ms(now_ms() + ms);
}

/// Waits until a controller reports that its clock is bad or good.
#[track_caller]
fn wait_clock(cluster: &Cluster, id: u64, is_good: bool) {
    let api = Api::any_of(&[cluster.http_address(id)]);
    eventually(&format!("controller {id} says whether its clock is good: {is_good}"), || {
        let answer = api.try_call("GET", "/readyz", &[], None).ok()?;
        let reason = if answer.status == 503 { answer.json()["reasons"]["clock"].clone() } else { Value::Null };
        (reason.is_null() == is_good).then_some(())
    });
}

/// Starts a cluster in which the clocks of all three controllers can be set.
fn start() -> (Vec<Clock>, Cluster) {
    let mut cluster = Cluster::prepare(Options::default());
    let clocks = cluster.controllers.values_mut().map(Clock::give).collect();
    cluster.start_all();
    cluster.wait_ready();
    (clocks, cluster)
}

/// A controller with a bad clock must refuse a new job, or forward it to one with a good clock, which sets the time. Returns whether it
/// accepted the job.
#[track_caller]
fn check_dates_no_job(cluster: &Cluster, id: u64) -> bool {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let name = format!("dated-{}", NUMBER.fetch_add(1, Ordering::Relaxed));
    let job = json!({"name": name, "schedule": "0 0 29 2 *", "starts_at": "2098-06-01T00:00:00Z", "command": "true"}).to_string();
    let Ok(answer) = Api::any_of(&[cluster.http_address(id)]).try_call("POST", "/jobs", &[], Some(&job)) else { return false };
    if answer.status == 503 {
        return false;
    }
    assert_eq!(answer.status, 201, "{}", answer.text);
    for field in ["created_at", "effective_from"] {
        let off_ms = instant_ms(&answer.json()[field]) - now_ms();
        assert!(off_ms.abs() < 10_000, "{field} is off by {off_ms} ms: {}", answer.text);
    }
    true
}

/// The leader dies and returns. In between, the third controller decides, not the one with the bad clock.
#[track_caller]
fn loses_leader(cluster: &mut Cluster, work: &Work, leader: u64, bad: u64) {
    cluster.controller(leader).kill();
    eventually("the one whose clock is good leads", || (cluster.leader() == Some(6 - leader - bad)).then_some(()));
    let starts = cluster.witness.starts_of(&work.jobs[0].value).len();
    cluster.witness.wait_starts(&work.jobs[0].value, starts + 4);
    cluster.controller(leader).start();
}

#[track_caller]
fn set_right(cluster: &Cluster, clocks: &[Clock], bad: u64) {
    clocks[bad as usize - 1].set(0);
    wait_clock(cluster, bad, true);
    cluster.wait_ready();
}

#[test]
#[ignore = "needs PostgreSQL and libfaketime"]
fn a_leader_whose_clock_jumps_hands_over_and_its_time_is_never_used() {
    let (clocks, mut cluster) = start();
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    for ahead_s in [HOUR_S, -HOUR_S] {
        let bad = cluster.wait_leader();
        eprintln!("the clock of controller {bad}, which leads, is set by {ahead_s} s");
        clocks[bad as usize - 1].set(ahead_s);
        // Not even before it has checked its clock.
        check_dates_no_job(&cluster, bad);
        let leader = cluster.wait_leader_but(Some(bad));
        wait_clock(&cluster, bad, false);
        assert!(check_dates_no_job(&cluster, bad), "another one leads, whose clock is good");
        rest(QUIET_MS);
        // The workers tell which of the remaining two is right. If the other one is elected, it hands over.
        loses_leader(&mut cluster, &work, leader, bad);
        set_right(&cluster, &clocks, bad);
    }
    rest(QUIET_MS);
    work.finish(&cluster).check_undisturbed(&work);
}

#[test]
#[ignore = "needs PostgreSQL and libfaketime"]
fn a_controller_that_starts_with_a_wrong_clock_sets_no_timestamps_and_decides_nothing() {
    let (clocks, mut cluster) = start();
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    for ahead_s in [HOUR_S, -HOUR_S] {
        let leader = cluster.wait_leader();
        let wrong = leader % 3 + 1;
        eprintln!("controller {wrong} is started again by a clock that is {ahead_s} s ahead");
        cluster.controller(wrong).kill();
        clocks[wrong as usize - 1].set(ahead_s);
        cluster.controller(wrong).start();
        // Not even before it has heard from another one.
        let (mut taken, until_ms) = (0, now_ms() + 3_000);
        while now_ms() < until_ms {
            taken += u32::from(check_dates_no_job(&cluster, wrong));
        }
        // On a busy machine, its start can take all of that time.
        eventually("it accepts a job, because the leader's clock is good", || {
            (taken > 0 || check_dates_no_job(&cluster, wrong)).then_some(())
        });
        wait_clock(&cluster, wrong, false);
        loses_leader(&mut cluster, &work, leader, wrong);
        set_right(&cluster, &clocks, wrong);
    }
    rest(QUIET_MS);
    work.finish(&cluster).check_undisturbed(&work);
}

#[test]
#[ignore = "needs PostgreSQL and libfaketime"]
fn a_worker_whose_clock_jumps_gets_no_work_and_starts_staged_runs_on_time() {
    let mut cluster = Cluster::prepare(Options::default());
    let clock = Clock::give(cluster.worker("worker-1"));
    cluster.start_all();
    cluster.wait_ready();
    let mut work = Work::start(&cluster);
    rest(QUIET_MS);
    let api = cluster.api();
    let fails_once = cluster.witness.command("sleep 4; w end; [ $CHRONO_FLOW_ATTEMPT = 2 ]");
    let retry = json!({"max_attempts": 2, "backoff_s": 1});
    let retried = api.put(json!({"name": "retried", "command": fails_once, "catch_up": "none", "retry": retry}));
    for (round, ahead_s) in [HOUR_S, -HOUR_S].into_iter().enumerate() {
        let runs: Vec<String> = (0..4).map(|key| api.run_now(&retried, Some(&format!("{round} {key}")))["id"].to_string()).collect();
        for run in &runs {
            cluster.witness.wait_word(run.trim_matches('"'), "start");
        }
        clock.set(ahead_s);
        eventually("it is not ready for work", || {
            let leader = cluster.leader()?;
            (cluster.worker_state(leader, "worker-1").is_some_and(|state| state != "ready")).then_some(())
        });
        let off_ms = now_ms();
        // Regardless of the reported end times, the next attempts are due in a second.
        eventually("second attempts end", || {
            let ended = api.runs_of(&retried).into_iter().filter(|row| row.attempt == 2 && row.state == "succeeded").count();
            (ended == (round + 1) * runs.len()).then_some(())
        });
        clock.set(0);
        let set_back_ms = now_ms();
        cluster.wait_ready();
        rest(QUIET_MS);
        // Everything that was decided after that went to the other worker.
        let lines = cluster.witness.lines();
        let late = lines
            .iter()
            .find(|line| line.word == "start" && line.place == "worker-1" && (off_ms + 3_000..set_back_ms).contains(&line.at_ms));
        assert_eq!(late, None, "it got work");
        eventually("it has work again", || {
            cluster.witness.lines().into_iter().find(|line| line.place == "worker-1" && line.at_ms > set_back_ms)
        });
    }
    let verdict = work.finish_beside(&cluster, &[&retried]);
    verdict.check_undisturbed(&work);
}

#[test]
#[ignore = "needs PostgreSQL and libfaketime"]
fn a_silent_worker_is_not_judged_by_a_clock_that_jumped() {
    let (clocks, mut cluster) = start();
    let api = cluster.api();
    let mut work = Work::default();
    for number in 1..=3 {
        work.add(&cluster, &format!("tick-{number}"), 1, "w end", json!({}));
    }
    let long = api.create_manual("long", &cluster.witness.command("sleep 25; w end"));
    let runs: Vec<String> =
        (0..6).map(|key| api.run_now(&long, Some(&key.to_string()))["id"].as_str().expect("an id").to_owned()).collect();
    for run in &runs {
        cluster.witness.wait_word(run, "start");
    }
    let froze_ms = now_ms();
    cluster.worker("worker-1").freeze();
    // Its lease is about to lapse while the leader's clock says that none of its runs is due yet.
    wait_until_ms(froze_ms + BEFORE_LAPSE_MS);
    let bad = cluster.wait_leader();
    clocks[bad as usize - 1].set(-HOUR_S);
    cluster.wait_leader_but(Some(bad));
    clocks[bad as usize - 1].set(0);
    cluster.worker("worker-1").thaw();
    for run in &runs {
        assert_eq!(api.wait_ended(run).state, "succeeded");
    }
    wait_clock(&cluster, bad, true);
    cluster.wait_ready();
    // None of them started a second time.
    work.finish_beside(&cluster, &[&long]).check_undisturbed(&work);
}

/// PROTOCOL H4 and H5. All clocks agree, so no majority can stop the wrong time.
#[test]
#[ignore = "needs PostgreSQL and libfaketime"]
fn after_all_clocks_were_ahead_old_jobs_say_why_they_wait_until_an_admin_lifts_the_wait() {
    let mut cluster = Cluster::prepare(Options { workers: 1, ..Options::default() });
    let nodes = cluster.controllers.values_mut().chain(cluster.workers.values_mut());
    let clocks: Vec<Clock> = nodes.map(Clock::give).collect();
    cluster.start_all();
    cluster.wait_ready();
    let (api, witness) = (cluster.api(), &cluster.witness);
    let ticking =
        |name: &str| api.put(json!({"name": name, "schedule": "* * * * * *", "catch_up": "none", "command": witness.command("")}));
    let old = ticking("old");
    witness.wait_starts(&old, 1);

    let make_token = || api.call("POST", "/tokens", &[], Some(r#"{"name": "t", "grants": [{"role": "viewer"}]}"#)).expect(201);
    let token = make_token();

    clocks.iter().for_each(|clock| clock.set(365 * 24 * HOUR_S));
    let in_an_hour_ms = (now_ms() / 1_000 + HOUR_S) * 1_000;
    let ahead =
        eventually("the job fires by the wrong time", || witness.starts_of(&old).into_iter().find(|line| line.at_ms > in_an_hour_ms));
    make_token();
    clocks.iter().for_each(|clock| clock.set(0));

    assert!(api.get("/tokens").text.contains(token["id"].as_str().unwrap()), "the wrong clock has deleted a valid token");
    eventually("/readyz warns", || api.get("/readyz").text.contains("The clock was ahead").then_some(()));
    let warns = |line: &String| line.contains("the clock was ahead");
    eventually("a log warns", || cluster.controllers.values().any(|node| node.log().iter().any(warns)).then_some(()));
    let path = format!("/jobs/{}", old["id"]);
    eventually("the next fire is after those that ran", || {
        (instant_ms(&api.get(&path).expect(200)["next_fire_at"]) > ahead.at_ms).then_some(())
    });
    let why = format!("{path}/explain?at={}", instant(in_an_hour_ms));
    eventually("the explanation names the clock", || api.get(&why).text.contains("The clock was ahead").then_some(()));

    let new = witness.wait_starts(&ticking("new"), 3);
    assert!(new.iter().all(|line| line.at_ms < in_an_hour_ms), "{new:?}");
    let again = witness.starts_of(&old).into_iter().find(|line| (new[1].at_ms..in_an_hour_ms).contains(&line.at_ms));
    assert_eq!(again, None, "this instant already has a fate");

    assert!(api.get("/cluster").text.contains("chrono-flow cluster forgive-clock"));
    api.patch(&old, json!({"description": "edited while it waits"}));
    let follower = cluster.up().into_iter().find(|id| *id != cluster.wait_leader()).expect("three are up");
    let forgive = |flags: &[&str]| {
        let mut client = Command::new(env!("CARGO_BIN_EXE_chrono-flow"));
        client.args(["--server", &format!("http://{}", cluster.http_address(follower)), "cluster", "forgive-clock"]).args(flags);
        let output = client.stdin(Stdio::null()).output().expect("the client starts");
        (output.status.code(), String::from_utf8(output.stdout).expect("text"))
    };
    let (code, said) = forgive(&[]);
    assert!(code == Some(2) && said.contains("Jobs that wait until") && said.contains(&ahead.run), "{code:?} {said}");
    assert!(api.get("/ui/cluster").text.contains("/ui/cluster/forgive-clock"));
    assert!(api.get("/ui/cluster/forgive-clock").text.contains("will run a second time"));
    let fates = format!("/fates?from={}&to={}", instant(ahead.at_ms - 600_000), instant(ahead.at_ms + 600_000));
    let skipped_ahead = || api.get(&fates).expect(200)["total"]["skipped"].clone();
    eventually("the skipped runs count", || (skipped_ahead() != 0).then_some(()));
    let other = json!({"until": instant(in_an_hour_ms)}).to_string();
    assert_eq!(api.call("POST", "/cluster/forgive-clock", &[], Some(&other)).status, 409, "the admin was shown another wait");
    let (asked_ms, before) = (now_ms(), witness.starts_of(&old).len());
    assert_eq!(forgive(&["--yes"]).0, Some(0));
    let resumed = witness.wait_starts(&old, before + 2);
    assert_eq!(resumed.iter().filter(|line| (asked_ms..in_an_hour_ms).contains(&line.at_ms)).count(), resumed.len() - before);
    assert!(!api.get("/readyz").text.contains("The clock was ahead"));
    assert!(instant_ms(&api.get(&path).expect(200)["last_run"]["scheduled_at"]) < in_an_hour_ms, "no run of the wrong clock is the last");
    assert_eq!(api.get(&why).expect(200)["answer"], "It is due at that time, and has not run yet.");
    eventually("the skipped runs no longer count", || (skipped_ahead() == 0).then_some(()));
    for page in ["/ui/".to_owned(), format!("/ui/jobs/{}", old["id"])] {
        let skipped = api.runs_of(&old).into_iter().find(|row| row.is_skipped() && row.at_ms > in_an_hour_ms).expect("a year is missed");
        assert!(!api.get(&page).text.contains(&skipped.id), "{page} shows a row of the wrong clock as the newest");
    }
    assert!(api.get("/audit").text.contains("forgive_clock"));
    assert_eq!(forgive(&["--yes"]), (Some(0), "No job waits because of a clock.\n".to_owned()));
}

/// PROTOCOL H5. Its row comes after the counts of the wrong clock were dropped, like that of a run that its worker gives back late.
#[test]
#[ignore = "needs PostgreSQL and libfaketime"]
fn a_run_of_the_wrong_clock_that_ends_after_the_forgiveness_is_not_counted() {
    let mut cluster = Cluster::prepare(Options { workers: 1, ..Options::default() });
    let nodes = cluster.controllers.values_mut().chain(cluster.workers.values_mut());
    let clocks: Vec<Clock> = nodes.map(Clock::give).collect();
    cluster.start_all();
    cluster.wait_ready();
    let (api, witness) = (cluster.api(), &cluster.witness);
    let folder = tempfile::tempdir().expect("a folder");
    let release = folder.path().join("release");
    let in_an_hour_s = now_ms() / 1_000 + HOUR_S;
    let is_ahead = format!(r#"test "$(date -d "$CHRONO_FLOW_SCHEDULED_AT" +%s)" -gt {in_an_hour_s}"#);
    let command = witness.command(&format!("while {is_ahead} && ! test -e '{}'; do sleep 0.1; done", release.display()));
    let job = api.put(json!({"name": "held", "schedule": "* * * * * *", "catch_up": "none", "overlap": "skip", "command": command}));
    witness.wait_starts(&job, 1);

    clocks.iter().for_each(|clock| clock.set(24 * HOUR_S));
    let ahead = eventually("the job fires by the wrong time", || {
        witness.starts_of(&job).into_iter().find(|line| line.at_ms > in_an_hour_s * 1_000)
    });
    clocks.iter().for_each(|clock| clock.set(0));
    let total =
        |from_ms: i64, to_ms: i64| api.get(&format!("/fates?from={}&to={}", instant(from_ms), instant(to_ms))).expect(200)["total"].clone();
    let total_ahead = || total(ahead.at_ms - 600_000, ahead.at_ms + 600_000);
    eventually("the skipped runs count", || (total_ahead()["skipped"] != 0).then_some(()));
    eventually("/readyz warns", || api.get("/readyz").text.contains("The clock was ahead").then_some(()));
    let mut client = Command::new(env!("CARGO_BIN_EXE_chrono-flow"));
    client.args(["--server", &format!("http://{}", cluster.http_address(cluster.wait_leader())), "cluster", "forgive-clock", "--yes"]);
    assert!(client.stdin(Stdio::null()).output().expect("the client starts").status.success());
    eventually("the skipped runs no longer count", || (total_ahead()["skipped"] == 0).then_some(()));

    // `overlap` starts no other run before the held one has ended, and rows are written in the order of their ends.
    let succeeded_today = || total(now_ms() - 1_200_000, now_ms() + 600_000)["succeeded"].as_i64();
    let before = succeeded_today();
    std::fs::write(&release, "").expect("a file");
    assert_eq!(api.wait_ended(&ahead.run).state, "succeeded");
    eventually("a later run counts", || (succeeded_today() > before).then_some(()));
    assert_eq!(total_ahead()["succeeded"], 0, "{}", total_ahead());
}
