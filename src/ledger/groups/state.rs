//! The groups of the ledger, and the places of runs in them.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Deserializer, Serialize};
use uuid::Uuid;

use chrono_flow_model::{JobId, Membership, RunId, UnixMs};

use crate::maps::within;
use crate::messages::read_map;
use crate::ties::Ties;

use super::group::{Broken, Group, Member};
use super::kept::KeptFlows;
use super::round::Round;

/// The part of the ledger for flows and locks. A format of level 5, except for the indexes, which are built anew from a snapshot.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FlowState {
    /// The groups of flows that are open, or can be resumed.
    #[serde(deserialize_with = "read_map")]
    pub groups: OrdMap<GroupId, Arc<Group>>,
    /// The places of runs, until they are recorded.
    #[serde(deserialize_with = "read_map")]
    pub seats: OrdMap<RunId, Arc<Seat>>,
    pub last_ticket: u64,
    /// Manual runs that open a flow when `overlap` lets them go.
    #[serde(deserialize_with = "read_set")]
    pub wanted: OrdSet<RunId>,
    /// The start of the wait of admitted runs. So a run that its worker gives back keeps its place in line.
    #[serde(deserialize_with = "read_map")]
    pub waited_since: OrdMap<RunId, UnixMs>,
    /// The last success of each job that another one needs.
    #[serde(deserialize_with = "read_map")]
    pub successes: OrdMap<JobId, UnixMs>,

    /// A snapshot has these in the part of level 7.
    #[serde(skip)]
    pub rounds: OrdMap<RunId, Arc<Round>>,

    #[serde(skip)]
    pub ties: OrdMap<JobId, Arc<Ties>>,
    /// Parent and child, by `after`.
    #[serde(skip)]
    pub children: OrdSet<(JobId, JobId)>,
    /// The same by `needs`.
    #[serde(skip)]
    pub needers: OrdSet<(JobId, JobId)>,
    /// Assigned runs, by the locks of their revisions.
    #[serde(skip)]
    pub holders: OrdSet<(Box<str>, RunId)>,
    /// Open groups, by the job of their first member.
    #[serde(skip)]
    pub open: OrdSet<(JobId, GroupId)>,
    #[serde(skip)]
    pub kept: KeptFlows,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct GroupId {
    pub flow: RunId,
    /// The step that has fanned out. None for the flow itself.
    pub step: Option<u32>,
}

/// The place of a run in its group. Its retries share it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Seat {
    pub membership: Membership,
    /// The order of release, for `overlap`. 0 for a root that was launched.
    pub ticket: u64,
    /// Attempts before the last resume don't count for `max_attempts`.
    pub attempts_before: u32,
}

impl Seat {
    /// The group, and the number of the member in it.
    pub fn place(&self) -> (GroupId, usize) {
        let Membership { id, step, part, .. } = self.membership;
        (GroupId { flow: id, step: part.map(|_| step) }, part.unwrap_or(step) as usize)
    }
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

impl FlowState {
    /// A wait that began by a clock that was ahead would not reach `wait_max_s` until then.
    pub fn begin_waits_by(&mut self, latest: UnixMs) {
        self.waited_since = self.waited_since.iter().map(|(run, since)| (*run, latest.min(*since))).collect();
        for (run, mut seat) in self.seats.clone().into_iter().filter(|(_, seat)| seat.membership.released_at > latest) {
            Arc::make_mut(&mut seat).membership.released_at = latest;
            self.seats.insert(run, seat);
        }
    }

    pub fn flow(&self, id: RunId) -> Option<&Arc<Group>> {
        self.groups.get(&GroupId::of_flow(id))
    }

    pub fn membership(&self, run: RunId) -> Option<&Membership> {
        self.seats.get(&run).map(|seat| &seat.membership)
    }

    /// A group that must exist.
    pub fn group(&self, id: GroupId) -> Result<&Arc<Group>, Broken> {
        self.groups.get(&id).ok_or(Broken("a flow or a fan-out is missing"))
    }

    pub fn round(&self, flow: RunId) -> Arc<Round> {
        self.rounds.get(&flow).cloned().unwrap_or_default()
    }

    pub fn round_mut(&mut self, flow: RunId) -> &mut Round {
        Arc::make_mut(self.rounds.entry(flow).or_default())
    }

    /// The open and kept flows of a root for one due time. The ids of flows begin with that time.
    pub fn at(&self, root: JobId, due: UnixMs, key: Option<&str>) -> impl Iterator<Item = (RunId, &Arc<Group>)> {
        let same_time = self.groups.range(GroupId::of_flow(RunId::at(due, 0))..=GroupId::of_flow(RunId::at(due, u128::MAX)));
        same_time
            .filter(move |(id, group)| id.step.is_none() && group.job() == root && group.key() == key)
            .map(|(id, group)| (id.flow, group))
    }

    pub fn group_mut(&mut self, id: GroupId) -> Option<&mut Group> {
        self.groups.get_mut(&id).map(Arc::make_mut)
    }

    pub fn member_mut(&mut self, (id, number): (GroupId, usize)) -> Option<&mut Member> {
        self.group_mut(id)?.members.get_mut(number).map(Arc::make_mut)
    }

    /// The flow itself, and its fan-outs.
    pub fn groups_of(&self, flow: RunId) -> impl Iterator<Item = (&GroupId, &Arc<Group>)> {
        self.groups.range(GroupId::of_flow(flow)..=GroupId::of_parts(flow, u32::MAX))
    }

    /// The open flows of a root, and the open fan-outs of a job.
    pub fn open_of(&self, job: JobId) -> impl Iterator<Item = (GroupId, &Arc<Group>)> {
        let open = within(&self.open, (job, GroupId::MIN)..).take_while(move |(of, _)| *of == job);
        open.filter_map(|(_, id)| Some((*id, self.groups.get(id)?)))
    }

    pub fn begin(&mut self, id: GroupId, group: Group) {
        self.open.insert((group.job(), id));
        self.groups.insert(id, Arc::new(group));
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
