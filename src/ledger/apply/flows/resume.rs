//! Keeps flows that did not succeed, so that they can be resumed (PROTOCOL I9).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::groups::{End, FlowState, Group, GroupId, Member};
use crate::state::Ledger;
use chrono_flow_model::flows::values;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::{Epoch, Run, RunId, UnixMs, limits};

impl Ledger {
    /// The member whose newest result is this row. The run may be recorded, and so have no seat.
    pub(crate) fn member_of_row(&self, row: &Run) -> Option<(GroupId, usize)> {
        let newest = |member: &Member| if self.level() >= OCCURRENCES { member.counted() } else { member.end }.or(member.last);
        let has_it = |member: &Arc<Member>| newest(member).is_some_and(|end| end.run == row.id);
        let mut groups = self.flows.groups.iter().filter(|(_, group)| group.scheduled_at == row.scheduled_at);
        groups.find_map(|(id, group)| Some((*id, group.members.iter().position(has_it)?)))
    }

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
    /// A lost member has turned out to be a success (PROTOCOL F3). Neither its retry nor a resume must repeat it.
    pub(crate) fn note_late_success(&mut self, turn: &Turn, place @ (id, number): (GroupId, usize), row: &Run) -> Option<()> {
        let attempt = self.member_mut(place)?.last?.attempt;
        let values = turn.values.range((row.id, 0)..=(row.id, Epoch::MAX)).flat_map(|(_, values)| values.clone()).collect();
        // The values change the size of a kept flow.
        let ended_at = self.flow(id.flow)?.ended_at;
        ended_at.into_iter().for_each(|at| self.stop_keeping(at, id.flow));
        let has_room = self.merge_values(id.flow, id.step.unwrap_or(number as u32), values);
        ended_at.into_iter().for_each(|at| self.keep_flow(at, id.flow));
        let end = End { run: row.id, attempt, state: row.state, reason: None, started_at: row.started_at, finished_at: row.finished_at? };
        self.member_mut(place).filter(|_| has_room)?.last = Some(end);
        Some(())
    }

    pub(super) fn keep_flow(&mut self, ended_at: UnixMs, flow: RunId) {
        self.kept.insert((ended_at, flow));
        self.kept_bytes += self.bytes_of(flow);
    }

    pub(crate) fn stop_keeping(&mut self, ended_at: UnixMs, flow: RunId) {
        self.kept.remove(&(ended_at, flow));
        self.kept_bytes = self.kept_bytes.saturating_sub(self.bytes_of(flow));
    }

    fn bytes_of(&self, flow: RunId) -> u64 {
        self.groups_of(flow).map(|(_, group)| group.bytes()).sum::<u64>()
            + self.round(flow).parameters.values().map(|given| values::size(given) as u64).sum::<u64>()
    }

    /// The kept flow that has replaced this one as the result of its occurrence.
    pub(crate) fn newer_flow(&self, id: RunId, flow: &Group) -> Option<(RunId, &Arc<Group>)> {
        let has_run = |id: RunId, flow: &Group| self.round(id).ended_in > 0 || flow.ends().any(|end| end.verdict().result.has_run());
        let started = self.at(flow.job(), flow.scheduled_at).filter(|(other, flow)| has_run(*other, flow));
        started.max_by_key(|(other, flow)| (self.round(*other).ended_in, flow.ended_at)).filter(|(newest, _)| *newest != id)
    }
}
