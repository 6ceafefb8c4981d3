//! Gives a flow the late success of a lost member (PROTOCOL F3): a worker was cut off, finished its run, and has come back.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono_flow_model::{JobId, On, Outcome, Run, RunId, RunState, StepEdge, Values, level};

use super::group::{End, Group, Member};
use super::round::BeforeRepair;
use super::state::{FlowState, GroupId, MemberId};

impl FlowState {
    /// The member whose newest result is this row. The run may be recorded, and so have no seat.
    pub(crate) fn member_of_row(&self, row: &Run, cluster_level: u32) -> Option<MemberId> {
        let has_it = |member: &Arc<Member>| {
            let end = if cluster_level >= level::LATE_SUCCESSES { member.counted() } else { member.end };
            end.or(member.last).is_some_and(|end| end.run == row.id)
        };
        let mut groups = self.groups.iter().filter(|(_, group)| group.scheduled_at == row.scheduled_at);
        groups.find_map(|(id, group)| Some(MemberId { group: *id, number: group.members.iter().position(has_it)? }))
    }

    /// The run of a failed fan-out that the late success of this part has completed, and its true outcome.
    pub(crate) fn fan_out_completed_by(&self, part: RunId) -> Option<(RunId, Outcome)> {
        let due = part.instant();
        let is_it = |member: &Arc<Member>| !member.has_succeeded() && member.counted().is_some_and(|end| end.run == part);
        let later = self.groups.range(GroupId::of_flow(RunId::at(due, 0))..);
        let (id, parts) = later.take_while(|(id, _)| id.flow.instant() == due).find(|(_, group)| group.members.iter().any(is_it))?;
        let whole = self.member(MemberId::of_step(id.flow, id.step?))?.counted().filter(|whole| whole.state == RunState::Failed)?;
        // A resume that has failed at the gate has no start, and these are not its parts.
        let started_at = whole.started_at?;
        let finished_at = parts.members.iter().filter_map(|member| member.counted()).map(|end| end.finished_at).max()?;
        let started_at = if started_at <= finished_at { Some(started_at) } else { parts.first_try() };
        Some((whole.run, Outcome { started_at, ..parts.success_of_parts(finished_at)? }))
    }

    /// Whether a step with `on: failure`, or a final step, has got its turn because this run was lost. Its success is then too late.
    /// `may_undo` is false for the job of a handler that says `undoes: false`.
    pub(crate) fn is_rolled_back(&self, row: &Run, may_undo: &dyn Fn(JobId) -> bool) -> bool {
        let first = GroupId::of_flow(RunId::at(row.scheduled_at, 0));
        let last = GroupId::of_flow(RunId::at(row.scheduled_at, u128::MAX));
        self.groups.range(first..=last).filter(|(id, _)| id.step.is_none()).any(|(id, _)| {
            // An open repair has reset the steps, so the roll-back may show only in its copy.
            let before_repair = self.round(id.flow).and_then(|round| round.before_repair.as_ref());
            has_rolled_back(&self.groups_by_step(id.flow), row.id, may_undo)
                || before_repair.is_some_and(|copy| has_rolled_back(&copy.groups, row.id, may_undo))
        })
    }

    /// Whether an open repair is to run this member only if it has not succeeded (PROTOCOL I9).
    pub(crate) fn is_resumed(&self, id: MemberId) -> bool {
        let is_selected = self.round(id.group.flow).is_some_and(|round| round.resumed.contains(&id.step()));
        is_selected && self.member(id).is_some_and(|member| member.end.is_none())
    }

    /// Makes a success the newest attempt of its member, so that neither a retry nor a resume repeats it. Returns whether it did.
    pub(crate) fn note_late_success(&mut self, id: MemberId, row: &Run, values: Values) -> bool {
        let flow = id.group.flow;
        let Some(lost) = self.member(id).and_then(|member| member.last) else { return false };
        let Some(group) = self.flow(flow) else { return false };

        // The values change the size of a kept flow.
        let ended_at = group.ended_at;
        if let Some(at) = ended_at {
            self.stop_keeping(at, flow);
        }
        let has_room = self.merge_values(flow, id.step(), values);
        if let Some(at) = ended_at {
            self.keep_flow(at, flow);
        }

        // Without its values, later steps would go on with some missing.
        if !has_room {
            return false;
        }
        let (Some(member), Some(finished_at)) = (self.member_mut(id), row.finished_at) else { return false };
        let reason = if row.is_idle() { row.reason } else { None };
        member.last = Some(End { attempt: lost.attempt, reason, finished_at, ..End::of(row) });
        true
    }

    /// Keeps a success for the copy of a flow that comes back if its open repair never starts.
    pub(crate) fn note_success_before_repair(&mut self, row: &Run, values: Values) {
        let is_news = |copy: &BeforeRepair| {
            let was_lost = copy.groups.values().flat_map(|group| lost_runs(group)).any(|run| run == row.id);
            was_lost && copy.late.iter().all(|(known, _)| known.id != row.id)
        };
        let mut same_time = self.rounds.range(RunId::at(row.scheduled_at, 0)..=RunId::at(row.scheduled_at, u128::MAX));
        let Some((&flow, _)) = same_time.find(|(_, round)| round.before_repair.as_ref().is_some_and(is_news)) else { return };
        if let Some(copy) = &mut self.round_mut(flow).before_repair {
            copy.late.push((Arc::new(row.clone()), values));
        }
    }
}

/// `groups` has a flow under `None`, and its fan-outs by their steps.
fn has_rolled_back(groups: &BTreeMap<Option<u32>, Arc<Group>>, run: RunId, may_undo: &dyn Fn(JobId) -> bool) -> bool {
    let (Some((step, lost)), Some(flow)) = (find_lost(groups, run), groups.get(&None)) else { return false };
    // A final step cleans up after the ordinary steps, but not after another final one.
    let is_ordinary = flow.members.get(step as usize).is_some_and(|member| !member.stage().is_final());
    let undoes = |edge: &StepEdge| (edge.step == step && edge.on == On::Failure) || (is_ordinary && edge.on.stage().is_final());
    let has_followed = |end: End| end.verdict().result.has_run() && end.finished_at >= lost.finished_at;
    let mut roll_backs = flow.members.iter().filter(|member| member.after.iter().any(undoes) && may_undo(member.job));
    roll_backs.any(|member| member.open_run().is_some() || member.last.is_some_and(has_followed))
}

/// The step of a lost run, and its end.
fn find_lost(groups: &BTreeMap<Option<u32>, Arc<Group>>, run: RunId) -> Option<(u32, End)> {
    for (step, group) in groups {
        for (member, number) in group.members.iter().zip(0..) {
            if let Some(last) = member.last.filter(|last| last.run == run && may_succeed_late(last)) {
                return Some((step.unwrap_or(number), last));
            }
        }
    }
    None
}

fn lost_runs(group: &Group) -> impl Iterator<Item = RunId> {
    group.members.iter().filter_map(|member| member.counted()).filter(may_succeed_late).map(|end| end.run)
}

/// A fan-out with lost parts is `failed`.
fn may_succeed_late(end: &End) -> bool {
    matches!(end.state, RunState::Lost | RunState::Failed)
}
