//! Sets and deletes settings, and keeps the sizes and indexes that follow from them.

use std::sync::Arc;

use crate::audit::DIGITS;
use crate::maps::SettingKey;
use crate::state::{Ledger, setting_bytes};
use chrono_flow_model::settings::{ACCOUNTS, AUDIT_NEWEST, AUDIT_RECORD, INVITED_WORKER, POLICY, TARGET, WORKER_LABELS};
use chrono_flow_model::{WorkerId, level};

use super::holders::index_holder;

/// Maximum size of all settings. Below `LARGE_CLUSTERS`, the jobs count, too.
const CONFIGURED_BYTES_MAX: u64 = 512 * 1024 * 1024;

/// Sets or deletes a setting.
pub(crate) fn keep(ledger: &mut Ledger, kind: &str, key: &str, value: Option<String>) {
    let new = value.map(Arc::<str>::from);
    store(ledger, kind, key, new.clone()).and_then(|old| ledger.calendars.index(kind, &old, false));
    new.and_then(|new| ledger.calendars.index(kind, &new, true));
}

/// Like `keep`, without the index of the calendars. Returns the old text.
pub(crate) fn store(ledger: &mut Ledger, kind: &str, key: &str, new: Option<Arc<str>>) -> Option<Arc<str>> {
    if let Some(number) = Some(key).filter(|key| kind == AUDIT_RECORD.name && key.len() == DIGITS).and_then(|key| key.parse().ok()) {
        return store_record(ledger, number, new);
    }
    let bytes = |text: &Option<Arc<str>>| text.as_ref().map_or(0, |text| setting_bytes(kind, key, text));
    ledger.configured_bytes += bytes(&new);
    ledger.targets_len += usize::from(kind == TARGET.name && new.is_some());
    let old = match new {
        new if (kind, key) == (AUDIT_NEWEST.name, "") => std::mem::replace(&mut ledger.audit.newest, new),
        Some(new) => ledger.settings.insert((kind.into(), key.into()), new),
        None => ledger.settings.remove(&SettingKey(kind, key)),
    };
    ledger.configured_bytes -= bytes(&old);
    ledger.targets_len -= usize::from(kind == TARGET.name && old.is_some());
    index_teams(ledger, kind, key);
    index_holder(ledger, kind, key, old.as_deref());
    old
}

pub(super) fn store_record(ledger: &mut Ledger, number: u64, new: Option<Arc<str>>) -> Option<Arc<str>> {
    let bytes = |text: &Option<Arc<str>>| text.as_ref().map_or(0, |text| setting_bytes(AUDIT_RECORD.name, "", text) + DIGITS as u64);
    ledger.configured_bytes += bytes(&new);
    let old = match new {
        Some(new) => ledger.audit.records.insert(number, new),
        None => ledger.audit.records.remove(&number),
    };
    ledger.configured_bytes -= bytes(&old);
    old
}

pub(crate) fn lacks_room(ledger: &Ledger, added_bytes: u64) -> bool {
    let exempt = if ledger.level() < level::LARGE_CLUSTERS { 0 } else { ledger.jobs_bytes };
    ledger.configured_bytes - exempt + added_bytes > CONFIGURED_BYTES_MAX
}

/// Updates the indexes after a setting was stored or deleted.
fn index_teams(ledger: &mut Ledger, kind: &str, key: &str) {
    if kind == POLICY.name {
        ledger.teams.policies.remove(key);
        ledger.teams.policies.extend(ledger.value(POLICY, key).map(|policy| (Box::<str>::from(key), Arc::new(policy))));
        index_places(ledger, key);
    } else if kind == INVITED_WORKER.name || kind == WORKER_LABELS.name {
        index_grants(ledger, WorkerId(key.split_once('/').map_or(key, |(worker, _)| worker).to_owned()));
    } else if kind == ACCOUNTS.name
        && let Ok(data_dir) = key.parse::<uuid::Uuid>()
    {
        ledger.teams.accounts.remove(&data_dir);
        ledger.teams.accounts.extend(ledger.value(ACCOUNTS, key).map(|accounts| (data_dir, Arc::new(accounts))));
    }
}

fn index_places(ledger: &mut Ledger, folder: &str) {
    match ledger.teams.policies.get(folder).and_then(|policy| policy.runs_max) {
        Some(_) => ledger.teams.runs.insert(folder.into(), ledger.policies().assigned_in(folder).map(|run| run.id).collect()),
        None => ledger.teams.runs.remove(folder),
    };
}

fn index_grants(ledger: &mut Ledger, worker: WorkerId) {
    let mut labels = ledger.invited_worker(&worker).map(|invited| invited.limits.labels).unwrap_or_default();
    for (name, value) in ledger.label_overrides(&worker) {
        labels.remove(&name);
        labels.extend(value.map(|value| (name, value)));
    }
    if labels.is_empty() {
        ledger.teams.granted.remove(&worker);
    } else {
        ledger.teams.granted.insert(worker, Arc::new(labels));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_and_settings_count_with_their_bytes_while_they_are_kept() {
        let mut ledger = Ledger::default();
        let record = format!("{:0DIGITS$}", 1);
        let places = [(AUDIT_RECORD.name, record.as_str()), (AUDIT_NEWEST.name, ""), (TARGET.name, "a")];
        for text in [Some("{}"), Some("{ }"), None, None] {
            for (kind, key) in places {
                store(&mut ledger, kind, key, text.map(Arc::from));
                let settings = ledger.settings.clone().into_iter().map(|((kind, key), text)| (kind, key, text));
                let all = ledger.audit.as_settings().chain(settings);
                assert_eq!(ledger.configured_bytes, all.map(|(kind, key, text)| setting_bytes(&kind, &key, &text)).sum::<u64>());
            }
        }
        assert_eq!(ledger.configured_bytes, 0);
    }
}
