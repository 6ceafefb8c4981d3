//! Tests of a server that others use too: missing rights, the tables of another program, and backups.

use std::io::Read;
use std::process::{Command, Stdio};

use chrono_flow_model::{JobId, RunState};
use chrono_flow_store::postgres::{PostgresConfig, PostgresStore, migrate};
use chrono_flow_store::{HistoryWriter, Retention};

use super::{OnPostgres, until};
use crate::postgres_server::{Postgres, binaries};
use crate::suite::{LEDGER, NOON, open_fresh, record, run, run_id};

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;
const ALL: Retention = Retention { older_than: None, runs_max: Some(0), batch_max: 100 };

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn the_sql_in_a_refusal_mends_its_cause() {
    let server = Postgres::start();
    let admin = server.client(&server.url()).await;
    admin.batch_execute(r#"CREATE USER "App's" PASSWORD 'word'"#).await.unwrap();
    let fresh =
        "DROP SCHEMA IF EXISTS public, chrono_flow CASCADE; ALTER ROLE \"App's\" IN DATABASE postgres RESET ALL; CREATE SCHEMA public";
    let config = PostgresConfig::new(&format!("postgres://App's:word@127.0.0.1:{}/postgres", server.port()));
    let open = "GRANT ALL ON SCHEMA public TO PUBLIC";
    for (has_tables, setup, cause) in [
        (false, format!("{open}; REVOKE CONNECT ON DATABASE postgres FROM PUBLIC"), "GRANT CONNECT"),
        (false, "GRANT USAGE ON SCHEMA public TO PUBLIC".into(), "must create tables in the schema public"),
        (false, String::new(), "must create tables in the schema public"),
        (false, "DROP SCHEMA public".into(), "No schema"),
        (false, format!("{open}; CREATE TABLE jobs (title TEXT)"), "tables of another program"),
        (true, "CREATE TABLE runs_of_others ()".into(), "which belong to chrono"),
    ] {
        admin.batch_execute(&format!("{fresh}; {setup}")).await.unwrap();
        if has_tables {
            let store = PostgresStore::open(&PostgresConfig::new(&server.url())).unwrap();
            store.claim(LEDGER).await.unwrap();
            record(&store, 1, &[run(1, JobId(1), NOON - DAY_MS, RunState::Failed)]).await;
        }
        let store = PostgresStore::open(&config).unwrap();
        let why = store.check().await.unwrap_err().to_string();
        assert!(why.contains(cause), "{setup}: {why}");
        assert_eq!(migrate(&config).await.unwrap_err().to_string(), why);
        let (_, sql) = why.split_once("As an admin, run").and_then(|(_, rest)| rest.split_once(": ")).expect(&why);
        admin.batch_execute(sql).await.expect(sql);
        store.claim(LEDGER).await.expect(&why);
        record(&store, 1, &[run(2, JobId(1), NOON, RunState::Failed)]).await;
        assert_eq!(store.prune_runs(ALL).await, Ok(1 + u64::from(has_tables)), "{why}");
    }
    let left = "SELECT string_agg(tablename, ',') FROM pg_tables WHERE schemaname = 'public' AND tableowner = 'chrono'";
    assert_eq!(admin.query_one(left, &[]).await.unwrap().get::<_, &str>(0), "runs_of_others", "only our tables change their owner, all");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn migrate_refuses_a_user_who_may_write_but_does_not_own_the_tables() {
    let server = Postgres::start();
    let owner = PostgresStore::open(&PostgresConfig::new(&server.url())).unwrap();
    owner.claim(LEDGER).await.unwrap();
    record(&owner, 1, &[run(1, JobId(1), NOON, RunState::Failed)]).await;
    let grants = "CREATE USER app PASSWORD 'word'; GRANT ALL ON SCHEMA public TO app; GRANT ALL ON ALL TABLES IN SCHEMA public TO app";
    server.client(&server.url()).await.batch_execute(grants).await.unwrap();
    let config = PostgresConfig::new(&format!("postgres://app:word@127.0.0.1:{}/postgres", server.port()));
    assert!(migrate(&config).await.unwrap_err().to_string().contains("must own the tables"));
    let store = PostgresStore::open(&config).unwrap();
    assert!(store.prune_runs(ALL).await.unwrap_err().to_string().contains("must own the tables"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn retention_lets_a_backup_finish_and_holds_up_nobody() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    record(&*store, 1, &[run(1, JobId(1), NOON, RunState::Failed)]).await;
    let (raw, reader) = (harness.raw().await, harness.raw().await);
    let is_so = async |query: &str| raw.query_one(&format!("SELECT EXISTS ({query})"), &[]).await.unwrap().get::<_, bool>(0);
    let prune_without_a_queue = async || {
        tokio::select! {
            pruned = store.prune_runs(ALL) => assert_eq!(pruned, Ok(0)),
            () = until("a queue", || is_so("SELECT FROM pg_locks WHERE NOT granted")) => panic!("readers would wait behind it"),
        }
    };
    reader.batch_execute("BEGIN; SELECT FROM runs").await.unwrap();
    prune_without_a_queue().await;
    // The dump is larger than a pipe, so it goes on until it is read.
    reader.batch_execute("CREATE TABLE filler AS SELECT generate_series(1, 200000); COMMIT").await.unwrap();
    let mut dump = Command::new(binaries().join("pg_dump")).arg(&harness.url).stdout(Stdio::piped()).spawn().unwrap();
    dump.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    prune_without_a_queue().await;
    record(&*store, 2, &[run(2, JobId(1), NOON + DAY_MS, RunState::Failed)]).await;
    let dumped = dump.wait_with_output().unwrap();
    assert!(dumped.status.success() && String::from_utf8_lossy(&dumped.stdout).contains(&run_id(1).0.to_string()));
    until("the days are dropped", || async { store.prune_runs(ALL).await.is_ok() && !is_so("SELECT FROM run_days").await }).await;
}
