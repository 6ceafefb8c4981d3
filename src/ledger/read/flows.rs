//! Finds the flow of a run. `Ledger::flows` has the other questions about groups.

use std::sync::Arc;

use crate::groups::{FlowState, Group};
use crate::retries::Retries;
use crate::state::Ledger;
use chrono_flow_model::{Membership, RunId};

impl Ledger {
    #[doc(hidden)]
    pub fn flows(&self) -> &FlowState {
        &self.flows
    }

    #[doc(hidden)]
    pub fn retries(&self) -> &Retries {
        &self.retries
    }

    /// The place of a run that is open or not recorded yet.
    pub fn membership(&self, run: RunId) -> Option<&Membership> {
        self.flows.membership(run)
    }

    pub fn is_part(&self, run: RunId) -> bool {
        self.membership(run).is_some_and(|place| place.part.is_some())
    }

    /// Whether a run stands for a fan-out. It gets no worker, and ends with its parts.
    pub fn is_spread(&self, run: RunId) -> bool {
        self.membership(run).is_some_and(|place| place.part.is_none() && place.parts.is_some())
    }

    /// Whether a group has released this run, or the first of its attempts.
    pub fn is_released(&self, run: RunId) -> bool {
        self.flows.ticket(run) > 0
    }

    /// The flow with this id, or with this run. Of recorded runs, it finds only the newest attempts, and reads all groups for that.
    pub fn flow_of(&self, run: RunId) -> Option<RunId> {
        self.membership(run).map(|place| place.id).or_else(|| self.group(run).map(|_| run)).or_else(|| self.flows.flow_with_attempt(run))
    }

    /// The steps of a flow that is open, or can be resumed.
    pub fn group(&self, flow: RunId) -> Option<&Arc<Group>> {
        self.flows.flow(flow)
    }

    pub fn parts_of(&self, flow: RunId, step: u32) -> Option<&Arc<Group>> {
        self.flows.parts(flow, step)
    }

    pub fn open_flows(&self) -> impl Iterator<Item = (RunId, &Arc<Group>)> {
        self.flows.open_flows()
    }
}
