//! Reads the log of a directory whose node is not running, for the upgrade from a release with other commands.

use std::collections::BTreeSet;
use std::panic::catch_unwind;
use std::path::Path;

use protobuf::Message as _;
use raft::eraftpb::{ConfChangeV2, EntryType};

use super::config::Limits;
use super::members::MemberChange;
use super::node::TAG_COMMAND;
use super::storage::{self, Directory, Identity, Image, Opened, StorageError};
use chrono_flow_model::NodeId;

/// All entries of a log, also those that may not be committed.
pub struct StoredLog {
    pub identity: Identity,
    disk: Directory,
    opened: Opened,
}

pub struct StoredSnapshot {
    /// The last entry that it includes.
    pub index: u64,
    /// The state machine's part.
    pub body: Vec<u8>,
    voters: Vec<NodeId>,
}

impl StoredLog {
    /// None if the directory has no log, or if the log can't be opened. [`start`](super::start) says why.
    pub fn read(dir: &Path) -> Option<StoredLog> {
        let disk = dir.is_dir().then(|| Directory::open(dir).ok())??;
        // A manipulated file can cause a panic in a library.
        let opened = catch_unwind(|| storage::read(&disk, Limits::default().redb_cache_bytes).ok()?).ok()??;
        Some(StoredLog { identity: opened.identity, disk, opened })
    }

    /// The commands with their indexes. The first ones may also be in the snapshot.
    pub fn commands(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let commands = self.opened.entries.iter().filter(|entry| entry.context.as_ref() == TAG_COMMAND);
        commands.map(|entry| (entry.index, &entry.data[..]))
    }

    /// The term and the index of the last entry.
    pub fn last(&self) -> (u64, u64) {
        let state = &self.opened.state;
        self.opened.entries.last().map_or((state.base_term, state.base_index), |entry| (entry.term, entry.index))
    }

    pub fn snapshot(&self) -> Result<Option<StoredSnapshot>, StorageError> {
        let Some(mark) = self.opened.state.snapshot() else { return Ok(None) };
        let image = Image::load(&self.disk, self.identity.cluster_id, mark)?;
        Ok(Some(StoredSnapshot { index: mark.index, body: image.body().to_vec(), voters: image.membership.conf_state().voters }))
    }

    /// The voters after the last entry.
    pub fn voters(&self, snapshot: Option<&StoredSnapshot>) -> BTreeSet<NodeId> {
        let (after, voters) = snapshot.map_or((0, self.opened.founding.conf_state().voters), |image| (image.index, image.voters.clone()));
        let entries = self.opened.entries.iter().filter(|entry| entry.index > after && entry.get_entry_type() != EntryType::EntryNormal);
        let changes = entries.filter_map(|entry| ConfChangeV2::parse_from_carllerche_bytes(&entry.data).ok());
        let mut voters = BTreeSet::from_iter(voters);
        for change in changes.flat_map(|change| postcard::from_bytes::<Vec<MemberChange>>(&change.context).unwrap_or_default()) {
            match change {
                MemberChange::Voter { id, .. } => voters.insert(id),
                MemberChange::Learner { id, .. } | MemberChange::Remove { id } => voters.remove(&id),
            };
        }
        voters
    }
}
