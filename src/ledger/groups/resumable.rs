//! The flows that have ended with work left. The ledger keeps them for a while, so that a repair needs no database (PROTOCOL I9).
//!
//! A repair changes the kept flow in place. If none of its commands starts, the flow must be as it was before (PROTOCOL K1): last night's
//! load has failed, and somebody cancels its resume at the gate. The load has still failed, and is not cancelled. So a repair begins with
//! a copy of the flow, and puts that back at its end unless a command was tried.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono_flow_model::flows::values;
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Run, RunId, UnixMs, Values, limits};

use super::group::Group;
use super::round::BeforeRepair;
use super::state::{FlowState, GroupId, MemberId};

impl FlowState {
    /// The flows that can be resumed, with their ends, oldest first.
    pub fn resumable(&self) -> impl DoubleEndedIterator<Item = (UnixMs, RunId, &Arc<Group>)> {
        self.kept.by_end.iter().filter_map(|(ended_at, id)| Some((*ended_at, *id, self.flow(*id)?)))
    }

    /// Another flow that has replaced this one as the result of its occurrence, such as a backfill of the same day.
    pub(crate) fn newer_flow(&self, id: RunId, flow: &Group) -> Option<RunId> {
        let has_run = |id: RunId, flow: &Group| self.ended_in(id) > 0 || flow.ends().any(|end| end.verdict().result.has_run());
        let started = self.at(flow.job(), flow.scheduled_at, flow.key()).filter(|(other, flow)| has_run(*other, flow));
        // The index of the log orders them without a clock. Flows from below level 7 have none, and go by their ends.
        let (newest, _) = started.max_by_key(|(other, flow)| (self.ended_in(*other), flow.ended_at))?;
        if newest == id { None } else { Some(newest) }
    }

    /// The kept flows of one occurrence.
    pub(crate) fn kept_at(&self, root: JobId, due: UnixMs, key: Option<&str>) -> Vec<(UnixMs, RunId)> {
        let ended = self.at(root, due, key).filter_map(|(id, flow)| Some((flow.ended_at?, id)));
        ended.filter(|flow| self.kept.by_end.contains(flow)).collect()
    }

    /// The next kept flow to forget, because it is too old, or because all together are too large.
    pub(crate) fn expired(&self, now: UnixMs, has_reserves: bool) -> Option<(UnixMs, RunId)> {
        if let Some(&(ended_at, flow)) = self.kept.by_end.get_min()
            && now.since(ended_at) > limits::FLOW_KEPT_MS
        {
            return Some((ended_at, flow));
        }
        self.kept.excess(has_reserves)
    }

    pub(crate) fn keep_flow(&mut self, ended_at: UnixMs, flow: RunId) {
        self.kept.insert((ended_at, flow), &self.root_name(flow), self.bytes_of(flow));
    }

    /// Call it before the flow changes, because it subtracts the present size.
    pub(crate) fn stop_keeping(&mut self, ended_at: UnixMs, flow: RunId) {
        self.kept.remove((ended_at, flow), &self.root_name(flow), self.bytes_of(flow));
    }

    /// The name when the flow began, so that no rename moves it to another folder's share.
    fn root_name(&self, flow: RunId) -> Arc<str> {
        self.member(MemberId::of_step(flow, 0)).map(|root| root.name.clone()).unwrap_or_default()
    }

    fn bytes_of(&self, flow: RunId) -> u64 {
        let mut bytes = self.groups_of(flow).map(|(_, group)| group.bytes()).sum();
        if let Some(round) = self.round(flow) {
            for given in round.parameters.values().chain(round.defaults.values()) {
                bytes += values::size(given) as u64;
            }
        }
        bytes
    }

    /// Builds the indexes of the groups after a snapshot was read.
    pub(crate) fn index(&mut self) {
        for (id, group) in &self.groups.clone() {
            match group.ended_at {
                None => drop(self.open.insert((group.job(), *id))),
                Some(at) if id.step.is_none() => self.keep_flow(at, id.flow),
                Some(_) => {}
            }
        }
    }

    /// The copy with which a repair begins.
    pub(crate) fn copy_before_repair(&self, flow: RunId) -> Option<BeforeRepair> {
        if mutation::is(Mutation::UnstartedRepairReplaces) {
            return None;
        }
        Some(BeforeRepair { groups: self.groups_by_step(flow), late: Vec::new() })
    }

    /// The flow itself under `None`, and its fan-outs by their steps.
    pub(super) fn groups_by_step(&self, flow: RunId) -> BTreeMap<Option<u32>, Arc<Group>> {
        self.groups_of(flow).map(|(id, group)| (id.step, group.clone())).collect()
    }

    /// Ends a repair. If it has tried no command, this puts the copy back, and returns the late successes that the copy has missed.
    pub(crate) fn undo_unstarted_repair(&mut self, flow: RunId) -> Vec<(Arc<Run>, Values)> {
        let Some(round) = self.rounds.get_mut(&flow).map(Arc::make_mut) else { return Vec::new() };
        let Some(before) = round.before_repair.take() else { return Vec::new() };
        if round.has_run {
            return Vec::new();
        }
        let repaired = self.groups_by_step(flow);
        for step in repaired.keys() {
            self.groups.remove(&GroupId { flow, step: *step });
        }
        for (step, mut group) in before.groups {
            if let Some(repaired) = repaired.get(&step) {
                keep_numbers(Arc::make_mut(&mut group), repaired);
            }
            self.groups.insert(GroupId { flow, step }, group);
        }
        before.late
    }
}

/// The history has the runs of the repair, although none has started. So the next repair must not use their ids and attempts again.
fn keep_numbers(earlier: &mut Group, repaired: &Group) {
    earlier.resumes = repaired.resumes;
    earlier.ended_at = repaired.ended_at;
    for (member, repaired) in earlier.members.iter_mut().zip(&repaired.members) {
        if let (Some(last), Some(newer)) = (&mut Arc::make_mut(member).last, repaired.last) {
            last.attempt = last.attempt.max(newer.attempt);
        }
    }
}
