//! A member of the group without a thread, a runtime or a clock. Time, inputs and the random seed come from outside. So a simulation can
//! drive it in the same way as `crate::thread`.
//!
//! - `core`: the state, and one turn. It takes new `requests`, runs the `ready` loop, and `tend` finishes it.
//! - `proposals` and `reads` wait for their results, each under a `token`. `snapshots`: when to take and to send one.
//! - `election`: timeouts from the seed. `frame`: a message between members.

mod core;
mod election;
pub(super) mod frame;
mod proposals;
mod reads;
mod ready;
mod requests;
mod snapshots;
mod tend;
mod token;

pub use self::core::Core;
pub(super) use self::core::TAG_COMMAND;
pub use self::proposals::{Applied, ProposeError};
pub use self::reads::{ReadAt, ReadError};
pub use self::snapshots::{Work, WorkDone};
pub use self::token::Token;
use super::members::MemberChange;
use super::status::Status;
use super::storage::StorageError;
use chrono_flow_model::NodeId;

/// The state machine that the log drives. The same commands at the same indexes must give the same state on every member.
pub trait StateMachine: Send + 'static {
    /// The result of a command, for its proposer.
    type Outcome: Send + 'static;
    /// Applies a committed command. Never fails: an invalid command also has an outcome. Must not use a clock or random numbers.
    fn apply(&mut self, index: u64, term: u64, command: &[u8]) -> Self::Outcome;
    /// Like `apply`, for a state machine that may be unable to read a command. An error says why, and stops the node.
    fn try_apply(&mut self, index: u64, term: u64, command: &[u8]) -> Result<Self::Outcome, String> {
        Ok(self.apply(index, term, command))
    }
    /// Captures the current state in O(1). Another thread encodes it while this one continues.
    fn snapshot(&self) -> Box<dyn FnOnce() -> Vec<u8> + Send>;
    /// Replaces the state by a snapshot taken after entry `index`. An error means that the snapshot can't be read, and stops the node.
    fn restore(&mut self, index: u64, bytes: &[u8]) -> Result<(), String>;
    /// Whether a member had this address before it was replaced. It then no longer counts in the configuration of this node.
    fn is_old_address(&self, _id: NodeId, _address: &str) -> bool {
        false
    }
    /// Called after every turn that applied something or changed the status, so that readers see the new state.
    fn publish(&mut self, status: &Status);
}

/// The inputs of a turn.
pub enum Input {
    /// A frame from a peer.
    Frame(Vec<u8>),
    Propose {
        token: Token,
        command: Vec<u8>,
    },
    /// A Safe ReadIndex. With `as_leader`, it is refused unless this node leads at the request and at the confirmation (PROTOCOL C3).
    Read {
        token: Token,
        as_leader: bool,
    },
    Change {
        token: Token,
        changes: Vec<MemberChange>,
    },
    /// Transfers the leadership to a voter. `None` means the most up-to-date one.
    Transfer {
        token: Token,
        to: Option<NodeId>,
    },
    /// A read as the leader that waits for the next heartbeat, if that is near.
    Confirm {
        token: Token,
    },
    /// Starts an election.
    Campaign,
    /// The last frame to this peer could not be sent.
    Unreachable {
        peer: NodeId,
    },
    /// The last snapshot to this peer has arrived or was lost.
    SnapshotSent {
        peer: NodeId,
        arrived: bool,
    },
    /// The result of a task from an earlier turn.
    Done(WorkDone),
}

/// Carries out the effects of a turn. Their order matters.
pub trait Effects<O> {
    /// Queues a frame for a peer. The frame may be lost.
    fn send(&mut self, to: NodeId, frame: Vec<u8>, is_snapshot: bool);
    /// See [`super::Transport::send_snapshot`].
    fn send_snapshot(&mut self, to: NodeId, frame: Box<dyn FnOnce() -> Vec<u8> + Send>) {
        self.send(to, frame(), true);
    }
    fn proposed(&mut self, token: Token, result: Result<Applied<O>, ProposeError>);
    fn read(&mut self, token: Token, result: Result<ReadAt, ReadError>);
    /// Replies to a change of members, or to a transfer of leadership.
    fn requested(&mut self, token: Token, result: Result<(), RequestError>);
    /// Starts a task on another thread. Its result returns as [`Input::Done`].
    fn work(&mut self, work: Work);
    fn publish(&mut self, status: &Status);
}

/// The reason why a change of members or a transfer of leadership failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RequestError {
    #[error("this node does not lead")]
    NotLeader { leader: Option<NodeId> },
    #[error("another change is still in progress, or the queue is full. Try again")]
    Busy,
    #[error("{0}")]
    Invalid(String),
    #[error("it was not done in time")]
    TimedOut,
    #[error("the result is unknown. Check whether it was done")]
    Unknown,
    #[error("the node has stopped")]
    Stopped,
}

/// The reason why a node stopped itself. Nothing that was acknowledged is lost.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the state machine has refused the snapshot at entry {index}: {reason}")]
    Machine { index: u64, reason: String },
    #[error("can't apply entry {index} of the log: {reason}")]
    Unreadable { index: u64, reason: String },
    #[error("the log has entry {index} of an unknown kind. Use the newer version of chrono-flow that wrote it")]
    NewerEntry { index: u64 },
    #[error(
        "this node has lost log entries (leader {leader} expects {commit}, the log ends at {last_index}): the data directory was restored \
         or replaced. Remove this controller from the cluster, and add it again with an empty data directory"
    )]
    RolledBack { leader: NodeId, commit: u64, last_index: u64 },
    #[error(
        "node {by} knows this node with another data directory, so this one was wiped or replaced. Start with the original directory, \
         or remove this controller from the cluster and add it again"
    )]
    Refused { by: NodeId },
    #[error("raft: {0}")]
    Raft(String),
}
