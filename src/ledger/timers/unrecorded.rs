//! The changes of timers that wait for the database, by their entry (PROTOCOL F9). They are encoded, because an outage can leave millions.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::maps::Tree;
use chrono_flow_model::{JobId, Timer};

/// Beyond this size, no timer is accepted. Ends and deletions always are.
const BYTES_MAX: usize = 256 << 20;
/// The approximate memory of an entry without its changes.
const ENTRY_BYTES: usize = 80;

/// A format.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub enum TimerNews<T = Timer> {
    Set(T),
    /// The timer with this number is replaced or deleted, or its work has ended.
    Gone(u64),
    JobGone(JobId),
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct UnrecordedTimers {
    entries: Tree<u64, Arc<Vec<u8>>>,
    bytes: usize,
    recorded_up_to: u64,
}

impl UnrecordedTimers {
    /// The position at which the recorder has left the lane.
    pub fn recorded_up_to(&self) -> u64 {
        self.recorded_up_to
    }

    pub fn first_index(&self) -> Option<u64> {
        self.entries.first().map(|(index, _)| *index)
    }

    /// The changes of the oldest entries after `from` and up to `to`, with the last of these entries. It stops beyond `bytes_max`.
    pub fn between(&self, from: u64, to: u64, bytes_max: usize) -> (Vec<TimerNews>, u64) {
        let mut all = Vec::new();
        let mut last = from;
        let mut bytes = 0;
        for (index, encoded) in self.entries.range(from.saturating_add(1)..) {
            if *index > to || bytes >= bytes_max {
                break;
            }
            let mut rest = &encoded[..];
            while let Ok((news, after)) = postcard::take_from_bytes(rest) {
                all.push(news);
                rest = after;
            }
            last = *index;
            bytes += encoded.len();
        }
        (all, last)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes.saturating_add(ENTRY_BYTES * self.entries.len()) >= BYTES_MAX
    }

    pub(crate) fn note(&mut self, index: u64, news: TimerNews<&Timer>) {
        if !self.entries.contains_key(&index) {
            self.entries.insert(index, Arc::default());
        }
        let Some(encoded) = self.entries.get_mut(&index).map(Arc::make_mut) else { return };
        let before = encoded.len();
        postcard::to_extend(&news, encoded).expect("a timer is plain data");
        self.bytes = self.bytes.saturating_add(encoded.len() - before);
    }

    pub(crate) fn forget(&mut self, up_to: u64) {
        self.recorded_up_to = self.recorded_up_to.max(up_to);
        while let Some(index) = self.first_index().filter(|index| *index <= up_to) {
            self.bytes = self.bytes.saturating_sub(self.entries.remove(&index).map_or(0, |encoded| encoded.len()));
        }
    }
}
