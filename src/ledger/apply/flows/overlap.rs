//! Applies `overlap` to flows, steps and parts (PROTOCOL I4).

use std::sync::Arc;

use crate::apply::turn::Turn;
use crate::groups::{Group, GroupId};
use crate::state::{Ledger, OpenRun};
use chrono_flow_model::level::{CALENDARS, OCCURRENCES, TIMERS};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Overlap, Reason, RunId, RunState, Trigger, UnixMs};

impl Ledger {
    /// Whether a further launch of this job would overlap: a run or a flow of it is open.
    pub fn has_open(&self, job: JobId) -> bool {
        self.whole_runs_of(job).next().is_some() || self.flows_of(job).next().is_some()
    }

    /// Whether one of those holds up a timer, or a manual run that has waited. These take turns with waiting steps (PROTOCOL I4).
    #[doc(hidden)]
    pub fn is_taken(&self, job: JobId) -> bool {
        if self.next_step(job).is_none_or(|next| self.timers.passed_steps.contains_key(&next)) {
            return self.has_open(job);
        }
        self.whole_runs_of(job).any(|run| !self.is_waiting_step(run)) || self.flows_of(job).next().is_some()
    }

    /// Notes that a launch goes before the next step. So no other one does.
    pub(super) fn pass_next_step(&mut self, job: JobId) {
        if self.is_strict(job)
            && let Some(next) = self.next_step(job).filter(|_| !mutation::is(Mutation::StepsAlwaysYield))
        {
            self.timers.passed_steps.insert(next, ());
        }
    }

    fn next_step(&self, job: JobId) -> Option<RunId> {
        let waiting = self.whole_runs_of(job).filter(|run| self.is_waiting_step(run)).map(|run| run.id);
        waiting.min_by_key(|run| self.turn_of(*run))
    }

    fn is_waiting_step(&self, run: &OpenRun) -> bool {
        let is_step = self.membership(run.id).is_some_and(|place| place.step > 0 && place.parts.is_none());
        is_step && run.assigned.is_none() && run.trigger != Trigger::Retry && self.level() >= TIMERS
    }

    /// The order of the runs of one job at the gate.
    fn turn_of(&self, run: RunId) -> (bool, u64) {
        (self.backfill_of(run).is_some(), self.flows.ticket(run))
    }

    /// Whether one of those has a run that nobody can end (PROTOCOL B8).
    pub fn has_unreachable(&self, job: JobId) -> bool {
        let members = self.flows_of(job).flat_map(|(flow, _)| self.flows.groups_of(flow)).flat_map(|(_, group)| &group.members);
        members.filter_map(|member| self.open.get(&member.open_run()?)).chain(self.whole_runs_of(job)).any(|run| self.is_unreachable(run))
    }

    /// Asks those to end, except the work of timers (PROTOCOL M4).
    pub(crate) fn replace_open(&mut self, turn: &mut Turn, at: UnixMs, job: JobId) {
        for flow in self.flows_of(job).map(|(flow, _)| flow).filter(|flow| !self.is_of_timer(*flow)).collect::<Vec<_>>() {
            self.flows.stop_group(turn, at, GroupId::of_flow(flow), (RunState::Cancelled, Reason::Replaced));
        }
        let is_spared = |run: RunId| self.is_final_run(run) || self.is_of_timer(run);
        for run in self.whole_runs_of(job).map(|run| run.id).filter(|run| !is_spared(*run)).collect::<Vec<_>>() {
            self.cancel_run(turn, at, run, Reason::Replaced);
        }
    }

    /// The open flows of a root that have further steps.
    pub fn flows_of(&self, job: JobId) -> impl Iterator<Item = (RunId, &Arc<Group>)> {
        let stands_by = |flow: &Group| flow.members[0].open_run().and_then(|id| self.open.get(&id)).is_some_and(|it| self.stands_by(it));
        let flows = self.flows.open_of(job).filter(move |(id, group)| id.step.is_none() && group.members.len() > 1 && !stands_by(group));
        flows.filter(|_| !mutation::is(Mutation::OverlapOnlyOfRoot)).map(|(id, group)| (id.flow, group))
    }

    pub fn fan_outs_of(&self, job: JobId) -> impl Iterator<Item = &Arc<Group>> {
        self.flows.open_of(job).filter(|(id, _)| id.step.is_some()).map(|(_, group)| group)
    }

    /// The open runs that a new run of the job must respect. If that fans out, its parts meet the other parts one by one.
    fn whole_runs_of(&self, job: JobId) -> impl Iterator<Item = &Arc<OpenRun>> {
        let fans_out = self.ties(job).is_some_and(|ties| ties.fan_out.is_some());
        let runs = self.open_runs_of(job).filter(|run| !self.stands_by(run));
        runs.filter(move |run| !fans_out || self.membership(run.id).is_none_or(|place| place.parts.is_none()))
    }

    /// The runs that must end before this one passes the gate.
    pub fn ahead_of(&self, run: &OpenRun) -> Vec<&Arc<OpenRun>> {
        if let Some(flow) = self.flow_ahead_of(run) {
            return flow.members.iter().filter_map(|step| self.open.get(&step.open_run()?)).collect();
        }
        let is_strict = || self.is_strict(run.job);
        let seat = self.flows.seats.get(&run.id).filter(|seat| seat.ticket > 0 && is_strict() && !mutation::is(Mutation::MembersOverlap));
        let Some(seat) = seat else {
            // It was launched beside the parts of an earlier run, and the job may no longer fan out.
            let is_beside =
                self.fan_outs_of(run.job).next().is_some() && self.ties(run.job).is_none_or(|ties| ties.fan_out.is_none()) && is_strict();
            return if is_beside { self.open_runs_of(run.job).filter(|other| self.is_spread(other.id)).collect() } else { Vec::new() };
        };
        let has_begun = |other: &OpenRun| other.assigned.is_some() || self.level() >= CALENDARS && self.is_spread(other.id);
        let is_next = |other: &OpenRun| self.turn_of(other.id) < self.turn_of(run.id) && self.flow_ahead_of(other).is_none();
        let is_ahead = |other: &&Arc<OpenRun>| other.id != run.id && (has_begun(other) || is_next(other));
        let Some(shard) = seat.membership.part else { return self.whole_runs_of(run.job).filter(is_ahead).collect() };
        let twin = |group: &Arc<Group>| {
            let worker = &seat.membership.worker;
            let number =
                if worker.is_some() { group.members.binary_search_by(|part| part.worker.cmp(worker)).ok()? } else { shard as usize };
            self.open.get(&group.members.get(number)?.open_run()?)
        };
        self.fan_outs_of(run.job).filter_map(twin).filter(is_ahead).collect()
    }

    /// The repairs of timers begin at any time, so their flows take turns here (PROTOCOL K7).
    fn flow_ahead_of(&self, run: &OpenRun) -> Option<&Arc<Group>> {
        let place = self.membership(run.id).filter(|place| place.resumes > 0 && place.steps > 1)?;
        let turn = self.flows.rounds.get(&place.id)?.turn;
        let root = self.group(place.id).filter(|flow| turn > 0 && self.is_strict(flow.job()))?.job();
        self.flows_of(root).find(|(id, _)| self.flows.rounds.get(id).map_or(0, |round| round.turn) < turn).map(|(_, flow)| flow)
    }

    /// Decides about a member that was just released. Returns the reason if it is skipped. Otherwise it waits at the gate.
    pub(super) fn meet_overlap(&mut self, turn: &mut Turn, at: UnixMs, run: &OpenRun) -> Option<Reason> {
        // A repair, a final step or the work of a timer is never skipped, and makes no other run skip (PROTOCOL I10, J5, K4, M4).
        let is_resumed = |run: &OpenRun| self.level() >= OCCURRENCES && self.membership(run.id).is_some_and(|place| place.resumes > 0);
        let is_live = |run: &OpenRun| {
            self.backfill_of(run.id).is_none() && !is_resumed(run) && !self.is_final_run(run.id) && !self.is_of_timer(run.id)
        };
        let ahead: Vec<Arc<OpenRun>> = self.ahead_of(run).into_iter().filter(|other| is_live(run) && is_live(other)).cloned().collect();
        let spec = ahead.first().and_then(|_| self.job(run.job))?.spec;
        match spec.overlap {
            Overlap::Allow => None,
            Overlap::Skip => Some(Reason::Overlap),
            Overlap::QueueOne => (ahead.len() > 1).then_some(Reason::QueueFull),
            Overlap::QueueAll => (ahead.len() > spec.queue_max as usize).then_some(Reason::QueueFull),
            Overlap::Replace if ahead.iter().any(|other| self.is_unreachable(other)) => Some(Reason::Overlap),
            Overlap::Replace if ahead.iter().any(|other| other.scheduled_at > run.scheduled_at) => Some(Reason::Superseded),
            Overlap::Replace => {
                ahead.iter().for_each(|other| drop(self.cancel_run(turn, at, other.id, Reason::Replaced)));
                // If it waited for another timer, it could be replaced in its turn.
                if self.is_waiting_step(run) {
                    self.timers.passed_steps.insert(run.id, ());
                }
                None
            }
        }
    }
}
