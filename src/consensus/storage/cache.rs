//! The end of the log in memory. The latest entries are applied and sent next.

use std::collections::VecDeque;
use std::ops::Range;

use raft::eraftpb::Entry;

/// The approximate memory of an entry in addition to its data.
const ENTRY_OVERHEAD_BYTES: usize = 96;

/// Consecutive entries up to the last one in the log.
#[derive(Default)]
pub struct EntryCache {
    entries: VecDeque<Entry>,
    bytes: usize,
    bytes_max: usize,
}

impl EntryCache {
    pub fn new(bytes_max: usize) -> EntryCache {
        EntryCache { entries: VecDeque::new(), bytes: 0, bytes_max }
    }

    pub fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.index)
    }

    /// Appends entries. They replace existing ones from the first index on.
    pub fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        while self.entries.back().is_some_and(|entry| entry.index >= first.index) {
            self.bytes -= self.entries.pop_back().map_or(0, |entry| cost(&entry));
        }
        if self.entries.back().is_some_and(|entry| entry.index + 1 != first.index) {
            self.clear();
        }
        for entry in entries {
            self.bytes += cost(entry);
            self.entries.push_back(entry.clone());
        }
        while self.bytes > self.bytes_max && self.entries.len() > 1 {
            self.bytes -= self.entries.pop_front().map_or(0, |entry| cost(&entry));
        }
    }

    /// Drops all entries before `index`.
    pub fn forget_before(&mut self, index: u64) {
        while self.entries.front().is_some_and(|entry| entry.index < index) {
            self.bytes -= self.entries.pop_front().map_or(0, |entry| cost(&entry));
        }
    }

    pub fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    pub fn get(&self, index: u64) -> Option<&Entry> {
        let at = index.checked_sub(self.first_index()?)?;
        self.entries.get(usize::try_from(at).ok()?)
    }

    /// The entries in this range, up to `bytes_max`, but at least one. None if a part of the range is not in memory.
    pub fn range(&self, indexes: Range<u64>, bytes_max: u64) -> Option<Vec<Entry>> {
        if indexes.is_empty() {
            return Some(Vec::new());
        }
        self.get(indexes.end - 1)?;
        let mut entries = Vec::new();
        let mut bytes = 0;
        for index in indexes {
            let entry = self.get(index)?;
            bytes += cost(entry) as u64;
            if !entries.is_empty() && bytes > bytes_max {
                break;
            }
            entries.push(entry.clone());
        }
        Some(entries)
    }
}

fn cost(entry: &Entry) -> usize {
    entry.data.len() + entry.context.len() + ENTRY_OVERHEAD_BYTES
}
