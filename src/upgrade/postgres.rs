//! The upgrade of a PostgreSQL database. Several controllers do it at the same time, so each transaction takes the lock of the migrations.

use std::sync::Arc;

use async_trait::async_trait;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error};

use super::database::{Database, Facts, JOBS_MAX, checksum, stored_form};
use chrono_flow_model::failpoint;
use chrono_flow_model::{ClusterId, NodeId, UnixMs};
use chrono_flow_store::Result;
use chrono_flow_store::postgres::PostgresStore;

const SCHEMA: &str = include_str!("../../sql/postgres/migrations/V1__jobs_and_history.sql");
const LOGS: &str = "CREATE TABLE IF NOT EXISTS release_1_logs (node BIGINT PRIMARY KEY, result TEXT NOT NULL)";

/// The database of a cluster.
pub struct Postgres(pub Arc<PostgresStore>);

/// Whether the table exists, and has the column.
async fn has(client: &Client, table: &str, column: &str) -> std::result::Result<bool, Error> {
    let query = "SELECT 1 FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid
        WHERE relname = $1 AND attname = $2 AND pg_table_is_visible(pg_class.oid)";
    Ok(!client.query_typed(query, &[(&table, Type::NAME), (&column, Type::NAME)]).await?.is_empty())
}

/// Both schemas have the number 1, but only that of release 1 has these tables.
async fn is_old(client: &Client) -> std::result::Result<bool, Error> {
    Ok(has(client, "chrono_flow_schema", "version").await?
        && has(client, "jobs", "change_seq").await?
        && has(client, "cluster", "id").await?)
}

#[async_trait]
impl Database for Postgres {
    async fn cluster(&self) -> Result<Option<ClusterId>> {
        let change = self.0.change_schema().await?;
        let read = read_cluster(&change).await;
        change.finish(read).await
    }

    async fn hand_in(&self, node: NodeId, result: String) -> Result<()> {
        let change = self.0.change_schema().await?;
        let written = async {
            change.batch_execute(LOGS).await?;
            let put = "INSERT INTO release_1_logs VALUES ($1, $2) ON CONFLICT (node) DO UPDATE SET result = excluded.result";
            change.query_typed(put, &[(&(node as i64), Type::INT8), (&result, Type::TEXT)]).await.map(drop)
        };
        let written = written.await;
        change.finish(written).await
    }

    async fn convert(&self) -> Result<bool> {
        let checksum = checksum(SCHEMA)?;
        let change = self.0.change_schema().await?;
        let converted = convert(&change, &checksum).await;
        change.finish(converted).await
    }

    async fn converted(&self) -> Result<Option<(Facts, Vec<String>)>> {
        let change = self.0.change_schema().await?;
        let read = read_converted(&change).await;
        change.finish(read).await
    }

    async fn reserve(&self, ledger: u64, watermark: UnixMs) -> Result<bool> {
        let change = self.0.change_schema().await?;
        let reserve = "WITH first AS (UPDATE release_1 SET ledger = $1 WHERE ledger IS NULL RETURNING 1),
                counted AS (UPDATE due SET up_to = nullif(greatest($2, 0), 0) FROM first)
            SELECT 1 FROM release_1 WHERE ledger IS NULL OR ledger = $1";
        let rows = change.query_typed(reserve, &[(&(ledger as i64), Type::INT8), (&watermark.0, Type::INT8)]).await;
        change.finish(rows.map(|rows| !rows.is_empty())).await
    }
}

async fn read_cluster(client: &Client) -> std::result::Result<Option<ClusterId>, Error> {
    let query = match is_old(client).await? {
        true => "SELECT id FROM cluster",
        false if has(client, "chrono_flow_schema", "version").await? && has(client, "meta", "cluster_id").await? => {
            "SELECT cluster_id FROM meta WHERE cluster_id IS NOT NULL"
        }
        false => return Ok(None),
    };
    client.query_typed(query, &[]).await?.first().map(|row| row.try_get(0).map(ClusterId)).transpose()
}

async fn convert(client: &Client, checksum: &str) -> std::result::Result<bool, Error> {
    if !is_old(client).await? {
        return Ok(false);
    }
    client.batch_execute(LOGS).await?;
    client.batch_execute(include_str!("postgres.sql")).await?;
    let read = "SELECT id, spec::text FROM jobs WHERE id > $1 ORDER BY id LIMIT $2";
    let write = "WITH new AS (SELECT * FROM unnest($1, $2) AS new (id, spec)),
            newest AS (UPDATE jobs SET spec = new.spec::json FROM new WHERE jobs.id = new.id)
        UPDATE job_revisions SET spec = new.spec::json FROM new WHERE job_id = new.id";
    let mut after = 0i64;
    loop {
        let rows = client.query_typed(read, &[(&after, Type::INT8), (&JOBS_MAX, Type::INT8)]).await?;
        let jobs = rows.iter().map(|row| Ok((row.try_get::<_, i64>(0)?, stored_form(row.try_get(1)?))));
        let (ids, specs): (Vec<i64>, Vec<String>) = jobs.collect::<std::result::Result<_, Error>>()?;
        let Some(last) = ids.last() else { break };
        after = *last;
        client.query_typed(write, &[(&ids, Type::INT8_ARRAY), (&specs, Type::TEXT_ARRAY)]).await?;
    }
    client.query_typed("UPDATE chrono_flow_schema SET checksum = $1 WHERE version = 1", &[(&checksum, Type::TEXT)]).await?;
    failpoint!("upgrade-while-converting");
    Ok(true)
}

async fn read_converted(client: &Client) -> std::result::Result<Option<(Facts, Vec<String>)>, Error> {
    if !has(client, "release_1", "ledger").await? {
        return Ok(None);
    }
    let query = "SELECT change_seq, newest_job, last_fire, ledger, ARRAY(SELECT result FROM release_1_logs) FROM release_1";
    let Some(row) = client.query_typed(query, &[]).await?.pop() else { return Ok(None) };
    let facts = Facts { change_seq: row.try_get(0)?, newest_job: row.try_get(1)?, last_fire: row.try_get(2)?, ledger: row.try_get(3)? };
    Ok(Some((facts, row.try_get(4)?)))
}
