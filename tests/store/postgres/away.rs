//! Tests of a database that is missing, goes down, or hangs.

use std::time::{Duration, Instant};

use chrono_flow_model::{ClusterId, JobId, RunState};
use chrono_flow_store::postgres::{PostgresConfig, PostgresStore};
use chrono_flow_store::{ClusterBinding, HistoryReader, HistoryWriter, RecordBatch, Recorded, RunRecord, Step, StoreError};
use uuid::Uuid;

use super::{OnPostgres, until};
use crate::postgres_server::Postgres;
use crate::suite::{Harness, LEDGER, NO_STEP, NOON, all_jobs, change, job, open_fresh, record, run, run_id, spec};

/// No call may take longer, whatever the server does.
const CALL_S_MAX: u64 = 9;

async fn assert_unavailable_in_time(store: &PostgresStore) {
    let began = Instant::now();
    let answer = store.claim(LEDGER).await;
    assert!(matches!(answer, Err(StoreError::Unavailable(_))), "{answer:?}");
    assert!(began.elapsed() < Duration::from_secs(CALL_S_MAX), "after {:?}", began.elapsed());
    assert!(!format!("{answer:?}").contains("p@ss"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_store_may_be_opened_before_its_database_is_there() {
    let mut server = Postgres::prepare(&[]);
    let store = PostgresStore::open(&PostgresConfig::new(&server.url())).unwrap();
    assert_unavailable_in_time(&store).await;
    assert!(matches!(store.check().await, Err(StoreError::Unavailable(_))));
    server.start_again();
    assert_eq!(store.check().await, Ok(()));
    store.claim(LEDGER).await.unwrap();
    change(&store, 1, &[job(1, 1, &spec("job"))]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_server_that_stops_is_unavailable_and_loses_nothing() {
    let (mut harness, store) = open_fresh::<OnPostgres>().await;
    change(&*store, 1, &[job(1, 1, &spec("before"))]).await;
    for stop in [Postgres::stop, Postgres::stop_immediate] {
        record(&*store, 1, &[run(1, JobId(1), NOON, RunState::Succeeded)]).await;
        stop(harness.server());
        assert_unavailable_in_time(&store).await;
        harness.server().start_again();
        until("it goes on", || async { store.check().await.is_ok() }).await;
        assert_eq!(all_jobs(&*store).await, [job(1, 1, &spec("before"))]);
        assert!(store.run(run_id(1)).await.unwrap().is_some());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_server_that_hangs_is_unavailable_in_time() {
    let (mut harness, store) = open_fresh::<OnPostgres>().await;
    change(&*store, 1, &[job(1, 1, &spec("before"))]).await;
    harness.server().pause();
    let calls = (0..12).map(|_| {
        let store = store.clone();
        tokio::spawn(async move { assert_unavailable_in_time(&store).await })
    });
    for call in calls.collect::<Vec<_>>() {
        call.await.unwrap();
    }
    harness.server().resume();
    until("it goes on", || async { store.check().await.is_ok() }).await;
    assert_eq!(all_jobs(&*store).await, [job(1, 1, &spec("before"))]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_database_that_only_reads_is_unavailable_for_writes() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    change(&*store, 1, &[job(1, 1, &spec("job"))]).await;
    let raw = harness.raw().await;
    raw.batch_execute("ALTER DATABASE postgres SET default_transaction_read_only = on").await.unwrap();
    let store = crate::suite::reopen(&harness, store).await;
    let batch = RecordBatch { runs: vec![RunRecord::new(1, run(1, JobId(1), NOON, RunState::Failed))], ..RecordBatch::default() };
    for answer in [store.check().await, store.record_runs(NO_STEP, batch).await.map(drop)] {
        assert!(matches!(answer, Err(StoreError::Unavailable(_))), "{answer:?}");
    }
    assert_eq!(all_jobs(&*store).await.len(), 1, "what is there can be read");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_server_without_room_for_connections_is_unavailable() {
    let server = Postgres::start_with(&["superuser_reserved_connections=0"]);
    let url = server.fresh_database().await;
    let mut taken = Vec::new();
    while let Ok((client, connection)) = tokio_postgres::connect(&server.url(), tokio_postgres::NoTls).await {
        tokio::spawn(connection);
        taken.push(client);
    }
    let store = PostgresStore::open(&PostgresConfig::new(&url)).unwrap();
    let answer = store.check().await;
    assert!(matches!(&answer, Err(StoreError::Unavailable(why)) if why.contains("53300")), "{answer:?}");
    drop(taken);
    until("it goes on", || async { store.check().await.is_ok() }).await;
}

/// As after the loss of a disk: the cluster continues, and its record begins again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn an_empty_database_in_the_place_of_the_old_one_is_filled_again() {
    let (harness, store) = open_fresh::<OnPostgres>().await;
    let cluster = ClusterId(Uuid::from_u128(7));
    store.expect_cluster(cluster);
    let step = Step { ledger: LEDGER, from: 0, to: 1 };
    assert_eq!(store.record_changes(step, Vec::new()).await, Ok(Recorded::default()));
    harness.tamper("DROP SCHEMA public CASCADE; CREATE SCHEMA public").await;
    assert!(store.check().await.is_err());
    assert_eq!(store.cluster().await, Ok(Some(cluster)));
    let lost = Recorded { aside: Vec::new(), lost_after: Some(0) };
    assert_eq!(store.record_changes(Step { from: 1, to: 2, ..step }, Vec::new()).await, Ok(lost));
    store.rewrite_jobs(LEDGER, 2, JobId(0), vec![job(1, 1, &spec("job"))], true).await.unwrap();
    assert_eq!(all_jobs(&*store).await.len(), 1);
}
