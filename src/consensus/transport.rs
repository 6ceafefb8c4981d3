//! Sends frames to the other members. Each peer has a bounded queue. A full queue drops its oldest frame, because Raft repeats everything
//! important. But Raft waits for news about snapshots, so the connection reports whether they have arrived.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::sync::{Notify, watch};

use super::status::Member;
use chrono_flow_model::NodeId;
use chrono_flow_platform::os::lock::Locked;

/// Maximum number of frames that wait for one peer.
const PEER_QUEUE_FRAMES_MAX: usize = 1_024;
/// Maximum size of the frames that wait for one peer. A single frame may be larger.
const PEER_QUEUE_BYTES_MAX: usize = 64 << 20;

/// The result of passing a frame to a transport.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Queued {
    Kept,
    /// A frame for this peer was dropped. `snapshot` tells whether it had a snapshot.
    Dropped {
        snapshot: bool,
    },
}

/// Sends frames to the other members. Called on the node's thread, so it must not block.
pub trait Transport: Send + 'static {
    fn send(&mut self, to: NodeId, frame: Vec<u8>, is_snapshot: bool) -> Queued;
    /// Making this frame copies the whole state, which can take longer than an election timeout. So it should happen on another thread.
    fn send_snapshot(&mut self, to: NodeId, frame: Box<dyn FnOnce() -> Vec<u8> + Send>) -> Queued {
        self.send(to, frame(), true)
    }
    /// The members have changed, so the connections must follow.
    fn members(&mut self, members: &[Member]);
}

/// The transport of a group with one member.
pub struct NoPeers;

impl Transport for NoPeers {
    fn send(&mut self, _: NodeId, _: Vec<u8>, is_snapshot: bool) -> Queued {
        Queued::Dropped { snapshot: is_snapshot }
    }

    fn members(&mut self, _: &[Member]) {}
}

#[derive(Default)]
struct Queue {
    frames: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The newest snapshot. raft does not need older ones.
    snapshot: Option<Box<dyn FnOnce() -> Vec<u8> + Send>>,
    /// Shared with the tasks that wait for frames and snapshots.
    has_frames: Arc<Notify>,
    has_snapshot: Arc<Notify>,
}

/// A queue for each peer. The node's thread fills it, and one task for each connection empties it. Snapshots wait separately, because they
/// have their own connection. Clones share the queues.
#[derive(Clone, Default)]
pub struct PeerQueues {
    queues: Arc<Mutex<BTreeMap<NodeId, Queue>>>,
    members: watch::Sender<BTreeMap<NodeId, String>>,
}

impl PeerQueues {
    /// Waits for frames to `peer`. Returns the oldest ones, up to `bytes_max`, or a single larger one.
    pub async fn next_frames(&self, peer: NodeId, bytes_max: usize) -> Vec<Vec<u8>> {
        loop {
            let has_frames = {
                let mut queues = self.lock();
                let queue = queues.entry(peer).or_default();
                let frames = queue.take_frames(bytes_max);
                if !frames.is_empty() {
                    return frames;
                }
                Arc::clone(&queue.has_frames)
            };
            has_frames.notified().await;
        }
    }

    /// Waits for a frame with a snapshot for `peer`.
    pub async fn next_snapshot(&self, peer: NodeId) -> Vec<u8> {
        (self.next_snapshot_maker(peer).await)()
    }

    /// Like `next_snapshot`, for a caller that makes the frame where it may block.
    pub(crate) async fn next_snapshot_maker(&self, peer: NodeId) -> Box<dyn FnOnce() -> Vec<u8> + Send> {
        loop {
            let has_snapshot = {
                let mut queues = self.lock();
                let queue = queues.entry(peer).or_default();
                if let Some(snapshot) = queue.snapshot.take() {
                    return snapshot;
                }
                Arc::clone(&queue.has_snapshot)
            };
            has_snapshot.notified().await;
        }
    }

    /// Drops the waiting frames for an unreachable peer. Returns whether there were any.
    pub fn discard_frames(&self, peer: NodeId) -> bool {
        let mut queues = self.lock();
        let Some(queue) = queues.get_mut(&peer) else { return false };
        queue.bytes = 0;
        !std::mem::take(&mut queue.frames).is_empty()
    }

    /// The members and their addresses, as the node knows them. Empty before its first turn, and while it waits to be added.
    pub fn watch_members(&self) -> watch::Receiver<BTreeMap<NodeId, String>> {
        self.members.subscribe()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Queue>> {
        // No code that can panic runs under this lock.
        self.queues.locked()
    }
}

impl Queue {
    fn take_frames(&mut self, bytes_max: usize) -> Vec<Vec<u8>> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while let Some(frame) = self.frames.pop_front_if(|frame| bytes == 0 || bytes + frame.len() <= bytes_max) {
            bytes += frame.len();
            taken.push(frame);
        }
        self.bytes -= bytes;
        taken
    }
}

impl Transport for PeerQueues {
    fn send_snapshot(&mut self, to: NodeId, frame: Box<dyn FnOnce() -> Vec<u8> + Send>) -> Queued {
        let mut queues = self.lock();
        let queue = queues.entry(to).or_default();
        // The connection reports about the new snapshot. The old one needs no report.
        queue.snapshot = Some(frame);
        queue.has_snapshot.notify_one();
        Queued::Kept
    }

    fn send(&mut self, to: NodeId, bytes: Vec<u8>, is_snapshot: bool) -> Queued {
        if is_snapshot {
            return self.send_snapshot(to, Box::new(|| bytes));
        }
        let mut queues = self.lock();
        let queue = queues.entry(to).or_default();
        let mut queued = Queued::Kept;
        while queue.frames.len() >= PEER_QUEUE_FRAMES_MAX || queue.bytes + bytes.len() > PEER_QUEUE_BYTES_MAX {
            let Some(oldest) = queue.frames.pop_front() else { break };
            queue.bytes -= oldest.len();
            queued = Queued::Dropped { snapshot: false };
        }
        queue.bytes += bytes.len();
        queue.frames.push_back(bytes);
        // The woken thread needs the lock at once, and would sleep again.
        let has_frames = Arc::clone(&queue.has_frames);
        drop(queues);
        has_frames.notify_one();
        queued
    }

    fn members(&mut self, members: &[Member]) {
        let is_member = |id: &NodeId| members.iter().any(|member| member.id == *id);
        let gone: Vec<Queue> = self.lock().extract_if(.., |id, _| !is_member(id)).map(|(_, queue)| queue).collect();
        for queue in gone {
            // Wakes the waiting tasks, so that they use the new queue if the peer returns.
            queue.has_frames.notify_one();
            queue.has_snapshot.notify_one();
        }
        self.members.send_replace(members.iter().map(|member| (member.id, member.address.clone())).collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_full_queue_drops_its_oldest_frame() {
        let mut queues = PeerQueues::default();
        for number in 0..PEER_QUEUE_FRAMES_MAX {
            assert_eq!(queues.send(2, vec![number as u8], false), Queued::Kept);
        }
        assert_eq!(queues.send(2, vec![7], false), Queued::Dropped { snapshot: false });
        assert_eq!(queues.next_frames(2, 1).await, [[1]], "the oldest went first");
        assert_eq!(queues.send(3, vec![9], false), Queued::Kept, "each peer has a queue of its own");
        assert!(queues.discard_frames(2) && !queues.discard_frames(2));
    }

    #[tokio::test]
    async fn a_frame_larger_than_the_queue_is_sent_alone() {
        let mut queues = PeerQueues::default();
        assert_eq!(queues.send(2, vec![1], false), Queued::Kept);
        assert_eq!(queues.send(2, vec![0; PEER_QUEUE_BYTES_MAX + 1], false), Queued::Dropped { snapshot: false });
        assert_eq!(queues.next_frames(2, 1).await[0].len(), PEER_QUEUE_BYTES_MAX + 1);
    }

    #[tokio::test]
    async fn frames_come_in_batches_in_order() {
        let mut queues = PeerQueues::default();
        for number in 0..5 {
            queues.send(2, vec![number; 10], false);
        }
        assert_eq!(queues.next_frames(2, 25).await, [[0; 10], [1; 10]]);
        assert_eq!(queues.next_frames(2, 5).await, [[2; 10]]);
        assert_eq!(queues.next_frames(2, 1000).await, [[3; 10], [4; 10]]);
    }

    #[tokio::test]
    async fn a_snapshot_is_queued_separately_and_a_newer_one_replaces_it() {
        let mut queues = PeerQueues::default();
        queues.send(2, vec![1], true);
        queues.send(2, vec![2], false);
        queues.send(2, vec![3], true);
        assert_eq!(queues.next_frames(2, 1000).await, [[2]]);
        assert_eq!(queues.next_snapshot(2).await, [3]);
    }

    #[tokio::test]
    async fn a_waiting_connection_wakes_up_for_a_frame_even_of_a_peer_that_was_removed_and_came_back() {
        let mut queues = PeerQueues::default();
        let reader = queues.clone();
        let waiting = tokio::spawn(async move { (reader.next_frames(2, 1).await, reader.next_snapshot(2).await) });
        tokio::task::yield_now().await;
        queues.members(&[]);
        queues.send(2, vec![5], false);
        tokio::task::yield_now().await;
        queues.members(&[]);
        queues.send(2, vec![6], true);
        assert_eq!(waiting.await.unwrap(), (vec![vec![5]], vec![6]));
    }
}
