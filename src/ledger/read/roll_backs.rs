//! Finds the work that the run of a handler takes back (PROTOCOL I13).

use crate::groups::Group;
use crate::open_run::OpenRun;
use chrono_flow_model::{JobId, RunId, StepEdge, UnixMs};

use super::occurrences::Occurrences;

impl Occurrences<'_> {
    /// The field `undoes` of a job today. None also for a job that is deleted.
    pub fn undoes(self, job: JobId) -> Option<bool> {
        self.ledger.job(job)?.spec.undoes
    }

    /// Whether a flow is open, and has a final step that may still take back the success of this job before health has taken it.
    pub fn may_still_roll_back(self, id: RunId, job: JobId) -> bool {
        let Some(flow) = self.ledger.group(id).filter(|flow| flow.ended_at.is_none()) else { return false };
        // Health took a step that a repair keeps when the earlier round ended.
        let step = flow.members.iter().zip(0..).find(|(member, _)| member.job == job).map(|(_, step)| step);
        let is_judged = step.zip(self.ledger.flows.round(id)).is_some_and(|(step, round)| round.judged.contains(&step));
        self.has_final_roll_back(flow) && !is_judged
    }

    pub(crate) fn has_final_roll_back(self, flow: &Group) -> bool {
        let mut final_steps = flow.members.iter().rev().take_while(|step| step.stage().is_final());
        final_steps.any(|step| self.undoes(step.job) == Some(true))
    }

    /// The flow of an open run, and the steps that it takes back if it starts. None unless its revision has `undoes: true`.
    pub(crate) fn steps_undone_by(self, run: &OpenRun) -> Option<(RunId, Vec<u32>)> {
        // This comes first, because each end of a step comes here, and the rest parses its job.
        let place = self.ledger.membership(run.id).filter(|place| is_handler(&place.after))?;
        if run.job(self.ledger)?.unpack().spec.undoes != Some(true) {
            return None;
        }
        let flow = self.ledger.group(place.id)?;
        let handler = flow.members.get(place.step as usize)?;
        Some((place.id, self.ledger.flows.steps_undone_by(place.id, flow, handler)))
    }

    /// Whether a handler is about to take back the work of this job, for this time or for any. The ledger learns of its start only with
    /// its end, so `needs` waits for that.
    pub(crate) fn is_rolling_back(self, job: JobId, due: Option<UnixMs>) -> bool {
        for (id, flow) in self.ledger.flows.open_of(self.ledger.graph().root_of(job)) {
            if id.step.is_some() || due.is_some_and(|due| due != flow.scheduled_at) {
                continue;
            }
            let handlers = flow.members.iter().filter(|step| is_handler(&step.after));
            for run in handlers.filter_map(|handler| self.ledger.open_run(handler.open_run()?)) {
                let Some((_, steps)) = self.steps_undone_by(run) else { continue };
                if steps.iter().any(|step| flow.members[*step as usize].job == job) {
                    return true;
                }
            }
        }
        false
    }
}

/// A part has no edges, so only its whole fan-out is a handler.
fn is_handler(after: &[StepEdge]) -> bool {
    after.iter().any(|edge| edge.on.starts_handler())
}
