//! Finds the group of a run, and tells the group about its attempts.

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::groups::{End, FlowState, Group, GroupId, Round, RoundKind};
use crate::packed::PackedJob;
use crate::state::{Ledger, OpenRun};
use chrono_flow_model::level::OCCURRENCES;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{Membership, OccurrenceResult, Outcome, Reason, Run, RunId, RunState, Trigger, UnixMs, Verdict};

impl Ledger {
    /// The place of a run that is open or not recorded yet.
    pub fn membership(&self, run: RunId) -> Option<&Membership> {
        self.flows.membership(run)
    }

    pub fn is_part(&self, run: RunId) -> bool {
        self.membership(run).is_some_and(|place| place.part.is_some())
    }

    /// Whether a run stands for a fan-out. It gets no worker, and ends with its parts.
    pub fn is_spread(&self, run: RunId) -> bool {
        self.membership(run).is_some_and(|place| place.part.is_none() && place.parts.is_some())
    }

    /// Whether a group has released this run, or the first of its attempts.
    pub fn is_released(&self, run: RunId) -> bool {
        self.flows.ticket(run) > 0
    }

    /// The flow with this id, or with this run. Of recorded runs, it finds only the newest attempts, and reads all groups for that.
    pub fn flow_of(&self, run: RunId) -> Option<RunId> {
        let has_it = |group: &Group| group.members.iter().any(|member| member.last.is_some_and(|last| last.run == run));
        let search = || self.flows.groups.iter().find(|(_, group)| has_it(group)).map(|(id, _)| id.flow);
        self.membership(run).map(|place| place.id).or_else(|| self.group(run).map(|_| run)).or_else(search)
    }

    /// The steps of a flow that is open, or can be resumed.
    pub fn group(&self, flow: RunId) -> Option<&Arc<Group>> {
        self.flows.flow(flow)
    }

    pub fn parts_of(&self, flow: RunId, step: u32) -> Option<&Arc<Group>> {
        self.flows.groups.get(&GroupId::of_parts(flow, step))
    }

    pub fn open_flows(&self) -> impl Iterator<Item = (RunId, &Arc<Group>)> {
        self.flows.open.iter().filter(|(_, id)| id.step.is_none()).filter_map(|(_, id)| Some((id.flow, self.group(id.flow)?)))
    }

    /// The flows that are open or can be resumed.
    #[doc(hidden)]
    pub fn all_flows(&self) -> impl Iterator<Item = &Arc<Group>> {
        self.flows.groups.iter().filter(|(id, _)| id.step.is_none()).map(|(_, flow)| flow)
    }

    /// The flows that can be resumed, with their ends, newest first. Leaves out those of backfills.
    #[doc(hidden)]
    pub fn kept_flows(&self) -> impl Iterator<Item = (UnixMs, &Arc<Group>)> {
        let live = self.flows.kept.by_end.iter().rev().filter(|(_, flow)| self.backfill_of(*flow).is_none());
        live.filter_map(|(ended_at, flow)| Some((*ended_at, self.group(*flow)?)))
    }

    /// Like `kept_flows`, with those of backfills.
    #[doc(hidden)]
    pub fn resumable_flows(&self) -> impl Iterator<Item = &Arc<Group>> {
        self.flows.kept.by_end.iter().filter_map(|(_, flow)| self.group(*flow))
    }

    /// Notes the end of an attempt. It is the end of the member, unless `note_retry` follows.
    pub(crate) fn note_end(&mut self, turn: &mut Turn, run: &OpenRun, outcome: &Outcome) {
        let Outcome { state, reason, started_at, finished_at, .. } = *outcome;
        self.flows.free_locks(run);
        self.flows.waited_since.remove(&run.id);
        self.timers.passed_steps.remove(&run.id);
        let is_live = || {
            run.trigger != Trigger::Backfill
                && self.backfill_of(run.id).is_none()
                && !self.flows.repeat_of(run.id).is_some_and(|round| round.is_overtaken)
        };
        let verdict = Verdict::of_try(state, reason, started_at.is_some());
        if verdict.is_success() && self.is_needed(run.job) && is_live() && !self.is_part(run.id) && !self.is_stray_part(run) {
            self.note_success(turn, run.job, finished_at);
        }
        let Some(seat) = self.flows.seats.get(&run.id).cloned() else { return };
        let (id, _) = seat.place();
        if seat.membership.step == 0 && verdict.result.has_run() {
            self.note_worker(run);
        }
        if seat.ticket == 0 {
            let given = self.parameters.get(&run.id).cloned();
            self.flows.group_mut(id).into_iter().for_each(|group| group.parameters.clone_from(&given));
            let has_run = || self.parts_of(id.flow, 0).is_some_and(|parts| parts.ends().any(|end| end.started_at.is_some()));
            if state == RunState::Skipped && run.retry_of.is_none() && !has_run() {
                if !self.is_spread(run.id) {
                    self.flows.seats.remove(&run.id);
                    return self.forget_flow(id.flow);
                }
                // Its parts have rows, so the flow stays on record.
                self.flows.stop_group(turn, finished_at, id, (RunState::Skipped, Reason::Upstream));
            }
        }
        let judges = self.level() >= OCCURRENCES;
        // Only its root makes a backfill wait for other work of its time. Steps with `on: done` would run beside that (PROTOCOL K4).
        let is_other = |(flow, group): (RunId, &Arc<Group>)| flow != id.flow && group.ended_at.is_none();
        if judges && self.stands_by(run) && started_at.is_none() && self.flows.at(run.job, run.scheduled_at, None).any(is_other) {
            self.flows.stop_group(turn, finished_at, id, (RunState::Skipped, Reason::Upstream));
        }
        let Some(member) = self.flows.member_mut(seat.place()).filter(|member| member.open_run() == Some(run.id)) else { return };
        let end = End { run: run.id, attempt: run.attempt, state, reason, started_at, finished_at };
        // A retry that is skipped leaves the failure before it, unless that has turned out to be a success (PROTOCOL F3).
        let stays_failed = run.trigger == Trigger::Retry && state == RunState::Skipped && reason != Some(Reason::Superseded);
        let is_next_try = run.trigger == Trigger::Retry || seat.membership.part.is_some();
        match member.last.filter(|last| judges && is_next_try && last.verdict().result.has_run() && !end.verdict().result.has_run()) {
            // A try that never started replaces nothing (PROTOCOL K1). Only a cancellation still decides about the edges.
            Some(before) => {
                member.last = Some(End { attempt: end.attempt, ..before });
                member.end = Some(if state == RunState::Cancelled && before.state != RunState::Succeeded { end } else { before });
            }
            None => member.end = member.last.replace(end).filter(|_| stays_failed).or(Some(end)),
        }
        turn.unsettle(id, finished_at);
    }

    /// Whether a run is a member of a group of a lost ledger (PROTOCOL C7). A retry would lack its values and its shard.
    pub(crate) fn is_stray(&self, run: &OpenRun) -> bool {
        let is_step = matches!(run.trigger, Trigger::After | Trigger::Resume | Trigger::Repeat)
            || !run.is_by_hand && run.ties().is_some_and(|it| !it.after.is_empty());
        let has_lost_backfill = run.trigger == Trigger::Backfill && self.backfill_of(run.id).is_none();
        let has_lost_timer = run.trigger.is_timer() && !self.is_of_timer(run.id);
        is_step && self.membership(run.id).is_none() || has_lost_backfill || has_lost_timer || self.is_stray_part(run)
    }

    pub(crate) fn is_stray_part(&self, run: &OpenRun) -> bool {
        self.membership(run.id).is_none() && (run.trigger == Trigger::FanOut || run.ties().is_some_and(|ties| ties.fan_out.is_some()))
    }

    /// Whether an open run comes from a lost ledger (PROTOCOL C7).
    #[doc(hidden)]
    pub fn is_adopted(&self, run: RunId) -> bool {
        self.work.adopted.contains_key(&run)
    }

    /// Whether the other parts or the later steps of a run were lost with a ledger (PROTOCOL C7). Only that ledger knew when a step joined
    /// its root, so all count that existed at the start. Nor does a worker know whether a manual run had a flow.
    pub(crate) fn has_lost_flow(&self, run: &OpenRun, row: &Run) -> bool {
        if self.level() < OCCURRENCES || self.membership(run.id).is_some() {
            return false;
        }
        self.is_adopted(row.id) && self.may_have_had_flow(row) || self.is_stray_part(run)
    }

    /// Gives a lost run its true outcome (PROTOCOL F3). If another ledger has started it, the same holds for its flow.
    #[doc(hidden)]
    pub fn with_late_outcome(&self, mut row: Run, outcome: &Outcome) -> Run {
        // Its loss was told, and has decided about its flow. The work is still not done, so nothing may show it as excused.
        let verdict = Verdict::of_try(outcome.state, outcome.reason, outcome.started_at.is_some());
        if self.level() >= OCCURRENCES && verdict.result == OccurrenceResult::Excused {
            return Run { error: Some("its worker has come back, and had not started it".into()), output_missing: None, ..row };
        }
        row.close(outcome);
        let is_alone = self.level() >= OCCURRENCES && row.flow.is_none() && self.membership(row.id).is_none();
        let is_foreign = is_alone && row.started_at.is_some_and(|at| at < self.founded_at());
        let is_part = row.trigger == Trigger::FanOut || self.ties(row.job_id).is_some_and(|ties| ties.fan_out.is_some());
        if row.state == RunState::Succeeded && is_foreign && (is_part || self.may_have_had_flow(&row)) {
            row.reason = Some(Reason::FlowLost);
        }
        row
    }

    fn may_have_had_flow(&self, row: &Run) -> bool {
        let started_at = row.started_at.or(row.finished_at);
        let mut steps = self.children_of(row.job_id).filter_map(|step| self.jobs.get(&step));
        let had_steps = steps.any(|step| Some(step.head().created_at) < started_at);
        // The retry of a part looks like any other, once an edit has removed `fan_out`.
        let is_edited = |job: &PackedJob| job.head().revision > 1 && job.head().effective_from >= row.scheduled_at;
        had_steps && !self.is_step(row.job_id) || row.trigger == Trigger::Retry && self.jobs.get(&row.job_id).is_some_and(is_edited)
    }
}

impl FlowState {
    /// The repeat or mark that a run or a flow belongs to.
    pub(crate) fn repeat_of(&self, id: RunId) -> Option<&Arc<Round>> {
        let round = self.rounds.get(&self.membership(id).map_or(id, |place| place.id))?;
        matches!(round.kind, RoundKind::Repeat | RoundKind::MarkDone { .. }).then_some(round)
    }

    pub(super) fn ticket(&self, run: RunId) -> u64 {
        self.seats.get(&run).map_or(0, |seat| seat.ticket)
    }

    pub(crate) fn note_retry(&mut self, previous: RunId, next: RunId) {
        let Some(seat) = self.seats.get(&previous).cloned() else { return };
        if let Some(member) = self.member_mut(seat.place()).filter(|_| !mutation::is(Mutation::ReleasesBeforeRetry)) {
            (member.run, member.end) = (Some(next), None);
        }
        self.seats.insert(next, seat);
    }

    pub(crate) fn attempts_before(&self, run: RunId) -> u32 {
        self.seats.get(&run).map_or(0, |seat| seat.attempts_before)
    }

    /// Lets an open group start nothing more. A cancellation also stops the members that are running.
    pub(crate) fn stop_group(&mut self, turn: &mut Turn, at: UnixMs, id: GroupId, stop: (RunState, Reason)) {
        if let Some(group) = self.group_mut(id).filter(|group| group.ended_at.is_none()) {
            group.stop = group.stop.filter(|old| old.0 == RunState::Cancelled || stop.0 != RunState::Cancelled).or(Some(stop));
            turn.unsettle(id, at);
        }
    }
}
