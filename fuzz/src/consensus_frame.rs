//! Frames between controllers: raft messages and snapshots.

use bytes::Bytes;
use chrono_flow_consensus::fuzz::{read_frame, read_snapshot};
use chrono_flow_model::ClusterId;
use uuid::Uuid;

use super::split;

/// Tests frames unchanged, and snapshots with a corrected checksum. Otherwise nothing after the checksum would be read.
pub fn run(bytes: &[u8]) {
    let (kind, rest) = split(bytes);
    match kind % 2 {
        0 => drop(read_frame(rest.to_vec())),
        _ => {
            let mut image = rest.to_vec();
            image.extend_from_slice(&crc32fast::hash(rest).to_le_bytes());
            let cluster = rest.get(12..28).and_then(|id| Uuid::from_slice(id).ok()).unwrap_or_default();
            read_snapshot(ClusterId(cluster), Bytes::from(image));
        }
    }
}
