//! A backup carries every table and column from SQLite to PostgreSQL and back. The tests ask the databases for them, so new ones count.

use std::collections::BTreeSet;
use std::fs;

use rusqlite::params_from_iter;
use rusqlite::types::Value;
use tokio::runtime::Runtime;

use crate::backups::{Admin, FORMAT_1, count, database};
use crate::cluster::{Cluster, Options};
use crate::moved::{into_postgres, server, start};
use crate::wait::{eventually, now_ms};

/// Tables with at most one row. `SINGLE_ROWS` reads their columns that are carried.
const SINGLE: [&str; 3] = ["meta", "due", "restored"];
const SINGLE_ROWS: &str =
    "SELECT hex(cluster_id), newest_job, ledger, up_to, deleted_up_to = 5 AND run_count = (SELECT count(*) FROM runs) FROM meta, due";
const SINGLE_IN_BOTH: &str = "due.up_to meta.cluster_id meta.deleted_up_to meta.newest_job restored.backup_at restored.is_on_hold";
/// Each database keeps these for itself, and a restore derives them.
const ONLY_SQLITE: &str = "due.only meta.changes_up_to meta.checks meta.ledger meta.only meta.run_count meta.runs_up_to meta.timers_up_to";
const ONLY_POSTGRES: &str = "checks.is_one checks.number due.is_one lanes.ledger lanes.name lanes.up_to meta.is_one output_days.day \
                             run_days.day run_days.runs run_output.day runs.day runs.output_day";

struct Sql(Runtime, tokio_postgres::Client);

impl Sql {
    fn new(cluster: &Cluster) -> Sql {
        let runtime = Runtime::new().unwrap();
        let client = runtime.block_on(cluster.postgres.client(&cluster.postgres.url()));
        Sql(runtime, client)
    }

    fn run(&self, statements: &str) {
        self.0.block_on(self.1.batch_execute(statements)).unwrap();
    }

    fn texts(&self, query: &str) -> Vec<String> {
        self.0.block_on(self.1.query(query, &[])).unwrap().iter().map(|row| row.get(0)).collect()
    }

    fn wait_until_blocking(&self, table: &str) {
        let waiting = format!("SELECT mode FROM pg_locks WHERE NOT granted AND relation = '{table}'::regclass");
        eventually("somebody waits for the lock", || self.texts(&waiting).pop());
    }
}

/// Table, column and type.
fn columns(sqlite: &rusqlite::Connection) -> Vec<(String, String, String)> {
    let all = "SELECT t.name, c.name, c.type FROM sqlite_schema t, pragma_table_info(t.name) c
               WHERE t.type = 'table' AND t.name NOT IN ('sqlite_sequence', 'refinery_schema_history')";
    sqlite.prepare(all).unwrap().query_map([], |row| row.try_into()).unwrap().map(Result::unwrap).collect()
}

/// A value that is not NULL and not a default, and that retention keeps.
fn sample(number: i64, (table, column, kind): &(String, String, String)) -> Value {
    match (&**column, &**kind) {
        ("id", _) if table == "set_aside" => 1.into(),
        ("id" | "job_id", "INTEGER") => 77.into(),
        ("is_enabled" | "output_truncated", _) => 1.into(),
        (_, "INTEGER") if column.ends_with("_at") => (now_ms() + number).into(),
        (_, "INTEGER") => (100_000_000 + number).into(),
        ("spec" | "labels" | "content", _) => r#"{"command":"true \"ä\"","name":"planted"}"#.to_owned().into(),
        (_, "TEXT") => format!("{column} \0 \u{1A}\u{E000} \\ \n ä").into(),
        // As the id of a run, it has version 7 and a time.
        _ => vec![0x7E; 16].into(),
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn every_column_of_every_table_arrives() {
    let mut cluster = Cluster::prepare(Options { controllers: 1, workers: 0, ..Options::default() });
    let mut original = server(&cluster, "original", 1);
    let (_, admin) = start(&cluster, &mut original, 1);
    let sqlite = database(&original.data_dir());
    let (all, mut planted) = (columns(&sqlite), Vec::new());
    for columns in all.chunk_by(|a, b| a.0 == b.0).filter(|columns| !SINGLE.contains(&&*columns[0].0)) {
        let row: Vec<Value> = (0..).zip(columns).map(|(number, column)| sample(number, column)).collect();
        let (table, marks) = (&columns[0].0, vec!["?"; row.len()].join(", "));
        sqlite.execute(&format!("INSERT INTO {table} VALUES ({marks})"), params_from_iter(&row)).unwrap();
        planted.push((format!("SELECT * FROM {table} INTERSECT VALUES ({marks})"), row));
    }
    let ahead = now_ms() + 3_600_000;
    sqlite.execute_batch(&format!("UPDATE meta SET newest_job = 99, deleted_up_to = 5; UPDATE due SET up_to = {ahead}")).unwrap();
    admin.ok("backup there");
    original.stop();
    let single = |sqlite: &rusqlite::Connection| -> (String, i64, i64, i64, bool) {
        sqlite.query_row(SINGLE_ROWS, [], |row| row.try_into()).unwrap()
    };
    let (id, _, ledger, ..) = single(&sqlite);

    fs::remove_file(cluster.path("secret")).unwrap();
    admin.ok(&format!("restore there {}", into_postgres(&cluster)));
    let sql = Sql::new(&cluster);
    assert_eq!(sql.texts("SELECT DISTINCT ledger::text FROM lanes"), [ledger.to_string()]);
    assert_eq!(sql.texts("SELECT runs::text FROM run_days"), ["1"]);
    let places = "SELECT tableoid::regclass::text FROM runs UNION ALL SELECT tableoid::regclass::text FROM run_output";
    assert_eq!(sql.texts(places), ["runs_undated", "run_output_undated"], "the run has a backfill");
    let of_sqlite: BTreeSet<String> = all.iter().map(|(table, column, _)| format!("{table}.{column}")).collect();
    let of_postgres = BTreeSet::from_iter(sql.texts(
        "SELECT table_name || '.' || column_name FROM information_schema.columns JOIN pg_class ON relname = table_name
         WHERE table_schema = 'public' AND NOT relispartition AND table_name <> 'chrono_flow_schema'",
    ));
    let mut in_both = &of_sqlite & &of_postgres;
    in_both.retain(|name| SINGLE.iter().any(|table| name.starts_with(&format!("{table}."))));
    let found = [&of_sqlite - &of_postgres, &of_postgres - &of_sqlite, in_both].map(|names| Vec::from_iter(names).join(" "));
    assert_eq!(found, [ONLY_SQLITE, ONLY_POSTGRES, SINGLE_IN_BOTH], "carry new columns in src/store/transfer.rs");

    cluster.start_all();
    cluster.wait_ready();
    // A row that is committed during the backup is not in its snapshot.
    sql.run("BEGIN; LOCK TABLE set_aside; INSERT INTO unexplained VALUES (9000000000000, 1, 'too late')");
    let backup = admin.command("", "backup back").spawn().unwrap();
    sql.wait_until_blocking("set_aside");
    sql.run("COMMIT");
    assert!(backup.wait_with_output().unwrap().status.success());
    admin.ok("restore back --data-dir returned");
    assert_eq!(count(&cluster.path("returned"), "unexplained"), 1);
    let returned = database(&cluster.path("returned"));
    assert!(planted.len() >= 11);
    for (query, row) in planted {
        assert!(returned.prepare(&query).unwrap().exists(params_from_iter(row)).unwrap(), "src/store/transfer.rs loses a part of {query}");
    }
    let ledger = sql.texts("SELECT ledger::text FROM lanes")[0].parse().unwrap();
    assert_eq!(single(&returned), (id, 99, ledger, ahead, true));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_restore_into_postgresql_is_all_or_nothing_and_overwrites_nothing() {
    let cluster = Cluster::prepare(Options { controllers: 0, workers: 0, ..Options::default() });
    let (admin, sql, place) = (Admin::new(cluster.path(""), ""), Sql::new(&cluster), into_postgres(&cluster));
    let whole = &fs::read(FORMAT_1).unwrap();
    fs::write(cluster.path("file"), whole).unwrap();
    fs::write(cluster.path("cut"), &whole[..whole.len() - 1]).unwrap();
    let restore = format!("restore file {place}");
    admin.fails(&restore, "another cluster secret");
    fs::remove_file(cluster.path("secret")).unwrap();
    admin.fails(&format!("restore cut {place}"), "cut off");
    admin.ok(&format!("{restore} --dry-run"));
    assert!(sql.texts("SELECT tablename::text FROM pg_tables WHERE schemaname = 'public'").is_empty() && !cluster.path("secret").exists());

    // The restore writes this table last.
    admin.ok(&format!("migrate --database-url {}", cluster.postgres.url()));
    sql.run("BEGIN; LOCK TABLE restored");
    let mut interrupted = admin.command("", &restore).spawn().unwrap();
    sql.wait_until_blocking("restored");
    interrupted.kill().unwrap();
    interrupted.wait().unwrap();
    sql.run("COMMIT");
    assert!(sql.texts("SELECT name FROM jobs").is_empty());

    admin.ok(&restore);
    admin.fails(&restore, "it belongs to a cluster");
    sql.run("UPDATE meta SET cluster_id = NULL");
    admin.fails(&restore, "has rows");
    assert_eq!(sql.texts("SELECT job_name FROM runs"), ["report"]);
    assert_eq!(sql.texts("SELECT (deleted_up_to IS NULL)::text FROM meta"), ["true"], "an older backup does not know");
}
