//! The SQL of the audit.

use std::borrow::Cow;

use uuid::Uuid;

use crate::position::{signed, unsigned};
use crate::{AUDIT_OF_FOLDER_MAX, AUDIT_OF_RUN_MAX, codec};
use chrono_flow_model::{AuditRecord, RunId, UnixMs};

use super::connection::connect::Session;
use super::connection::error::Outcome;
use super::connection::text::{escape, unescape};
use super::sql::sql;

pub(super) async fn record(session: &Session, records: &[AuditRecord]) -> Outcome<()> {
    let texts = records.iter().map(codec::encode_audit).collect::<Result<Vec<String>, _>>()?;
    let texts: Vec<Cow<'_, str>> = texts.iter().map(|text| escape(text)).collect();
    let ledgers = records.iter().map(|record| signed(record.ledger)).collect::<Result<Vec<i64>, _>>()?;
    let numbers = records.iter().map(|record| signed(record.number)).collect::<Result<Vec<i64>, _>>()?;
    let runs: Vec<Option<Uuid>> = records.iter().map(|record| record.run().map(|run| run.0)).collect();
    let folders: Vec<Option<Cow<'_, str>>> = records.iter().map(|record| record.folder().map(escape)).collect();
    let times: Vec<i64> = records.iter().map(|record| record.at.0).collect();
    session.alone(sql!("audit_put"), &[&ledgers, &numbers, &texts, &runs, &folders, &times]).await.map(drop)
}

pub(super) async fn list(session: &Session, before: Option<(u64, u64)>, limit: u32) -> Outcome<Vec<AuditRecord>> {
    let (ledger, number) = before.unwrap_or((i64::MAX as u64, i64::MAX as u64));
    let rows = session.alone(sql!("audit_list"), &[&signed(ledger)?, &signed(number)?, &i64::from(limit)]).await?;
    rows.iter().map(read).collect()
}

pub(super) async fn of_run(session: &Session, run: RunId) -> Outcome<Vec<AuditRecord>> {
    let rows = session.alone(sql!("audit_of_run"), &[&run.0, &i64::from(AUDIT_OF_RUN_MAX)]).await?;
    rows.iter().map(read).collect()
}

pub(super) async fn of_folders(session: &Session, folders: &[String], at: UnixMs) -> Outcome<Vec<AuditRecord>> {
    let mut rows = Vec::new();
    for folder in folders {
        let folder = escape(folder).into_owned();
        rows.extend(session.alone(sql!("audit_of_folder"), &[&folder, &at.0, &i64::from(AUDIT_OF_FOLDER_MAX)]).await?);
    }
    rows.iter().map(read).collect()
}

fn read(row: &tokio_postgres::Row) -> Outcome<AuditRecord> {
    let text = unescape(row.try_get(2)?);
    Ok(codec::decode_audit(unsigned(row.try_get(0)?)?, unsigned(row.try_get(1)?)?, &text))
}
