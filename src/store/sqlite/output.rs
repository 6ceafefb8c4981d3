//! The SQL of output, which is stored in pages. Each function runs in a transaction of its caller.

use rusqlite::{Connection, params};

use super::error::RowError;
use super::sql::sql;
use crate::codec::{OutputReader, encode_page};
use crate::position::signed;
use crate::{OutputRecord, Result, StoreError, StoredOutput};
use chrono_flow_model::RunId;

pub(super) fn write(connection: &Connection, page: &OutputRecord) -> std::result::Result<(), RowError> {
    let offset = i64::try_from(page.offset).map_err(|_| RowError::Row(format!("offset {} is too large for its column", page.offset)))?;
    let parts = encode_page(page).map_err(RowError::Row)?;
    connection.prepare_cached(sql!("output_put"))?.execute(params![page.run.0.as_bytes(), offset, parts])?;
    Ok(())
}

/// Reads output from `offset` on, up to `bytes_max` bytes. Cuts the first and the last part accordingly.
pub(super) fn read(connection: &Connection, run: RunId, offset: u64, bytes_max: u32) -> Result<StoredOutput> {
    let mut reader = OutputReader::new(run, offset, bytes_max);
    let Ok(from) = signed(offset) else { return Ok(reader.finish()) };
    let mut query = connection.prepare_cached(sql!("output_from"))?;
    let mut pages = query.query(params![run.0.as_bytes(), from])?;
    while let Some(page) = pages.next()? {
        let at: i64 = page.get(0)?;
        let bytes = page.get_ref(1)?.as_blob().map_err(|error| StoreError::Internal(format!("run {run}: its output at {at}: {error}")))?;
        if !reader.take(at, bytes)? {
            break;
        }
    }
    Ok(reader.finish())
}
