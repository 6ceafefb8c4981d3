//! Keeps flows that did not succeed, and resumes them (PROTOCOL I9).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::command::{Reply, Request, Unfit};
use crate::groups::{End, Group, GroupId, Member};
use crate::state::{Ledger, RequestResult};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Epoch, JobId, Reason, Run, RunId, UnixMs, limits};

impl Ledger {
    pub(super) fn resume_flow(&mut self, turn: &mut Turn, at: UnixMs, request: &Request, flow: RunId, from: Option<JobId>) -> Reply {
        if let Some(result) = self.result_of(request) {
            return result.reply();
        }
        let result = self.reopen(turn, at, flow, from).map_or_else(RequestResult::Unfit, |()| RequestResult::Resumed);
        self.remember(request, result);
        result.reply()
    }

    fn reopen(&mut self, turn: &mut Turn, at: UnixMs, flow: RunId, from: Option<JobId>) -> Result<(), Unfit> {
        let mut group = Group::clone(self.group(flow).ok_or(Unfit::NotKept)?);
        let ended_at = group.ended_at.ok_or(Unfit::StillOpen)?;
        if at.since(ended_at) > limits::FLOW_KEPT_MS {
            return Err(Unfit::NotKept);
        }
        if from.is_some_and(|from| group.members.iter().all(|member| member.job != from)) {
            return Err(Unfit::NoSuchStep);
        }
        if self.jobs.get(&group.job()).is_some_and(|root| self.is_blocked(group.job(), root.head().overlap)) {
            return Err(Unfit::Overlaps);
        }
        self.stop_keeping(ended_at, flow);
        let (mut anew, mut again): (Vec<bool>, Vec<bool>) = (Vec::new(), Vec::new());
        for (member, step) in group.members.iter_mut().zip(0..) {
            let follows = |marks: &[bool]| member.after.iter().any(|edge| marks.get(edge.step as usize) == Some(&true));
            let is_anew = Some(member.job) == from || follows(&anew) || mutation::is(Mutation::ResumesEverything);
            let is_upstream = member.end.is_some_and(|end| end.reason == Some(Reason::Upstream));
            let is_again = is_anew || if is_upstream { follows(&again) } else { !member.has_succeeded() };
            anew.push(is_anew);
            again.push(is_again);
            let member = Arc::make_mut(member);
            if is_again {
                member.reopen(is_anew);
            }
            if is_anew {
                member.values.clear();
                self.flows.groups.remove(&GroupId::of_parts(flow, step));
            }
        }
        self.flows.begin(GroupId::of_flow(flow), Group { stop: None, ended_at: None, resumes: group.resumes.saturating_add(1), ..group });
        turn.unsettle(GroupId::of_flow(flow), at);
        Ok(())
    }

    /// The member whose newest result is this row. The run may be recorded, and so have no seat.
    pub(crate) fn member_of_row(&self, row: &Run) -> Option<(GroupId, usize)> {
        let has_it = |member: &Arc<Member>| member.end.or(member.last).is_some_and(|end| end.run == row.id);
        let mut groups = self.flows.groups.iter().filter(|(_, group)| group.scheduled_at == row.scheduled_at);
        groups.find_map(|(id, group)| Some((*id, group.members.iter().position(has_it)?)))
    }

    /// A lost member has turned out to be a success (PROTOCOL F3). That starts nothing, but a resume must not repeat it.
    pub(crate) fn note_late_success(&mut self, turn: &Turn, place @ (id, number): (GroupId, usize), row: &Run) -> Option<()> {
        let attempt = self.flows.member_mut(place).filter(|member| member.end.is_some())?.last?.attempt;
        let values = turn.values.range((row.id, 0)..=(row.id, Epoch::MAX)).flat_map(|(_, values)| values.clone()).collect();
        // The values change the size of a kept flow.
        let ended_at = self.group(id.flow)?.ended_at;
        ended_at.into_iter().for_each(|at| self.stop_keeping(at, id.flow));
        let has_room = self.merge_values(id.flow, id.step.unwrap_or(number as u32), values);
        ended_at.into_iter().for_each(|at| self.keep_flow(at, id.flow));
        let end = End { run: row.id, attempt, state: row.state, reason: None, started_at: row.started_at, finished_at: row.finished_at? };
        self.flows.member_mut(place).filter(|_| has_room)?.last = Some(end);
        Some(())
    }

    pub(super) fn keep_flow(&mut self, ended_at: UnixMs, flow: RunId) {
        self.flows.kept.insert((ended_at, flow));
        self.flows.kept_bytes += self.bytes_of(flow);
    }

    fn stop_keeping(&mut self, ended_at: UnixMs, flow: RunId) {
        self.flows.kept.remove(&(ended_at, flow));
        self.flows.kept_bytes = self.flows.kept_bytes.saturating_sub(self.bytes_of(flow));
    }

    fn bytes_of(&self, flow: RunId) -> u64 {
        self.flows.groups_of(flow).map(|(_, group)| group.bytes()).sum()
    }

    /// Forgets the oldest flows beyond the limits. The watermark tells their age, because only good clocks move it.
    pub(crate) fn expire_flows(&mut self) {
        while let Some((ended_at, flow)) = self.flows.kept.get_min().copied()
            && (self.watermark.since(ended_at) > limits::FLOW_KEPT_MS || self.flows.kept_bytes > limits::KEPT_FLOWS_BYTES_MAX)
        {
            self.stop_keeping(ended_at, flow);
            self.forget_flow(flow);
        }
    }

    pub(super) fn forget_flow(&mut self, flow: RunId) {
        self.past.members.remove(&flow);
        for (job, id) in self.flows.groups_of(flow).map(|(id, group)| (group.job(), *id)).collect::<Vec<_>>() {
            self.flows.groups.remove(&id);
            self.flows.open.remove(&(job, id));
        }
    }
}
