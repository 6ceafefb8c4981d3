//! Consensus: a replicated log (raft-rs), and the state machine that it drives.
//!
//! ```text
//!   Handle ──inbox (bounded)──► thread (with a real clock) ──► node::Core (no thread, no clock) ──► storage (redb, snapshot files)
//!   peers  ◄──Transport────────────────┘        └──► StateMachine::apply, publish
//! ```
//!
//! Each turn has these steps. `node::ready` implements them:
//!
//! 1. Take all mail. Append all proposals as one batch. Tick at most once, so that a pause of this thread does not count against the
//!    leader.
//! 2. Send the messages that a leader may send before its own fsync.
//! 3. Write snapshot, entries, term and vote in one commit, and sync it if raft requires it. A commit index alone may be lost. But for a
//!    change of the members, it is on disk before the change is applied.
//! 4. Send the messages that promise that this data is written.
//! 5. Tell raft, which may then commit more. Apply the committed entries in order.
//! 6. Step down if this leader has just applied its own removal.
//! 7. Publish the state, and only then reply to the callers.
//!
//! Guarantees:
//! - A proposal with the reply `Applied` is on the disks of a quorum. Every member applies it exactly once, at that index.
//! - `Lost`, `NotLeader`, `Busy`, `TooLarge` and `Stopped` mean that the proposal was not applied and never will be. Only after `Unknown`
//!   it may be.
//! - A quorum confirms each read after it was requested (Safe ReadIndex, PROTOCOL C3). Leases are not used for that.
//! - A disk error stops the node for good. `Status::failed` has the reason, and the process should end.
//! - The node refuses a directory that is damaged, belongs to another cluster, or has a newer format. The message names the file and says
//!   what to do.
//! - Messages have the ids of the cluster and the directory. If a member returns with another directory, its messages are ignored (PROTOCOL
//!   G1).
//!
//! Other modules make the connections (for [`Transport`] and [`Handle::receive`]), lock the data directory, and check at the founding that
//! all founders are empty.
//!
//! - `handle`, `inbox`, `thread`, `node`, `storage` and `transport` are the parts of the picture. `config` has their limits.
//! - `members` and `status` describe the group. `raft_log` passes on the log lines of raft.
//! - `peers` connects the controllers.
//! - `stored` reads the log of a node that is not running. `fuzz` has the entry points for the fuzz targets.
//!
//! This crate is internal, and promises nothing. Other programs use `chrono_flow`.

mod config;
#[doc(hidden)]
pub mod fuzz;
mod handle;
mod inbox;
mod members;
mod node;
pub mod peers;
mod raft_log;
mod status;
mod storage;
mod stored;
mod thread;
mod transport;

use std::path::Path;

pub use config::{Limits, NodeConfig};
pub use handle::Handle;
pub use members::{MemberChange, MemberRecord, Membership};
pub use node::{
    Applied, Core, Effects, Failure, Input, ProposeError, ReadAt, ReadError, RequestError, StateMachine, Token, Work, WorkDone,
};
pub use status::{Member, MemberRole, Role, Status};
pub use storage::{Directory, Disk, Identity, StorageError};
pub use stored::{StoredLog, StoredSnapshot};
pub use thread::{StartError, Stepper, start, start_on};
pub use transport::{NoPeers, PeerQueues, Queued, Transport};

/// The identity of the directory `data_dir`. `None` if it is empty. Must not be called while the node runs.
pub fn describe(data_dir: &Path) -> Result<Option<Identity>, StorageError> {
    if !data_dir.is_dir() {
        return Ok(None);
    }
    let disk = Directory::open(data_dir).map_err(|error| StorageError::io(data_dir, "open it", error))?;
    storage::describe(&disk, Limits::default().redb_cache_bytes)
}
