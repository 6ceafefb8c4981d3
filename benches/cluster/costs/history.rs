//! How many rows of history are written per second, compared with a simple loop of the same inserts.

use std::time::Instant;

use anyhow::{Result, ensure};
use chrono_flow_model::{JobId, Run, RunId, RunState, Trigger, UnixMs, WorkerId};
use chrono_flow_store::postgres::{PostgresConfig, PostgresStore};
use chrono_flow_store::{HistoryWriter, RecordBatch, RunRecord, Step};
use tokio_postgres::Statement;
use tokio_postgres::types::ToSql;
use uuid::Uuid;

use crate::database::{self, Database};
use crate::support::figures::{print_ratio, print_ratio_head};
use crate::support::{Effort, bare, now};

/// As many as a recorder takes when it has to catch up.
const ROWS_PER_BATCH: usize = 5_000;
const ROWS_PER_MS: i64 = 100;
const LEDGER: u64 = 1;
/// A table like that of the store, without partitions.
const TABLE: &str = "CREATE TABLE bare_runs (day INTEGER NOT NULL, id UUID PRIMARY KEY, job_id BIGINT NOT NULL, job_name TEXT NOT NULL,
    job_revision BIGINT NOT NULL, trigger TEXT NOT NULL, scheduled_at BIGINT NOT NULL, attempt BIGINT NOT NULL, state TEXT NOT NULL,
    worker_id TEXT, started_at BIGINT, finished_at BIGINT, exit_code INTEGER, output_bytes BIGINT NOT NULL,
    output_truncated BOOLEAN NOT NULL, ledger_index BIGINT NOT NULL)";
const LISTS: [&str; 2] = [
    "CREATE INDEX bare_job_state ON bare_runs (job_id, state, day DESC, scheduled_at DESC, attempt DESC, id DESC)",
    "CREATE INDEX bare_state ON bare_runs (state, day DESC, scheduled_at DESC, attempt DESC, id DESC)",
];
const INSERT: &str =
    "INSERT INTO bare_runs SELECT day, id, job_id, job_name, 1, 'schedule', at, 1, 'succeeded', 'worker-1', at, at, 0, 0, false, 1
    FROM unnest($1::integer[], $2::uuid[], $3::bigint[], $4::text[], $5::bigint[]) AS new (day, id, job_id, job_name, at)";

pub fn run(effort: Effort) -> Result<()> {
    let (batches, rounds) = (2, effort.pick(61, 11));
    println!("\n## History: rows/s into PostgreSQL, in {batches} batches of {ROWS_PER_BATCH}, one after the other\n");
    let postgres = database::server();
    let runtime = bare::runtime()?;
    let store = runtime.block_on(async { PostgresStore::open(&PostgresConfig::new(&postgres.url())) })?;
    let database = Database::open(&postgres.url())?;
    database.execute(TABLE, &[])?;
    let insert = database.prepare(INSERT)?;
    let mut rows = Rows { next: now() };
    runtime.block_on(store.claim(LEDGER))?;
    let mut index = 0;
    let mut record = |batch| {
        index += 1;
        runtime.block_on(store.record_runs(Step { ledger: LEDGER, from: index - 1, to: index }, batch))
    };
    record(rows.batch())?; // Creates the partition of the day.
    LISTS.iter().try_for_each(|index| database.execute(index, &[]).map(drop))?;
    let mut pairs = Vec::new();
    for _ in 0..rounds {
        let ours = rate((0..batches).map(|_| rows.batch()).collect(), |batch| {
            let aside = record(batch)?.aside;
            ensure!(aside.is_empty(), "{} rows were set aside", aside.len());
            Ok(())
        })?;
        let ids = (0..batches).map(|_| rows.ids().collect()).collect();
        pairs.push((ours, rate(ids, |ids| insert_bare(ids, &database, &insert))?));
    }
    print_ratio_head();
    print_ratio("rows/s, against a bare insert with the same indexes", pairs, "0.9");
    store.close();
    Ok(())
}

fn rate<B>(batches: Vec<B>, write: impl FnMut(B) -> Result<()>) -> Result<f64> {
    let (rows, started) = (batches.len() * ROWS_PER_BATCH, Instant::now());
    batches.into_iter().try_for_each(write)?;
    Ok(rows as f64 / started.elapsed().as_secs_f64())
}

/// Generates rows, a hundred for each millisecond of simulated time.
struct Rows {
    next: UnixMs,
}

impl Rows {
    fn ids(&mut self) -> impl Iterator<Item = (UnixMs, Uuid)> {
        let from = self.next;
        self.next = from + ROWS_PER_BATCH as i64 / ROWS_PER_MS;
        (0..ROWS_PER_BATCH).map(move |n| from + n as i64 / ROWS_PER_MS).map(|at| (at, RunId::at(at, Uuid::new_v4().as_u128()).0))
    }

    fn batch(&mut self) -> RecordBatch {
        let record = |(n, (at, id)): (usize, (UnixMs, Uuid))| RunRecord::new(1, row(n, at, RunId(id)));
        RecordBatch { runs: self.ids().enumerate().map(record).collect(), ..RecordBatch::default() }
    }
}

fn insert_bare(ids: Vec<(UnixMs, Uuid)>, database: &Database, insert: &Statement) -> Result<()> {
    let (at, ids): (Vec<i64>, Vec<Uuid>) = ids.into_iter().map(|(at, id)| (at.0, id)).unzip();
    let days: Vec<i32> = at.iter().map(|at| (at / 86_400_000) as i32).collect();
    let jobs: Vec<i64> = (0..ROWS_PER_BATCH as i64).collect();
    let names: Vec<String> = jobs.iter().map(|job| format!("job number {job}")).collect();
    let values: [&(dyn ToSql + Sync); 5] = [&days, &ids, &jobs, &names, &at];
    database.execute_prepared(insert, &values)?;
    Ok(())
}

fn row(n: usize, at: UnixMs, id: RunId) -> Run {
    Run {
        moved_from: None,
        backfill_id: None,
        key: None,
        id,
        job_id: JobId(n as i64),
        job_name: format!("job number {n}"),
        job_revision: 1,
        trigger: Trigger::Schedule,
        retry_of: None,
        scheduled_at: at,
        attempt: 1,
        state: RunState::Succeeded,
        reason: None,
        worker_id: Some(WorkerId("worker-1".into())),
        decided_at: None,
        staged_at: None,
        waits_for: None,
        cpu_ms: None,
        memory_peak_bytes: None,
        secrets: Vec::new(),
        image_digest: None,
        rolls_back: false,
        started_at: Some(at),
        finished_at: Some(at),
        exit_code: Some(0),
        signal: None,
        error: None,
        output_bytes: 0,
        output_truncated: false,
        output_missing: None,
        skipped_from: None,
        skipped_count: None,
        flow: None,
        parameters: Default::default(),
    }
}
