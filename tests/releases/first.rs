//! The upgrade from release 1 (`src/upgrade`): files that move aside, reports, fires around the stop, crashes, and the schemas.

use std::fs;
use std::process::Command;

use chrono_flow::failpoint::UPGRADE_NAMES;
use serde_json::Value;

use crate::api::{Api, Row, instant_ms};
use crate::node::Node;
use crate::postgres::Postgres;
use crate::stored::{Standalone, Stored, check_no_error, check_same, check_whole, cluster, items, psql, run};
use crate::wait::{eventually, now_ms};

const QUIET: &str = "1-ff7d103";
const BUSY: &str = "1-ff7d103-busy";

fn report(node: &Node, of: &str) -> String {
    fs::read_to_string(node.data_dir().join(format!("release-1/{of}-report.txt"))).unwrap()
}

/// Waits until the job `tick` of the busy data runs again, which fires every second. Checks that no fire is in the history twice. Returns
/// its rows, oldest first, and the number of gaps between them.
#[track_caller]
fn ticks(api: &Api) -> (Vec<Value>, usize) {
    let (began, rows) = (now_ms(), || items(&api.get("/jobs/1/runs?limit=10000").expect(200)).to_vec());
    let is_new = |row: &Value| row["state"] == "succeeded" && instant_ms(&row["scheduled_at"]) > began;
    let rows: Vec<Value> = eventually("it fires again", || Some(rows()).filter(|rows| rows.iter().any(is_new))).into_iter().rev().collect();
    let mut gaps = 0;
    for pair in rows.windows(2) {
        let first = if pair[1]["skipped_from"].is_null() { &pair[1]["scheduled_at"] } else { &pair[1]["skipped_from"] };
        let step_ms = instant_ms(first) - instant_ms(&pair[0]["scheduled_at"]);
        assert!(step_ms >= 1_000, "a fire has two fates: {pair:#?}");
        gaps += usize::from(step_ms > 1_000);
    }
    (rows, gaps)
}

/// The fires without a record are not caught up. They are one gap, until a ledger that began at level 7 gives that an unknown row. Returns
/// the rows of `tick`.
#[track_caller]
fn check_outage_is_unknown(api: &Api) -> Vec<Value> {
    let (rows, gaps) = ticks(api);
    assert_eq!(gaps + rows.iter().filter(|row| row["reason"] == "unknown").count(), 1, "{rows:#?}");
    rows
}

#[test]
fn log_and_journal_move_aside_and_the_reports_name_what_is_lost() {
    let stored = Stored::of(BUSY);
    let mut standalone = Standalone::with(&stored);
    let kept = ["raft/identity", "worker/journal-0000000001", "worker/worker.id"];
    let before = kept.map(|file| fs::read(standalone.path(file)).unwrap());
    let api = standalone.start();
    check_whole(&api, &stored.said("standalone"));
    assert_eq!(kept.map(|file| fs::read(standalone.path(&format!("release-1/{file}"))).unwrap()), before);
    assert!(standalone.path("release-1/raft/log.redb").exists());
    assert!(report(&standalone.node, "journal").contains("the worker starts with a new journal"));

    // A retry waited for its time, and a manual run for its worker.
    let (report, log) = (report(&standalone.node, "log"), standalone.node.log().join("\n"));
    for (name, attempt) in [("retries%20tomorrow", 2), ("every%20field", 1)] {
        let runs = api.get(&format!("/jobs/{}/runs", api.get(&format!("/jobs/by-name/{name}")).expect(200)["id"])).expect(200);
        let run = items(&runs).iter().find(|run| run["attempt"] == attempt).unwrap();
        assert!(run["state"] == "skipped" && run["error"].as_str().unwrap().contains("stopped for an upgrade"), "{run}");
        let line = format!("run {} of job {}", run["id"].as_str().unwrap(), run["job_name"]);
        assert!(report.contains(&line) && log.contains(&line), "{line}\n{report}");
    }
    check_no_error(&standalone.node);
}

#[test]
fn every_fire_has_one_fate_and_catch_up_applies_to_the_time_of_the_upgrade() {
    let mut standalone = Standalone::with(&Stored::of(BUSY));
    let (rows, gaps) = ticks(&standalone.start());
    assert_eq!(gaps, 0, "{rows:#?}");
    assert!(rows.iter().filter(|row| row["trigger"] == "catch_up").count() >= 3, "{rows:#?}");
    // Release 1 had decided some fires that it did not start. They are decided again, except for the first one: at that instant, the fire
    // of another job already had its fate.
    let given_up: Vec<&Value> = rows.iter().filter(|row| row["error"].is_string()).collect();
    assert_eq!(given_up.iter().map(|row| &row["scheduled_at"]).collect::<Vec<_>>(), ["2026-12-25T23:39:02Z"]);
    assert!(report(&standalone.node, "log").contains(given_up[0]["id"].as_str().unwrap()));

    // Only one ledger continues release 1. Its successor must not catch up on the same fires.
    standalone.node.stop();
    fs::remove_dir_all(standalone.path("raft")).unwrap();
    ticks(&standalone.start());
}

#[test]
fn without_its_log_the_database_opens_and_no_fire_repeats() {
    let stored = Stored::of(BUSY);
    let mut standalone = Standalone::with(&stored);
    fs::remove_dir_all(standalone.path("raft")).unwrap();
    let api = standalone.start();
    check_whole(&api, &stored.said("standalone"));
    check_outage_is_unknown(&api);
    assert!(report(&standalone.node, "log").contains("nobody knows which fires release 1 has run"));
}

#[test]
fn a_log_without_its_database_is_refused_and_stays() {
    let mut standalone = Standalone::with(&Stored::of(QUIET));
    let database = standalone.path("chrono-flow.sqlite");
    fs::remove_file(&database).unwrap();
    assert!(standalone.refusal().contains("But this database is empty"));
    fs::copy(Standalone::with(&Stored::of(BUSY)).path("chrono-flow.sqlite"), &database).unwrap();
    assert!(standalone.refusal().contains("But this database belongs to cluster"));
    assert!(standalone.path("raft/log.redb").exists() && !standalone.path("release-1").exists());
}

#[test]
fn the_id_of_a_job_that_is_gone_from_the_database_is_not_used_again() {
    let mut standalone = Standalone::with(&Stored::of(QUIET));
    // Release 1 forgets deleted jobs after a while.
    let database = rusqlite::Connection::open(standalone.path("chrono-flow.sqlite")).unwrap();
    assert_eq!(database.execute("DELETE FROM jobs WHERE id >= 6", []).unwrap(), 2);
    drop(database);
    assert_eq!(standalone.start().create_manual("new", "true")["id"], 8);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_cluster_gets_the_runs_that_only_its_newest_log_has() {
    let (stored, mut cluster) = (Stored::of(BUSY), cluster());
    let said = stored.said("cluster");
    stored.give_all(&cluster);
    cluster.start_all();
    cluster.wait_ready();
    let api = cluster.api();
    check_whole(&api, &said);
    let (rows, gaps) = ticks(&api);
    assert_eq!(gaps, 0, "{rows:#?}");

    // `ledger` has the runs as the leader of release 1 showed them, while its database was away.
    let unrecorded = items(&said["ledger"]).iter().filter(|run| items(&said["runs"]).iter().all(|known| known["id"] != run["id"]));
    let unrecorded: Vec<&Value> = unrecorded.filter(|run| run["finished_at"].is_string()).collect();
    assert!(unrecorded.len() > 15);
    let (of_log, of_journal) = (report(&cluster.controllers[&1], "log"), report(&cluster.workers["worker-1"], "journal"));
    for old in unrecorded {
        let id = old["id"].as_str().unwrap();
        let new = api.get(&format!("/runs/{id}")).expect(200);
        check_same(old, &new, id);
        let has_output = old["output_bytes"] != 0;
        assert_eq!((new["output_missing"].is_string(), of_log.contains(id)), (has_output, has_output), "{new}\n{of_log}");
        if has_output {
            let output = fs::read(cluster.workers["worker-1"].data_dir().join("release-1/output").join(id)).unwrap();
            assert!(old["output_bytes"] == output.len() && of_journal.contains(id), "{old}\n{of_journal}");
        }
    }
    let all = api.runs();
    for old in items(&said["ledger"]) {
        let is_its_fate = |row: &&Row| {
            let at_ms = instant_ms(&old["scheduled_at"]);
            old["job_id"] == row.job
                && old["attempt"] == row.attempt
                && (row.skipped.map_or(row.at_ms, |(first_ms, _)| first_ms)..=row.at_ms).contains(&at_ms)
        };
        assert_eq!(all.iter().filter(is_its_fate).count(), 1, "{old}");
    }
    for node in cluster.controllers.values() {
        assert!(report(node, "log").contains("\"retries tomorrow\""), "every controller reports");
        check_no_error(node);
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_log_that_lags_does_not_say_alone_where_the_schedules_go_on() {
    let (stored, mut cluster) = (Stored::of(BUSY), cluster());
    stored.give(&cluster.controllers[&1]);
    stored.load(&cluster.postgres.url());
    cluster.start_all();
    cluster.wait_ready();
    // The fires of the other logs have run, but are not in the history. They must not be caught up.
    let rows = check_outage_is_unknown(&cluster.api());
    assert!(rows.iter().all(|row| row["skipped_count"].is_null() || row["reason"] == "unknown"), "{rows:#?}");
    assert!(report(&cluster.controllers[&1], "log").contains("the logs of most controllers are missing"));
}

/// Lets the node die when it reaches this place.
fn doom(node: &mut Node, place: &str) {
    let file = node.dir().join("failpoint");
    fs::write(&file, place).unwrap();
    node.env = vec![("CHRONO_FLOW_FAILPOINT", file)];
}

#[test]
fn one_machine_survives_a_crash_at_every_step() {
    let stored = Stored::of(BUSY);
    let said = stored.said("standalone");
    let survive = |place: &str| {
        let mut standalone = Standalone::with(&stored);
        doom(&mut standalone.node, place);
        standalone.node.start();
        assert_eq!(standalone.node.wait_exit().code(), None, "{place}");
        let api = standalone.start();
        check_whole(&api, &said);
        assert_eq!(ticks(&api).1, 0, "{place}");
        assert!(report(&standalone.node, "log").contains("\"retries tomorrow\""), "{place}");
        assert!(standalone.path("release-1/raft/log.redb").exists() && standalone.path("release-1/worker/journal-0000000001").exists());
    };
    for places in UPGRADE_NAMES.chunks(3) {
        std::thread::scope(|scope| places.iter().for_each(|place| drop(scope.spawn(|| survive(place)))));
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_cluster_survives_crashes_at_every_step() {
    let (stored, mut cluster) = (Stored::of(QUIET), cluster());
    let said = stored.said("cluster");
    for place in UPGRADE_NAMES {
        stored.give_all(&cluster);
        cluster.controllers.values_mut().chain(cluster.workers.values_mut()).for_each(|node| doom(node, place));
        cluster.start_all();
        let mut deaths = 0;
        eventually("the cluster is ready", || {
            for node in cluster.controllers.values_mut().chain(cluster.workers.values_mut()) {
                if node.has_exited() {
                    assert_eq!(node.wait_exit().code(), None, "{place}: {}", node.name);
                    deaths += 1;
                    node.start();
                }
            }
            let answer = |id| cluster.api_of(id).try_call("GET", "/readyz", &[], None);
            let is_ready = |id| answer(id).is_ok_and(|answer| answer.status == 200 && !answer.text.contains("No worker"));
            (1..=3).all(is_ready).then_some(())
        });
        assert!(deaths > 0, "{place}");
        check_whole(&cluster.api(), &said);
        for node in cluster.controllers.values_mut() {
            assert!(report(node, "log").contains("Everything is carried over"), "{place}: {}", report(node, "log"));
            node.kill();
        }
        cluster.worker("worker-1").kill();
    }
}

#[test]
fn a_converted_sqlite_database_has_the_schema_of_a_new_one() {
    let schema = |mut standalone: Standalone| {
        standalone.start();
        standalone.node.stop();
        let database = rusqlite::Connection::open(standalone.path("chrono-flow.sqlite")).unwrap();
        let query = "SELECT replace(sql, '\"', '') FROM sqlite_schema WHERE sql IS NOT NULL AND name NOT LIKE 'release_1%' ORDER BY name";
        let mut rows = database.prepare(query).unwrap();
        rows.query_map([], |row| row.get(0)).unwrap().collect::<Result<Vec<String>, _>>().unwrap()
    };
    assert_eq!(schema(Standalone::with(&Stored::of(QUIET))), schema(Standalone::new()));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn migrate_gives_postgres_the_schema_of_a_new_database() {
    const SCHEMA: &str = "
        WITH tables AS (
            SELECT oid, relname FROM pg_class
            WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition AND relname NOT LIKE 'release_1%')
        SELECT concat_ws(' ', relname, attname, format_type(atttypid, atttypmod), attnotnull, atthasdef, attidentity, attcollation)
        FROM tables JOIN pg_attribute ON attrelid = oid WHERE attnum > 0 AND NOT attisdropped
        UNION ALL SELECT pg_get_indexdef(indexrelid) FROM tables JOIN pg_index ON indrelid = oid
        UNION ALL SELECT relname || ' ' || pg_get_constraintdef(pg_constraint.oid) FROM tables JOIN pg_constraint ON conrelid = tables.oid
        ORDER BY 1";
    let postgres = Postgres::start();
    let migrate = || {
        let flags = ["migrate", "--database-url", &postgres.flag_url(), "--database-password-file", &postgres.password_file()];
        let said = run(Command::new(env!("CARGO_BIN_EXE_chrono-flow")).args(flags));
        (said.contains("converted the database of release 1"), run(psql(&postgres.url()).args(["--command", SCHEMA])))
    };
    let (is_converted, new) = migrate();
    assert!(!is_converted);
    Stored::of(QUIET).load(&postgres.url());
    let aside = "INSERT INTO set_aside (run_id, what, error) SELECT id, what, 'why' FROM runs, unnest('{run,output at 0}'::text[]) AS what";
    run(psql(&postgres.url()).args(["--command", aside]));
    for is_first in [true, false] {
        let (is_converted, schema) = migrate();
        assert_eq!((is_converted, schema.lines().collect::<Vec<_>>()), (is_first, new.lines().collect()));
    }
    assert_eq!(run(psql(&postgres.url()).args(["--command", "SELECT count(*) FROM set_aside"])).trim(), "32");
}
