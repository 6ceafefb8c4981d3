//! The labels of a worker: those that it has started with, and the changes of admins on top of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::state::{Ledger, Session};
use chrono_flow_model::WorkerId;
use chrono_flow_model::settings::WORKER_LABELS;

impl Ledger {
    /// The labels that admins have set or removed.
    pub fn label_overrides(&self, worker: &WorkerId) -> BTreeMap<String, Option<String>> {
        // The name of a worker has no slash.
        let prefix = format!("{worker}/");
        let first: (Box<str>, Box<str>) = (WORKER_LABELS.name.into(), prefix.as_str().into());
        let of_kind = self.settings.range(first..).take_while(|((kind, _), _)| **kind == *WORKER_LABELS.name);
        of_kind.map_while(|((_, key), value)| Some((key.strip_prefix(&prefix)?.to_owned(), serde_json::from_str(value).ok()))).collect()
    }

    /// The session with the labels that count.
    pub fn labelled(&self, session: &Arc<Session>) -> Arc<Session> {
        let mut labelled = session.clone();
        for (name, value) in self.label_overrides(&session.worker) {
            let labels = &mut Arc::make_mut(&mut labelled).labels;
            match value {
                Some(value) => labels.insert(name, value),
                None => labels.remove(&name),
            };
        }
        labelled
    }
}
