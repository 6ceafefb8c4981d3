//! Gives a flow the late success of a lost member (PROTOCOL F3). A repair that never starts must not have replaced that member (K1).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::groups::{End, FlowState, Group, GroupId, Member, Unreplaced};
use crate::state::Ledger;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Epoch, Run, RunId, RunState, Values};

impl Ledger {
    /// The member whose newest result is this row. The run may be recorded, and so have no seat.
    pub(crate) fn member_of_row(&self, row: &Run) -> Option<(GroupId, usize)> {
        let newest = |member: &Member| if self.level() >= OCCURRENCES { member.counted() } else { member.end }.or(member.last);
        let has_it = |member: &Arc<Member>| newest(member).is_some_and(|end| end.run == row.id);
        let mut groups = self.flows.groups.iter().filter(|(_, group)| group.scheduled_at == row.scheduled_at);
        groups.find_map(|(id, group)| Some((*id, group.members.iter().position(has_it)?)))
    }
}

impl FlowState {
    /// A lost member has turned out to be a success (PROTOCOL F3). Neither its retry nor a resume must repeat it.
    pub(crate) fn note_late_success(&mut self, turn: &Turn, place @ (id, number): (GroupId, usize), row: &Run) -> Option<()> {
        let attempt = self.member_mut(place)?.last?.attempt;
        // The values change the size of a kept flow.
        let ended_at = self.flow(id.flow)?.ended_at;
        ended_at.into_iter().for_each(|at| self.stop_keeping(at, id.flow));
        let has_room = self.merge_values(id.flow, id.step.unwrap_or(number as u32), values_of(turn, row));
        ended_at.into_iter().for_each(|at| self.keep_flow(at, id.flow));
        let end = End { run: row.id, attempt, state: row.state, reason: None, started_at: row.started_at, finished_at: row.finished_at? };
        self.member_mut(place).filter(|_| has_room)?.last = Some(end);
        Some(())
    }

    /// A kept flow as it is before its repair. None if no step is lost.
    pub(crate) fn unreplaced(&self, id: RunId) -> Option<Unreplaced> {
        lost_runs(self.flow(id)?).next().filter(|_| !mutation::is(Mutation::UnstartedRepairReplaces))?;
        Some(Unreplaced { groups: self.groups_of(id).map(|(id, group)| (id.step, group.clone())).collect(), late: Vec::new() })
    }

    /// Takes back a repair that has ended without a start, if it has replaced this run. An open one keeps the success for its end.
    pub(crate) fn undo_unstarted_repair(&mut self, turn: &Turn, row: &Run) -> Option<()> {
        let has_it = |it: &Unreplaced| it.groups.values().flat_map(|group| lost_runs(group)).any(|run| run == row.id);
        let mut same_time = self.rounds.range(RunId::at(row.scheduled_at, 0)..=RunId::at(row.scheduled_at, u128::MAX));
        let id = *same_time.find(|(_, round)| round.unreplaced.as_ref().is_some_and(has_it))?.0;
        let Some(ended_at) = self.flow(id)?.ended_at else {
            let late = &mut self.round_mut(id).unreplaced.as_mut()?.late;
            if late.iter().all(|(known, _)| known.id != row.id) {
                late.push((Arc::new(row.clone()), values_of(turn, row)));
            }
            return Some(());
        };
        self.stop_keeping(ended_at, id);
        let repaired = Vec::from_iter(self.groups_of(id).map(|(id, group)| (*id, group.clone())));
        let mut earlier = self.round_mut(id).unreplaced.take()?.groups;
        for (id, repaired) in repaired {
            self.groups.remove(&id);
            earlier.entry(id.step).and_modify(|group| keep_numbers(Arc::make_mut(group), &repaired));
        }
        self.groups.extend(earlier.into_iter().map(|(step, group)| (GroupId { flow: id, step }, group)));
        self.keep_flow(ended_at, id);
        Some(())
    }

    /// The successes that have waited for the end of a repair, unless that has run.
    pub(super) fn take_waiting_successes(&mut self, flow: RunId) -> Vec<(Arc<Run>, Values)> {
        let Some(round) = self.rounds.get_mut(&flow).filter(|round| round.unreplaced.is_some()).map(Arc::make_mut) else {
            return Vec::new();
        };
        round.unreplaced.take_if(|_| round.has_run);
        round.unreplaced.as_mut().map(|it| std::mem::take(&mut it.late)).unwrap_or_default()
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

fn lost_runs(group: &Group) -> impl Iterator<Item = RunId> {
    group.members.iter().filter_map(|member| member.counted()).filter(|end| end.state == RunState::Lost).map(|end| end.run)
}

fn values_of(turn: &Turn, row: &Run) -> Values {
    turn.values.range((row.id, 0)..=(row.id, Epoch::MAX)).flat_map(|(_, values)| values.clone()).collect()
}
