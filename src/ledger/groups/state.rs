//! The groups of the ledger: finds them, opens them and ends them.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Deserializer, Serialize};
use uuid::Uuid;

use crate::maps::{read_map, within};
use chrono_flow_model::testing::mutation::{self, Mutation};
use chrono_flow_model::{JobId, Membership, Reason, RunId, RunState, UnixMs};

use super::group::{Broken, Group, Member};
use super::kept::KeptFlows;
use super::round::Round;

/// The part of the ledger for flows and locks. A format of level 5, except for the indexes, which are built anew from a snapshot.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct FlowState {
    /// The groups of flows that are open, or can be resumed.
    #[serde(deserialize_with = "read_map")]
    pub(super) groups: OrdMap<GroupId, Arc<Group>>,
    /// The places of runs, until they are recorded.
    #[serde(deserialize_with = "read_map")]
    pub(super) seats: OrdMap<RunId, Arc<Seat>>,
    pub(super) last_ticket: u64,
    /// Manual runs that open a flow when `overlap` lets them go.
    #[serde(deserialize_with = "read_set")]
    pub(super) wanted: OrdSet<RunId>,
    /// The start of the wait of admitted runs. So a run that its worker gives back keeps its place in line.
    #[serde(deserialize_with = "read_map")]
    pub(super) waited_since: OrdMap<RunId, UnixMs>,
    /// The last success of each job that another one needs.
    #[serde(deserialize_with = "read_map")]
    pub(super) successes: OrdMap<JobId, UnixMs>,

    /// A snapshot has these in the part of level 7.
    #[serde(skip)]
    pub(super) rounds: OrdMap<RunId, Arc<Round>>,

    /// Assigned runs, by the locks of their revisions.
    #[serde(skip)]
    pub(super) holders: OrdSet<(Box<str>, RunId)>,
    /// Open groups, by the job of their first member.
    #[serde(skip)]
    pub(super) open: OrdSet<(JobId, GroupId)>,
    /// The flows whose ids show that a fire has opened them. The gate asks for each step in its line, and an id costs two hashes.
    #[serde(skip)]
    of_fires: OrdSet<RunId>,
    #[serde(skip)]
    pub(super) kept: KeptFlows,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct GroupId {
    pub flow: RunId,
    /// The step that has fanned out. None for the flow itself.
    pub step: Option<u32>,
}

/// A step of a flow, or a part of a fan-out.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct MemberId {
    pub group: GroupId,
    pub number: usize,
}

/// The place of a run in its group. Its retries share it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct Seat {
    pub membership: Membership,
    /// The order of release, for `overlap`. 0 for a root that was launched.
    pub ticket: u64,
    /// Attempts before the last resume don't count for `max_attempts`.
    pub attempts_before: u32,
}

impl GroupId {
    pub const MIN: GroupId = GroupId::of_flow(RunId(Uuid::nil()));

    pub const fn of_flow(flow: RunId) -> GroupId {
        GroupId { flow, step: None }
    }

    pub fn of_parts(flow: RunId, step: u32) -> GroupId {
        GroupId { flow, step: Some(step) }
    }
}

impl MemberId {
    pub fn of(membership: &Membership) -> MemberId {
        match membership.part {
            Some(part) => MemberId { group: GroupId::of_parts(membership.id, membership.step), number: part as usize },
            None => MemberId::of_step(membership.id, membership.step),
        }
    }

    pub fn of_step(flow: RunId, step: u32) -> MemberId {
        MemberId { group: GroupId::of_flow(flow), number: step as usize }
    }

    pub fn is_part(self) -> bool {
        self.group.step.is_some()
    }

    /// The step that it is, or that it is a part of.
    pub fn step(self) -> u32 {
        self.group.step.unwrap_or(self.number as u32)
    }
}

impl FlowState {
    /// The flows that are open or can be resumed.
    pub fn all_flows(&self) -> impl Iterator<Item = &Arc<Group>> {
        self.groups.iter().filter(|(id, _)| id.step.is_none()).map(|(_, flow)| flow)
    }

    pub(crate) fn flow(&self, id: RunId) -> Option<&Arc<Group>> {
        self.groups.get(&GroupId::of_flow(id))
    }

    pub(crate) fn parts(&self, flow: RunId, step: u32) -> Option<&Arc<Group>> {
        self.groups.get(&GroupId::of_parts(flow, step))
    }

    /// A group that must exist.
    pub(crate) fn group(&self, id: GroupId) -> Result<&Arc<Group>, Broken> {
        self.groups.get(&id).ok_or(Broken("a flow or a fan-out is missing"))
    }

    pub(crate) fn member(&self, id: MemberId) -> Option<&Arc<Member>> {
        self.groups.get(&id.group)?.members.get(id.number)
    }

    /// The flow itself, and its fan-outs.
    pub(crate) fn groups_of(&self, flow: RunId) -> impl Iterator<Item = (&GroupId, &Arc<Group>)> {
        self.groups.range(GroupId::of_flow(flow)..=GroupId::of_parts(flow, u32::MAX))
    }

    /// The open and kept flows of a root for one due time. The ids of flows begin with that time.
    pub(crate) fn at(&self, root: JobId, due: UnixMs, key: Option<&str>) -> impl Iterator<Item = (RunId, &Arc<Group>)> {
        let same_time = self.groups.range(GroupId::of_flow(RunId::at(due, 0))..=GroupId::of_flow(RunId::at(due, u128::MAX)));
        same_time
            .filter(move |(id, group)| id.step.is_none() && group.job() == root && group.key() == key)
            .map(|(id, group)| (id.flow, group))
    }

    /// The flow in which this run is the newest attempt of a member. Reads all groups.
    pub(crate) fn flow_with_attempt(&self, run: RunId) -> Option<RunId> {
        let has_it = |group: &Group| group.members.iter().any(|member| member.last.is_some_and(|last| last.run == run));
        self.groups.iter().find(|(_, group)| has_it(group)).map(|(id, _)| id.flow)
    }

    pub(crate) fn is_open(&self, id: GroupId) -> bool {
        self.groups.get(&id).is_some_and(|group| group.ended_at.is_none())
    }

    pub(crate) fn has_open_groups(&self) -> bool {
        !self.open.is_empty()
    }

    pub(crate) fn open_flows(&self) -> impl Iterator<Item = (RunId, &Arc<Group>)> {
        self.open.iter().filter(|(_, id)| id.step.is_none()).filter_map(|(_, id)| Some((id.flow, self.flow(id.flow)?)))
    }

    /// The open flows of a root, and the open fan-outs of a job.
    pub(crate) fn open_of(&self, job: JobId) -> impl Iterator<Item = (GroupId, &Arc<Group>)> {
        let open = within(&self.open, (job, GroupId::MIN)..).take_while(move |(of, _)| *of == job);
        open.filter_map(|(_, id)| Some((*id, self.groups.get(id)?)))
    }

    pub(crate) fn is_of_fire(&self, flow: RunId) -> bool {
        self.of_fires.contains(&flow)
    }

    pub(crate) fn set_of_fire(&mut self, flow: RunId, is_of_fire: bool) {
        if is_of_fire {
            self.of_fires.insert(flow);
        } else {
            self.of_fires.remove(&flow);
        }
    }

    pub(crate) fn flow_ids(&self) -> Vec<RunId> {
        self.groups.keys().filter(|id| id.step.is_none()).map(|id| id.flow).collect()
    }

    pub(crate) fn begin(&mut self, id: GroupId, group: Group) {
        self.open.insert((group.job(), id));
        self.groups.insert(id, Arc::new(group));
    }

    /// Lets an open group start nothing more. Returns false if it is not open.
    pub(crate) fn stop(&mut self, id: GroupId, state: RunState, reason: Reason) -> bool {
        let Some(group) = self.group_mut(id).filter(|group| group.ended_at.is_none()) else { return false };
        // The first stop stands. But a cancellation replaces a milder one, because it also stops the members that are running.
        let is_stronger = match group.stop {
            None => true,
            Some((earlier, _)) => state == RunState::Cancelled && earlier != RunState::Cancelled,
        };
        if is_stronger {
            group.stop = Some((state, reason));
        }
        true
    }

    pub(crate) fn halt_if_failing(&mut self, id: GroupId) {
        if let Some(group) = self.group_mut(id) {
            group.halt_if_failing();
        }
    }

    /// Ends a group whose members have all ended, and returns it.
    pub(crate) fn conclude(&mut self, id: GroupId, at: UnixMs) -> Result<Arc<Group>, Broken> {
        if let Some(group) = self.group_mut(id) {
            group.ended_at = Some(at);
        }
        let group = self.group(id)?.clone();
        self.open.remove(&(group.job(), id));
        Ok(group)
    }

    /// Adds a fan-out that has ended, so that a repair finds the results of its parts.
    pub(crate) fn put_parts(&mut self, flow: RunId, step: u32, parts: Arc<Group>) {
        self.groups.insert(GroupId::of_parts(flow, step), parts);
    }

    pub(crate) fn take_parts(&mut self, flow: RunId, step: u32) -> Option<Arc<Group>> {
        self.groups.remove(&GroupId::of_parts(flow, step))
    }

    /// Removes a flow with its fan-outs and its round.
    pub(crate) fn forget_flow(&mut self, flow: RunId) {
        self.rounds.remove(&flow);
        self.of_fires.remove(&flow);
        let groups: Vec<(JobId, GroupId)> = self.groups_of(flow).map(|(id, group)| (group.job(), *id)).collect();
        for (job, id) in groups {
            self.groups.remove(&id);
            self.open.remove(&(job, id));
        }
    }

    /// The state as a snapshot gets it.
    pub(crate) fn image(&self) -> FlowState {
        if mutation::is(Mutation::SnapshotWithoutGroups) {
            return FlowState { groups: OrdMap::new(), ..self.clone() };
        }
        self.clone()
    }

    pub(super) fn group_mut(&mut self, id: GroupId) -> Option<&mut Group> {
        self.groups.get_mut(&id).map(Arc::make_mut)
    }

    pub(super) fn member_mut(&mut self, id: MemberId) -> Option<&mut Member> {
        self.group_mut(id.group)?.members.get_mut(id.number).map(Arc::make_mut)
    }
}

/// An id that every controller derives from another one.
pub(crate) fn derived_id(scheduled_at: UnixMs, from: RunId, name: &str) -> RunId {
    RunId::at(scheduled_at, Uuid::new_v5(&from.0, name.as_bytes()).as_u128())
}

/// Like `read_map`.
fn read_set<'de, D: Deserializer<'de>>(deserializer: D) -> Result<OrdSet<RunId>, D::Error> {
    Vec::<RunId>::deserialize(deserializer).map(OrdSet::from_iter)
}
