//! Judges each step of a flow once in a round, and the root for all of them (PROTOCOL K1).
//!
//! A step is judged when it ends. The root is judged when the flow ends, or as soon as a failure has decided it. A success that a
//! final step may take back waits for the end of the flow too. Otherwise each night that is rolled back would first send a recovery.

use std::sync::Arc;

use crate::apply::facts;
use crate::apply::turn::Turn;
use crate::groups::{Broken, Group, GroupId, MemberId};
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Cause, Concern, JobId, OccurrenceResult, Run, RunId, RunState, UnixMs, Verdict, level};

use super::digests::release_former_steps;
use super::half_done::tell_if_half_done;
use super::judge::{judge, judge_health, note_for_needs_and_deadline};
use super::work::{Blame, Work};

/// The ledger of a lower level wrote this for `rolled_back`, and two versions must come to the same messages.
const ROLLED_BACK_BELOW_8: &str = "was lost, and its steps for a failure may have undone the success that its worker reported later";

/// A flow with the verdicts on its steps.
pub(super) struct FlowView {
    id: RunId,
    flow: Arc<Group>,
    verdicts: Vec<Verdict>,
    /// The verdict on the flow, if its open steps succeed.
    so_far: Verdict,
    has_run: bool,
}

impl FlowView {
    fn of(ledger: &Ledger, id: RunId) -> Result<FlowView, Broken> {
        let flow = ledger.flows.group(GroupId::of_flow(id))?.clone();
        let verdicts = ledger.flows.verdicts(id, &flow);
        let hoped: Vec<Verdict> = verdicts.iter().map(|step| if *step == Verdict::OPEN { Verdict::DONE } else { *step }).collect();
        let has_run = verdicts.iter().any(|step| step.result.has_run());
        Ok(FlowView { id, flow, verdicts, so_far: Verdict::of_flow(&hoped), has_run })
    }

    /// A change of the flow would have copied it, because this view holds it too.
    fn is_current(&self, ledger: &Ledger, id: RunId) -> bool {
        ledger.group(id).is_some_and(|flow| Arc::ptr_eq(flow, &self.flow))
    }

    fn verdict(&self, step: u32) -> Result<Verdict, Broken> {
        self.verdicts.get(step as usize).copied().ok_or(Broken("a run has no step in its flow"))
    }

    /// Whether the round is a repair or a backfill, so that its occurrence may have a result already.
    fn is_redo(&self, ledger: &Ledger) -> bool {
        self.flow.resumes > 0 || ledger.backfill_of(self.id).is_some()
    }

    /// Such a round replaces that result only when it has tried a command.
    fn counts(&self, ledger: &Ledger) -> bool {
        !self.is_redo(ledger) || ledger.flows.has_run(self.id)
    }

    /// Whether this later step has a success that a final step may still take back (PROTOCOL I13). Timers are counted apart.
    fn is_provisional(&self, ledger: &Ledger, step: u32) -> bool {
        let (Some(member), Ok(verdict)) = (self.flow.members.get(step as usize), self.verdict(step)) else { return false };
        if step == 0 || !verdict.is_success() || member.stage().is_final() || ledger.level() < level::ROLL_BACKS {
            return false;
        }
        ledger.occurrences().has_final_roll_back(&self.flow) && ledger.key_of(self.id).is_none()
    }

    fn blame(&self, flow: Verdict) -> Result<Blame, Broken> {
        Ok(Blame { culprit: self.flow.member(flow.step as usize)?.job, flow })
    }
}

/// `last_view` saves the look at a flow for its next step.
pub(super) fn step_ended(
    ledger: &mut Ledger,
    turn: &mut Turn,
    at: UnixMs,
    step: MemberId,
    row: Arc<Run>,
    last_view: &mut Option<FlowView>,
) -> Result<(), Broken> {
    let id = step.group.flow;
    let step = step.step();
    let view = match last_view.take() {
        Some(view) if view.is_current(ledger, id) => view,
        _ => FlowView::of(ledger, id)?,
    };
    let verdict = view.verdict(step)?;
    ledger.flows.note_verdict(id, verdict);

    if view.counts(ledger) {
        if view.is_provisional(ledger, step) {
            let work = Work::of_step(ledger, at, MemberId::of_step(id, step), verdict, Some(row.clone()))?;
            note_for_needs_and_deadline(ledger, turn, &work);
        } else if step > 0 && verdict != Verdict::NOT_NEEDED {
            // Whether a branch was needless shows only at the end of the flow.
            judge_step(ledger, turn, at, &view, step, Some(row.clone()))?;
        }
        // The targets of the root hear of a failure at once, because another branch can take hours.
        let is_decisive = verdict.has_work_left() && view.so_far.concern() == Concern::Failure && view.has_run;
        if is_decisive || view.verdicts.len() == 1 {
            let row_of_root = if step == 0 { Some(row) } else { None };
            judge_root(ledger, turn, at, &view, view.so_far, row_of_root)?;
        }
    }
    *last_view = Some(view);
    Ok(())
}

/// Judges a flow that has ended. Returns whether it has work left to resume.
pub(crate) fn flow_ended(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId) -> Result<bool, Broken> {
    let view = FlowView::of(ledger, id)?;
    let flow = &view.flow;
    if ledger.level() < level::OCCURRENCES {
        return Ok(flow.state() != RunState::Succeeded);
    }
    let verdict = Verdict::of_flow(&view.verdicts);
    let counts = view.counts(ledger);
    if counts {
        for step in 1..view.verdicts.len() as u32 {
            if !view.is_provisional(ledger, step) {
                judge_step(ledger, turn, at, &view, step, None)?;
            } else if ledger.flows.note_judged(id, step) {
                let work = Work::of_step(ledger, at, MemberId::of_step(id, step), view.verdict(step)?, None)?;
                judge_health(ledger, turn, &work);
            }
        }
    }
    if counts && ledger.level() >= level::ROLL_BACKS {
        release_former_steps(ledger, at, id, flow);
    }
    // A backfill reports also the times that it could not start.
    if counts || flow.resumes == 0 {
        judge_root(ledger, turn, at, &view, verdict, None)?;
    }

    ledger.flows.note_round_end(id, turn.index);
    if view.is_redo(ledger) {
        let result = if counts { Some(verdict) } else { None };
        repair_ended(ledger, turn, (flow.job(), flow.scheduled_at), flow.key(), result);
    }
    // A flow that came from the history for a repair that never started adds nothing to the history.
    if !counts && ledger.flows.round(id).is_some_and(|round| round.is_recalled) {
        return Ok(false);
    }
    Ok(verdict.has_work_left() || flow.state() != RunState::Succeeded)
}

/// Notes the end of a repair, or of one time of a backfill. `verdict` is None if it never started (PROTOCOL K4).
pub(super) fn repair_ended(ledger: &mut Ledger, turn: &Turn, occurrence: (JobId, UnixMs), key: Option<&str>, verdict: Option<Verdict>) {
    ledger.repairs.note(turn.index, occurrence, key, verdict);
    if mutation::is(Mutation::RepairsTwice) {
        return;
    }
    // Once an occurrence is done, a resume of one of its earlier flows would do the work twice.
    if verdict.is_some_and(|verdict| !verdict.has_work_left()) {
        let (root, due) = occurrence;
        for (ended_at, flow) in ledger.flows.kept_at(root, due, key) {
            facts::forget_kept_flow(ledger, ended_at, flow);
        }
    }
}

/// Judges a step and its root again, after the late success of its lost run.
pub(super) fn step_corrected(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, step: MemberId, row: Arc<Run>) -> Result<(), Broken> {
    let view = FlowView::of(ledger, step.group.flow)?;
    let step = step.step();
    let is_replaced = ledger.flows.newer_flow(view.id, &view.flow).is_some();
    if view.verdict(step)?.result != OccurrenceResult::Done || is_replaced {
        return Ok(());
    }
    ledger.flows.judge_again(view.id, step);
    if step > 0 {
        judge_step(ledger, turn, at, &view, step, Some(row))?;
    }
    // If later steps were skipped, the targets that now get the recovery of the step must hear of those. But not if that trouble is over.
    let verdict = Verdict::of_flow(&view.verdicts);
    let is_in_trouble = ledger.health.is_undone(view.flow.job(), view.flow.scheduled_at);
    if verdict != Verdict::OPEN && (is_in_trouble || !verdict.has_work_left()) {
        judge_root(ledger, turn, at, &view, verdict, None)?;
    }
    Ok(())
}

/// Judges steps again whose success a handler has taken back (PROTOCOL I13). The root stands for the flow, which is not done anyway.
pub(crate) fn steps_rolled_back(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, id: RunId, steps: &[u32]) -> Result<(), Broken> {
    let view = FlowView::of(ledger, id)?;
    for &step in steps.iter().filter(|step| **step > 0) {
        judge_step(ledger, turn, at, &view, step, None)?;
    }
    Ok(())
}

fn judge_step(ledger: &mut Ledger, turn: &mut Turn, at: UnixMs, view: &FlowView, step: u32, row: Option<Arc<Run>>) -> Result<(), Broken> {
    let verdict = view.verdict(step)?;
    let job = view.flow.member(step as usize)?.job;
    let is_first_time = ledger.flows.note_judged(view.id, step);
    // A repair counts the steps that it has not selected as judged. But it can make one needless, or find work for one that was.
    let is_counted = ledger.flows.round(view.id).is_some_and(|round| round.undone.contains(&job));
    let is_newly_undone = verdict.leaves_timer_undone() && ledger.key_of(view.id).is_some() && !is_counted;
    if !is_first_time && verdict != Verdict::NOT_NEEDED && !is_newly_undone {
        return Ok(());
    }

    let mut work = Work::of_step(ledger, at, MemberId::of_step(view.id, step), verdict, row)?;
    let is_stopped_with_flow = view.flow.stop.is_some() && verdict.concern() == Concern::GaveWay;
    let is_rolled_back = view.flow.member(step as usize)?.is_rolled_back();
    if is_stopped_with_flow || is_rolled_back || matches!(verdict.cause, Some(Cause::Upstream | Cause::NotNeeded | Cause::Deleted)) {
        work.blame = Some(view.blame(view.so_far)?);
    }
    judge(ledger, turn, &work);
    Ok(())
}

fn judge_root(
    ledger: &mut Ledger,
    turn: &mut Turn,
    at: UnixMs,
    view: &FlowView,
    verdict: Verdict,
    row: Option<Arc<Run>>,
) -> Result<(), Broken> {
    if !ledger.flows.note_judged(view.id, 0) {
        return Ok(());
    }
    let root = MemberId::of_step(view.id, 0);
    let is_own_result = view.verdicts.len() <= 1 || (verdict.step == 0 && verdict.has_work_left());
    if is_own_result {
        let work = Work::of_step(ledger, at, root, verdict, row)?;
        judge(ledger, turn, &work);
        tell_if_half_done(ledger, &view.flow, &view.verdicts, &work);
        return Ok(());
    }

    // The message is about the whole flow, so the run of the root is stretched over it.
    let mut work = Work::of_step(ledger, at, root, verdict, None)?;
    let run = Arc::make_mut(&mut work.run);
    run.finished_at = Some(at);
    // The pause before a resume is no running time.
    if view.flow.resumes > 0 {
        run.started_at = None;
    }
    if let Some(cause) = verdict.cause
        && verdict != Verdict::IDLE
    {
        // The targets of the root get no output of a step, and no name from another folder.
        let step = view.flow.member(verdict.step as usize)?;
        let name = ledger.packed_job(step.job).map_or(&*step.name, |job| job.head().name);
        let place = if verdict.step > 0 { "later in its flow, " } else { "" };
        run.state = if verdict.has_work_left() { RunState::Failed } else { RunState::Succeeded };
        let words = if cause == Cause::RolledBack && ledger.level() < level::ROLL_BACKS { ROLLED_BACK_BELOW_8 } else { cause.words() };
        run.error = Some(format!("{place}{} {words}", ledger.name_for(run.job_id, name)));
        // The flow has failed for that cause, whatever became of the root's own work.
        if view.flow.member(0)?.is_rolled_back() {
            run.reason = None;
        }
        work.blame = Some(view.blame(verdict)?);
    }
    judge(ledger, turn, &work);
    tell_if_half_done(ledger, &view.flow, &view.verdicts, &work);
    Ok(())
}
