//! The repairs that have just ended. A request or a backfill may have read the history before that (PROTOCOL K4).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::{JobId, UnixMs, Verdict};

const KEPT_MAX: usize = 256;

/// The oldest comes first. A format of level 7.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct EndedRepairs {
    without_key: Arc<Vec<EndedRepair>>,
    /// Those of timers are apart, because a flood of them would push out the others.
    with_key: Arc<Vec<EndedRepair>>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct EndedRepair {
    index: u64,
    /// The root, and the due time.
    occurrence: (JobId, UnixMs),
    key: Option<Arc<str>>,
    /// None if it never started.
    verdict: Option<Verdict>,
}

impl EndedRepairs {
    pub fn note(&mut self, index: u64, occurrence: (JobId, UnixMs), key: Option<&str>, verdict: Option<Verdict>) {
        let all = Arc::make_mut(if key.is_some() { &mut self.with_key } else { &mut self.without_key });
        all.push(EndedRepair { index, occurrence, key: key.map(Arc::from), verdict });
        if all.len() > KEPT_MAX {
            all.remove(0);
        }
    }

    /// Whether a repair of this occurrence may have ended after this entry.
    pub fn may_follow(&self, index: u64, occurrence: (JobId, UnixMs), key: Option<&str>) -> bool {
        let mut later = self.list_for(key).iter().filter(|repair| repair.index > index);
        let may_be_forgotten = later.clone().count() >= KEPT_MAX;
        may_be_forgotten || later.any(|repair| repair.is_of(occurrence, key))
    }

    /// The verdict on the last repair of an occurrence that has started.
    pub fn verdict(&self, occurrence: (JobId, UnixMs), key: Option<&str>) -> Option<Verdict> {
        self.list_for(key).iter().rev().filter(|repair| repair.is_of(occurrence, key)).find_map(|repair| repair.verdict)
    }

    fn list_for(&self, key: Option<&str>) -> &[EndedRepair] {
        if key.is_some() { &self.with_key } else { &self.without_key }
    }
}

impl EndedRepair {
    fn is_of(&self, occurrence: (JobId, UnixMs), key: Option<&str>) -> bool {
        self.occurrence == occurrence && self.key.as_deref() == key
    }
}
