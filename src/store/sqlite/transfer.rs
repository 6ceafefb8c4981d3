//! Reads all rows for a backup, and writes them into a new file.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use rusqlite::types::{FromSql, FromSqlError, FromSqlResult, ToSqlOutput, ValueRef};
use rusqlite::{Connection, ToSql, params_from_iter};
use tokio::sync::oneshot;

use crate::transfer::{Batch, Cell, Dump, Load, SqlCell};
use crate::{Result, StoreError};

use super::open;

/// The priority of a backup is this much lower than that of the threads that start runs.
const DUMP_NICE: i32 = 10;
/// The page cache of a restore, which fills the indexes in random order.
const LOAD_CACHE_KIB: u32 = 32 * 1024;

/// Reads on a thread and a connection of its own, so no other call waits. The WAL grows until it ends.
pub(super) async fn dump(path: &Path, dump: Dump) -> Result<()> {
    let (path, (done, ended)) = (path.to_owned(), oneshot::channel());
    let work = move || {
        // On Linux, this affects only the calling thread (setpriority(2)).
        let _ = rustix::process::nice(DUMP_NICE);
        let _ = done.send(futures::executor::block_on(read_all(&path, dump)));
    };
    let started = std::thread::Builder::new().name("backup".into()).spawn(work);
    started.map_err(|error| StoreError::Unavailable(format!("can't start a thread: {error}")))?;
    ended.await.map_err(|_| StoreError::Internal("the thread of the backup has ended".into()))?
}

async fn read_all(path: &Path, mut dump: Dump) -> Result<()> {
    let connection = open::reader(path)?;
    connection.execute_batch("BEGIN")?;
    for table in dump.tables() {
        let mut statement = connection.prepare(&table.select())?;
        let width = statement.column_count();
        for row in statement.query_map([], |row| (0..width).map(|at| row.get(at).map(|SqlCell(cell)| cell)).collect())? {
            dump.add(table, row?).await?;
        }
        dump.flush(table).await?;
    }
    Ok(())
}

/// A database under a temporary name, which gets its real name when it is whole. Its calls block.
pub struct SqliteLoad {
    connection: Connection,
    unfinished: PathBuf,
    path: PathBuf,
}

impl SqliteLoad {
    /// `unfinished` must be missing or empty.
    pub fn begin(unfinished: PathBuf, path: PathBuf) -> Result<SqliteLoad> {
        let connection = open::writer(&unfinished)?;
        // Nobody opens the file after a crash, so it needs no journal.
        connection.query_row("PRAGMA journal_mode = OFF", [], |_| Ok(()))?;
        connection.execute_batch(&format!("PRAGMA cache_size = -{LOAD_CACHE_KIB}; BEGIN"))?;
        Ok(SqliteLoad { connection, unfinished, path })
    }
}

#[async_trait]
impl Load for SqliteLoad {
    async fn add(&mut self, batch: Batch) -> Result<()> {
        let mut statement = self.connection.prepare_cached(&batch.table.put())?;
        Ok(batch.rows.into_iter().try_for_each(|row| statement.execute(params_from_iter(row.into_iter().map(SqlCell))).map(drop))?)
    }

    async fn commit(self: Box<Self>) -> Result<()> {
        let SqliteLoad { connection, unfinished, path } = *self;
        connection.execute_batch("UPDATE meta SET run_count = (SELECT count(*) FROM runs); COMMIT")?;
        connection.close().map_err(|(_, error)| error)?;
        let rename = || -> io::Result<()> {
            File::open(&unfinished)?.sync_all()?;
            fs::rename(&unfinished, &path)?;
            File::open(path.with_file_name("."))?.sync_all()
        };
        rename().map_err(|error| StoreError::Unavailable(format!("can't write {}: {error}", path.display())))
    }
}

impl FromSql for SqlCell {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<SqlCell> {
        let cell = match value {
            ValueRef::Null => Ok(Cell::Null),
            ValueRef::Integer(number) => Ok(Cell::Integer(number)),
            ValueRef::Text(_) => String::column_result(value).map(Cell::Text),
            ValueRef::Blob(bytes) => Ok(Cell::Bytes(bytes.to_vec())),
            ValueRef::Real(_) => Err(FromSqlError::InvalidType),
        };
        cell.map(SqlCell)
    }
}

impl ToSql for SqlCell {
    fn to_sql(&self) -> rusqlite::Result<ToSqlOutput<'_>> {
        Ok(ToSqlOutput::Borrowed(match &self.0 {
            Cell::Null => ValueRef::Null,
            Cell::Integer(number) => ValueRef::Integer(*number),
            Cell::Text(text) => ValueRef::Text(text.as_bytes()),
            Cell::Bytes(bytes) => ValueRef::Blob(bytes),
        }))
    }
}
