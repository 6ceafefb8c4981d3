//! Entry points for the fuzz targets: readers of data from peers.

use bytes::Bytes;

use super::node::frame::{self, Body};
use super::storage::Image;
use chrono_flow_model::ClusterId;

/// Reads a frame from a peer, and the snapshot in it. Returns whether it was valid.
pub fn read_frame(bytes: Vec<u8>) -> bool {
    let Some(frame) = frame::decode(bytes) else { return false };
    if let Body::Raft(message) = frame.body {
        read_snapshot(frame.cluster, message.get_snapshot().data.clone());
    }
    true
}

/// Reads a snapshot with its members. Returns whether it was a valid snapshot of this cluster.
pub fn read_snapshot(cluster: ClusterId, bytes: Bytes) -> bool {
    Image::decode(cluster, bytes).is_ok_and(|image| {
        let (_, _, membership) = (image.body(), image.to_raft(), image.membership.to_string());
        !membership.is_empty()
    })
}
