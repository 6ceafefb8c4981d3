//! Edits, pauses and deletions at random moments: each instant belongs to one revision, and runs that were taken back never start.

use serde_json::json;

use crate::cluster::Cluster;
use crate::random::{OnPanic, Random, seeds};
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::{Job, Work, says_revision};

const CHANGES: u64 = 60;

#[test]
#[ignore = "needs PostgreSQL"]
fn changes_at_random_moments_neither_lose_nor_duplicate_a_fire() {
    let seed = seeds(1).next().expect("a seed");
    let _named = OnPanic(seed);
    let mut random = Random(seed);
    let cluster = Cluster::start();
    let mut work = Work::default();
    for number in 1..=4 {
        work.add(&cluster, &format!("edited-{number}"), 1, &says_revision(1), json!({}));
    }
    for number in 1..=2 {
        work.add(&cluster, &format!("paused-{number}"), 1, "w end", json!({}));
    }
    let mut is_paused = [false; 2];
    for change in 0..CHANGES {
        // Uses any controller.
        let api = cluster.api_of(1 + random.below(3));
        match random.below(10) {
            0..6 => work.jobs[random.below(4) as usize].edit(&api, &cluster),
            6..9 => {
                let which = random.below(2) as usize;
                let job = &mut work.jobs[4 + which];
                if is_paused[which] {
                    job.resume(&api)
                } else {
                    job.pause(&api)
                }
                is_paused[which] = !is_paused[which];
            }
            _ => {
                let job = work.add_by(&api, &cluster, &format!("deleted-{change}"), 1, "w end", json!({}));
                wait_until_ms(now_ms() + random.below(4_000) as i64);
                job.delete(&api);
            }
        }
        wait_until_ms(now_ms() + random.below(500) as i64);
    }
    work.finish(&cluster).check_undisturbed(&work);
}

/// How long jobs are edited while leaders are killed. CHRONO_FLOW_EDITS_S sets a longer time.
fn edits_ms() -> i64 {
    std::env::var("CHRONO_FLOW_EDITS_S").map_or(15, |text| text.parse().expect("a number of seconds")) * 1_000
}

#[test]
#[ignore = "needs PostgreSQL"]
fn each_fire_uses_the_current_version_of_a_job_during_edits_and_leader_kills() {
    let mut cluster = Cluster::start();
    let mut work = Work::default();
    work.add(&cluster, "edited", 1, &says_revision(1), json!({}));
    let until_ms = now_ms() + edits_ms();
    let (mut kill_at_ms, mut dead): (i64, Option<u64>) = (now_ms() + 3_000, None);
    while now_ms() < until_ms {
        if now_ms() >= kill_at_ms {
            kill_at_ms += 2_500;
            match dead.take() {
                Some(id) => cluster.controller(id).start(),
                None => {
                    let leader = cluster.wait_leader();
                    cluster.controller(leader).kill();
                    dead = Some(leader);
                }
            }
        }
        let (started_ms, api) = (now_ms(), cluster.api());
        work.job("edited").edit(&api, &cluster);
        wait_until_ms(started_ms + 100);
    }
    if let Some(id) = dead {
        cluster.controller(id).start();
    }
    cluster.wait_ready();
    eprintln!("{} revisions", work.jobs[0].value["revision"]);
    work.finish(&cluster).check_undisturbed(&work);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_pause_reports_the_runs_that_an_unreachable_worker_may_still_start() {
    let mut cluster = Cluster::start();
    let mut work = Work::default();
    for number in 1..=4 {
        work.add(&cluster, &format!("tick-{number}"), 1, "w end", json!({}));
    }
    cluster.witness.wait_starts(&work.jobs[3].value, 4);
    cluster.worker("worker-1").freeze();
    let api = cluster.api();
    let pause = |job: &Job| api.patch(&job.value, json!({"is_enabled": false}))["pending_revocations"].as_u64().unwrap_or(0);
    let pending: Vec<u64> = work.jobs.iter().map(pause).collect();
    assert!(pending.iter().any(|count| *count > 0), "worker-1 had something of them, and could not be asked: {pending:?}");
    cluster.worker("worker-1").thaw();
    for job in &mut work.jobs {
        let path = format!("/jobs/{}", job.id());
        let is_settled = || api.get(&path).expect(200)["pending_revocations"].as_u64().unwrap_or(0) == 0;
        eventually("nothing is pending", || is_settled().then_some(()));
        // A run is no longer pending when its process exists. The command writes to the witness a moment later.
        for row in api.runs_of(&job.value).iter().filter(|row| row.is_started) {
            cluster.witness.wait_word(&row.id, "start");
        }
        let seen = cluster.witness.starts_of(&job.value).len();
        wait_until_ms(now_ms() + 1_000);
        assert_eq!(cluster.witness.starts_of(&job.value).len(), seen, "{} started", job.name);
        job.was_paused(api.get(&path).expect(200));
    }
    work.finish(&cluster).check_undisturbed(&work);
}
