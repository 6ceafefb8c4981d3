//! The index of the flows that can be resumed: by their end, and by the top folder of their root.

use imbl::OrdSet;
use uuid::Uuid;

use crate::maps::Shares;
use chrono_flow_model::jobs::folder::top_of;
use chrono_flow_model::limits::KEPT_FLOWS_BYTES_MAX;
use chrono_flow_model::{RunId, UnixMs};

/// The end of a flow, and its id.
type Ended = (UnixMs, RunId);

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct KeptFlows {
    pub by_end: OrdSet<Ended>,
    by_folder: OrdSet<(Box<str>, Ended)>,
    bytes: Shares,
}

impl Default for KeptFlows {
    fn default() -> KeptFlows {
        KeptFlows { by_end: OrdSet::new(), by_folder: OrdSet::new(), bytes: Shares::new(KEPT_FLOWS_BYTES_MAX) }
    }
}

impl KeptFlows {
    pub fn insert(&mut self, flow: Ended, root: &str, bytes: u64) {
        self.by_end.insert(flow);
        self.by_folder.insert((top_of(root).into(), flow));
        self.bytes.change(root, bytes as i64);
    }

    pub fn remove(&mut self, flow: Ended, root: &str, bytes: u64) {
        self.by_end.remove(&flow);
        self.by_folder.remove(&(top_of(root).into(), flow));
        self.bytes.change(root, -(bytes as i64));
    }

    /// The next flow to forget, if all together are too large.
    pub fn excess(&self, has_reserves: bool) -> Option<Ended> {
        if !has_reserves {
            return self.by_end.get_min().copied().filter(|_| self.bytes.total() > KEPT_FLOWS_BYTES_MAX);
        }
        let first = (self.bytes.excess()?.into(), (UnixMs(i64::MIN), RunId(Uuid::nil())));
        self.by_folder.get_next(&first).map(|(_, flow)| *flow).filter(|flow| self.by_end.contains(flow))
    }
}
