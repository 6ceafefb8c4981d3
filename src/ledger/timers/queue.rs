//! The timers of one job, by time and by key.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use serde::{Deserialize, Serialize};

use crate::maps::Tree;
use chrono_flow_model::{JobId, Timer, Trigger, UnixMs};

use super::chunks::{Chunks, Place};

/// The memory for a timer beside its record, and for an ended timer or an id.
const INDEX_BYTES: u64 = 30;
const REMEMBERED_BYTES: u64 = 100;
const PLACE_MASK: u128 = (1 << Place::BITS) - 1;

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Queue {
    /// The name of the job, whose folders count this queue.
    pub name: Box<str>,
    pub(super) waiting: Chunks,
    /// Those with an open run or flow.
    pub(super) released: Chunks,
    /// The hash of each key, followed by its place. Deliveries are not in it.
    #[serde(skip)]
    by_key: Tree<u128, ()>,
    /// The number of the newest timer.
    pub last_number: u64,
    /// The job's share of the `Memory`.
    pub(super) remembered: u64,
    /// It takes no timers while the watermark is before this instant (PROTOCOL M7).
    pub closed_until: Option<UnixMs>,
}

/// The use of the limits.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(crate) struct Usage {
    pub len: u64,
    pub bytes: u64,
}

impl Queue {
    pub(super) fn usage(&self) -> Usage {
        let len = self.waiting.len() + self.released.len();
        let bytes = self.waiting.bytes() + self.released.bytes() + len * INDEX_BYTES;
        Usage { len, bytes: bytes.saturating_add(self.remembered.saturating_mul(REMEMBERED_BYTES)) }
    }

    pub(super) fn deliveries(&self) -> u64 {
        self.usage().len.saturating_sub(self.by_key.len() as u64)
    }

    pub(super) fn at(&self, job: JobId, place: Place) -> Option<Timer> {
        unpack(job, (place, self.released.get(place).or_else(|| self.waiting.get(place))?))
    }

    pub(super) fn get(&self, job: JobId, key: &str) -> Option<Timer> {
        let hash = key_hash(key);
        let places = self.by_key.range(hash..=hash | PLACE_MASK).map(|(entry, ())| Place(entry & PLACE_MASK));
        places.filter_map(|place| self.at(job, place)).find(|timer| timer.key == key)
    }

    /// The waiting and the released records from this place on.
    pub(super) fn from(&self, place: Place) -> impl Iterator<Item = (Place, &[u8])> {
        let mut waiting = self.waiting.from(place).peekable();
        let mut released = self.released.from(place).peekable();
        std::iter::from_fn(move || released.next_if(|it| waiting.peek().is_none_or(|next| it.0 < next.0)).or_else(|| waiting.next()))
    }

    pub fn insert(&mut self, timer: &Timer) {
        let body = postcard::to_vec(&(timer.trigger, &timer.key, &timer.owner, &timer.parameters)).expect("a timer is plain data");
        self.waiting.put(place_of(timer), Some(&body));
        if timer.trigger == Trigger::Timer {
            self.by_key.insert(key_hash(&timer.key) | place_of(timer).0, ());
        }
        self.last_number = self.last_number.max(timer.number);
    }

    pub fn remove(&mut self, timer: &Timer) {
        let place = place_of(timer);
        let chunks = if self.released.get(place).is_some() { &mut self.released } else { &mut self.waiting };
        chunks.put(place, None);
        self.by_key.remove(&(key_hash(&timer.key) | place.0));
    }

    /// Counts the first waiting timer as released, and returns it.
    pub fn release(&mut self, job: JobId) -> Option<Timer> {
        let place = self.waiting.first()?;
        self.released.put(place, self.waiting.get(place));
        self.waiting.put(place, None);
        self.at(job, place)
    }

    /// Builds the index after a snapshot was read.
    pub(super) fn index(&mut self) {
        let entry = |(place, body): (Place, &[u8])| match postcard::from_bytes(body) {
            Ok((Trigger::Timer, key)) => Some((key_hash(key) | place.0, ())),
            _ => None,
        };
        let mut entries = Vec::from_iter(self.from(Place::default()).filter_map(entry));
        entries.sort_unstable();
        self.by_key = Tree::from_iter(entries);
    }
}

pub(crate) fn place_of(timer: &Timer) -> Place {
    Place::new(timer.at, timer.number)
}

pub(super) fn unpack(job: JobId, (place, body): (Place, &[u8])) -> Option<Timer> {
    let (trigger, key, owner, parameters) = postcard::from_bytes(body).ok()?;
    Some(Timer { job, at: place.at(), number: place.number(), trigger, key, owner, parameters })
}

/// It fills the bits before a place. If two keys have the same hash, the timers themselves tell.
fn key_hash(key: &str) -> u128 {
    u128::from(BuildHasherDefault::<DefaultHasher>::new().hash_one(key)) << Place::BITS
}
