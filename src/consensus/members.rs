//! The members of the group. They are replicated: only log entries change them, and every snapshot contains them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use raft::eraftpb::ConfState;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::status::MemberRole;
use chrono_flow_model::NodeId;

/// A change of one member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MemberChange {
    /// A member that votes: a new one, or a learner that is promoted.
    Voter {
        id: NodeId,
        address: String,
    },
    /// A member that follows but does not vote.
    Learner {
        id: NodeId,
        address: String,
    },
    Remove {
        id: NodeId,
    },
}

impl MemberChange {
    pub fn id(&self) -> NodeId {
        match self {
            MemberChange::Voter { id, .. } | MemberChange::Learner { id, .. } | MemberChange::Remove { id } => *id,
        }
    }
}

/// The replicated data about a member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MemberRecord {
    /// The address for its peers, as `name:port`.
    pub address: String,
    /// The directory in which it was first seen. Another directory with the same node id means a wiped disk (PROTOCOL G1).
    pub store: Option<Uuid>,
}

/// The members at one index of the log.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Membership {
    voters: Vec<NodeId>,
    learners: Vec<NodeId>,
    voters_outgoing: Vec<NodeId>,
    learners_next: Vec<NodeId>,
    auto_leave: bool,
    records: BTreeMap<NodeId, MemberRecord>,
}

impl Membership {
    /// The members that found a cluster.
    pub fn founding(seed: &BTreeMap<NodeId, String>) -> Membership {
        let records = seed.iter().map(|(id, address)| (*id, MemberRecord { address: address.clone(), store: None })).collect();
        Membership { voters: seed.keys().copied().collect(), records, ..Membership::default() }
    }

    pub fn records(&self) -> &BTreeMap<NodeId, MemberRecord> {
        &self.records
    }

    /// Whether `id` is the only member.
    pub fn is_only(&self, id: NodeId) -> bool {
        self.voters == [id] && self.voters_outgoing.is_empty()
    }

    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.contains(&id)
    }

    pub fn contains(&self, id: NodeId) -> bool {
        self.voters.contains(&id) || self.learners.contains(&id) || self.voters_outgoing.contains(&id)
    }

    pub fn role(&self, id: NodeId) -> MemberRole {
        if self.is_voter(id) { MemberRole::Voter } else { MemberRole::Learner }
    }

    /// Whether a change of several members is in progress (joint consensus).
    pub fn is_changing(&self) -> bool {
        !self.voters_outgoing.is_empty()
    }

    /// Checks a change before it is proposed. The error describes the problem.
    pub fn check(&self, changes: &[MemberChange]) -> Result<(), String> {
        if changes.is_empty() {
            return Err("the change names no member".to_owned());
        }
        let mut voters: BTreeSet<NodeId> = self.voters.iter().copied().collect();
        let mut seen = BTreeSet::new();
        for change in changes {
            let id = change.id();
            if id == 0 {
                return Err("the id of a controller must be 1 or higher".to_owned());
            }
            if !seen.insert(id) {
                return Err(format!("controller {id} is listed twice"));
            }
            match change {
                MemberChange::Voter { .. } => voters.insert(id),
                MemberChange::Remove { .. } if !self.contains(id) => {
                    return Err(format!("controller {id} is not a member of this cluster"));
                }
                MemberChange::Learner { .. } | MemberChange::Remove { .. } => voters.remove(&id),
            };
        }
        if voters.is_empty() { Err("the cluster needs at least one voting controller".to_owned()) } else { Ok(()) }
    }

    pub fn conf_state(&self) -> ConfState {
        ConfState {
            voters: self.voters.clone(),
            learners: self.learners.clone(),
            voters_outgoing: self.voters_outgoing.clone(),
            learners_next: self.learners_next.clone(),
            auto_leave: self.auto_leave,
            ..ConfState::default()
        }
    }

    /// Stores the configuration that raft has calculated for an applied change, and the new addresses.
    pub fn changed(&mut self, conf: &ConfState, changes: &[MemberChange]) {
        self.voters = sorted(&conf.voters);
        self.learners = sorted(&conf.learners);
        self.voters_outgoing = sorted(&conf.voters_outgoing);
        self.learners_next = sorted(&conf.learners_next);
        self.auto_leave = conf.auto_leave;
        for change in changes {
            if let MemberChange::Voter { id, address } | MemberChange::Learner { id, address } = change {
                let store = self.records.get(id).and_then(|record| record.store);
                self.records.insert(*id, MemberRecord { address: address.clone(), store });
            }
        }
        let (voters, learners, outgoing) = (&self.voters, &self.learners, &self.voters_outgoing);
        self.records.retain(|id, _| voters.contains(id) || learners.contains(id) || outgoing.contains(id));
    }

    /// Binds a member to the directory in which it was first seen. This lasts until the member is removed.
    pub fn bind(&mut self, id: NodeId, store: Uuid) {
        if let Some(record) = self.records.get_mut(&id) {
            record.store.get_or_insert(store);
        }
    }
}

impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "voters {:?}", self.voters)?;
        if self.is_changing() {
            write!(f, " (and until the change is complete {:?})", self.voters_outgoing)?;
        }
        if self.learners.is_empty() { Ok(()) } else { write!(f, ", learners {:?}", self.learners) }
    }
}

fn sorted(ids: &[NodeId]) -> Vec<NodeId> {
    let mut ids = ids.to_vec();
    ids.sort_unstable();
    ids
}
