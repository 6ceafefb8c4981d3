//! The open rounds that `repair` has asked for, and the order in which they get their turn (PROTOCOL K8).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::maps::within;
use chrono_flow_model::{JobId, RunId, UnixMs, Values};

/// The things that a round of `repair` needs besides its steps. A format of level 8.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct RepairTerms {
    /// The steps that were done in an earlier flow with other edges. They end at once, so that the new flow has a row for each step.
    pub carried: BTreeSet<u32>,
    /// The newest due time before this one that is done. Needed only if the job has had a later success.
    pub last_success: Option<UnixMs>,
    pub rivals: Rivals,
}

/// Other work that may do the same. If it succeeds while the repair waits, the repair does not start. A forced repair has none.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Rivals {
    /// A manual run of one of these steps, with these parameters.
    pub manual_runs: Vec<(JobId, Values)>,
    /// A later timer or delivery with the same key.
    pub later_timer: bool,
    /// A later due time. The commands read `CHRONO_FLOW_LAST_SUCCESS_AT`, so that one covers the span of this one.
    pub later_fire: bool,
}

/// A repair from its request to the end of its round. A format of level 8.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct OpenRepair {
    pub root: JobId,
    pub due: UnixMs,
    /// Its turn has not come. Its first runs wait at the gate, and hold up nothing.
    pub is_waiting: bool,
    /// Set when it is next: the fires that were queued by then, up to this due time, go before it. Later ones wait for it.
    pub behind: Option<UnixMs>,
    pub terms: RepairTerms,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct RepairQueue {
    /// By their flows.
    open: OrdMap<RunId, Arc<OpenRepair>>,
    /// The root and the flow. The id of a flow begins with its due time, so the oldest of a root comes first.
    waiting: OrdSet<(JobId, RunId)>,
    begun: OrdSet<(JobId, RunId)>,
}

impl RepairQueue {
    pub fn of_image(image: BTreeMap<RunId, Arc<OpenRepair>>) -> RepairQueue {
        let mut queue = RepairQueue::default();
        for (flow, repair) in image {
            queue.insert(flow, repair);
        }
        queue
    }

    pub fn image(&self) -> BTreeMap<RunId, Arc<OpenRepair>> {
        self.open.clone().into_iter().collect()
    }

    pub fn get(&self, flow: RunId) -> Option<&OpenRepair> {
        self.open.get(&flow).map(Arc::as_ref)
    }

    pub fn flows(&self) -> impl Iterator<Item = RunId> {
        self.open.keys().copied()
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn is_waiting(&self, flow: RunId) -> bool {
        self.get(flow).is_some_and(|repair| repair.is_waiting)
    }

    /// The oldest comes first.
    pub fn waiting_of(&self, root: JobId) -> impl Iterator<Item = RunId> {
        flows_of(&self.waiting, root)
    }

    pub fn has_begun(&self, root: JobId) -> bool {
        flows_of(&self.begun, root).next().is_some()
    }

    /// The next root after this one that has a waiting repair.
    pub fn root_after(&self, root: Option<JobId>) -> Option<JobId> {
        let next = match root {
            Some(root) => self.waiting.get_next(&(root, RunId(Uuid::max()))),
            None => self.waiting.get_min(),
        };
        next.map(|(root, _)| *root)
    }

    pub fn insert(&mut self, flow: RunId, repair: Arc<OpenRepair>) {
        let index = if repair.is_waiting { &mut self.waiting } else { &mut self.begun };
        index.insert((repair.root, flow));
        self.open.insert(flow, repair);
    }

    pub fn begin(&mut self, flow: RunId) {
        if let Some(repair) = self.remove(flow) {
            self.insert(flow, Arc::new(OpenRepair { is_waiting: false, ..Arc::unwrap_or_clone(repair) }));
        }
    }

    pub fn set_behind(&mut self, flow: RunId, due: UnixMs) {
        if let Some(repair) = self.open.get_mut(&flow) {
            Arc::make_mut(repair).behind = Some(due);
        }
    }

    pub fn remove(&mut self, flow: RunId) -> Option<Arc<OpenRepair>> {
        let repair = self.open.remove(&flow)?;
        self.waiting.remove(&(repair.root, flow));
        self.begun.remove(&(repair.root, flow));
        Some(repair)
    }
}

fn flows_of(index: &OrdSet<(JobId, RunId)>, root: JobId) -> impl Iterator<Item = RunId> {
    within(index, (root, RunId(Uuid::nil()))..).take_while(move |(of, _)| *of == root).map(|(_, flow)| *flow)
}
