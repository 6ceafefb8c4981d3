//! The SQL of the audit. Each function runs in a transaction of its caller.

use rusqlite::{Connection, Rows, params};

use super::sql::sql;
use crate::position::{signed, unsigned};
use crate::{AUDIT_OF_FOLDER_MAX, AUDIT_OF_RUN_MAX, Result, codec};
use chrono_flow_model::{AuditRecord, RunId, UnixMs};

pub(super) fn record(connection: &Connection, records: &[AuditRecord]) -> Result<()> {
    let mut put = connection.prepare_cached(sql!("audit_put"))?;
    for record in records {
        put.execute(params![
            signed(record.ledger)?,
            signed(record.number)?,
            codec::encode_audit(record)?,
            record.run().map(|run| *run.0.as_bytes()),
            record.folder(),
            record.at.0
        ])?;
    }
    Ok(())
}

pub(super) fn list(connection: &Connection, before: Option<(u64, u64)>, limit: u32) -> Result<Vec<AuditRecord>> {
    let (ledger, number) = before.unwrap_or((i64::MAX as u64, i64::MAX as u64));
    let mut query = connection.prepare_cached(sql!("audit_list"))?;
    read(query.query(params![signed(ledger)?, signed(number)?, limit])?)
}

pub(super) fn of_run(connection: &Connection, run: RunId) -> Result<Vec<AuditRecord>> {
    let mut query = connection.prepare_cached(sql!("audit_of_run"))?;
    read(query.query(params![run.0.as_bytes(), AUDIT_OF_RUN_MAX])?)
}

pub(super) fn of_folders(connection: &Connection, folders: &[String], at: UnixMs) -> Result<Vec<AuditRecord>> {
    let mut query = connection.prepare_cached(sql!("audit_of_folder"))?;
    let mut records = Vec::new();
    for folder in folders {
        records.extend(read(query.query(params![folder, at.0, AUDIT_OF_FOLDER_MAX])?)?);
    }
    Ok(records)
}

fn read(mut rows: Rows<'_>) -> Result<Vec<AuditRecord>> {
    let mut records = Vec::new();
    while let Some(row) = rows.next()? {
        let text: String = row.get(2)?;
        records.push(codec::decode_audit(unsigned(row.get(0)?)?, unsigned(row.get(1)?)?, &text));
    }
    Ok(records)
}
