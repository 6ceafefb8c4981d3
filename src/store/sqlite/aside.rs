//! Goes on after a row that can't be written (PROTOCOL F4).

use rusqlite::{Connection, params};

use crate::aside::{self, Aside};
use crate::{Result, StoreError};

use super::sql::sql;

/// Stores a row that was set aside, and deletes the oldest ones beyond the limit.
pub(super) fn set_aside(connection: &Connection, aside: Aside) -> Result<Aside> {
    ensure_transaction(connection)?;
    connection.prepare_cached(sql!("set_aside_put"))?.execute(params![aside.what, aside.error, aside.content])?;
    connection.prepare_cached(sql!("set_aside_trim"))?.execute([aside::ROWS_MAX])?;
    Ok(aside)
}

/// After some errors, SQLite rolls back the whole transaction. Later writes would then be committed without the earlier ones, so this check
/// stops them.
pub(super) fn ensure_transaction(connection: &Connection) -> Result<()> {
    if connection.is_autocommit() { Err(StoreError::Unavailable("the transaction was lost; nothing was written".into())) } else { Ok(()) }
}
