//! Safe ReadIndex (Raft thesis, section 6.4). After a read was requested, a quorum confirms the leader's term. The read sees everything
//! that was committed at the request, on every member that has applied it. All reads of a turn share one confirmation.
//!
//! raft silently drops a read if there is no leader, if there is no entry of the leader's own term yet, or if the leader changes. So a
//! batch without a confirmation is requested again with a new context. A confirmation of any of its contexts counts, even a late one.

use std::collections::VecDeque;

use super::token::Token;
use chrono_flow_model::NodeId;

/// A confirmed read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadAt {
    /// The index of the read. It is applied here, and includes everything that was committed before the request.
    pub index: u64,
    /// The term in which this node was confirmed as the leader after the request. `None` if another leader confirmed the read.
    pub leader_term: Option<u64>,
}

/// The reason why a read was not confirmed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReadError {
    #[error("this node does not lead")]
    NotLeader { leader: Option<NodeId> },
    #[error("too many reads are waiting")]
    Busy,
    #[error("no quorum confirmed it in time")]
    TimedOut,
    #[error("the node has stopped")]
    Stopped,
}

#[derive(Clone, Copy)]
pub struct ReadRequest {
    pub token: Token,
    pub as_leader: bool,
    /// Until this time, it only joins the confirmation of other reads.
    pub issue_ms: u64,
    pub deadline_ms: u64,
}

struct ReadBatch {
    contexts: Vec<Vec<u8>>,
    /// The time of the last request.
    issued_ms: u64,
    leader_term: Option<u64>,
    requests: Vec<ReadRequest>,
}

/// The reads in progress. They go from waiting to issued, confirmed, and answered (when the index is applied).
pub struct Reads {
    context_prefix: [u8; 16],
    contexts: u64,
    waiting: Vec<ReadRequest>,
    issued: VecDeque<ReadBatch>,
    confirmed: Vec<(ReadAt, Vec<ReadRequest>)>,
    count: usize,
}

impl Reads {
    /// `seed` must differ after each restart, so that no context is used twice.
    pub fn new(node_id: NodeId, seed: u64) -> Reads {
        let mut context_prefix = [0; 16];
        context_prefix[..8].copy_from_slice(&node_id.to_le_bytes());
        context_prefix[8..].copy_from_slice(&seed.to_le_bytes());
        Reads { context_prefix, contexts: 0, waiting: Vec::new(), issued: VecDeque::new(), confirmed: Vec::new(), count: 0 }
    }

    pub fn len(&self) -> usize {
        self.count
    }

    /// The number of reads that need no request to raft yet.
    pub fn postponed(&self, now_ms: u64) -> usize {
        self.waiting.iter().filter(|request| request.issue_ms > now_ms).count()
    }

    pub fn push(&mut self, request: ReadRequest) {
        self.count += 1;
        self.waiting.push(request);
    }

    /// Combines the waiting reads, and those requested before `again_before_ms` without a confirmation. Returns the context for the request
    /// to raft. `None` if there is nothing to request.
    pub fn issue(&mut self, now_ms: u64, again_before_ms: u64, leader_term: Option<u64>) -> Option<Vec<u8>> {
        let is_late = |batch: &ReadBatch| batch.issued_ms < again_before_ms;
        if self.postponed(now_ms) == self.waiting.len() && !self.issued.iter().any(is_late) {
            return None;
        }
        self.contexts += 1;
        let context = [self.context_prefix.as_slice(), self.contexts.to_le_bytes().as_slice()].concat();
        for batch in self.issued.iter_mut().filter(|batch| is_late(batch)) {
            batch.contexts.push(context.clone());
            batch.issued_ms = now_ms;
        }
        let requests = std::mem::take(&mut self.waiting);
        if !requests.is_empty() {
            self.issued.push_back(ReadBatch { contexts: vec![context.clone()], issued_ms: now_ms, leader_term, requests });
        }
        Some(context)
    }

    /// raft has confirmed a context. This also confirms all batches that were issued before it, as in raft's own queue.
    pub fn confirm(&mut self, context: &[u8], index: u64) {
        let is_its = |batch: &ReadBatch| batch.contexts.iter().any(|known| known == context);
        for batch in std::mem::take(&mut self.issued) {
            if is_its(&batch) {
                self.confirmed.push((ReadAt { index, leader_term: batch.leader_term }, batch.requests));
            } else {
                self.issued.push_back(batch);
            }
        }
    }

    /// Requests all reads again that were issued in another term or role.
    pub fn enter_term(&mut self, leader_term: Option<u64>) {
        for batch in std::mem::take(&mut self.issued) {
            if batch.leader_term != leader_term {
                self.waiting.extend(batch.requests);
            } else {
                self.issued.push_back(batch);
            }
        }
    }

    /// Removes and returns confirmed reads up to `applied`.
    pub fn ripe(&mut self, applied: u64) -> Vec<(ReadAt, ReadRequest)> {
        let mut ripe = Vec::new();
        self.confirmed.retain_mut(|(at, requests)| {
            if at.index > applied {
                return true;
            }
            ripe.extend(requests.drain(..).map(|request| (*at, request)));
            false
        });
        self.count -= ripe.len();
        ripe
    }

    /// Removes and returns unconfirmed reads for which `is_over` is true.
    pub fn take_unconfirmed(&mut self, is_over: impl Fn(&ReadRequest) -> bool) -> Vec<ReadRequest> {
        let mut over: Vec<ReadRequest> = self.waiting.extract_if(.., |request| is_over(request)).collect();
        for batch in &mut self.issued {
            over.extend(batch.requests.extract_if(.., |request| is_over(request)));
        }
        self.issued.retain(|batch| !batch.requests.is_empty());
        self.count -= over.len();
        over
    }

    /// Removes and returns all reads, because the node stops.
    pub fn drain(&mut self) -> Vec<Token> {
        let confirmed = std::mem::take(&mut self.confirmed).into_iter().flat_map(|(_, requests)| requests);
        let unconfirmed = self.take_unconfirmed(|_| true);
        self.count = 0;
        confirmed.chain(unconfirmed).map(|request| request.token).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_confirmation_of_a_read_is_accepted_after_retries() {
        let mut reads = Reads::new(1, 7);
        reads.push(ReadRequest { token: 5, as_leader: true, issue_ms: 0, deadline_ms: 5_000 });
        let contexts: Vec<Vec<u8>> = (0..4).filter_map(|n| reads.issue(n * 100, n * 100, Some(2))).collect();
        assert_eq!(contexts.len(), 4, "asked again and again while the answer is on its way");
        reads.confirm(&contexts[0], 9);
        assert_eq!(reads.ripe(9).len(), 1);
        assert_eq!(reads.len(), 0);
    }

    #[test]
    fn reads_from_another_term_are_requested_again() {
        let mut reads = Reads::new(1, 7);
        reads.push(ReadRequest { token: 5, as_leader: true, issue_ms: 0, deadline_ms: 5_000 });
        let old = reads.issue(0, 0, Some(2)).unwrap();
        reads.enter_term(Some(3));
        reads.confirm(&old, 9);
        assert!(reads.ripe(9).is_empty());
        let new = reads.issue(1, 0, Some(3)).unwrap();
        reads.confirm(&new, 9);
        assert_eq!(reads.ripe(9)[0].0, ReadAt { index: 9, leader_term: Some(3) });
    }
}
