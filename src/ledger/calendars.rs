//! Calendars, moves and skips (PROTOCOL J). They are settings, so the database and backups have them. This index keeps them parsed.

use std::sync::Arc;

use imbl::OrdMap;
use serde::de::DeserializeOwned;

use chrono_flow_model::settings::{CALENDAR, MOVE, SKIP};
use chrono_flow_model::{CalendarRevision, JobId, Marks, Move, Revision, SkipOrder};

#[derive(Clone, PartialEq, Debug, Default)]
pub struct Calendars {
    /// No entry of either map is empty.
    pub(super) revisions: OrdMap<String, OrdMap<Revision, Arc<CalendarRevision>>>,
    pub(super) marks: OrdMap<JobId, Marks>,
}

impl Calendars {
    /// Whether nothing has changed since `earlier` was cloned. It reads no entry.
    pub fn is_same(&self, earlier: &Calendars) -> bool {
        self.revisions.ptr_eq(&earlier.revisions) && self.marks.ptr_eq(&earlier.marks)
    }

    /// Follows a setting that is added or removed.
    pub(super) fn index(&mut self, kind: &str, text: &str, is_added: bool) -> Option<()> {
        match kind {
            _ if kind == CALENDAR.name => {
                let it: Arc<CalendarRevision> = read(text)?;
                let revisions = self.revisions.entry(it.name.clone()).or_default();
                set(revisions, it.revision, is_added.then_some(&it));
                revisions.is_empty().then(|| drop(self.revisions.remove(&it.name)))
            }
            _ if kind == MOVE.name => {
                let it: Arc<Move> = read(text)?;
                let marks = self.marks.entry(it.job_id).or_default();
                set(&mut marks.moves_from, it.from, is_added.then_some(&it));
                set(&mut marks.moves_to, it.to, is_added.then_some(&it));
                marks.is_empty().then(|| drop(self.marks.remove(&it.job_id)))
            }
            _ if kind == SKIP.name => {
                let it: Arc<SkipOrder> = read(text)?;
                let marks = self.marks.entry(it.job_id).or_default();
                set(&mut marks.skips, it.at, is_added.then_some(&it));
                marks.is_empty().then(|| drop(self.marks.remove(&it.job_id)))
            }
            _ => None,
        }
    }
}

fn read<T: DeserializeOwned>(text: &str) -> Option<T> {
    serde_json::from_str(text).ok()
}

fn set<K: Ord + Clone, V: Clone>(map: &mut OrdMap<K, V>, key: K, value: Option<&V>) {
    match value {
        Some(value) => map.insert(key, value.clone()),
        None => map.remove(&key),
    };
}
