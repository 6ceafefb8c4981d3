//! Final steps, idle tries, and the worker of a flow (PROTOCOL I10 to I12).

use crate::apply::turn::Turn;
use crate::command::{Reply, Request};
use crate::groups::{Finals, FlowState, Group, GroupId};
use crate::state::{Ledger, OpenRun, RequestResult};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, On, Outcome, Reason, RunId, RunState, Stage, UnixMs, Verdict, WorkerId};

impl FlowState {
    /// Whether this is a final stage that runs, also after a cancellation.
    pub(super) fn is_owed(&self, flow: RunId, stage: Stage) -> bool {
        let Some(round) = self.rounds.get(&flow).filter(|_| stage.is_final()) else { return false };
        match round.finals {
            Finals::AfterWork => round.has_run,
            Finals::Alone => true,
            Finals::Stopped => false,
        }
    }

    /// For a run of a final step: the verdict on the stages before it.
    pub(super) fn verdict_before(&self, run: RunId) -> Option<Verdict> {
        let place = self.membership(run)?;
        let flow = self.flow(place.id)?;
        let stage = self.stage_of(run);
        stage.is_final().then(|| Verdict::of_flow(&self.verdicts(place.id, flow)[..flow.before(stage).len()]))
    }

    /// Whether an earlier try of a step has found work for later steps, in any flow of the same due time.
    pub(crate) fn owes_work(&self, id: RunId, step: u32, job: JobId) -> bool {
        let Some(flow) = self.flow(id) else { return false };
        let mut edges = flow.members.iter().flat_map(|step| &step.after);
        let has_later_work = edges.any(|edge| edge.step == step && matches!(edge.on, On::Success | On::Done));
        let has_found = |flow: &Group| flow.members.iter().any(|step| step.job == job && step.has_found_work());
        has_later_work
            && self
                .at(flow.job(), flow.scheduled_at, flow.key())
                .any(|(id, flow)| self.round(id).had_work.contains(&job) || has_found(flow))
    }

    /// The stage of a step, or of the step that a part belongs to.
    fn stage_of(&self, run: RunId) -> Stage {
        let step = self.membership(run).and_then(|place| self.flow(place.id)?.members.get(place.step as usize));
        step.map_or(Stage::Ordinary, |step| step.stage())
    }
}

impl Ledger {
    /// Whether a run is a final step of a flow, or a part of one.
    #[doc(hidden)]
    pub fn is_final_run(&self, run: RunId) -> bool {
        self.flows.stage_of(run).is_final()
    }

    /// The second cancellation of a flow also stops its final steps. So a request that arrives twice must count once.
    pub(crate) fn cancel_flow(&mut self, turn: &mut Turn, at: UnixMs, request: &Request, id: RunId) -> Reply {
        if let Some(result) = self.result_of(request) {
            return result.reply();
        }
        self.remember(request, RequestResult::Done);
        let is_open = self.group(id).is_some_and(|flow| flow.ended_at.is_none());
        if is_open && std::mem::replace(&mut self.flows.round_mut(id).is_cancelled, true) {
            self.flows.round_mut(id).finals = Finals::Stopped;
            // The final steps end by this request, even if a newer flow has stopped the others.
            self.flows.group_mut(GroupId::of_flow(id)).into_iter().for_each(|flow| flow.stop = None);
        }
        self.flows.stop_group(turn, at, GroupId::of_flow(id), (RunState::Cancelled, Reason::Requested));
        Reply::Done
    }

    /// Turns an idle try into a failure if an earlier one had found work for later steps. It must not excuse them.
    pub(crate) fn as_work_gone(&self, run: &OpenRun, outcome: &Outcome) -> Option<Outcome> {
        let place = self.membership(run.id).filter(|place| outcome.reason == Some(Reason::Idle) && place.part.is_none())?;
        let is_gone = self.flows.owes_work(place.id, place.step, run.job);
        is_gone.then(|| Outcome { state: RunState::Failed, reason: Some(Reason::WorkGone), ..outcome.clone() })
    }

    /// The worker of the flow, if its root has `same_worker`. A root that runs again chooses anew.
    #[doc(hidden)]
    pub fn pinned_to(&self, run: &OpenRun) -> Option<&WorkerId> {
        let place = self.membership(run.id).filter(|place| place.step > 0 && place.worker.is_none())?;
        let round = self.flows.rounds.get(&place.id)?;
        let root = self.root_of(self.group(place.id)?.job());
        let is_wanted = match &round.first_root {
            Some(deleted) if !self.has_job(root) => deleted.unpack().spec.same_worker,
            _ => self.ties(root).is_some_and(|ties| ties.same_worker),
        };
        let is_for_each = self.fan_out_of(run).is_some_and(|fan_out| fan_out.each_worker);
        round.worker.as_ref().filter(|_| is_wanted && !is_for_each && !mutation::is(Mutation::StepsScatter))
    }

    /// The only worker that may get this run, for either reason.
    #[doc(hidden)]
    pub fn only_worker(&self, run: &OpenRun) -> Option<&WorkerId> {
        self.bound_to(run.id).or_else(|| self.pinned_to(run))
    }

    /// A flow has the worker of its root. If no worker has tried that, the first step chooses.
    pub(super) fn note_worker(&mut self, run: &OpenRun) -> Option<()> {
        let place = self.membership(run.id).filter(|place| place.steps > 1 && place.worker.is_none() && self.level() >= OCCURRENCES)?;
        let id = place.id;
        if place.step == 0 || self.flows.round(id).worker.is_none() {
            self.flows.round_mut(id).worker = Some(self.worker_of(run)?.clone());
        }
        Some(())
    }

    /// The workers on which the earlier attempts of a retry have failed, the latest last.
    #[doc(hidden)]
    pub fn failed_on(&self, run: RunId) -> &[WorkerId] {
        self.work.failed_on.get(&run).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn note_failed_worker(&mut self, failed: &OpenRun, retry: RunId) {
        let Some(worker) = self.worker_of(failed).filter(|_| self.level() >= OCCURRENCES) else { return };
        let workers = self.failed_on(failed.id).iter().filter(|other| *other != worker).chain([worker]).cloned().collect();
        self.work.failed_on.insert(retry, workers);
    }
}
