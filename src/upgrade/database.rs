//! The calls that the upgrade needs from a database. They use their own connections, because the store refuses the old schema.
//!
//! The upgrade adds two tables. `release_1_logs` has the result of each controller's log. `release_1` has one row with facts of the old
//! schema, and with the ledger that continues it.

use async_trait::async_trait;
use refinery::Migration;

use chrono_flow_model::{ClusterId, NodeId, SpecText, UnixMs};
use chrono_flow_store::{Result, StoreError};

/// How many specifications of jobs are converted at a time.
pub const JOBS_MAX: i64 = 1_000;

#[async_trait]
pub trait Database: Send + Sync {
    /// The cluster of the database, in either schema. None if it is empty.
    async fn cluster(&self) -> Result<Option<ClusterId>>;
    /// Stores the result of a controller's log, in either schema.
    async fn hand_in(&self, node: NodeId, result: String) -> Result<()>;
    /// Turns the schema of release 1 into today's schema 1, in one transaction. Returns false for any other database.
    async fn convert(&self) -> Result<bool>;
    /// The facts and the results of the logs. None if the database was not converted.
    async fn converted(&self) -> Result<Option<(Facts, Vec<String>)>>;
    /// Reserves the continuation for this ledger, and lets the count of due runs begin at its watermark. Returns false if another ledger
    /// has reserved it.
    async fn reserve(&self, ledger: u64, watermark: UnixMs) -> Result<bool>;
}

/// The row of `release_1`.
pub struct Facts {
    /// The number of the last change of a job.
    pub change_seq: i64,
    /// The highest id that a job ever had.
    pub newest_job: i64,
    /// The last fire in the history that was not skipped. 0 if there is none.
    pub last_fire: i64,
    pub ledger: Option<i64>,
}

/// The checksum with which the store recognizes today's schema 1.
pub fn checksum(schema: &str) -> Result<String> {
    let migration = Migration::unapplied("V1__jobs_and_history", schema);
    Ok(migration.map_err(|error| StoreError::Internal(error.to_string()))?.checksum().to_string())
}

/// A specification in today's stored form, which leaves out defaults. A request that changes nothing must give the same text. An unreadable
/// one stays as it is, and the import names its job.
pub fn stored_form(text: &str) -> String {
    let converted = SpecText::from_text(text).read().and_then(|spec| SpecText::of(&spec));
    converted.map_or_else(|_| text.to_owned(), |text| text.as_str().to_owned())
}
