//! The steps that a repair runs, as far as the view of a flow shows that. The ledger has the exact rule, in `RepairAction::select`.

use std::collections::BTreeSet;

use chrono_flow_model::{Flow, JobId, Step, Verdict};

/// A repair that runs the work that is left in a flow. Steps are named by their number in `flow.steps`, where parents come first.
#[derive(Clone, Copy)]
pub(super) struct Repair<'a> {
    pub flow: &'a Flow,
    /// This step and all after it run anew, even if they have succeeded.
    pub from: Option<JobId>,
}

impl<'a> Repair<'a> {
    /// Whether all of this step runs again, so that it keeps no part and no value.
    pub fn runs_anew(self, number: usize) -> bool {
        let Some(from) = self.from else { return false };
        self.with_ancestors(number).any(|step| step.job_id == Some(from))
    }

    /// With their numbers.
    pub fn steps_to_run(self) -> impl Iterator<Item = (usize, &'a Step)> {
        self.flow.steps.iter().enumerate().filter(move |(number, step)| has_work_left(step) || self.runs_anew(*number))
    }

    /// A step and all that it waits for, in the order of the flow.
    pub fn with_ancestors(self, of: usize) -> impl Iterator<Item = &'a Step> {
        let mut numbers = BTreeSet::from([of]);
        for (number, step) in self.flow.steps.iter().enumerate().rev() {
            if numbers.contains(&number) {
                numbers.extend(step.after.iter().map(|edge| edge.step as usize));
            }
        }
        numbers.into_iter().filter_map(move |number| self.flow.steps.get(number))
    }
}

/// False for a step without a run, or whose run the reader may not see.
pub(super) fn has_work_left(step: &Step) -> bool {
    step.run.as_ref().is_some_and(|run| Verdict::of_run(run).has_work_left())
}
