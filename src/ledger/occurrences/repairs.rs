//! The repairs that have just ended. A request or a backfill may have read the history before that (PROTOCOL K4).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::{JobId, UnixMs, Verdict};

const KEPT_MAX: usize = 256;

/// The oldest comes first.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Repairs(Arc<Vec<Ended>>);

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct Ended {
    index: u64,
    occurrence: (JobId, UnixMs),
    key: Option<Arc<str>>,
    /// None if it never started.
    verdict: Option<Verdict>,
}

impl Repairs {
    pub fn note(&mut self, index: u64, occurrence: (JobId, UnixMs), key: Option<&str>, verdict: Option<Verdict>) {
        let all = Arc::make_mut(&mut self.0);
        all.push(Ended { index, occurrence, key: key.map(Arc::from), verdict });
        if all.len() > KEPT_MAX {
            all.remove(0);
        }
    }

    /// Whether a repair of this occurrence may have ended after this entry.
    pub fn may_follow(&self, index: u64, occurrence: (JobId, UnixMs), key: Option<&str>) -> bool {
        let mut later = self.0.iter().filter(|it| it.index > index);
        later.clone().count() >= KEPT_MAX || later.any(|it| it.occurrence == occurrence && it.key.as_deref() == key)
    }

    pub fn verdict(&self, occurrence: (JobId, UnixMs), key: Option<&str>) -> Option<Verdict> {
        self.0.iter().rev().filter(|it| it.occurrence == occurrence && it.key.as_deref() == key).find_map(|it| it.verdict)
    }
}
