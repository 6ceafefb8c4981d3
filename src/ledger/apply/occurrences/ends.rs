//! Finds the occurrences that the end of a run or of a flow decides (PROTOCOL K1, K3).

use std::sync::Arc;

use crate::apply::turn::{Ended, Turn};
use crate::groups::{Broken, Group, GroupId};
use crate::state::{Ledger, OpenRun, blank};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Cause, Concern, JobId, OccurrenceResult, Reason, Run, RunId, RunState, Trigger, UnixMs, Verdict};

use super::judge::judge;
use super::repair::repair_ended;
use super::work::{Origin, Work};

/// The ends of runs and flows in one turn.
pub(crate) struct Ends<'a>(pub &'a mut Ledger);

impl Ends<'_> {
    /// Queues the end of an attempt. A retry that never started leaves the attempt before it.
    pub fn queue(&mut self, turn: &mut Turn, run: &OpenRun, row: Arc<Run>) {
        if self.0.level() < OCCURRENCES || self.0.is_part(run.id) {
            return;
        }
        self.0.work.needed.forget_run(run.id);
        let before = (run.trigger == Trigger::Retry).then(|| self.0.work.before_retry.remove(&run.id)).flatten();
        let before = before.filter(|_| !Verdict::of_run(&row).result.has_run() && !mutation::is(Mutation::LeavesFailureToRetry));
        let at = row.finished_at.unwrap_or(row.scheduled_at);
        turn.ended.push(Ended { source: run.id, row: before.unwrap_or(row), at, is_by_hand: run.is_by_hand });
    }

    /// Queues the end of fires that never had an open run.
    pub fn queue_skip(&self, turn: &mut Turn, row: Arc<Run>, at: UnixMs) {
        if self.0.level() >= OCCURRENCES {
            turn.ended.push(Ended { source: row.id, is_by_hand: row.trigger == Trigger::Manual, row, at });
        }
    }

    /// Takes back the end that was just queued, because a retry follows.
    pub fn defer(&mut self, turn: &mut Turn, ended: RunId, retry: RunId) {
        if let Some(ended) = turn.ended.pop_if(|last| last.source == ended) {
            self.0.work.before_retry.insert(retry, ended.row);
        }
    }

    pub fn judge(&mut self, turn: &mut Turn) {
        // All of them have left the open runs, so only this order shows which is older.
        turn.ended.sort_by_key(|ended| ended.row.scheduled_at);
        // A failure can skip a thousand steps at once. They share one look at their flow.
        let mut last: Option<FlowView> = None;
        for ended in std::mem::take(&mut turn.ended) {
            let Some((id, step)) = self.0.membership(ended.source).map(|place| (place.id, place.step)) else {
                judge_lone(self.0, turn, ended);
                continue;
            };
            let known = last.take().filter(|view| view.is_current(self.0, id));
            let judged = known.map_or_else(|| FlowView::of(self.0, id), Ok).and_then(|view| {
                let mut judge = FlowJudge { ledger: self.0, at: ended.at, id, view };
                judge.step_ended(turn, step, ended.row)?;
                last = Some(judge.view);
                Ok(())
            });
            self.0.check(ended.at, judged);
        }
    }

    /// Forgets the newest successes that no older work can overtake any more. All ends of the command must be judged.
    pub fn forget_order(&mut self, turn: &mut Turn) {
        for (job, root) in std::mem::take(&mut turn.ahead) {
            let oldest_open = self.0.oldest_open(job, root);
            self.0.work.health.forget_order(job, oldest_open);
        }
    }

    /// Judges a flow that has ended. Returns whether it has work left to resume.
    pub fn end_round(&mut self, turn: &mut Turn, at: UnixMs, id: RunId) -> Result<bool, Broken> {
        let mut judge = FlowJudge::new(self.0, at, id)?;
        let verdict = Verdict::of_flow(&judge.view.verdicts);
        let counts = judge.counts();
        judge.flow_ended(turn)?;

        let flow = judge.view.flow;
        if self.0.flows.round(id).has_run {
            self.0.flows.round_mut(id).ended_in = turn.index;
        }
        if flow.resumes > 0 || self.0.backfill_of(id).is_some() {
            repair_ended(self.0, turn, (flow.job(), flow.scheduled_at), flow.key(), counts.then_some(verdict));
        }
        let is_needless = !counts && self.0.flows.round(id).is_recalled;
        Ok((verdict.has_work_left() || flow.state() != RunState::Succeeded) && !is_needless)
    }

    /// A lost run has turned out to be a success (PROTOCOL F3). That changes its occurrence, unless a later try has replaced it.
    pub fn judge_late_success(&mut self, turn: &mut Turn, at: UnixMs, row: Arc<Run>, member: Option<(GroupId, usize)>) {
        if let Some((id, step)) = member.filter(|(id, _)| id.step.is_none()) {
            let judged = FlowJudge::new(self.0, at, id.flow).and_then(|mut flow| flow.step_corrected(turn, step as u32, row));
            return self.0.check(at, judged);
        }
        let is_blamed = self.0.health().of(row.job_id).is_some_and(|health| health.blames(row.id));
        let is_lost_in = |(run, verdict): (RunId, Verdict)| run == row.id && verdict.cause == Some(Cause::Lost) && verdict.step == 0;
        if is_blamed || undone_key(self.0, &row).is_some() || self.0.needed().verdicts(row.job_id).any(is_lost_in) {
            let is_by_hand = !self.0.is_of_schedule(&row) && !row.is_backfill();
            judge_lone(self.0, turn, Ended { source: row.id, is_by_hand, row, at });
        }
    }
}

/// The key of the timer that counts as not done because of this run.
fn undone_key(ledger: &Ledger, row: &Run) -> Option<Arc<str>> {
    ledger.work.digests.get(&row.job_id)?.key_of(row)
}

/// Judges a run without a flow.
fn judge_lone(ledger: &mut Ledger, turn: &mut Turn, Ended { row, source, at, is_by_hand }: Ended) {
    let job = row.job_id;
    let due = row.scheduled_at;
    let verdict = if row.is_part() { Verdict::of_stray_part(&row) } else { Verdict::of_run(&row) };
    if verdict.cause == Some(Cause::Restored) {
        // Nothing would have run in a pause, and no success could end the alarm.
        let is_paused = ledger.jobs.get(&job).is_some_and(|job| ledger.is_paused(job, at));
        let is_reported = row.skipped_count.is_none() && (ledger.is_open_at(job, due) || ledger.health().is_newest_done(job, due));
        if is_paused || is_reported {
            return;
        }
    }
    // The backfill of a lost ledger has no id.
    let backfill = ledger.backfill_of(source).or((row.trigger == Trigger::Backfill).then_some(source));
    let is_manual = is_by_hand && backfill.is_none();
    // The repair of a lost ledger was for a whole flow, or may have been.
    let is_repair = matches!(row.trigger, Trigger::Resume | Trigger::Repeat);
    let has_steps = ledger.had_steps_at(job, due);
    let key = ledger.key_of(source).map(Arc::from).or_else(|| undone_key(ledger, &row));
    // The history has its key, and the digest is counted from there. No repeat of the timer could end a trouble of the schedule.
    if key.is_none() && backfill.is_none() && ledger.has_lost_timer(job, due) && !ledger.is_of_schedule(&row) {
        return;
    }
    let work = Work {
        source,
        key,
        origin: backfill.map_or(Origin::Live, Origin::Backfill),
        is_manual,
        is_partial: is_manual && !is_repair && (ledger.children_of(job).next().is_some() || ledger.is_step(job)),
        // The late success of a root whose flow is no longer kept (PROTOCOL F3).
        ..Work::of(row, if has_steps && !is_manual && verdict == Verdict::DONE { Verdict::NO_RECORD } else { verdict }, at)
    };
    judge(ledger, turn, &work);
    if backfill.is_some() {
        repair_ended(ledger, turn, (job, due), None, verdict.result.has_run().then_some(verdict));
    } else if has_steps && !is_manual && !verdict.result.has_run() {
        judge_steps_of_skipped(ledger, turn, &work);
    }
}

/// A skipped root starts no flow, but each of its steps has an occurrence.
fn judge_steps_of_skipped(ledger: &mut Ledger, turn: &mut Turn, root: &Work) {
    let steps = ledger.steps_at(root.job(), root.due());
    let is_unknown = root.verdict.result == OccurrenceResult::Unknown;
    let unstarted = if is_unknown { root.verdict } else { Verdict::new(OccurrenceResult::Missed, Cause::Upstream) };
    let tries = steps.iter().map(|step| (if step.after.is_empty() { root.verdict } else { unstarted }, &step.after[..]));
    for (step, verdict) in steps.iter().zip(Verdict::of_steps(tries)).skip(1) {
        let Some(job) = step.job_id else { continue };
        let run = Run {
            reason: Some(if is_unknown { Reason::Unknown } else { Reason::Upstream }),
            error: (!is_unknown).then(|| "the root of its flow was skipped".into()),
            finished_at: Some(root.at),
            skipped_from: root.run.skipped_from,
            skipped_count: root.run.skipped_count,
            ..blank(root.run.id, job, ledger.jobs.get(&job), Trigger::After, root.due(), RunState::Skipped)
        };
        let blame = Some((root.job(), root.verdict));
        // The parameters of the root are not for the targets of a step.
        let source = RunId(uuid::Uuid::nil());
        judge(ledger, turn, &Work { source, root: root.job(), blame, ..Work::of(Arc::new(run), verdict, root.at) });
    }
}

/// A flow with the verdicts on its steps.
struct FlowView {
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
        let hoped = Vec::from_iter(verdicts.iter().map(|step| if *step == Verdict::OPEN { Verdict::DONE } else { *step }));
        let has_run = verdicts.iter().any(|step| step.result.has_run());
        Ok(FlowView { flow, verdicts, so_far: Verdict::of_flow(&hoped), has_run })
    }

    /// A change of the flow would have copied it, because this view holds it too.
    fn is_current(&self, ledger: &Ledger, id: RunId) -> bool {
        ledger.flows.group(GroupId::of_flow(id)).is_ok_and(|flow| Arc::ptr_eq(flow, &self.flow))
    }
}

/// Judges each step of a flow once in a round, and the root for all of them.
struct FlowJudge<'a> {
    ledger: &'a mut Ledger,
    at: UnixMs,
    id: RunId,
    view: FlowView,
}

impl<'a> FlowJudge<'a> {
    fn new(ledger: &'a mut Ledger, at: UnixMs, id: RunId) -> Result<FlowJudge<'a>, Broken> {
        Ok(FlowJudge { view: FlowView::of(ledger, id)?, ledger, at, id })
    }

    /// A repair that never started replaces nothing.
    fn counts(&self) -> bool {
        let is_repair = self.view.flow.resumes > 0 || self.ledger.backfill_of(self.id).is_some();
        !is_repair || self.ledger.flows.round(self.id).has_run
    }

    fn verdict(&self, step: u32) -> Result<Verdict, Broken> {
        self.view.verdicts.get(step as usize).copied().ok_or(Broken("a run has no step in its flow"))
    }

    fn step_ended(&mut self, turn: &mut Turn, step: u32, row: Arc<Run>) -> Result<(), Broken> {
        let verdict = self.verdict(step)?;
        self.ledger.flows.round_mut(self.id).has_run |= verdict.result.has_run();
        if !self.counts() {
            return Ok(());
        }
        // Whether a branch was needless shows only at the end of the flow.
        if step > 0 && verdict != Verdict::NOT_NEEDED {
            self.judge_step(turn, step, Some(row.clone()))?;
        }
        // The targets of the root hear of a failure at once, because another branch can take hours.
        let is_decisive = verdict.has_work_left() && self.view.so_far.concern() == Concern::Failure && self.view.has_run;
        if is_decisive || self.view.verdicts.len() == 1 {
            self.judge_root(turn, self.view.so_far, (step == 0).then_some(row))?;
        }
        Ok(())
    }

    fn flow_ended(&mut self, turn: &mut Turn) -> Result<(), Broken> {
        let verdict = Verdict::of_flow(&self.view.verdicts);
        if !self.counts() {
            // A backfill reports also the times that it could not start.
            return if self.view.flow.resumes == 0 { self.judge_root(turn, verdict, None) } else { Ok(()) };
        }
        (1..self.view.verdicts.len() as u32).try_for_each(|step| self.judge_step(turn, step, None))?;
        self.judge_root(turn, verdict, None)
    }

    fn step_corrected(&mut self, turn: &mut Turn, step: u32, row: Arc<Run>) -> Result<(), Broken> {
        let is_replaced = self.ledger.flows.newer_flow(self.id, &self.view.flow).is_some();
        if self.verdict(step)?.result != OccurrenceResult::Done || is_replaced {
            return Ok(());
        }
        self.ledger.flows.round_mut(self.id).judged.retain(|judged| ![0, step].contains(judged));
        if step > 0 {
            self.judge_step(turn, step, Some(row))?;
        }
        // If later steps were skipped, the targets that now get the recovery of the step must hear of those.
        let verdict = Verdict::of_flow(&self.view.verdicts);
        let due = self.view.flow.scheduled_at;
        let is_current = self.ledger.health().of(self.view.flow.job()).is_some_and(|health| health.left().any(|times| times.contains(due)));
        if verdict != Verdict::OPEN && (is_current || !verdict.has_work_left()) { self.judge_root(turn, verdict, None) } else { Ok(()) }
    }

    /// The job with the cause for a verdict on the root.
    fn blame(&self, verdict: Verdict) -> Result<(JobId, Verdict), Broken> {
        Ok((self.view.flow.member(verdict.step as usize)?.job, verdict))
    }

    fn judge_step(&mut self, turn: &mut Turn, step: u32, row: Option<Arc<Run>>) -> Result<(), Broken> {
        let verdict = self.verdict(step)?;
        let job = self.view.flow.member(step as usize)?.job;
        let is_undone_timer = verdict.leaves_timer_undone() && self.ledger.is_of_timer(self.id);
        let round = self.ledger.flows.round_mut(self.id);
        // The repeat of an idle step can find work for one that it has not selected.
        if round.judged.insert(step) || verdict == Verdict::NOT_NEEDED || is_undone_timer && !round.undone.contains(&job) {
            let mut work = Work::of_step(self.ledger, self.at, (self.id, step), verdict, row)?;
            let is_stopped = self.view.flow.stop.is_some() && verdict.concern() == Concern::GaveWay;
            if is_stopped || matches!(verdict.cause, Some(Cause::Upstream | Cause::NotNeeded | Cause::Deleted)) {
                work.blame = Some(self.blame(self.view.so_far)?);
            }
            judge(self.ledger, turn, &work);
        }
        Ok(())
    }

    fn judge_root(&mut self, turn: &mut Turn, verdict: Verdict, row: Option<Arc<Run>>) -> Result<(), Broken> {
        if !self.ledger.flows.round_mut(self.id).judged.insert(0) {
            return Ok(());
        }
        let is_stretched = self.view.verdicts.len() > 1 && (verdict.step > 0 || !verdict.has_work_left());
        let mut work = Work::of_step(self.ledger, self.at, (self.id, 0), verdict, row.filter(|_| !is_stretched))?;
        if is_stretched {
            let run = Arc::make_mut(&mut work.run);
            // The pause before a resume is no running time.
            run.started_at = run.started_at.filter(|_| self.view.flow.resumes == 0);
            run.finished_at = Some(self.at);
            if let Some(cause) = verdict.cause.filter(|_| verdict != Verdict::IDLE) {
                // The targets of the root get no output of a step, and no name from another folder.
                let step = self.view.flow.member(verdict.step as usize)?;
                let name = self.ledger.jobs.get(&step.job).map_or(&*step.name, |job| job.head().name);
                run.state = if verdict.has_work_left() { RunState::Failed } else { RunState::Succeeded };
                let place = if verdict.step > 0 { "later in its flow, " } else { "" };
                run.error = Some(format!("{place}{} {}", self.ledger.name_for(run.job_id, name), cause.words()));
                work.blame = Some(self.blame(verdict)?);
            }
        }
        judge(self.ledger, turn, &work);
        Ok(())
    }
}
