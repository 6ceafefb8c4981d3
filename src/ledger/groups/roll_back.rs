//! Takes the successes of steps and parts back, when a handler with `undoes: true` has started (PROTOCOL I13).
//!
//! Such a member ends as if it had been skipped after its start. So no edge on success holds for it, and every repair finds its work left.

use std::sync::Arc;

use chrono_flow_model::runs::roll_back::takes_back;
use chrono_flow_model::{Reason, RunId, RunState, UnixMs, Verdict};

use super::group::{End, Group, Member};
use super::state::{FlowState, GroupId, MemberId};

impl End {
    /// The end that replaces this success.
    #[doc(hidden)]
    pub fn rolled_back(self) -> End {
        // A mark has no start.
        let started_at = self.started_at.or(Some(self.finished_at));
        End { state: RunState::Skipped, reason: Some(Reason::RolledBack), started_at, ..self }
    }

    pub(crate) fn is_rolled_back(self) -> bool {
        self.state == RunState::Skipped && self.reason == Some(Reason::RolledBack)
    }
}

impl Member {
    /// Whether its newest try has succeeded, and a handler has taken that work back.
    #[doc(hidden)]
    pub fn is_rolled_back(&self) -> bool {
        self.last.is_some_and(End::is_rolled_back)
    }

    /// Returns the success that it has lost.
    fn roll_back(&mut self) -> Option<End> {
        let success = self.counted().filter(|end| end.verdict().is_success())?;
        self.end = Some(success.rolled_back());
        self.last = self.end;
        Some(success)
    }
}

impl FlowState {
    /// The steps that this handler takes back, if it has `undoes: true`. A clean-up after a flow that is done takes none.
    pub(crate) fn steps_undone_by(&self, id: RunId, flow: &Group, handler: &Member) -> Vec<u32> {
        if handler.stage().is_final() {
            let earlier = flow.before(handler.stage()).len();
            if !Verdict::of_flow(&self.verdicts(id, flow)[..earlier]).has_work_left() {
                return Vec::new();
            }
        }
        let numbered = flow.members.iter().zip(0..);
        numbered.filter(|(step, number)| takes_back(&handler.after, *number, step.stage())).map(|(_, number)| number).collect()
    }

    /// Takes back a step and its parts. Returns whether it had succeeded as a whole. Health must then take it in once more.
    pub(crate) fn roll_back(&mut self, flow: RunId, step: u32) -> bool {
        if let Some(parts) = self.group_mut(GroupId::of_parts(flow, step)) {
            for part in &mut parts.members {
                Arc::make_mut(part).roll_back();
            }
        }
        let Some(member) = self.member_mut(MemberId::of_step(flow, step)) else { return false };
        let job = member.job;
        let success = member.roll_back();
        // The handlers still need the values of a success. Those of some parts would clash with the values of their next tries.
        if !member.is_rolled_back() {
            member.values.clear();
        }
        let Some(success) = success else { return false };

        // For `within_s`, the ledger knows no earlier success, and the history must not supply this one again.
        if self.last_success(job) == Some(success.finished_at) {
            self.successes.insert(job, UnixMs::MIN);
        }
        // The root stands for the flow, which is not done anyway.
        if step > 0 {
            self.round_mut(flow).judged.remove(&step);
        }
        true
    }
}
