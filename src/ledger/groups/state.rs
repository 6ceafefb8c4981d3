//! The groups of the ledger, their members, and the places of runs in them.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Deserializer, Serialize};
use uuid::Uuid;

use chrono_flow_model::{JobId, Membership, Reason, Revision, RunId, RunState, StepEdge, UnixMs, Values, WorkerId};

use crate::maps::within;
use crate::messages::read_map;
use crate::ties::Ties;

use super::round::{Broken, Round};

/// The approximate size of a member in memory, without its texts and edges.
const MEMBER_BYTES: usize = 250;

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
    /// Flows that can be resumed, by their end.
    #[serde(skip)]
    pub kept: OrdSet<(UnixMs, RunId)>,
    #[serde(skip)]
    pub kept_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct GroupId {
    pub flow: RunId,
    /// The step that has fanned out. None for the flow itself.
    pub step: Option<u32>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Group {
    pub scheduled_at: UnixMs,
    /// Steps come after their parents. Parts are in the order of shards, or of the names of workers.
    pub members: Vec<Arc<Member>>,
    /// The maximum number of open members.
    pub window: Option<u32>,
    pub failures_max: Option<u32>,
    /// The parameters of the root, or of all parts.
    pub parameters: Option<Arc<Values>>,
    /// Set when nothing more may start: the end of the members that have not started.
    pub stop: Option<(RunState, Reason)>,
    pub resumes: u32,
    pub ended_at: Option<UnixMs>,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Member {
    pub job: JobId,
    /// Name and revision when the group began, for the row of a job that is deleted meanwhile.
    pub name: Arc<str>,
    pub revision: Revision,
    pub worker: Option<WorkerId>,
    pub after: Vec<StepEdge>,
    /// A parent that can't run, because it or one of its ancestors was deleted.
    pub missing_parent: Option<Box<str>>,
    /// The newest attempt. None while the member is pending.
    pub run: Option<RunId>,
    /// Set when the member has ended for good.
    pub end: Option<End>,
    /// The newest attempt that has ended, also from before a resume. Unlike `end`, it follows a late outcome (PROTOCOL F3).
    /// From level 7 on, a retry that never started changes only its number.
    pub last: Option<End>,
    /// None for a name on which the parts disagree.
    pub values: BTreeMap<String, Option<String>>,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct End {
    pub run: RunId,
    pub attempt: u32,
    pub state: RunState,
    pub reason: Option<Reason>,
    pub started_at: Option<UnixMs>,
    pub finished_at: UnixMs,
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

impl Group {
    #[doc(hidden)]
    pub fn new(scheduled_at: UnixMs, members: Vec<Arc<Member>>) -> Group {
        Group { scheduled_at, members, window: None, failures_max: None, parameters: None, stop: None, resumes: 0, ended_at: None }
    }

    pub(crate) fn member(&self, number: usize) -> Result<&Arc<Member>, Broken> {
        self.members.get(number).ok_or(Broken("a step or a part is missing"))
    }

    /// The root of a flow, or the job of all parts.
    pub fn job(&self) -> JobId {
        self.members.first().map(|member| member.job).unwrap_or_default()
    }

    pub fn ends(&self) -> impl Iterator<Item = End> {
        self.members.iter().filter_map(|member| member.end)
    }

    pub(crate) fn bytes(&self) -> u64 {
        let of_member = |member: &Arc<Member>| MEMBER_BYTES + member.name.len() + size_of_val(&member.after[..]) + member.values_bytes();
        let parameters = self.parameters.iter().flat_map(|given| given.iter()).map(|(name, value)| name.len() + value.len());
        self.members.iter().map(of_member).chain(parameters).sum::<usize>() as u64
    }
}

impl Member {
    pub fn open_run(&self) -> Option<RunId> {
        self.run.filter(|_| self.end.is_none())
    }

    pub fn has_succeeded(&self) -> bool {
        self.end.is_some_and(|end| end.state == RunState::Succeeded)
    }

    /// Makes the member pending again, unless it has succeeded and need not run anew.
    pub(crate) fn reopen(&mut self, is_anew: bool) {
        self.end = self.last.filter(|last| last.state == RunState::Succeeded && !is_anew);
        self.run = self.end.map(|end| end.run);
    }

    pub(crate) fn values_bytes(&self) -> usize {
        self.values.iter().map(|(name, value)| name.len() + value.as_ref().map_or(0, String::len)).sum()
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
    pub fn at(&self, root: JobId, due: UnixMs) -> impl Iterator<Item = (RunId, &Arc<Group>)> {
        let same_time = self.groups.range(GroupId::of_flow(RunId::at(due, 0))..=GroupId::of_flow(RunId::at(due, u128::MAX)));
        same_time.filter(move |(id, group)| id.step.is_none() && group.job() == root).map(|(id, group)| (id.flow, group))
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
