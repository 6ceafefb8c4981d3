//! The SQL of sealed settings, and of the mark of a restore. Each function runs in a transaction of its caller.

use std::collections::BTreeSet;

use rusqlite::{Connection, OptionalExtension, Row, params};

use super::claim::lanes_for;
use super::sql::sql;
use crate::{RestoreMark, Result, SettingRow, SettingsChange, StoredSettings};
use chrono_flow_model::UnixMs;

pub(super) fn read(connection: &Connection) -> Result<StoredSettings> {
    let row = |row: &Row<'_>| Ok(SettingRow { id: row.get(0)?, kind: row.get(1)?, name: row.get(2)?, sealed: row.get(3)? });
    let mark = |row: &Row<'_>| Ok(RestoreMark { backup_at: UnixMs(row.get(0)?), is_on_hold: row.get(1)? });
    Ok(StoredSettings {
        rows: connection.prepare_cached(sql!("settings_list"))?.query_map([], row)?.collect::<rusqlite::Result<_>>()?,
        mark: connection.prepare_cached(sql!("restored_mark"))?.query_row([], mark).optional()?,
    })
}

pub(super) fn record(connection: &Connection, ledger: u64, change: &SettingsChange) -> Result<()> {
    lanes_for(connection, ledger)?.changes.admit(ledger)?;
    let seals: BTreeSet<String> =
        connection.prepare_cached(sql!("settings_seals"))?.query_map([], |row| row.get(0))?.collect::<rusqlite::Result<_>>()?;
    if seals != change.seals {
        return Ok(());
    }
    for id in &change.delete {
        connection.prepare_cached(sql!("settings_delete"))?.execute([id])?;
    }
    for row in &change.add {
        connection.prepare_cached(sql!("settings_add"))?.execute(params![row.id, row.kind, row.name, row.sealed])?;
    }
    Ok(())
}

pub(super) fn delete_mark(connection: &Connection, ledger: u64) -> Result<()> {
    lanes_for(connection, ledger)?.changes.admit(ledger)?;
    Ok(connection.prepare_cached(sql!("restored_delete"))?.execute([]).map(drop)?)
}
