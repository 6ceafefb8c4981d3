//! Decides when to take a snapshot, and which follower needs one. Another thread encodes and writes it ([`Work`]).

use std::collections::BTreeMap;

use crate::config::Limits;
use crate::members::Membership;
use crate::storage::{Disk, Image, Mark, StorageError};
use chrono_flow_model::{ClusterId, NodeId};

/// The limit of entries holds for each such part of the last one.
const USUAL_BYTES_MAX: u64 = 128 << 20;

/// A task for a thread that may block. Its result returns to the node as [`super::Input::Done`].
pub struct Work(Box<dyn FnOnce() -> WorkDone + Send>);

impl Work {
    pub fn run(self) -> WorkDone {
        (self.0)()
    }

    /// Encodes a state and writes it durably. With `keep`, the snapshot also stays in memory for sending.
    pub(super) fn write_snapshot(
        disk: impl Disk,
        cluster: ClusterId,
        mark: Mark,
        membership: Membership,
        keep: bool,
        encode: Box<dyn FnOnce() -> Vec<u8> + Send>,
    ) -> Work {
        Work(Box::new(move || {
            let bytes = Image::encode(cluster, mark, &membership, encode());
            let size = bytes.len() as u64;
            let result = Image::store(&disk, mark, &bytes).map(|()| bytes);
            let image = result.map(|bytes| if keep { Image::decode(cluster, bytes.into()).ok() } else { None });
            WorkDone { mark, size, image }
        }))
    }
}

/// The result of writing a snapshot.
pub struct WorkDone {
    pub(super) mark: Mark,
    pub(super) size: u64,
    pub(super) image: Result<Option<Image>, StorageError>,
}

/// The state of this node's snapshots.
#[derive(Default)]
pub struct Snapshots {
    pub is_writing: bool,
    /// Entries that were applied since the last snapshot.
    pub entries: u64,
    pub bytes: u64,
    /// The size of the last snapshot.
    pub last_bytes: u64,
    /// Followers that are being sent a snapshot, and since when.
    pub sent_ms: BTreeMap<NodeId, u64>,
    /// When a snapshot was last kept in memory for sending.
    pub outgoing_ms: u64,
}

impl Snapshots {
    pub fn applied(&mut self, bytes: usize) {
        self.entries += 1;
        self.bytes += bytes as u64;
    }

    /// Large snapshots are rarer, so that their cost for each entry does not grow with the state.
    pub fn is_due(&self, limits: &Limits) -> bool {
        let factor = (self.last_bytes / USUAL_BYTES_MAX).max(1);
        self.entries / factor >= limits.snapshot_entries || self.bytes >= limits.snapshot_bytes.max(self.last_bytes / 2)
    }

    pub fn begin(&mut self) {
        self.is_writing = true;
        self.entries = 0;
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_state_keeps_a_short_log_and_a_large_one_is_written_rarely() {
        for (state_mib, log_mib) in [(0, 16), (32, 16), (100, 50), (1_000, 500)] {
            let is_due = |bytes| Snapshots { bytes, last_bytes: state_mib << 20, ..Snapshots::default() }.is_due(&Limits::default());
            assert!(is_due(log_mib << 20) && !is_due((log_mib << 20) - 1), "{state_mib} MiB");
        }
    }
}
