//! PostgreSQL is down. Schedules and changes continue, and afterwards the database matches the witness and all responses.
//! Or somebody forges its rows, and the jobs stay as they are.

use serde_json::json;

use crate::api::instant_ms;
use crate::cluster::Cluster;
use crate::wait::{eventually, now_ms, wait_until_ms};
use crate::work::{Work, says_revision};

const QUIET_MS: i64 = 4_000;

/// Creates, edits, runs, pauses and deletes jobs through each controller.
#[track_caller]
fn check_writes(cluster: &Cluster, work: &mut Work) {
    for id in cluster.up() {
        let api = cluster.api_of(id);
        let name = format!("made-by-{id}-{}", now_ms());
        work.add_by(&api, cluster, &name, 1, &says_revision(1), json!({})).edit(&api, cluster);
        let asked = api.create_manual(&format!("asked-{name}"), "true");
        let run = api.run_now(&asked, None);
        assert_eq!(api.wait_ended(run["id"].as_str().expect("an id")).state, "succeeded");
        assert_eq!(api.patch(&asked, json!({"is_enabled": false}))["is_enabled"], false);
        api.delete(&asked);
    }
}

/// Jobs and recent runs can be read from each controller, and each reports the problem.
#[track_caller]
fn check_reads(cluster: &Cluster, work: &Work) {
    let newest = cluster.witness.starts_of(&work.jobs[0].value).pop().expect("it runs");
    for id in cluster.up() {
        let api = cluster.api_of(id);
        let jobs = api.get("/jobs");
        assert_eq!(jobs.header("x-chrono-flow-source"), Some("ledger"));
        assert_eq!(jobs.expect(200).as_array().map(Vec::len), Some(work.jobs.len()));
        assert_eq!(api.get("/jobs?name=long").expect(200)[0]["name"], "long");
        assert_eq!(api.get("/jobs?label=unknown").expect(200), json!([]));
        assert_eq!(api.wait_ended(&newest.run).state, "succeeded");
        eventually("it says so, and does its part", || {
            let answer = api.get("/readyz");
            let warnings = answer.json()["warnings"].to_string();
            (answer.status == 200 && warnings.contains("The database is unreachable")).then_some(())
        });
    }
}

/// Checks that the database has every revision of every job.
#[track_caller]
fn check_record(cluster: &Cluster, work: &Work) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let revisions = |job: i64| {
        runtime.block_on(async {
            let client = cluster.postgres.client(&cluster.postgres.url()).await;
            let query = "SELECT revision, updated_at, effective_from FROM job_revisions WHERE job_id = $1 ORDER BY revision";
            let rows = client.query(query, &[&job]).await.expect("an answer");
            rows.iter().map(|row| (row.get::<_, i64>(0), row.get::<_, i64>(1), row.get::<_, i64>(2))).collect::<Vec<_>>()
        })
    };
    for job in &work.jobs {
        let last = job.value["revision"].as_i64().expect("a revision");
        let last = (last, instant_ms(&job.value["updated_at"]), instant_ms(&job.value["effective_from"]));
        let known = eventually("it is recorded", || Some(revisions(job.id())).filter(|known| known.last() == Some(&last)));
        assert_eq!(known.len() as i64, last.0, "{known:?}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn while_the_database_is_away_for_half_a_minute_everything_goes_on_and_nothing_is_missing_afterwards() {
    let mut cluster = Cluster::start();
    let mut work = Work::start(&cluster);
    wait_until_ms(now_ms() + QUIET_MS);
    cluster.postgres.stop();
    let stopped_ms = now_ms();
    check_writes(&cluster, &mut work);
    let ticks = |cluster: &Cluster, work: &Work| cluster.witness.starts_of(&work.jobs[0].value).len();
    let before = ticks(&cluster, &work);
    eventually("fires go on", || (ticks(&cluster, &work) >= before + 4).then_some(()));
    check_reads(&cluster, &work);
    wait_until_ms(stopped_ms + 30_000);
    check_writes(&cluster, &mut work);
    cluster.postgres.start_again();
    cluster.wait_ready();
    wait_until_ms(now_ms() + QUIET_MS);
    work.finish(&cluster).check_undisturbed(&work);
    check_record(&cluster, &work);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn all_controllers_may_restart_while_the_database_is_away() {
    let mut cluster = Cluster::start();
    let mut work = Work::start(&cluster);
    wait_until_ms(now_ms() + QUIET_MS);
    cluster.postgres.stop();
    let stopped_ms = now_ms();
    wait_until_ms(stopped_ms + 2_000);
    for node in cluster.controllers.values_mut() {
        node.kill();
    }
    for node in cluster.controllers.values_mut() {
        node.start();
    }
    cluster.wait_leader();
    let before = cluster.witness.starts_of(&work.jobs[0].value).len();
    cluster.witness.wait_starts(&work.jobs[0].value, before + 4);
    for id in cluster.up() {
        eventually("the API is served", || cluster.view(id));
    }
    check_writes(&cluster, &mut work);
    check_reads(&cluster, &work);
    wait_until_ms(stopped_ms + 12_000);
    cluster.postgres.start_again();
    cluster.wait_ready();
    wait_until_ms(now_ms() + QUIET_MS);
    work.finish(&cluster).check_undisturbed(&work);
    check_record(&cluster, &work);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_hanging_or_crashed_database_is_treated_as_unavailable() {
    let mut cluster = Cluster::start();
    let mut work = Work::start(&cluster);
    wait_until_ms(now_ms() + QUIET_MS);
    cluster.postgres.pause();
    let paused_ms = now_ms();
    let before = cluster.witness.starts_of(&work.jobs[0].value).len();
    cluster.witness.wait_starts(&work.jobs[0].value, before + 5);
    check_writes(&cluster, &mut work);
    wait_until_ms(paused_ms + 12_000);
    cluster.postgres.resume();
    wait_until_ms(now_ms() + 1_000);
    cluster.postgres.stop_immediate();
    wait_until_ms(now_ms() + 2_000);
    cluster.postgres.start_again();
    cluster.wait_ready();
    wait_until_ms(now_ms() + QUIET_MS);
    work.finish(&cluster).check_undisturbed(&work);
    check_record(&cluster, &work);
}

/// Runs a statement in the database. Returns the number of rows that it has found or changed.
fn execute(cluster: &Cluster, statement: &str) -> u64 {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let client = cluster.postgres.client(&cluster.postgres.url()).await;
        client.execute(statement, &[]).await.expect("an answer")
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_job_that_is_forged_in_the_database_runs_its_old_command_under_a_new_leader() {
    let mut cluster = Cluster::start();
    let job = cluster.api().put(json!({"name": "victim", "schedule": "* * * * * *", "command": cluster.witness.command("w genuine")}));
    for table in ["jobs", "job_revisions"] {
        let forge = format!("UPDATE {table} SET revision = revision + 100, spec = replace(spec::text, 'w genuine', 'w forged')::json");
        eventually("the job is recorded, and forged", || (execute(&cluster, &forge) > 0).then_some(()));
    }
    assert_eq!(execute(&cluster, "SELECT id FROM jobs WHERE spec::text LIKE '%w forged%'"), 1);
    let leader = cluster.wait_leader();
    cluster.controller(leader).kill();
    cluster.wait_leader_but(Some(leader));
    cluster.api().put(json!({"name": "later", "command": "true"}));
    eventually("the new leader uses the database", || (execute(&cluster, "SELECT id FROM jobs WHERE name = 'later'") > 0).then_some(()));

    // A new job counts from the watermark on. So later fires are not decided yet.
    let watermark_ms = instant_ms(&cluster.api().put(json!({"name": "last", "command": "true"}))["effective_from"]);
    let line =
        eventually("the job runs", || cluster.witness.lines().into_iter().find(|line| line.word != "start" && line.at_ms > watermark_ms));
    assert_eq!(line.word, "genuine");
    assert_eq!(cluster.api().get(&format!("/jobs/{}", job["id"])).expect(200)["command"], job["command"]);
}
