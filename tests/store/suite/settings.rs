//! Promises about the rows of settings (PROTOCOL F8), and the mark of a restore (A6).

use chrono_flow_model::UnixMs;
use chrono_flow_store::{HistoryWriter, RestoreMark, SettingRow, SettingsChange, StoreError};

use super::{Harness, open_fresh};

const LEDGER: u64 = 1 << 50;

pub async fn only_a_current_change_of_settings_is_written<H: Harness>() {
    let (_harness, store) = open_fresh::<H>().await;
    let row = |id: &str, kind: &str| SettingRow { id: id.into(), kind: kind.into(), name: "ä\0\u{1A}".into(), sealed: vec![0, 255] };
    let ids = |ids: &str| ids.split_whitespace().map(str::to_owned).collect();
    let change = |seals, delete, add| SettingsChange { seals: ids(seals), delete: ids(delete), add };
    store.record_settings(LEDGER, change("", "", vec![row("a", "token"), row("b", "token"), row("c", "seal")])).await.unwrap();
    store.record_settings(LEDGER, change("c", "a c", vec![row("d", "seal")])).await.unwrap();
    store.record_settings(LEDGER, change("c", "b c", vec![row("outdated", "seal")])).await.unwrap();
    assert_eq!(store.record_settings(LEDGER - 1, change("d", "b d", Vec::new())).await, Err(StoreError::ClaimedBy(LEDGER)));
    let mut rows = store.settings().await.unwrap().rows;
    rows.sort_by_key(|row| row.id.clone());
    assert_eq!(rows, [row("b", "token"), row("d", "seal")]);
}

pub async fn only_the_newest_ledger_deletes_the_mark_of_a_restore<H: Harness>() {
    let (harness, store) = open_fresh::<H>().await;
    store.claim(LEDGER).await.unwrap();
    harness.tamper("INSERT INTO restored VALUES (7, true)").await;
    assert_eq!(store.delete_restore_mark(LEDGER - 1).await, Err(StoreError::ClaimedBy(LEDGER)));
    assert_eq!(store.settings().await.unwrap().mark, Some(RestoreMark { backup_at: UnixMs(7), is_on_hold: true }));
    store.delete_restore_mark(LEDGER).await.unwrap();
    assert_eq!(store.settings().await.unwrap().mark, None);
}
