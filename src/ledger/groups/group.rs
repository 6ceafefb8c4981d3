//! One group and its members.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use chrono_flow_model::runs::timer::KEY_ENTRY;
use chrono_flow_model::{JobId, Membership, Reason, Revision, RunId, RunState, Stage, StepEdge, UnixMs, Values, WorkerId};

/// The approximate size of a member in memory, without its texts and edges.
const MEMBER_BYTES: usize = 250;

/// An invariant of the ledger that does not hold. `apply` goes on, and the cluster gets a trouble.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Broken(pub &'static str);

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Group {
    pub scheduled_at: UnixMs,
    /// Steps come after their parents, and in the order of their stages. Parts are in the order of shards, or of the names of workers.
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

impl Group {
    /// The key of its timer or delivery. In the first round, a flow has it only after its root has ended.
    #[doc(hidden)]
    pub fn key(&self) -> Option<&str> {
        self.parameters.as_ref()?.get(KEY_ENTRY).map(String::as_str)
    }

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

    pub fn stage(&self) -> Stage {
        Stage::of(&self.after)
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

impl Group {
    /// The place of a step that has no run at hand.
    #[doc(hidden)]
    pub fn place_of(&self, id: RunId, step: u32) -> Option<Membership> {
        let after = self.members.get(step as usize)?.after.clone();
        let steps = self.members.len() as u32;
        Some(Membership {
            id,
            step,
            steps,
            after,
            part: None,
            parts: None,
            worker: None,
            resumes: self.resumes,
            released_at: self.scheduled_at,
        })
    }
}
