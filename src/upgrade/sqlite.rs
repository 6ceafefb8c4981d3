//! The upgrade of a SQLite database.

use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use rusqlite::{Connection, OpenFlags, OptionalExtension, Transaction, TransactionBehavior, params};
use uuid::Uuid;

use super::database::{Database, Facts, JOBS_MAX, checksum, stored_form};
use chrono_flow_model::failpoint;
use chrono_flow_model::{ClusterId, NodeId, UnixMs};
use chrono_flow_store::{Result, StoreError};

const SCHEMA: &str = include_str!("../../sql/sqlite/migrations/V1__jobs_and_history.sql");
const LOGS: &str = "CREATE TABLE IF NOT EXISTS release_1_logs (node INTEGER PRIMARY KEY, result TEXT NOT NULL) STRICT";
/// Only the table `jobs` of release 1 has the column `change_seq`.
const IS_OLD: &str = "SELECT EXISTS (SELECT 1 FROM pragma_table_info('jobs') WHERE name = 'change_seq')
    AND EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'run_output')";
/// How long to wait for a transaction of the store.
const BUSY_WAIT: Duration = Duration::from_secs(5);

/// The database of one machine.
pub struct Sqlite(PathBuf);

impl Sqlite {
    pub fn new(path: &Path) -> Sqlite {
        // SQLite can't take an absolute path for a URI.
        Sqlite(std::path::absolute(path).unwrap_or_else(|_| path.to_owned()))
    }

    fn open(&self) -> rusqlite::Result<Connection> {
        let connection = Connection::open_with_flags(&self.0, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        connection.busy_timeout(BUSY_WAIT)?;
        Ok(connection)
    }

    /// Runs `work` in one durable transaction.
    fn transact<T>(&self, work: impl FnOnce(&Transaction) -> rusqlite::Result<T>) -> Result<T> {
        let transact = || {
            let mut connection = self.open()?;
            connection.pragma_update(None, "synchronous", "FULL")?;
            let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            let done = work(&transaction)?;
            transaction.commit().map(|()| done)
        };
        let failed = |error| StoreError::Refused(format!("can't upgrade the database {} from release 1: {error}", self.0.display()));
        tokio::task::block_in_place(transact).map_err(failed)
    }

    /// Whether the query returns true. False if the file is missing or can't be read: the store then creates it, or names the cause.
    fn says(&self, query: &str) -> bool {
        self.open().and_then(|connection| connection.query_row(query, [], |row| row.get(0))).unwrap_or(false)
    }
}

#[async_trait]
impl Database for Sqlite {
    async fn cluster(&self) -> Result<Option<ClusterId>> {
        if self.0.metadata().map_or(true, |file| file.len() == 0) {
            return Ok(None);
        }
        let id: Option<[u8; 16]> = self.transact(|database| database.query_row("SELECT cluster_id FROM meta", [], |row| row.get(0)))?;
        Ok(id.map(|id| ClusterId(Uuid::from_bytes(id))))
    }

    async fn hand_in(&self, node: NodeId, result: String) -> Result<()> {
        self.transact(|database| {
            database.execute_batch(LOGS)?;
            database.execute("INSERT OR REPLACE INTO release_1_logs VALUES (?1, ?2)", params![node as i64, result]).map(drop)
        })
    }

    async fn convert(&self) -> Result<bool> {
        if !self.says(IS_OLD) {
            return Ok(false);
        }
        let checksum = checksum(SCHEMA)?;
        self.transact(|database| {
            for statements in [LOGS, include_str!("sqlite_before.sql"), SCHEMA, include_str!("sqlite_after.sql")] {
                database.execute_batch(statements)?;
            }
            convert_specs(database)?;
            database.execute("UPDATE refinery_schema_history SET checksum = ?1 WHERE version = 1", [checksum])?;
            failpoint!("upgrade-while-converting");
            Ok(true)
        })
    }

    async fn converted(&self) -> Result<Option<(Facts, Vec<String>)>> {
        if !self.says("SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE name = 'release_1')") {
            return Ok(None);
        }
        self.transact(|database| {
            let facts = database.query_row("SELECT change_seq, newest_job, last_fire, ledger FROM release_1", [], |row| {
                Ok(Facts { change_seq: row.get(0)?, newest_job: row.get(1)?, last_fire: row.get(2)?, ledger: row.get(3)? })
            })?;
            let mut logs = database.prepare("SELECT result FROM release_1_logs")?;
            let logs = logs.query_map([], |row| row.get(0))?.collect::<rusqlite::Result<_>>()?;
            Ok(Some((facts, logs)))
        })
    }

    async fn reserve(&self, ledger: u64, watermark: UnixMs) -> Result<bool> {
        self.transact(|database| {
            if database.execute("UPDATE release_1 SET ledger = ?1 WHERE ledger IS NULL", [ledger as i64])? > 0 {
                database.execute("UPDATE due SET up_to = nullif(max(?1, 0), 0)", [watermark.0])?;
            }
            Ok(database.query_row("SELECT 1 FROM release_1 WHERE ledger = ?1", [ledger as i64], |_| Ok(())).optional()?.is_some())
        })
    }
}

fn convert_specs(database: &Transaction) -> rusqlite::Result<()> {
    let mut read = database.prepare("SELECT id, spec FROM jobs WHERE id > ?1 ORDER BY id LIMIT ?2")?;
    let mut write_job = database.prepare("UPDATE jobs SET spec = ?2 WHERE id = ?1")?;
    let mut write_revision = database.prepare("UPDATE job_revisions SET spec = ?2 WHERE job_id = ?1")?;
    let mut after = 0;
    loop {
        let jobs = read.query_map([after, JOBS_MAX], |row| Ok((row.get(0)?, stored_form(&row.get::<_, String>(1)?))))?;
        let jobs: Vec<(i64, String)> = jobs.collect::<rusqlite::Result<_>>()?;
        for (id, spec) in &jobs {
            write_job.execute(params![id, spec])?;
            write_revision.execute(params![id, spec])?;
        }
        let Some((last, _)) = jobs.last() else { return Ok(()) };
        after = *last;
    }
}
