//! Gives a flow the late success of a lost member (PROTOCOL F3).

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::groups::{End, FlowState, Group, GroupId, Member, Unreplaced};
use crate::state::Ledger;
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::{Epoch, On, Outcome, Run, RunId, RunState, StepEdge, UnixMs, Values};

impl Ledger {
    /// The member whose newest result is this row. The run may be recorded, and so have no seat.
    pub(crate) fn member_of_row(&self, row: &Run) -> Option<(GroupId, usize)> {
        let newest = |member: &Member| if self.level() >= OCCURRENCES { member.counted() } else { member.end }.or(member.last);
        let has_it = |member: &Arc<Member>| newest(member).is_some_and(|end| end.run == row.id);
        let mut groups = self.flows.groups.iter().filter(|(_, group)| group.scheduled_at == row.scheduled_at);
        groups.find_map(|(id, group)| Some((*id, group.members.iter().position(has_it)?)))
    }

    /// The run of a failed fan-out that the late success of this part has completed, and its true outcome.
    #[doc(hidden)]
    pub fn fan_out_completed_by(&self, part: RunId) -> Option<(RunId, Outcome)> {
        let due = Some(part.instant()).filter(|_| self.level() >= OCCURRENCES)?;
        let is_it = |member: &Arc<Member>| !member.has_succeeded() && member.counted().is_some_and(|end| end.run == part);
        let later = self.flows.groups.range(GroupId::of_flow(RunId::at(due, 0))..);
        let (id, parts) = later.take_while(|(id, _)| id.flow.instant() == due).find(|(_, group)| group.members.iter().any(is_it))?;
        let whole = self.group(id.flow)?.members.get(id.step? as usize)?.counted()?;
        // A resume that has failed at the gate has no start, and these are not its parts.
        let started_at = whole.started_at.filter(|_| whole.state == RunState::Failed)?;
        let finished_at = parts.members.iter().filter_map(|member| member.counted()).map(|end| end.finished_at).max()?;
        let started_at = if started_at <= finished_at { Some(started_at) } else { parts.first_try() };
        Some((whole.run, Outcome { started_at, ..parts.success_of_parts(finished_at)? }))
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
        self.end(turn, &run, &spared(at, End::of(row)));
        self.tell_end(run.id);
        Some(())
    }
}

/// The end of a resumed run whose work is done already.
pub(super) fn spared(at: UnixMs, lost: End) -> Outcome {
    let reason = lost.reason.filter(|_| lost.verdict().is_idle());
    Outcome { error: Some("the lost attempt before it has succeeded".into()), ..Outcome::unstarted(RunState::Succeeded, reason, at) }
}

impl FlowState {
    /// Whether a step with `on: failure`, or a final step, has got its turn because this run was lost. Its success is then too late.
    pub(crate) fn is_rolled_back(&self, row: &Run) -> bool {
        let (first, last) = (RunId::at(row.scheduled_at, 0), RunId::at(row.scheduled_at, u128::MAX));
        let mut flows = self.groups.range(GroupId::of_flow(first)..=GroupId::of_flow(last)).filter(|(id, _)| id.step.is_none());
        flows.any(|(id, _)| {
            let now = self.groups_of(id.flow).map(|(id, group)| (id.step, group.clone())).collect();
            has_rolled_back(&now, row.id) || self.round(id.flow).unreplaced.as_ref().is_some_and(|it| has_rolled_back(&it.groups, row.id))
        })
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
        let end = End { attempt, reason: row.reason.filter(|_| row.is_idle()), finished_at: row.finished_at?, ..End::of(row) };
        self.member_mut(place).filter(|_| has_room)?.last = Some(end);
        Some(())
    }

    /// Keeps a success for the flow that comes back if its open repair never starts.
    pub(crate) fn keep_for_unreplaced(&mut self, turn: &Turn, row: &Run) -> Option<()> {
        let is_news = |it: &Unreplaced| {
            it.groups.values().flat_map(|group| lost_runs(group)).any(|run| run == row.id)
                && it.late.iter().all(|(known, _)| known.id != row.id)
        };
        let mut same_time = self.rounds.range(RunId::at(row.scheduled_at, 0)..=RunId::at(row.scheduled_at, u128::MAX));
        let id = *same_time.find(|(_, round)| round.unreplaced.as_ref().is_some_and(is_news))?.0;
        self.round_mut(id).unreplaced.as_mut()?.late.push((Arc::new(row.clone()), values_of(turn, row)));
        Some(())
    }
}

/// `groups` has a flow under `None`, and its fan-outs by their steps.
fn has_rolled_back(groups: &BTreeMap<Option<u32>, Arc<Group>>, run: RunId) -> bool {
    let members =
        groups.iter().flat_map(|(step, group)| group.members.iter().zip(0..).map(|(it, number)| (step.unwrap_or(number), it.last)));
    let mut ends = members.filter_map(|(step, last)| Some((step, last?)));
    let Some((step, lost)) = ends.find(|(_, last)| last.run == run && may_succeed_late(last)) else { return false };
    let has_followed = |end: End| end.verdict().result.has_run() && end.finished_at >= lost.finished_at;
    let steps = groups.get(&None).into_iter().flat_map(|flow| &flow.members);
    let is_ordinary = steps.clone().nth(step as usize).is_some_and(|it| !it.stage().is_final());
    let undoes = |edge: &StepEdge| edge.step == step && edge.on == On::Failure || is_ordinary && edge.on.stage().is_final();
    let mut roll_backs = steps.filter(|it| it.after.iter().any(undoes));
    roll_backs.any(|it| it.open_run().is_some() || it.last.is_some_and(has_followed))
}

fn lost_runs(group: &Group) -> impl Iterator<Item = RunId> {
    group.members.iter().filter_map(|member| member.counted()).filter(may_succeed_late).map(|end| end.run)
}

/// A fan-out with lost parts is `failed`.
fn may_succeed_late(end: &End) -> bool {
    matches!(end.state, RunState::Lost | RunState::Failed)
}

fn values_of(turn: &Turn, row: &Run) -> Values {
    turn.values.range((row.id, 0)..=(row.id, Epoch::MAX)).flat_map(|(_, values)| values.clone()).collect()
}
