//! The identity of a directory: a small text file beside the log, and the same data in the log. At the founding, this file is written last.
//! So if the log is missing later, the node notices it instead of founding a new cluster.

use uuid::Uuid;

use super::disk::Disk;
use super::error::StorageError;
use chrono_flow_model::{ClusterId, NodeId};

pub const IDENTITY_FILE: &str = "identity";
/// The format of the whole directory: log, snapshots and this file.
pub const FORMAT_VERSION: u32 = 1;
const FIRST_LINE: &str = "chrono-flow consensus directory, format ";
const DAMAGED: &str = "it is not an identity file, or it is damaged";

/// The identity of a directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Identity {
    pub cluster_id: ClusterId,
    pub node_id: NodeId,
    /// A random id from the founding of the directory. It distinguishes a wiped disk from the old one of the same node (PROTOCOL G1).
    pub store: Uuid,
}

impl Identity {
    pub(crate) fn write(&self, disk: &impl Disk) -> Result<(), StorageError> {
        let text = self.to_text();
        disk.write_durably(IDENTITY_FILE, text.as_bytes()).map_err(|e| StorageError::io(&disk.path(IDENTITY_FILE), "write it", e))
    }

    /// Reads the identity from the file. `None` if there is no file.
    pub(crate) fn read(disk: &impl Disk) -> Result<Option<Identity>, StorageError> {
        let path = disk.path(IDENTITY_FILE);
        if disk.len(IDENTITY_FILE).map_err(|e| StorageError::io(&path, "look at it", e))?.is_none() {
            return Ok(None);
        }
        let bytes = disk.read(IDENTITY_FILE).map_err(|e| StorageError::io(&path, "read it", e))?;
        let text = String::from_utf8(bytes).map_err(|_| StorageError::damaged(&path, DAMAGED))?;
        let version = text.strip_prefix(FIRST_LINE).and_then(|rest| rest.lines().next()).and_then(|number| number.parse::<u32>().ok());
        match version {
            None => Err(StorageError::damaged(&path, DAMAGED)),
            Some(found) if found > FORMAT_VERSION => Err(StorageError::Newer { path, found, known: FORMAT_VERSION }),
            Some(_) => Identity::from_text(&text).map(Some).ok_or_else(|| StorageError::damaged(&path, DAMAGED)),
        }
    }

    fn to_text(self) -> String {
        let body = format!("{FIRST_LINE}{FORMAT_VERSION}\ncluster {}\nnode {}\nstore {}\n", self.cluster_id, self.node_id, self.store);
        format!("{body}crc32 {:08x}\n", crc32fast::hash(body.as_bytes()))
    }

    fn from_text(text: &str) -> Option<Identity> {
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let identity = Identity {
            cluster_id: ClusterId(field("cluster")?.parse().ok()?),
            node_id: field("node")?.parse().ok()?,
            store: field("store")?.parse().ok()?,
        };
        // Formats the identity again, and compares the text. This checks the checksum and everything else.
        (identity.to_text() == text).then_some(identity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_identity_format_does_not_change() {
        let identity = Identity { cluster_id: ClusterId(Uuid::from_u128(1)), node_id: 2, store: Uuid::from_u128(3) };
        let golden = "chrono-flow consensus directory, format 1\ncluster 00000000-0000-0000-0000-000000000001\nnode 2\n\
                      store 00000000-0000-0000-0000-000000000003\ncrc32 a33df6fa\n";
        assert_eq!(identity.to_text(), golden);
        assert_eq!(Identity::from_text(golden), Some(identity));
    }
}
