//! A sorted map from places to short texts of bytes. Neighbours share an allocation of their exact size, and clones share the allocations.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_bytes::{ByteBuf, Bytes};

use crate::maps::Tree;
use chrono_flow_model::UnixMs;

/// Each change copies a chunk, and each chunk costs about 80 bytes of its own.
const CHUNK_BYTES_MAX: usize = if cfg!(test) { 100 } else { 2_048 };
/// A record begins with its place, and the length of its body in 32 bits.
const HEAD_BYTES: usize = 16;
const HALF_MAX: u64 = (1 << 48) - 1;

/// The time and the number of a timer, in 48 bits each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Place(pub(super) u128);

impl Place {
    pub const BITS: u32 = 96;

    pub fn new(at: UnixMs, number: u64) -> Place {
        Place((at.0.clamp(0, HALF_MAX as i64) as u128) << 48 | u128::from(number.min(HALF_MAX)))
    }

    pub fn at(self) -> UnixMs {
        UnixMs((self.0 >> 48) as i64)
    }

    pub fn number(self) -> u64 {
        self.0 as u64 & HALF_MAX
    }
}

#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Chunks {
    /// By the place of their first record. None is empty.
    chunks: Tree<Place, Chunk>,
    len: u64,
    bytes: u64,
}

#[derive(Clone, PartialEq, Debug)]
struct Chunk {
    records: Arc<[u8]>,
    len: u64,
}

impl Chunks {
    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn first(&self) -> Option<Place> {
        self.chunks.first().map(|(first, _)| *first)
    }

    pub fn get(&self, place: Place) -> Option<&[u8]> {
        records(&self.chunk_for(place)?.1.records).find(|(its, _)| *its == place).map(|(_, body)| body)
    }

    /// The records from this place on.
    pub fn from(&self, place: Place) -> impl Iterator<Item = (Place, &[u8])> {
        let chunks = self.chunks.range(self.chunk_for(place).map_or(place, |(first, _)| *first)..);
        chunks.flat_map(|(_, chunk)| records(&chunk.records)).skip_while(move |(its, _)| *its < place)
    }

    /// Reads only the records of the last chunk.
    pub fn len_up_to(&self, place: Place) -> u64 {
        let mut chunks = self.chunks.range(..=place).map(|(_, chunk)| chunk);
        let of_last = chunks.next_back().map_or(0, |last| records(&last.records).take_while(|(its, _)| *its <= place).count());
        of_last as u64 + chunks.map(|chunk| chunk.len).sum::<u64>()
    }

    /// Sets or removes the record at a place.
    pub fn put(&mut self, place: Place, body: Option<&[u8]>) {
        let old = self.chunk_for(place).cloned();
        let bytes = old.as_ref().map_or(&[][..], |(_, chunk)| &chunk.records);
        let (before, rest) = bytes.split_at(size(records(bytes).take_while(|(its, _)| *its < place)));
        let after = &rest[size(records(rest).take_while(|(its, _)| *its == place))..];
        let new = match body {
            Some(body) => [before, &(place.0 << 32 | body.len() as u128).to_le_bytes(), body, after].concat(),
            None => [before, after].concat(),
        };
        if let Some((first, chunk)) = &old {
            self.len -= chunk.len;
            self.bytes -= chunk.records.len() as u64;
            if place <= *first {
                self.chunks.remove(first);
            }
        }
        let cut = if new.len() > CHUNK_BYTES_MAX { size(records(&new).take(records(&new).count() / 2)) } else { 0 };
        self.add(&new[..cut]);
        self.add(&new[cut..]);
    }

    fn chunk_for(&self, place: Place) -> Option<&(Place, Chunk)> {
        self.chunks.range(..=place).next_back().or_else(|| self.chunks.first())
    }

    fn add(&mut self, bytes: &[u8]) {
        let Some((first, _)) = records(bytes).next() else { return };
        let len = records(bytes).count() as u64;
        self.len += len;
        self.bytes += bytes.len() as u64;
        self.chunks.insert(first, Chunk { records: bytes.into(), len });
    }
}

fn records(mut bytes: &[u8]) -> impl Iterator<Item = (Place, &[u8])> {
    std::iter::from_fn(move || {
        let (head, rest) = bytes.split_first_chunk::<HEAD_BYTES>()?;
        let head = u128::from_le_bytes(*head);
        let (body, rest) = rest.split_at_checked(head as u32 as usize)?;
        bytes = rest;
        Some((Place(head >> 32), body))
    })
}

fn size<'a>(records: impl Iterator<Item = (Place, &'a [u8])>) -> usize {
    records.map(|(_, body)| HEAD_BYTES + body.len()).sum()
}

impl Serialize for Chunks {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Vec::from_iter(self.chunks.values().map(|chunk| Bytes::new(&chunk.records))).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Chunks {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Chunks, D::Error> {
        let mut chunks = Chunks::default();
        let mut last = None;
        for bytes in Vec::<ByteBuf>::deserialize(deserializer)? {
            if size(records(&bytes).take_while(|(place, _)| last.replace(*place) < Some(*place))) != bytes.len() {
                return Err(de::Error::custom("timers are cut off, or out of order"));
            }
            chunks.add(&bytes);
        }
        Ok(chunks)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn they_agree_with_a_plain_map_and_survive_a_snapshot() {
        let mut chunks = Chunks::default();
        let mut plain = BTreeMap::new();
        let mut seed = 7_u64;
        let mut draw = |below: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) % below
        };
        for step in 0..6_000 {
            // The map grows and empties in turns. Some records are larger than a chunk.
            let place = Place::new(UnixMs(draw(20) as i64), draw(5));
            let body = (step / 1_000 % 2 == 0 && draw(4) > 0).then(|| vec![step as u8; [0, 3, 20, 150][draw(4) as usize]]);
            chunks.put(place, body.as_deref());
            plain.remove(&place);
            plain.extend(body.map(|body| (place, body)));

            let place = Place::new(UnixMs(draw(21) as i64), draw(5));
            assert!(chunks.from(place).eq(plain.range(place..).map(|(place, body)| (*place, &body[..]))));
            assert_eq!(chunks.get(place), plain.get(&place).map(Vec::as_slice));
            assert_eq!(chunks.len_up_to(place), plain.range(..=place).count() as u64);
            assert_eq!((chunks.len(), chunks.first()), (plain.len() as u64, plain.keys().next().copied()));
            assert_eq!(postcard::from_bytes::<Chunks>(&postcard::to_vec(&chunks).unwrap()).unwrap(), chunks);
        }
    }
}
