//! The data of a node on disk, and its recovery after a restart.
//!
//! ```text
//! identity                      the cluster and node of this directory; written last at the founding
//! log.redb                      entries, term, vote, commit index, start of the log, and the snapshot before it
//! snapshot-<term>-<index>       the state machine and the members after an entry
//! ```
//!
//! Invariants:
//! - The log names the snapshot before it. The file of a snapshot is durable before the log names it, and the previous file is removed only
//!   after that. So there is always one complete snapshot. Files that the log does not name are leftovers.
//! - There is no gap between the snapshot and the first entry of the log.
//! - `persist` returns after the fsync. So data that raft considers stable is stable.
//! - A directory that violates one of these rules is refused. Nothing is repaired by guessing. The only exception loses no data: if a
//!   snapshot is damaged, but the log still has all entries since the founding, the snapshot is dropped.
//!
//! The caller must lock the directory. redb locks only the log file.
//!
//! - `identity`, `log` and `snapshot` are these files, on a `disk`. `cache` has the end of the log in memory.
//! - `recovery` opens a directory, and `error` says why it can't.

mod cache;
mod disk;
mod error;
mod identity;
mod log;
mod recovery;
mod snapshot;

use std::cell::{Cell, RefCell};

pub use disk::{Directory, Disk};
pub(crate) use error::ADVICE_DAMAGED;
pub use error::StorageError;
pub use identity::Identity;
use raft::eraftpb::{ConfState, Entry, HardState};
use raft::{GetEntriesContext, RaftState};
pub(crate) use recovery::{Recovered, describe, open, read};
pub(crate) use snapshot::{Image, Mark};

use self::cache::EntryCache;
pub(crate) use self::log::Opened;
use self::log::{Log, LogState};
use super::config::Limits;
use chrono_flow_model::NodeId;

/// Maximum number of entries that one turn removes.
const TRIMMED_MAX: u64 = 256;

/// A follower needs a snapshot that was not available immediately.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Wanted {
    pub request_index: u64,
    pub to: NodeId,
}

/// The log and its snapshots, as raft reads them. Only the Ready loop writes them.
pub(crate) struct Store<D: Disk> {
    disk: D,
    identity: Identity,
    log: Log,
    state: LogState,
    /// The last entry, or the base if there are none.
    last: Mark,
    /// The commit index on disk. The one in `state` may be higher.
    durable_commit: u64,
    /// The entries up to this one are no longer needed.
    trim_to: u64,
    cache: EntryCache,
    /// The configuration at the last applied entry when the node started.
    conf_state: ConfState,
    /// A snapshot in memory, while it is being sent.
    outgoing: Option<Image>,
    wanted: Cell<Option<Wanted>>,
    /// The first error in a read by raft. raft itself could only panic.
    fault: RefCell<Option<StorageError>>,
}

impl<D: Disk> Store<D> {
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    pub fn disk(&self) -> &D {
        &self.disk
    }

    /// Writes a batch of the Ready loop. Without `must_sync`, it only remembers the commit index, which may be lost.
    pub fn persist(&mut self, entries: &[Entry], hard_state: Option<&HardState>, must_sync: bool) -> Result<(), StorageError> {
        if let Some(hard_state) = hard_state {
            self.state.term = hard_state.term;
            self.state.vote = hard_state.vote;
            self.state.commit = self.state.commit.max(hard_state.commit);
        }
        if !must_sync && entries.is_empty() {
            return Ok(());
        }
        self.log.append(entries, self.last.index, &self.state)?;
        self.durable_commit = self.state.commit;
        self.cache.append(entries);
        if let Some(last) = entries.last() {
            self.last = Mark { index: last.index, term: last.term };
        }
        Ok(())
    }

    /// Remembers a commit index. The next batch makes it durable.
    pub fn note_commit(&mut self, commit: u64) {
        self.state.commit = self.state.commit.max(commit);
    }

    /// Makes a commit index durable, unless it already is.
    pub fn persist_commit(&mut self, index: u64) -> Result<(), StorageError> {
        self.note_commit(index);
        if self.durable_commit < index {
            self.log.append(&[], self.last.index, &self.state)?;
            self.durable_commit = self.state.commit;
        }
        Ok(())
    }

    /// Durably replaces log and snapshot by a snapshot from the leader.
    pub fn install(&mut self, image: &Image, hard_state: Option<&HardState>) -> Result<(), StorageError> {
        Image::store(&self.disk, image.mark, image.bytes())?;
        if let Some(hard_state) = hard_state {
            self.state.term = hard_state.term;
            self.state.vote = hard_state.vote;
            self.state.commit = self.state.commit.max(hard_state.commit);
        }
        let before = self.state.snapshot();
        self.state.commit = self.state.commit.max(image.mark.index);
        (self.state.base_index, self.state.base_term) = (image.mark.index, image.mark.term);
        self.state.snapshot = Some((image.mark.index, image.mark.term));
        self.log.remove(0..u64::MAX, &self.state)?;
        self.durable_commit = self.state.commit;
        self.cache.clear();
        self.last = image.mark;
        self.outgoing = None;
        self.remove_snapshot(before.filter(|mark| *mark != image.mark))
    }

    /// Uses a new snapshot of this node, whose file is durable, as the base of the log. Drops the entries before it that nobody needs.
    pub fn compact(&mut self, mark: Mark, limits: &Limits) -> Result<(), StorageError> {
        let before = self.state.snapshot();
        if before.is_some_and(|newer| newer.index >= mark.index) {
            // A newer snapshot from the leader has arrived in the meantime.
            return self.remove_snapshot(Some(mark).filter(|mark| before != Some(*mark)));
        }
        let cached_from = self.cache.first_index().unwrap_or(mark.index);
        let keep_from = cached_from.max((mark.index + 1).saturating_sub(limits.log_keep_entries));
        self.trim_to = keep_from.saturating_sub(1).clamp(self.state.base_index, mark.index);
        self.state.snapshot = Some((mark.index, mark.term));
        self.remove_oldest()?;
        self.remove_snapshot(before)
    }

    pub fn is_trimming(&self) -> bool {
        self.state.base_index < self.trim_to
    }

    /// Goes on with what `compact` has begun.
    pub fn trim(&mut self) -> Result<(), StorageError> {
        if self.is_trimming() { self.remove_oldest() } else { Ok(()) }
    }

    fn remove_oldest(&mut self) -> Result<(), StorageError> {
        let base_index = self.trim_to.min(self.state.base_index + TRIMMED_MAX);
        let base_term = self.read_term(base_index)?;
        (self.state.base_index, self.state.base_term) = (base_index, base_term);
        self.log.remove(0..base_index + 1, &self.state)?;
        self.durable_commit = self.state.commit;
        self.cache.forget_before(base_index + 1);
        Ok(())
    }

    fn remove_snapshot(&self, mark: Option<Mark>) -> Result<(), StorageError> {
        let Some(name) = mark.map(Mark::file_name) else { return Ok(()) };
        match self.disk.remove(&name) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(StorageError::io(&self.disk.path(&name), "remove it", error)),
            _ => Ok(()),
        }
    }

    /// The snapshot that a follower needs and that `snapshot` could not return, since the last call.
    pub fn take_wanted(&self) -> Option<Wanted> {
        self.wanted.take()
    }

    pub fn outgoing(&self) -> Option<&Image> {
        self.outgoing.as_ref()
    }

    /// Keeps a snapshot in memory for sending, or drops it.
    pub fn set_outgoing(&mut self, image: Option<Image>) {
        std::mem::replace(&mut self.outgoing, image)
            .into_iter()
            .filter(|old| old.bytes().len() > disk::PIECE_BYTES)
            .for_each(disk::drop_aside);
    }

    pub fn take_fault(&self) -> Option<StorageError> {
        self.fault.take()
    }

    pub fn close(&mut self) -> Result<(), StorageError> {
        self.log.close()
    }

    fn read_term(&self, index: u64) -> Result<u64, StorageError> {
        if index == self.state.base_index {
            return Ok(self.state.base_term);
        }
        if index == self.last.index {
            return Ok(self.last.term);
        }
        if let Some(entry) = self.cache.get(index) {
            return Ok(entry.term);
        }
        let entries = self.log.read(index..index + 1, 0)?;
        entries.first().map(|entry| entry.term).ok_or_else(|| StorageError::damaged(self.log.path(), format!("entry {index} is missing")))
    }

    /// Keeps the error for the Ready loop, and returns one that raft can handle.
    fn fail(&self, error: StorageError) -> raft::Error {
        ::log::error!("{error}");
        let text = error.to_string();
        self.fault.borrow_mut().get_or_insert(error);
        raft::Error::Store(raft::StorageError::Other(text.into()))
    }
}

impl<D: Disk> raft::Storage for Store<D> {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.state.hard_state(), self.conf_state.clone()))
    }

    fn entries(&self, low: u64, high: u64, max_size: impl Into<Option<u64>>, _: GetEntriesContext) -> raft::Result<Vec<Entry>> {
        if low <= self.state.base_index {
            return Err(raft::Error::Store(raft::StorageError::Compacted));
        }
        if high > self.last.index + 1 {
            return Err(raft::Error::Store(raft::StorageError::Unavailable));
        }
        let bytes_max = max_size.into().unwrap_or(u64::MAX);
        match self.cache.range(low..high, bytes_max) {
            Some(entries) => Ok(entries),
            None => self.log.read(low..high, bytes_max).map_err(|error| self.fail(error)),
        }
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index < self.state.base_index {
            return Err(raft::Error::Store(raft::StorageError::Compacted));
        }
        if index > self.last.index {
            return Err(raft::Error::Store(raft::StorageError::Unavailable));
        }
        self.read_term(index).map_err(|error| self.fail(error))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.state.base_index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last.index)
    }

    /// The snapshot in memory, if it can be used: it must be new enough, must not end before the log begins, and must include the receiver
    /// as a member, because a node ignores others. Otherwise raft retries while a new one is prepared.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<raft::eraftpb::Snapshot> {
        let serves = |image: &&Image| {
            image.mark.index >= request_index.max(self.state.base_index).max(self.trim_to) && image.membership.contains(to)
        };
        match self.outgoing.as_ref().filter(serves) {
            Some(image) => Ok(image.to_raft()),
            None => {
                self.wanted.set(Some(Wanted { request_index, to }));
                Err(raft::Error::Store(raft::StorageError::SnapshotTemporarilyUnavailable))
            }
        }
    }
}
