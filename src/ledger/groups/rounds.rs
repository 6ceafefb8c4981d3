//! The round of each flow: what health has judged, whether a command was tried, and its final steps (PROTOCOL I10 to I12, K1).
//!
//! A flow has a stored round only from its first change on, and never below level 7. Until then, it has the default one.

use std::sync::Arc;

use imbl::OrdMap;

use crate::packed::PackedJob;
use chrono_flow_model::{JobId, On, RunId, Stage, Verdict, WorkerId};

use super::round::{Finals, Round, RoundKind};
use super::state::{FlowState, GroupId};

impl FlowState {
    /// Whether the last repair of a kept flow has ended without a start.
    pub fn has_unstarted_repair(&self, flow: RunId) -> bool {
        let is_repaired = self.flow(flow).is_some_and(|flow| flow.resumes > 0 && flow.ended_at.is_some());
        is_repaired && self.round(flow).is_some_and(|round| !round.has_run)
    }

    pub(crate) fn round(&self, flow: RunId) -> Option<&Arc<Round>> {
        self.rounds.get(&flow)
    }

    /// All rounds, for a snapshot.
    pub(crate) fn rounds(&self) -> &OrdMap<RunId, Arc<Round>> {
        &self.rounds
    }

    pub(crate) fn put_round(&mut self, flow: RunId, round: Arc<Round>) {
        self.rounds.insert(flow, round);
    }

    /// The repeat or mark that a run or a flow belongs to.
    pub(crate) fn repeat_of(&self, id: RunId) -> Option<&Arc<Round>> {
        let round = self.round(self.flow_or_run(id))?;
        match round.kind {
            RoundKind::Repeat | RoundKind::MarkDone { .. } => Some(round),
            RoundKind::First | RoundKind::Resume => None,
        }
    }

    /// Whether a command of the current round was tried.
    #[doc(hidden)]
    pub fn has_run(&self, flow: RunId) -> bool {
        self.round(flow).is_some_and(|round| round.has_run)
    }

    /// The index at which the last round ended in which a command was tried. 0 if there was none.
    pub(crate) fn ended_in(&self, flow: RunId) -> u64 {
        self.round(flow).map_or(0, |round| round.ended_in)
    }

    /// Whether this is a final stage that runs, also after a cancellation.
    pub(crate) fn is_owed(&self, flow: RunId, stage: Stage) -> bool {
        let Some(round) = self.round(flow) else { return false };
        match round.finals {
            _ if !stage.is_final() => false,
            Finals::AfterWork => round.has_run,
            Finals::Alone => true,
            Finals::Stopped => false,
        }
    }

    /// For a run of a final step: the verdict on the stages before it.
    pub(crate) fn verdict_before(&self, run: RunId) -> Option<Verdict> {
        let id = self.membership(run)?.id;
        let flow = self.flow(id)?;
        let stage = self.stage_of(run);
        stage.is_final().then(|| Verdict::of_flow(&self.verdicts(id, flow)[..flow.before(stage).len()]))
    }

    /// Whether an earlier try of a step has found work for later steps, in any flow of the same due time.
    pub(crate) fn owes_work(&self, id: RunId, step: u32, job: JobId) -> bool {
        let Some(flow) = self.flow(id) else { return false };
        let mut edges = flow.members.iter().flat_map(|step| &step.after);
        if !edges.any(|edge| edge.step == step && matches!(edge.on, On::Success | On::Done)) {
            return false;
        }
        self.at(flow.job(), flow.scheduled_at, flow.key()).any(|(id, flow)| {
            let in_earlier_round = self.round(id).is_some_and(|round| round.had_work.contains(&job));
            in_earlier_round || flow.members.iter().any(|step| step.job == job && step.has_found_work())
        })
    }

    pub(crate) fn note_verdict(&mut self, flow: RunId, verdict: Verdict) {
        self.round_mut(flow).has_run |= verdict.result.has_run();
    }

    pub(crate) fn note_round_end(&mut self, flow: RunId, index: u64) {
        if self.has_run(flow) {
            self.round_mut(flow).ended_in = index;
        }
    }

    /// Notes that health takes in a step. Returns false if it has done so before in this round.
    pub(crate) fn note_judged(&mut self, flow: RunId, step: u32) -> bool {
        self.round_mut(flow).judged.insert(step)
    }

    /// Lets health take in a step and the root once more.
    pub(crate) fn judge_again(&mut self, flow: RunId, step: u32) {
        let judged = &mut self.round_mut(flow).judged;
        judged.remove(&0);
        judged.remove(&step);
    }

    /// Notes whether a step counts the timer of this flow as not done. Returns whether it did so before.
    pub(crate) fn set_timer_undone(&mut self, flow: RunId, step: JobId, is_undone: bool) -> bool {
        let undone = &mut self.round_mut(flow).undone;
        if is_undone { !undone.insert(step) } else { undone.remove(&step) }
    }

    pub(crate) fn set_worker(&mut self, flow: RunId, worker: WorkerId) {
        self.round_mut(flow).worker = Some(worker);
    }

    /// Lets the flows of a job go on with this revision of their root, whatever happens to that.
    pub(crate) fn keep_root(&mut self, job: JobId, root: &PackedJob) {
        let flows = self.groups.iter().filter(|(id, flow)| id.step.is_none() && flow.job() == job);
        let flows: Vec<RunId> = flows.map(|(id, _)| id.flow).collect();
        for flow in flows {
            self.round_mut(flow).first_root.get_or_insert_with(|| root.clone());
        }
    }

    /// Notes a user's request to cancel an open flow. The second one also stops its final steps.
    pub(crate) fn note_cancellation(&mut self, id: RunId) {
        let round = self.round_mut(id);
        if !round.is_cancelled {
            round.is_cancelled = true;
            return;
        }
        round.finals = Finals::Stopped;
        // The final steps end by this request, even if a newer flow has stopped the others.
        if let Some(flow) = self.group_mut(GroupId::of_flow(id)) {
            flow.stop = None;
        }
    }

    pub(super) fn round_mut(&mut self, flow: RunId) -> &mut Round {
        Arc::make_mut(self.rounds.entry(flow).or_default())
    }
}
