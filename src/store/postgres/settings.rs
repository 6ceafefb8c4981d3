//! The SQL of sealed settings, and of the mark of a restore.

use std::collections::BTreeSet;

use crate::position::LOST;
use crate::{RestoreMark, SettingRow, SettingsChange, StoredSettings};
use chrono_flow_model::UnixMs;

use super::claim::Lane;
use super::connection::connect::Session;
use super::connection::error::Outcome;
use super::connection::statement::{execute, query};
use super::connection::text::{escape, unescape};
use super::sql::sql;

pub(super) async fn read(session: &Session) -> Outcome<StoredSettings> {
    let mut stored = StoredSettings::default();
    for row in session.alone(sql!("settings_list"), &[]).await? {
        let (kind, name) = (unescape(row.try_get(1)?), unescape(row.try_get(2)?));
        stored.rows.push(SettingRow { id: row.try_get(0)?, kind, name, sealed: row.try_get(3)? });
    }
    if let Some(row) = session.alone(sql!("restored_mark"), &[]).await?.first() {
        stored.mark = Some(RestoreMark { backup_at: UnixMs(row.try_get(0)?), is_on_hold: row.try_get(1)? });
    }
    Ok(stored)
}

pub(super) async fn record(session: &mut Session, ledger: u64, change: &SettingsChange) -> Outcome<()> {
    // No position is lower, so this locks the lane against other writers, and does not move it.
    Lane::Changes.enter(session, ledger, Some(LOST)).await?;
    let seals = query(session, sql!("settings_seals"), &[]).await?;
    if seals.iter().map(|row| row.try_get(0)).collect::<Result<BTreeSet<String>, _>>()? != change.seals {
        return Ok(());
    }
    execute(session, sql!("settings_delete"), &[&Vec::from_iter(change.delete.clone())]).await?;
    let (ids, kinds, names, sealed): (Vec<_>, Vec<_>, Vec<_>, Vec<_>) =
        change.add.iter().map(|row| (row.id.as_str(), escape(&row.kind), escape(&row.name), row.sealed.as_slice())).collect();
    execute(session, sql!("settings_add"), &[&ids, &kinds, &names, &sealed]).await?;
    session.commit().await
}

pub(super) async fn delete_mark(session: &mut Session, ledger: u64) -> Outcome<()> {
    Lane::Changes.enter(session, ledger, None).await?;
    execute(session, sql!("restored_delete"), &[]).await?;
    session.commit().await
}
