//! Reads and writes all rows of a database, for backups. `model::tables` has their form.

use async_trait::async_trait;
use tokio::sync::mpsc;

pub use chrono_flow_model::tables::*;

use super::error::{Result, StoreError};

/// A batch is sent as soon as it has this many bytes.
const BATCH_BYTES: usize = 256 * 1024;

/// A cell for the drivers of the databases.
#[derive(Debug)]
pub(crate) struct SqlCell(pub Cell);

/// Takes all rows of a database, and passes them on in batches. It waits for the receiver, so its memory is constant.
pub struct Dump {
    has_output: bool,
    batches: mpsc::Sender<Batch>,
    rows: Vec<Vec<Cell>>,
    bytes: usize,
}

impl Dump {
    pub fn new(has_output: bool) -> (Dump, mpsc::Receiver<Batch>) {
        let (batches, receiver) = mpsc::channel(1);
        (Dump { has_output, batches, rows: Vec::new(), bytes: 0 }, receiver)
    }

    pub(super) fn tables(&self) -> Vec<&'static Table> {
        TABLES.iter().filter(|table| self.has_output || **table != OUTPUT).collect()
    }

    pub(super) async fn add(&mut self, table: &'static Table, row: Vec<Cell>) -> Result<()> {
        self.bytes += row.iter().map(|cell| size_of::<i64>() + cell.bytes().len()).sum::<usize>();
        self.rows.push(row);
        if self.bytes >= BATCH_BYTES || self.rows.len() >= BATCH_ROWS_MAX { self.flush(table).await } else { Ok(()) }
    }

    /// Must follow the last row of each table.
    pub(super) async fn flush(&mut self, table: &'static Table) -> Result<()> {
        // Release 3 refuses to restore a file that names this table.
        if *table == TIMERS && self.rows.is_empty() {
            return Ok(());
        }
        self.bytes = 0;
        let batch = Batch { table, rows: std::mem::take(&mut self.rows) };
        self.batches.send(batch).await.map_err(|_| StoreError::Unavailable("the backup was cancelled".into()))
    }
}

/// Fills an empty database. If it is dropped before `commit`, no row counts.
#[async_trait]
pub trait Load: Send {
    async fn add(&mut self, batch: Batch) -> Result<()>;
    async fn commit(self: Box<Self>) -> Result<()>;
}
