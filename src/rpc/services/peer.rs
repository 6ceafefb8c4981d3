//! The service between controllers.

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use uuid::Uuid;

use super::wire::{Refusal, if_present};
use chrono_flow_model::level::level_max;
use chrono_flow_model::schedule::ZoneDataVersion;
use chrono_flow_model::version::GitCommit;
use chrono_flow_model::worker::NodeVersion;
use chrono_flow_model::{ClusterId, NodeId, UnixMs};
use chrono_flow_platform::commit;

/// Maximum size of a chunk of a snapshot.
pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 1024 * 1024;
/// Maximum size of a frame with a snapshot. Protobuf ends at 2 GiB.
pub const SNAPSHOT_BYTES_MAX: u64 = 2047 * 1024 * 1024;
/// Maximum size of a call or answer between controllers. Larger than the largest command.
pub const PEER_CALL_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Approximate limit of raft frames in one call. A single frame may be larger.
pub const FRAMES_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The service of a controller for other controllers.
#[tarpc::service]
pub trait Peer {
    /// Raft messages, oldest first. The answer only confirms that they were received.
    async fn frames(frames: Vec<ByteBuf>);
    /// A chunk of a frame with a snapshot. Chunks are sent in order, on a separate connection.
    async fn snapshot(chunk: SnapshotChunk) -> Result<(), Refusal>;
    /// The state of this controller, for one that is not founded yet (PROTOCOL G1).
    async fn standing(asker: NodeId) -> PeerState;
    /// Commands for the leader, in the format of `ledger::encode_entry`. `replies` has the replies in the same format.
    async fn propose(commands: ByteBuf) -> Result<Proposed, Refusal>;
    async fn change_members(change: MembersWish) -> Result<(), Refusal>;
    async fn pulse() -> Pulse;
}

/// The regular status message of a controller.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Pulse {
    /// The wall-clock time (PROTOCOL H2).
    pub now: UnixMs,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The highest level that this controller supports (see `level`).
    pub level: u32,
    /// The version of the time zone data. A pulse is the end of its frame, so release 2 ignores the fields from here on, and ends its
    /// pulse before them.
    #[serde(deserialize_with = "if_present")]
    pub zone_data: Option<ZoneDataVersion>,
    #[serde(deserialize_with = "if_present")]
    pub version: Option<NodeVersion>,
    #[serde(deserialize_with = "if_present", skip_serializing_if = "Option::is_none")]
    pub git_commit: Option<GitCommit>,
}

impl Pulse {
    /// The pulse of this program.
    pub fn new(now: UnixMs, applied: u64) -> Pulse {
        Pulse {
            now,
            applied,
            level: level_max(),
            zone_data: Some(ZoneDataVersion::BUNDLED),
            version: Some(NodeVersion::OWN),
            git_commit: commit::own(),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// Identifies this transfer.
    pub transfer: Uuid,
    pub offset: u64,
    pub bytes_total: u64,
    pub bytes: ByteBuf,
}

/// The state of a controller.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum PeerState {
    /// Its data directory is empty, and it waits for the founding.
    Empty,
    /// It belongs to a cluster.
    Founded { cluster: ClusterId, asker: CallerState },
}

/// The caller, as a founded controller knows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CallerState {
    /// A founder that was never heard.
    Founder,
    /// Not a member, or a member that was added and never heard. It starts empty and waits for the leader.
    Newcomer,
    /// A member that was heard with this data directory.
    Known { store: Uuid },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Proposed {
    pub index: u64,
    pub term: u64,
    pub replies: ByteBuf,
}

/// A change of the members or of the leader.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MembersWish {
    /// Adds a learner, which becomes a voter when it has caught up.
    Add {
        id: NodeId,
        address: String,
    },
    Remove {
        id: NodeId,
    },
    /// None for the most up-to-date voter.
    Transfer {
        to: Option<NodeId>,
    },
}
