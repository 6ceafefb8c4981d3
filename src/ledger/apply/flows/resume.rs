//! Keeps flows that did not succeed, so that they can be resumed (PROTOCOL I9).

use std::sync::Arc;

use crate::groups::{FlowState, Group};
use crate::state::Ledger;
use chrono_flow_model::flows::values;
use chrono_flow_model::{RunId, UnixMs, limits};

impl Ledger {
    /// Forgets the oldest flows beyond the limits. The watermark tells their age, because only good clocks move it.
    pub(crate) fn expire_flows(&mut self) {
        while let Some((ended_at, flow)) = self.flows.kept.get_min().copied()
            && (self.watermark.since(ended_at) > limits::FLOW_KEPT_MS || self.flows.kept_bytes > limits::KEPT_FLOWS_BYTES_MAX)
        {
            self.flows.stop_keeping(ended_at, flow);
            self.forget_flow(flow);
        }
    }

    pub(crate) fn forget_flow(&mut self, flow: RunId) {
        self.flows.rounds.remove(&flow);
        self.past.members.remove(&flow);
        for (job, id) in self.flows.groups_of(flow).map(|(id, group)| (group.job(), *id)).collect::<Vec<_>>() {
            self.flows.groups.remove(&id);
            self.flows.open.remove(&(job, id));
        }
    }
}

impl FlowState {
    pub(super) fn keep_flow(&mut self, ended_at: UnixMs, flow: RunId) {
        self.kept.insert((ended_at, flow));
        self.kept_bytes += self.bytes_of(flow);
    }

    pub(crate) fn stop_keeping(&mut self, ended_at: UnixMs, flow: RunId) {
        self.kept.remove(&(ended_at, flow));
        self.kept_bytes = self.kept_bytes.saturating_sub(self.bytes_of(flow));
    }

    fn bytes_of(&self, flow: RunId) -> u64 {
        let round = self.round(flow);
        self.groups_of(flow)
            .map(|(_, group)| group)
            .chain(round.unreplaced.iter().flat_map(|it| it.groups.values()))
            .map(|it| it.bytes())
            .sum::<u64>()
            + round.parameters.values().map(|given| values::size(given) as u64).sum::<u64>()
    }

    /// The kept flow that has replaced this one as the result of its occurrence.
    pub(crate) fn newer_flow(&self, id: RunId, flow: &Group) -> Option<(RunId, &Arc<Group>)> {
        let has_run = |id: RunId, flow: &Group| self.round(id).ended_in > 0 || flow.ends().any(|end| end.verdict().result.has_run());
        let started = self.at(flow.job(), flow.scheduled_at).filter(|(other, flow)| has_run(*other, flow));
        started.max_by_key(|(other, flow)| (self.round(*other).ended_in, flow.ended_at)).filter(|(newest, _)| *newest != id)
    }
}
