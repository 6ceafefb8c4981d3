//! Tests of several controllers with the same database.

use std::sync::Arc;

use chrono_flow_model::{ClusterId, JobId, Run, RunState};
use chrono_flow_store::postgres::{PostgresStore, migrate};
use chrono_flow_store::{
    ChangeRecord, ClusterBinding, HistoryReader, HistoryWriter, RecordBatch, Recorded, Retention, RunRecord, Step, StoreError,
};
use uuid::Uuid;

use super::{OnPostgres, until};
use crate::suite::{Harness, LEDGER, NOON, all_jobs, job, record, run, run_id, spec};

/// More than one day, so that several controllers create partitions at the same time.
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

async fn three() -> (OnPostgres, Vec<Arc<PostgresStore>>) {
    let harness = OnPostgres::fresh();
    let mut stores = Vec::new();
    for _ in 0..3 {
        stores.push(harness.open().await);
    }
    (harness, stores)
}

/// Only one controller can write to a lane at a time. A claim waits for it, so that a lower ledger can't write later.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn a_claim_waits_for_writes_and_lanes_do_not_wait_for_each_other() {
    let (harness, stores) = three().await;
    stores[0].claim(LEDGER).await.unwrap();
    record(&*stores[0], 1, &[run(1, JobId(1), NOON, RunState::Succeeded)]).await;
    let mut raw = harness.raw().await;
    let other = harness.raw().await;
    let waiting = async || {
        let count = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
        other.query_one(count, &[]).await.unwrap().get::<_, i64>(0)
    };
    let held = raw.transaction().await.unwrap();
    held.execute("SELECT 1 FROM run_days FOR UPDATE", &[]).await.unwrap();
    let store = stores[0].clone();
    let write = tokio::spawn(async move { record(&*store, 2, &[run(2, JobId(1), NOON, RunState::Succeeded)]).await });
    until("a write is half done", async || waiting().await == 1).await;
    let store = stores[1].clone();
    let claim = tokio::spawn(async move { store.claim(LEDGER + 1).await });
    until("the claim waits for it", async || waiting().await == 2).await;
    held.commit().await.unwrap();
    write.await.unwrap();
    claim.await.unwrap().unwrap();

    let held = raw.transaction().await.unwrap();
    held.execute("SELECT 1 FROM lanes WHERE name = 'runs' FOR UPDATE", &[]).await.unwrap();
    let step = Step { ledger: LEDGER + 1, from: 0, to: 1 };
    let change = vec![ChangeRecord { ledger_index: 1, job: job(1, 1, &spec("job")) }];
    assert_eq!(stores[2].record_changes(step, change).await, Ok(Recorded::default()), "while runs are written");
    held.rollback().await.unwrap();
}

/// Several controllers think that they are the leader. The highest ledger wins, and the others can't write after its claim.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn the_ledger_with_the_highest_number_wins() {
    let (_harness, stores) = three().await; // There is no schema yet. All create it at the same time.
    let writers = stores.iter().zip(1..).map(|(store, number)| {
        let store = store.clone();
        tokio::spawn(async move {
            let ledger = LEDGER + number;
            for round in 0..40 {
                let runs = (0..20).map(|id| Run { job_name: ledger.to_string(), ..run(id, JobId(1), NOON, RunState::Succeeded) });
                let runs = runs.map(|run| RunRecord::new(50 - round, run)).collect();
                let changes = (1..20).map(|id| ChangeRecord { ledger_index: round, job: job(id, ledger, &spec("job")) }).collect();
                let step = Step { ledger, from: 0, to: 0 };
                for answer in [
                    store.claim(ledger).await.map(drop),
                    store.record_runs(step, RecordBatch { runs, ..RecordBatch::default() }).await.map(drop),
                    store.record_changes(step, changes).await.map(drop),
                ] {
                    assert!(matches!(answer, Ok(()) | Err(StoreError::ClaimedBy(_))), "{answer:?}");
                }
            }
        })
    });
    for writer in writers.collect::<Vec<_>>() {
        writer.await.unwrap();
    }
    let newest = LEDGER + 3;
    let runs = stores[0].runs(&Default::default(), None, 100).await.unwrap();
    assert!(runs.len() == 20 && runs.iter().all(|run| run.job_name == newest.to_string()), "{runs:?}");
    let jobs = all_jobs(&*stores[1]).await;
    assert!(jobs.len() == 19 && jobs.iter().all(|job| job.revision == newest), "{jobs:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn several_founders_get_the_same_cluster_id() {
    let (_harness, stores) = three().await;
    let founders = stores.iter().zip(1..).map(|(store, number)| {
        let store = store.clone();
        tokio::spawn(async move { store.found_cluster(ClusterId(Uuid::from_u128(number))).await.unwrap() })
    });
    let mut learned = Vec::new();
    for founder in founders.collect::<Vec<_>>() {
        learned.push(founder.await.unwrap());
    }
    assert!(learned.iter().all(|cluster| *cluster == learned[0]), "{learned:?}");
    assert_eq!(stores[2].cluster().await, Ok(Some(learned[0])));
    assert!(matches!(stores[1].bind_cluster(ClusterId(Uuid::from_u128(9))).await, Err(StoreError::Refused(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn several_migrate_at_once() {
    let harness = OnPostgres::fresh();
    let migrations = (0..5).map(|_| {
        let config = harness.config();
        tokio::spawn(async move { migrate(&config).await.unwrap() })
    });
    let mut said = Vec::new();
    for migration in migrations.collect::<Vec<_>>() {
        said.push(migration.await.unwrap());
    }
    let made = said.iter().filter(|text| text.contains("created the schema")).count();
    assert!(said.iter().all(|text| text.contains("created the schema") || text.contains("up to date")), "{said:?}");
    assert!(made >= 1, "{said:?}");
    assert!(migrate(&harness.config()).await.unwrap().contains("up to date"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn another_schema_is_refused() {
    let harness = OnPostgres::fresh();
    migrate(&harness.config()).await.unwrap();
    let raw = harness.raw().await;
    let insert = "INSERT INTO chrono_flow_schema SELECT 999, 'from_the_future', applied_on, checksum FROM chrono_flow_schema LIMIT 1";
    raw.batch_execute(insert).await.unwrap();
    let store = harness.open().await;
    let Err(StoreError::Refused(why)) = store.check().await else { panic!("it was taken") };
    assert!(why.contains("newer version") && why.contains("schema 999"), "{why}");
    assert!(migrate(&harness.config()).await.unwrap_err().to_string().contains("newer version"));
    raw.batch_execute("DELETE FROM chrono_flow_schema WHERE version = 999").await.unwrap();
    assert_eq!(store.check().await, Ok(()), "once the newer version is gone, it goes on");
    raw.batch_execute("UPDATE chrono_flow_schema SET checksum = '5'").await.unwrap();
    let Err(StoreError::Refused(why)) = harness.open().await.check().await else { panic!("it was taken") };
    assert!(why.contains("has another schema 1"), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs PostgreSQL"]
async fn days_are_made_and_dropped_by_several_at_once() {
    let (_harness, stores) = three().await;
    stores[0].claim(LEDGER).await.unwrap();
    let tasks = stores.iter().enumerate().map(|(index, store)| {
        let store = store.clone();
        tokio::spawn(async move {
            for round in 0..8i64 {
                // All write the same runs, on four days in each round.
                let runs: Vec<_> = (0..40u64)
                    .map(|number| {
                        let number = number + 40 * round as u64;
                        run(number, JobId(1), NOON + (number as i64 / 10) * DAY_MS, RunState::Succeeded)
                    })
                    .collect();
                record(&*store, index as u64 + 1, &runs).await;
                if index == 0 {
                    let retention = Retention { older_than: Some(NOON + 4 * round.min(5) * DAY_MS), runs_max: None, batch_max: 25 };
                    store.prune_runs(retention).await.unwrap();
                }
            }
        })
    });
    for task in tasks.collect::<Vec<_>>() {
        task.await.unwrap();
    }
    let store = &stores[0];
    let retention = Retention { older_than: Some(NOON + 20 * DAY_MS), runs_max: None, batch_max: 1_000 };
    while store.prune_runs(retention).await.unwrap() >= 1_000 {}
    let left = store.runs(&Default::default(), None, 1_000).await.unwrap();
    assert_eq!(left.len(), 320 - 200);
    assert!(store.run(run_id(199)).await.unwrap().is_none() && store.run(run_id(200)).await.unwrap().is_some());
    // The counts are still right.
    let keep = |runs_max| Retention { older_than: None, runs_max: Some(runs_max), batch_max: 1_000 };
    assert_eq!(store.prune_runs(keep(120)).await, Ok(0));
    assert_eq!(store.prune_runs(keep(105)).await, Ok(15));
}
