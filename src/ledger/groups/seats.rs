//! The seats of runs in their groups. Each attempt has one from its opening until it is recorded, and leaves its end with its member.

use std::sync::Arc;

use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Membership, Reason, RunId, RunState, Stage, Trigger, Values, level};

use super::group::{End, Group};
use super::state::{FlowState, GroupId, MemberId, Seat};

impl FlowState {
    /// Whether a run is a final step of a flow, or a part of one.
    pub fn is_final_run(&self, run: RunId) -> bool {
        self.stage_of(run).is_final()
    }

    pub(crate) fn membership(&self, run: RunId) -> Option<&Membership> {
        self.seats.get(&run).map(|seat| &seat.membership)
    }

    /// The flow of a run, or the id itself if it has no seat.
    pub(crate) fn flow_or_run(&self, id: RunId) -> RunId {
        self.membership(id).map_or(id, |membership| membership.id)
    }

    /// The stage of a step, or of the step that a part belongs to.
    pub(crate) fn stage_of(&self, run: RunId) -> Stage {
        let step = self.membership(run).and_then(|membership| self.member(MemberId::of_step(membership.id, membership.step)));
        step.map_or(Stage::Ordinary, |step| step.stage())
    }

    /// The id of the flow, the number of the step, and all steps, if the run is one of several steps of an open flow.
    pub(crate) fn open_flow_of(&self, run: RunId) -> Option<(RunId, usize, Arc<Group>)> {
        let membership = self.membership(run).filter(|membership| membership.steps > 1)?;
        let flow = self.flow(membership.id).filter(|flow| flow.ended_at.is_none())?;
        Some((membership.id, membership.step as usize, flow.clone()))
    }

    pub(crate) fn ticket(&self, run: RunId) -> u64 {
        self.seats.get(&run).map_or(0, |seat| seat.ticket)
    }

    pub(crate) fn attempts_before(&self, run: RunId) -> u32 {
        self.seats.get(&run).map_or(0, |seat| seat.attempts_before)
    }

    pub(crate) fn next_ticket(&mut self) -> u64 {
        self.last_ticket = self.last_ticket.saturating_add(1);
        self.last_ticket
    }

    /// Seats the run that has opened a flow.
    pub(crate) fn seat_root(&mut self, run: RunId, membership: Membership) {
        self.seats.insert(run, Arc::new(Seat { membership, ticket: 0, attempts_before: 0 }));
    }

    /// Seats the run of a member whose turn has come.
    pub(crate) fn seat_member(&mut self, run: RunId, membership: Membership, attempts_before: u32) {
        if let Some(member) = self.member_mut(MemberId::of(&membership)) {
            member.run = Some(run);
        }
        let ticket = self.next_ticket();
        self.seats.insert(run, Arc::new(Seat { membership, ticket, attempts_before }));
    }

    /// Notes that a run stands for so many parts, and returns its place.
    pub(crate) fn note_spread(&mut self, run: RunId, parts: u32) -> Option<Membership> {
        let seat = Arc::make_mut(self.seats.get_mut(&run)?);
        seat.membership.parts = Some(parts);
        Some(seat.membership.clone())
    }

    /// Gives a flow the parameters of its root, for later steps and repairs.
    pub(crate) fn set_parameters(&mut self, id: GroupId, parameters: Option<Arc<Values>>) {
        if let Some(group) = self.group_mut(id) {
            group.parameters = parameters;
        }
    }

    /// Gives a member the end of its open attempt. Returns false if it has another one.
    pub(crate) fn end_attempt(&mut self, id: MemberId, end: End, trigger: Trigger, cluster_level: u32) -> bool {
        let Some(member) = self.member_mut(id).filter(|member| member.open_run() == Some(end.run)) else { return false };
        let is_retry = trigger == Trigger::Retry;

        // A try that never started replaces nothing (PROTOCOL K1): attempt 1 has failed, and a pause skips attempt 2. The step has failed.
        if let Some(before) = member.last
            && cluster_level >= level::UNSTARTED_TRIES
            && (is_retry || id.is_part())
            && before.verdict().result.has_run()
            && !end.verdict().result.has_run()
        {
            member.last = Some(End { attempt: end.attempt, ..before });
            // Only a cancellation still decides about the edges.
            let is_cancelled = end.state == RunState::Cancelled && before.state != RunState::Succeeded;
            member.end = Some(if is_cancelled { end } else { before });
            return true;
        }

        // A skipped retry leaves the failure before it. `superseded` means that this has turned out to be a success (PROTOCOL F3).
        let stays_failed = is_retry && end.state == RunState::Skipped && end.reason != Some(Reason::Superseded);
        member.end = match member.last {
            Some(before) if stays_failed => Some(before),
            _ => Some(end),
        };
        member.last = Some(end);
        true
    }

    /// Gives a retry the seat of the attempt before it, and opens their member again.
    pub(crate) fn hand_on_seat(&mut self, previous: RunId, retry: RunId) {
        let Some(seat) = self.seats.get(&previous).cloned() else { return };
        let id = MemberId::of(&seat.membership);
        self.seats.insert(retry, seat);
        if mutation::is(Mutation::ReleasesBeforeRetry) {
            return;
        }
        if let Some(member) = self.member_mut(id) {
            member.run = Some(retry);
            member.end = None;
        }
    }

    pub(crate) fn forget_seat(&mut self, run: RunId) {
        self.seats.remove(&run);
    }
}
