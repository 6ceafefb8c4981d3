//! The rules by which the members of a group get their turn (PROTOCOL I1, I3, I10, I11).

use std::sync::Arc;

use chrono_flow_model::runs::flow::is_failed_part;
use chrono_flow_model::runs::verdict::Idleness;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Reason, RunId, RunState, Stage, StepEdge, Verdict};

use super::group::{Group, Member};

/// The reason why the steps before it keep a step from running.
pub(crate) enum Obstacle<'a> {
    /// This parent has not ended as its edge demands.
    Parent(&'a Member, RunState),
    Idle,
    NoFailure,
}

impl Group {
    /// After more than `failures_max` failures, no further part starts.
    pub(crate) fn halt_if_failing(&mut self) {
        let is_beyond = |max: u32| self.ends().filter(|end| is_failed_part(end.state, end.reason)).count() > max as usize;
        if self.stop.is_none() && self.failures_max.is_some_and(is_beyond) && !mutation::is(Mutation::NeverHalts) {
            self.stop = Some((RunState::Skipped, Reason::Halted));
        }
    }

    pub(crate) fn open_runs(&self) -> Vec<RunId> {
        self.members.iter().filter_map(|member| member.open_run()).collect()
    }

    /// The number of members that may open beside `open` others. A stopped group has no limit, because its members end at once.
    pub(crate) fn room(&self, open: usize) -> usize {
        let window = self.window.filter(|_| self.stop.is_none() && !mutation::is(Mutation::NoWindow));
        window.map_or(usize::MAX, |window| (window.max(1) as usize).saturating_sub(open))
    }

    /// The next pending member whose ancestors and earlier stages have all ended.
    ///
    /// `over` is the state of one pass: for each member so far, whether it and its ancestors have ended. After a resume, a step can have
    /// ended before its parents.
    pub(crate) fn next_ready(&self, over: &mut Vec<bool>) -> Option<usize> {
        while let Some(member) = self.members.get(over.len()) {
            let is_over = |edge: &StepEdge| over.get(edge.step as usize) != Some(&false);
            let is_free =
                member.after.iter().all(is_over) || mutation::is(Mutation::ReleasesAtFirstParent) && member.after.iter().any(is_over);
            let is_last = !over[..self.before(member.stage()).len()].contains(&false) || mutation::is(Mutation::FinalStepTooEarly);
            if is_free && is_last && member.run.is_none() {
                return Some(over.len());
            }
            over.push(is_free && member.end.is_some());
        }
        None
    }

    /// The steps of the earlier stages.
    pub(crate) fn before(&self, stage: Stage) -> &[Arc<Member>] {
        &self.members[..self.members.iter().take_while(|member| member.stage() < stage).count()]
    }

    /// The verdicts on the steps before the final ones.
    pub(crate) fn ordinary_verdicts(&self) -> Vec<Verdict> {
        Verdict::of_steps(self.before(Stage::AfterFailure).iter().map(|step| (step.verdict(), &step.after[..])))
    }

    pub(crate) fn obstacle(&self, member: &Member) -> Option<Obstacle<'_>> {
        if member.stage() == Stage::AfterFailure {
            return (!Verdict::is_broken_off(&self.ordinary_verdicts())).then_some(Obstacle::NoFailure);
        }
        if self.is_after_idle(member) {
            return Some(Obstacle::Idle);
        }
        member.after.iter().find_map(|edge| {
            let parent = self.members.get(edge.step as usize)?;
            let end = parent.end?.state;
            (!edge.on.holds(end)).then_some(Obstacle::Parent(parent, end))
        })
    }

    fn is_after_idle(&self, member: &Member) -> bool {
        let Some(last_parent) = member.after.iter().map(|edge| edge.step as usize).max() else { return false };
        let mut idleness = Idleness::default();
        for step in self.members.iter().take(last_parent + 1) {
            idleness.leaves_out(step.verdict(), &step.after);
        }
        idleness.leaves_out(Verdict::OPEN, &member.after)
    }

    pub(crate) fn has_all_ended(&self) -> bool {
        self.members.iter().all(|member| member.end.is_some())
    }
}

impl Member {
    /// Whether the edges of a skipped step hold now, because its parent was repeated alone.
    pub(crate) fn is_set_free(&self, flow: &Group) -> bool {
        flow.stop.is_none() && !self.stage().is_final() && flow.obstacle(self).is_none()
    }
}
