//! Follows proposals from their append to their result. raft assigns an index to each. When the entry at this index is applied, its term
//! tells the result: if it is the term of the proposal, it is this proposal. Otherwise, another entry took its place, and it will never be
//! applied.

use std::collections::BTreeMap;

use super::token::Token;
use chrono_flow_model::NodeId;

/// The outcome of a command that was committed and applied here.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Applied<O> {
    pub index: u64,
    pub term: u64,
    pub outcome: O,
}

/// The reason why a proposal has no outcome.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProposeError {
    /// Not applied.
    #[error("this node does not lead")]
    NotLeader { leader: Option<NodeId> },
    /// Not applied. The caller may retry later.
    #[error("the queue is full, or the leader is handing over")]
    Busy,
    /// Not applied: an entry of another leader took its place.
    #[error("another leader's entry took its place")]
    Lost,
    /// It may have been applied, or may still be.
    #[error("the result is unknown. Check whether it was done")]
    Unknown,
    /// Not applied.
    #[error("the command has {bytes} bytes; allowed: {bytes_max}")]
    TooLarge { bytes: usize, bytes_max: usize },
    /// Not applied: the node had already stopped.
    #[error("the node has stopped")]
    Stopped,
}

struct Pending {
    term: u64,
    token: Token,
    bytes: usize,
    deadline_ms: u64,
}

/// The result of a proposal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    Applied(Token),
    Lost(Token),
}

#[derive(Default)]
pub struct Proposals {
    by_index: BTreeMap<u64, Pending>,
    bytes: usize,
}

impl Proposals {
    pub fn len(&self) -> usize {
        self.by_index.len()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds an appended entry. Returns an older proposal at the same index, because its result can no longer be observed.
    pub fn insert(&mut self, index: u64, term: u64, token: Token, bytes: usize, deadline_ms: u64) -> Option<Token> {
        self.bytes += bytes;
        let before = self.by_index.insert(index, Pending { term, token, bytes, deadline_ms })?;
        self.bytes -= before.bytes;
        Some(before.token)
    }

    /// The entry at `index` was applied, and has this term.
    pub fn settle(&mut self, index: u64, term: u64) -> Option<Fate> {
        let pending = self.by_index.remove(&index)?;
        self.bytes -= pending.bytes;
        Some(if pending.term == term { Fate::Applied(pending.token) } else { Fate::Lost(pending.token) })
    }

    /// A snapshot has replaced all entries up to `index`.
    pub fn jump(&mut self, index: u64) -> Vec<Token> {
        let later = self.by_index.split_off(&(index + 1));
        self.drop_all_but(later)
    }

    /// Removes and returns proposals that have waited too long.
    pub fn expire(&mut self, now_ms: u64) -> Vec<Token> {
        if self.by_index.first_key_value().is_none_or(|(_, pending)| pending.deadline_ms > now_ms) {
            return Vec::new();
        }
        let (late, rest) = std::mem::take(&mut self.by_index).into_iter().partition(|(_, pending)| pending.deadline_ms <= now_ms);
        self.by_index = late;
        self.drop_all_but(rest)
    }

    /// Removes and returns all proposals, because the node stops.
    pub fn drain(&mut self) -> Vec<Token> {
        self.drop_all_but(BTreeMap::new())
    }

    fn drop_all_but(&mut self, rest: BTreeMap<u64, Pending>) -> Vec<Token> {
        let dropped = std::mem::replace(&mut self.by_index, rest);
        self.bytes -= dropped.values().map(|pending| pending.bytes).sum::<usize>();
        dropped.into_values().map(|pending| pending.token).collect()
    }
}
