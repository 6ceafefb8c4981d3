//! Finds the runs and flows that `overlap` makes others wait for (PROTOCOL B7, I4).

use std::sync::Arc;

use crate::groups::Group;
use crate::open_run::{OpenRun, Waiting, WaitingKind};
use crate::state::Ledger;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Overlap, RunId, Trigger, level};

use super::gate::Gate;

impl<'a> Gate<'a> {
    /// Whether open work keeps a waiting fire from its launch. `overlap` decides about a new one first.
    pub fn holds_up(self, fire: &Waiting) -> bool {
        if fire.kind == WaitingKind::Deferred { self.ledger.has_open(fire.job) } else { self.is_taken(fire.job) }
    }

    /// Whether an open run or flow holds up a timer, or a manual run that has waited. These take turns with waiting steps (PROTOCOL I4).
    pub fn is_taken(self, job: JobId) -> bool {
        if self.next_step(job).is_none_or(|next| self.ledger.timers.was_passed(next)) {
            return self.ledger.has_open(job);
        }
        self.whole_runs_of(job).any(|run| !self.is_waiting_step(run)) || self.ledger.flows_of(job).next().is_some()
    }

    pub(crate) fn next_step(self, job: JobId) -> Option<RunId> {
        let waiting = self.whole_runs_of(job).filter(|run| self.is_waiting_step(run)).map(|run| run.id);
        waiting.min_by_key(|run| self.turn_of(*run))
    }

    pub(crate) fn is_waiting_step(self, run: &OpenRun) -> bool {
        let is_step = self.ledger.membership(run.id).is_some_and(|place| place.step > 0 && place.parts.is_none());
        is_step && run.assigned.is_none() && run.trigger != Trigger::Retry && self.ledger.level() >= level::TIMERS
    }

    /// The order of the runs of one job at the gate.
    pub(crate) fn turn_of(self, run: RunId) -> (bool, u64) {
        (self.ledger.backfill_of(run).is_some(), self.ledger.flows.ticket(run))
    }

    /// The open runs that a new run of the job must respect. If that fans out, its parts meet the other parts one by one.
    pub(crate) fn whole_runs_of(self, job: JobId) -> impl Iterator<Item = &'a Arc<OpenRun>> {
        let fans_out = self.ledger.ties(job).is_some_and(|ties| ties.fan_out.is_some());
        let runs = self.ledger.open_runs_of(job).filter(|run| !self.ledger.stands_by(run));
        runs.filter(move |run| !fans_out || self.ledger.membership(run.id).is_none_or(|place| place.parts.is_none()))
    }

    /// The repairs of timers begin at any time, so their flows take turns here (PROTOCOL K7).
    pub(crate) fn flow_ahead_of(self, run: &OpenRun) -> Option<&'a Arc<Group>> {
        let place = self.ledger.membership(run.id).filter(|place| place.resumes > 0 && place.steps > 1)?;
        let turn = self.ledger.flows.round(place.id)?.turn;
        let root = self.ledger.group(place.id).filter(|flow| turn > 0 && self.ledger.is_strict(flow.job()))?.job();
        self.ledger.flows_of(root).find(|(id, _)| self.ledger.flows.round(*id).map_or(0, |round| round.turn) < turn).map(|(_, flow)| flow)
    }
}

impl Ledger {
    /// Whether a further launch of this job would overlap: a run or a flow of it is open.
    pub fn has_open(&self, job: JobId) -> bool {
        self.gate().whole_runs_of(job).next().is_some() || self.flows_of(job).next().is_some()
    }

    /// Whether one of those has a run that nobody can end (PROTOCOL B8).
    pub fn has_unreachable(&self, job: JobId) -> bool {
        let members = self.flows_of(job).flat_map(|(flow, _)| self.flows.groups_of(flow)).flat_map(|(_, group)| &group.members);
        members
            .filter_map(|member| self.open.get(&member.open_run()?))
            .chain(self.gate().whole_runs_of(job))
            .any(|run| self.is_unreachable(run))
    }

    /// The open flows of a root that have further steps.
    pub fn flows_of(&self, job: JobId) -> impl Iterator<Item = (RunId, &Arc<Group>)> {
        let stands_by = |flow: &Group| flow.members[0].open_run().and_then(|id| self.open.get(&id)).is_some_and(|it| self.stands_by(it));
        let flows = self.flows.open_of(job).filter(move |(id, group)| id.step.is_none() && group.members.len() > 1 && !stands_by(group));
        let begun = flows.filter(|(id, _)| !self.gate().awaits_turn(id.flow));
        begun.filter(|_| !mutation::is(Mutation::OverlapOnlyOfRoot)).map(|(id, group)| (id.flow, group))
    }

    pub fn fan_outs_of(&self, job: JobId) -> impl Iterator<Item = &Arc<Group>> {
        self.flows.open_of(job).filter(|(id, _)| id.step.is_some()).map(|(_, group)| group)
    }

    /// The runs that must end before this one passes the gate.
    pub fn ahead_of(&self, run: &OpenRun) -> Vec<&Arc<OpenRun>> {
        if let Some(flow) = self.gate().flow_ahead_of(run) {
            return flow.members.iter().filter_map(|step| self.open.get(&step.open_run()?)).collect();
        }
        let is_strict = || self.is_strict(run.job);
        let is_in_line = self.is_released(run.id) && is_strict() && !mutation::is(Mutation::MembersOverlap);
        let Some(membership) = self.membership(run.id).filter(|_| is_in_line) else {
            // It was launched beside the parts of an earlier run, and the job may no longer fan out.
            let is_beside =
                self.fan_outs_of(run.job).next().is_some() && self.ties(run.job).is_none_or(|ties| ties.fan_out.is_none()) && is_strict();
            return if is_beside { self.open_runs_of(run.job).filter(|other| self.is_spread(other.id)).collect() } else { Vec::new() };
        };
        let has_begun = |other: &OpenRun| other.assigned.is_some() || self.level() >= level::FAN_OUTS_HOLD_UP && self.is_spread(other.id);
        let is_next =
            |other: &OpenRun| self.gate().turn_of(other.id) < self.gate().turn_of(run.id) && self.gate().flow_ahead_of(other).is_none();
        let is_ahead = |other: &&Arc<OpenRun>| other.id != run.id && (has_begun(other) || is_next(other));
        let Some(shard) = membership.part else { return self.gate().whole_runs_of(run.job).filter(is_ahead).collect() };
        let twin = |group: &Arc<Group>| {
            let worker = &membership.worker;
            let number =
                if worker.is_some() { group.members.binary_search_by(|part| part.worker.cmp(worker)).ok()? } else { shard as usize };
            self.open.get(&group.members.get(number)?.open_run()?)
        };
        self.fan_outs_of(run.job).filter_map(twin).filter(is_ahead).collect()
    }

    /// Whether a further run of this job must wait (PROTOCOL B7): a run is open, or another fire is waiting.
    pub fn is_blocked(&self, job: JobId, overlap: Overlap) -> bool {
        overlap != Overlap::Allow && (self.has_open(job) || self.waiting_of(job).next().is_some())
    }
}
