//! Chooses the steps that a repair runs (PROTOCOL I9, K4).

use std::sync::Arc;

use crate::command::RepairAction;
use crate::groups::{Group, Member};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Reason, RunState};

/// The part of a step in a repair.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Selection {
    /// It keeps its result.
    Kept,
    /// It keeps its result, although a step before it is selected.
    Stale,
    /// It runs, except for what has succeeded.
    Rest,
    /// All of it runs, and its values are dropped.
    Anew,
}

impl Selection {
    pub fn is_selected(self) -> bool {
        self >= Selection::Rest
    }
}

impl RepairAction {
    /// The selection for each step.
    pub fn select(&self, flow: &Group) -> Vec<Selection> {
        let mut steps: Vec<Selection> = Vec::new();
        for member in &flow.members {
            let parents = member.after.iter().filter_map(|edge| steps.get(edge.step as usize)).copied().max();
            // A final step runs anew after any other work (PROTOCOL I10).
            let follows_work = steps[..flow.before(member.stage()).len()].iter().any(|step| step.is_selected());
            let is_anew = follows_work && !mutation::is(Mutation::KeepsFinalStep);
            let selection = if is_anew { Selection::Anew } else { self.select_step(flow, member, parents.unwrap_or(Selection::Kept)) };
            // Nothing is left of a step that was rolled back, so its values are outdated too (PROTOCOL I13).
            steps.push(if selection.is_selected() && member.is_rolled_back() { Selection::Anew } else { selection });
        }
        steps
    }

    /// The flow that it builds on. A step that it keeps counts with a success that came after its loss (PROTOCOL F3).
    pub fn base(&self, mut flow: Group) -> Group {
        let selections = self.select(&flow);
        for (step, _) in flow.members.iter_mut().zip(selections).filter(|(_, it)| !it.is_selected()) {
            if !step.has_succeeded() && step.counted().is_some_and(|end| end.state == RunState::Succeeded) {
                Arc::make_mut(step).reopen(false);
            }
        }
        flow
    }

    /// `parents` is the highest selection among them.
    fn select_step(&self, flow: &Group, step: &Member, parents: Selection) -> Selection {
        let is_named = self.jobs().contains(&step.job);
        let follows = parents > Selection::Kept;
        // Nothing has changed for a step that an edge has ruled out.
        let is_ruled_out =
            || step.end.is_some_and(|end| end.reason == Some(Reason::Upstream)) && !parents.is_selected() && !step.is_set_free(flow);
        match self {
            RepairAction::Steps { anew, .. } if anew.contains(&step.job) => Selection::Anew,
            RepairAction::Steps { .. } if is_named => Selection::Rest,
            RepairAction::Steps { .. } => Selection::Kept,
            RepairAction::MarkDone { .. } if is_named || follows && !step.has_succeeded() => Selection::Rest,
            RepairAction::RepeatRest(_) if parents == Selection::Anew => Selection::Anew,
            RepairAction::RepeatRest(_) if (is_named || parents.is_selected()) && !step.has_succeeded() => Selection::Rest,
            _ if is_named => Selection::Anew,
            RepairAction::Resume { .. } | RepairAction::RepeatFrom(_) if parents == Selection::Anew => Selection::Anew,
            RepairAction::Resume { .. } if mutation::is(Mutation::ResumesEverything) => Selection::Anew,
            RepairAction::Resume { .. } if !step.has_succeeded() && !is_ruled_out() => Selection::Rest,
            _ if follows => Selection::Stale,
            _ => Selection::Kept,
        }
    }
}
