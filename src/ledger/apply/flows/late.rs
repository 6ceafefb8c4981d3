//! Gives a flow the late success of a lost member (PROTOCOL F3). A repair that never starts must not have replaced that member (K1).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::groups::{End, FlowState, Group, GroupId, Member, Unreplaced};
use crate::state::Ledger;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Epoch, On, Outcome, Run, RunId, RunState, UnixMs, Values};

impl Ledger {
    /// The member whose newest result is this row. The run may be recorded, and so have no seat.
    pub(crate) fn member_of_row(&self, row: &Run) -> Option<(GroupId, usize)> {
        let newest = |member: &Member| if self.level() >= OCCURRENCES { member.counted() } else { member.end }.or(member.last);
        let has_it = |member: &Arc<Member>| newest(member).is_some_and(|end| end.run == row.id);
        let mut groups = self.flows.groups.iter().filter(|(_, group)| group.scheduled_at == row.scheduled_at);
        groups.find_map(|(id, group)| Some((*id, group.members.iter().position(has_it)?)))
    }

    /// A lost member has succeeded while its resume waits. Unless a worker has the new run, that needs no command.
    pub(crate) fn spare_resumed(&mut self, turn: &mut Turn, at: UnixMs, place: (GroupId, usize), row: &Run) -> Option<()> {
        let waiting = self.flows.member_mut(place)?.run.and_then(|run| self.open.get(&run)).cloned();
        if waiting.as_ref().is_some_and(|run| run.assigned.is_some() || self.is_spread(run.id)) {
            return None;
        }
        self.flows.note_late_success(turn, place, row)?;
        // A member that is still pending ends in this way when it is released.
        let run = waiting?;
        self.end(turn, &run, &spared(at));
        self.tell_end(run.id);
        Some(())
    }
}

/// The end of a resumed run whose work is done already.
pub(super) fn spared(at: UnixMs) -> Outcome {
    Outcome { error: Some("the lost attempt before it has succeeded".into()), ..Outcome::unstarted(RunState::Succeeded, None, at) }
}

impl FlowState {
    /// Whether a step with `on: failure` has got its turn because this run was lost. Its success then comes too late for the flow.
    pub(crate) fn is_rolled_back(&self, row: &Run) -> bool {
        let is_in = |flow: &Group| {
            let lost = |(step, number): (&Arc<Member>, u32)| {
                Some((number, step.last.filter(|it| it.run == row.id && it.state == RunState::Lost)?))
            };
            let Some((number, lost)) = flow.members.iter().zip(0..).find_map(lost) else { return false };
            let has_followed = |end: End| end.verdict().result.has_run() && end.finished_at >= lost.finished_at;
            let mut steps = flow.members.iter().filter(|step| step.after.iter().any(|edge| edge.step == number && edge.on == On::Failure));
            steps.any(|step| step.open_run().is_some() || step.last.is_some_and(has_followed))
        };
        let same_time =
            self.groups.range(GroupId::of_flow(RunId::at(row.scheduled_at, 0))..=GroupId::of_flow(RunId::at(row.scheduled_at, u128::MAX)));
        let before = |id: &GroupId| self.rounds.get(&id.flow)?.unreplaced.as_ref()?.groups.get(&None);
        same_time.filter(|(id, _)| id.step.is_none()).any(|(id, flow)| is_in(flow) || before(id).is_some_and(|flow| is_in(flow)))
    }

    /// Whether an open repair is to run this member only if it has not succeeded (PROTOCOL I9).
    pub(crate) fn is_resumed(&self, (id, number): (GroupId, usize)) -> bool {
        let is_selected = self.rounds.get(&id.flow).is_some_and(|round| round.resumed.contains(&id.step.unwrap_or(number as u32)));
        is_selected && self.groups.get(&id).and_then(|group| group.members.get(number)).is_some_and(|member| member.end.is_none())
    }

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
