//! The settings of the ledger as the database has them (PROTOCOL F8), and the mark that a restore leaves (A6).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use chrono_flow_model::UnixMs;

/// One setting, or the seal of a set. A row never changes: a new value is a new row.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SettingRow {
    pub id: String,
    pub kind: String,
    pub name: String,
    pub sealed: Vec<u8>,
}

/// Says that the database was filled from a backup file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RestoreMark {
    pub backup_at: UnixMs,
    pub is_on_hold: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StoredSettings {
    pub rows: Vec<SettingRow>,
    pub mark: Option<RestoreMark>,
}

/// The rows for one transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SettingsChange {
    /// The ids of the seals that the writer has read. If the database has others by now, the change is outdated.
    pub seals: BTreeSet<String>,
    pub delete: BTreeSet<String>,
    pub add: Vec<SettingRow>,
}

impl SettingsChange {
    /// Makes the change to rows in memory.
    pub fn apply(self, rows: &mut Vec<SettingRow>) {
        rows.retain(|row| !self.delete.contains(&row.id));
        rows.extend(self.add);
    }
}
