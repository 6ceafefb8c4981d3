//! The configuration of a node, and all limits of this module.

use std::collections::BTreeMap;
use std::path::PathBuf;

use chrono_flow_model::{ClusterId, NodeId};

/// The shortest election timeout in ticks. raft measures time in ticks.
pub(crate) const ELECTION_TICKS: usize = 10;
/// The ticks between two heartbeats of a leader. There are five heartbeats in the shortest election timeout.
pub(crate) const HEARTBEAT_TICKS: usize = 2;
/// How long a confirmation may wait for the next heartbeat.
pub(crate) const CONFIRM_WAIT_MS_MAX: u64 = 100;
/// The shortest tick. Shorter ones would only waste CPU time.
const TICK_MS_MIN: u64 = 2;

/// The identity of a node, its directory, and its limits.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The number of this controller in the cluster, from 1.
    pub node_id: NodeId,
    /// The directory of the log and the snapshots. Created if it is missing. No other process may write there.
    pub data_dir: PathBuf,
    /// The node refuses directories, messages and snapshots of other clusters.
    pub cluster_id: ClusterId,
    /// The voters that found the cluster, with their addresses. All of them must have the same list. A node that is not in it starts empty,
    /// and waits until a leader adds it. Later, the log defines the members, and this list only provides addresses.
    pub seed_members: BTreeMap<NodeId, String>,
    /// The shortest election timeout in milliseconds. The longest is twice that.
    pub election_timeout_ms: u64,
    pub limits: Limits,
}

impl NodeConfig {
    /// A configuration with the default limits and an election timeout of 500 ms.
    pub fn new(node_id: NodeId, data_dir: PathBuf, cluster_id: ClusterId, seed_members: BTreeMap<NodeId, String>) -> NodeConfig {
        NodeConfig { node_id, data_dir, cluster_id, seed_members, election_timeout_ms: 500, limits: Limits::default() }
    }

    /// The length of a tick in milliseconds.
    pub fn tick_ms(&self) -> u64 {
        (self.election_timeout_ms / ELECTION_TICKS as u64).max(TICK_MS_MIN)
    }

    /// Checks these settings. The error describes the problem.
    pub fn validate(&self) -> Result<(), String> {
        let limits = &self.limits;
        if self.node_id == 0 {
            return Err("a node id starts at 1".to_owned());
        }
        if self.seed_members.contains_key(&0) {
            return Err("a member's id starts at 1".to_owned());
        }
        if self.election_timeout_ms < TICK_MS_MIN * ELECTION_TICKS as u64 {
            return Err(format!("the election time-out must be at least {} ms", TICK_MS_MIN * ELECTION_TICKS as u64));
        }
        let must_be_positive = [
            ("command_bytes_max", limits.command_bytes_max),
            ("inbox_proposals_max", limits.inbox_proposals_max),
            ("inbox_messages_max", limits.inbox_messages_max),
            ("inbox_bytes_max", limits.inbox_bytes_max),
            ("turn_inputs_max", limits.turn_inputs_max),
            ("pending_proposals_max", limits.pending_proposals_max),
            ("pending_reads_max", limits.pending_reads_max),
            ("inflight_messages_max", limits.inflight_messages_max),
            ("snapshot_entries", limits.snapshot_entries as usize),
            ("snapshot_bytes", limits.snapshot_bytes as usize),
        ];
        match must_be_positive.iter().find(|(_, value)| *value == 0) {
            Some((name, _)) => Err(format!("the limit {name} must be at least 1")),
            None if limits.pending_bytes_max < limits.command_bytes_max => {
                Err("pending_bytes_max must not be below command_bytes_max".to_owned())
            }
            None => Ok(()),
        }
    }
}

/// The limits of a node. Each name ends in its unit.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The largest command. Larger ones get `TooLarge`.
    pub command_bytes_max: usize,
    /// How many requests (proposals, reads, changes of members) can wait for the node's thread. Further ones get `Busy`.
    pub inbox_proposals_max: usize,
    /// How many messages of peers can wait for the node's thread. Further ones are dropped, which Raft allows.
    pub inbox_messages_max: usize,
    /// The size of the waiting requests, and of the waiting messages.
    pub inbox_bytes_max: usize,
    /// How many inputs one turn handles. This limits the batch for one fsync.
    pub turn_inputs_max: usize,
    /// How many proposals can be appended but not applied. Further ones get `Busy`.
    pub pending_proposals_max: usize,
    pub pending_bytes_max: usize,
    /// How many reads can wait for their confirmation.
    pub pending_reads_max: usize,
    /// A proposal that is not applied after this time gets `Unknown`.
    pub proposal_timeout_ms: u64,
    pub read_timeout_ms: u64,
    /// A snapshot is created after this many applied entries, or after this many bytes of them. A large state waits for more.
    pub snapshot_entries: u64,
    pub snapshot_bytes: u64,
    /// If a peer does not react to a snapshot for this long, it gets another one.
    pub snapshot_send_timeout_ms: u64,
    /// How many entries before a snapshot are kept, for followers that lag a little. Limited by `log_cache_bytes`.
    pub log_keep_entries: u64,
    /// How much of the end of the log is kept in memory.
    pub log_cache_bytes: usize,
    /// The size of redb's page cache.
    pub redb_cache_bytes: usize,
    /// The size of the entries in one message to a peer. A single larger entry is still sent.
    pub message_bytes_max: u64,
    /// How many messages can be in flight to a peer.
    pub inflight_messages_max: usize,
    /// How many bytes of entries are applied before the loop checks its inbox again.
    pub apply_bytes_per_ready_max: u64,
    /// How long `stop` waits for the node's thread.
    pub stop_timeout_ms: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        const MIB: usize = 1 << 20;
        Limits {
            command_bytes_max: 8 * MIB,
            inbox_proposals_max: 8_192,
            inbox_messages_max: 8_192,
            inbox_bytes_max: 64 * MIB,
            turn_inputs_max: 4_096,
            pending_proposals_max: 16_384,
            pending_bytes_max: 64 * MIB,
            pending_reads_max: 8_192,
            proposal_timeout_ms: 10_000,
            read_timeout_ms: 5_000,
            snapshot_entries: 50_000,
            snapshot_bytes: 16 * MIB as u64,
            snapshot_send_timeout_ms: 60_000,
            log_keep_entries: 5_000,
            log_cache_bytes: 8 * MIB,
            redb_cache_bytes: 4 * MIB,
            message_bytes_max: MIB as u64,
            inflight_messages_max: 128,
            apply_bytes_per_ready_max: 4 * MIB as u64,
            stop_timeout_ms: 10_000,
        }
    }
}
