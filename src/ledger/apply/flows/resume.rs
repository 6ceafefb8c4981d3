//! Keeps flows that did not succeed, so that they can be resumed (PROTOCOL I9). A repair that never starts leaves them as they were (K1).

use std::sync::Arc;

use crate::groups::{FlowState, Group, GroupId, Unreplaced};
use crate::state::Ledger;
use chrono_flow_model::flows::values;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Run, RunId, UnixMs, Values, limits};

impl Ledger {
    /// Whether the last repair of a kept flow has ended without a start.
    #[doc(hidden)]
    pub fn has_unstarted_repair(&self, flow: RunId) -> bool {
        let is_repaired = self.group(flow).is_some_and(|flow| flow.resumes > 0 && flow.ended_at.is_some());
        is_repaired && self.flows.rounds.get(&flow).is_some_and(|round| !round.has_run)
    }

    /// Forgets the oldest flows beyond the limits. The watermark tells their age, because only good clocks move it.
    pub(crate) fn expire_flows(&mut self) {
        let watermark = self.watermark;
        let is_old = |(ended_at, _): &(UnixMs, RunId)| watermark.since(*ended_at) > limits::FLOW_KEPT_MS;
        while let Some((ended_at, flow)) =
            self.flows.kept.by_end.get_min().copied().filter(is_old).or_else(|| self.flows.kept.excess(self.has_reserves()))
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
    pub(crate) fn unreplaced(&self, flow: RunId) -> Option<Unreplaced> {
        let groups = self.groups_of(flow).map(|(id, group)| (id.step, group.clone())).collect();
        (!mutation::is(Mutation::UnstartedRepairReplaces)).then_some(Unreplaced { groups, late: Vec::new() })
    }

    /// Takes back a repair that has ended without a start. Returns the late successes that the earlier flow has missed.
    pub(super) fn undo_unstarted_repair(&mut self, flow: RunId) -> Option<Vec<(Arc<Run>, Values)>> {
        let round = Arc::make_mut(self.rounds.get_mut(&flow)?);
        let Unreplaced { mut groups, late } = round.unreplaced.take().filter(|_| !round.has_run)?;
        for (id, repaired) in Vec::from_iter(self.groups_of(flow).map(|(id, group)| (*id, group.clone()))) {
            self.groups.remove(&id);
            groups.entry(id.step).and_modify(|group| keep_numbers(Arc::make_mut(group), &repaired));
        }
        self.groups.extend(groups.into_iter().map(|(step, group)| (GroupId { flow, step }, group)));
        Some(late)
    }

    pub(super) fn keep_flow(&mut self, ended_at: UnixMs, flow: RunId) {
        self.kept.insert((ended_at, flow), &self.root_name(flow), self.bytes_of(flow));
    }

    pub(crate) fn stop_keeping(&mut self, ended_at: UnixMs, flow: RunId) {
        self.kept.remove((ended_at, flow), &self.root_name(flow), self.bytes_of(flow));
    }

    /// The name when the flow began, so that no rename moves it to another folder's share.
    fn root_name(&self, flow: RunId) -> Arc<str> {
        self.flow(flow).and_then(|flow| flow.members.first()).map(|root| root.name.clone()).unwrap_or_default()
    }

    fn bytes_of(&self, flow: RunId) -> u64 {
        let round = self.round(flow);
        self.groups_of(flow).map(|(_, group)| group.bytes()).sum::<u64>()
            + round.parameters.values().chain(round.defaults.values()).map(|given| values::size(given) as u64).sum::<u64>()
    }

    /// The kept flow that has replaced this one as the result of its occurrence.
    pub(crate) fn newer_flow(&self, id: RunId, flow: &Group) -> Option<(RunId, &Arc<Group>)> {
        let has_run = |id: RunId, flow: &Group| self.round(id).ended_in > 0 || flow.ends().any(|end| end.verdict().result.has_run());
        let started = self.at(flow.job(), flow.scheduled_at, flow.key()).filter(|(other, flow)| has_run(*other, flow));
        started.max_by_key(|(other, flow)| (self.round(*other).ended_in, flow.ended_at)).filter(|(newest, _)| *newest != id)
    }
}

/// The runs of the repair keep their ids and attempts, and the flow keeps its end.
fn keep_numbers(earlier: &mut Group, repaired: &Group) {
    (earlier.resumes, earlier.ended_at) = (repaired.resumes, repaired.ended_at);
    for (member, repaired) in earlier.members.iter_mut().zip(&repaired.members) {
        if let Some((last, newer)) = Arc::make_mut(member).last.as_mut().zip(repaired.last) {
            last.attempt = last.attempt.max(newer.attempt);
        }
    }
}
