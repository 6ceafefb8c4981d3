//! The status of a node and its group.

use uuid::Uuid;

use chrono_flow_model::NodeId;

/// The role of this node in the current term.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Role {
    Leader,
    #[default]
    Follower,
    /// The node asks whether it could win an election, before it starts one (Raft thesis, section 9.6).
    PreCandidate,
    Candidate,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemberRole {
    Voter,
    Learner,
}

/// A member, as this node sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    pub id: NodeId,
    pub address: String,
    pub role: MemberRole,
    /// The directory that the member is bound to. None until a leader has heard from it (PROTOCOL G1).
    pub store: Option<Uuid>,
    /// Whether it was heard within the last two election timeouts. Always true for this node. A follower hears only its leader.
    pub reachable: bool,
    /// On the leader: the last entry that the member has on disk. On other nodes: 0, or the last applied entry for the node itself.
    pub applied: u64,
}

/// The status of a node after a turn.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Status {
    pub node_id: NodeId,
    pub term: u64,
    pub role: Role,
    /// The leader of this term, if it is known.
    pub leader: Option<NodeId>,
    pub commit: u64,
    pub applied: u64,
    /// Whether this node leads and has applied an entry of its own term. Then its state machine includes everything that earlier leaders
    /// have acknowledged. A condition for the licence (PROTOCOL B1).
    pub first_own_applied: bool,
    pub members: Vec<Member>,
    /// The reason why the node has stopped, if there was an error. The process should then end with a failure.
    pub failed: Option<String>,
}

impl Status {
    pub fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }
}
