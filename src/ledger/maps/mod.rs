//! Helpers for the maps of the ledger: they save time and memory, and change no result. `tree` is a map of our own.
//! `shares` counts what each top folder uses of a limit, and `counts` counts without one.

mod counts;
mod shares;
mod tree;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::RangeBounds;

use equivalent::{Comparable, Equivalent};
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Deserializer};

pub(super) use counts::FolderCounts;
pub use shares::Shares;
pub(super) use tree::Tree;

/// Finds a setting by its kind and key, without a copy of them.
pub(super) struct SettingKey<'a>(pub &'a str, pub &'a str);

impl Equivalent<(Box<str>, Box<str>)> for SettingKey<'_> {
    fn equivalent(&self, other: &(Box<str>, Box<str>)) -> bool {
        self.compare(other).is_eq()
    }
}

impl Comparable<(Box<str>, Box<str>)> for SettingKey<'_> {
    fn compare(&self, (kind, key): &(Box<str>, Box<str>)) -> Ordering {
        (self.0, self.1).cmp(&(kind, key))
    }
}

/// The items of a set in a range. Each run looks into several sets that are usually empty, and `range` would allocate for each.
pub(super) fn within<T: Ord>(set: &OrdSet<T>, range: impl RangeBounds<T>) -> impl Iterator<Item = &T> {
    (!set.is_empty()).then(|| set.range(range)).into_iter().flatten()
}

/// Reorders sorted items for a map. Appending leaves each node half full. So every second item goes first, and the others fill the gaps.
pub(super) fn densely<T>(sorted: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let (mut first, mut gaps) = (Vec::new(), Vec::new());
    for (place, item) in sorted.into_iter().enumerate() {
        if place % 2 == 0 { first.push(item) } else { gaps.push(item) }
    }
    first.into_iter().chain(gaps)
}

/// Reads a map without trusting its length: imbl would allocate memory for as many entries as damaged bytes claim.
pub(super) fn read_map<'de, D, K, V>(deserializer: D) -> Result<OrdMap<K, V>, D::Error>
where
    D: Deserializer<'de>,
    K: Deserialize<'de> + Ord + Clone,
    V: Deserialize<'de> + Clone,
{
    BTreeMap::deserialize(deserializer).map(|map| map.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_borrowed_key_has_the_order_of_the_stored_one() {
        let keys = ["", "a", "a b", "ab", "é"].into_iter().flat_map(|kind| ["", "b", "bb", "c"].map(|key| (kind, key)));
        for (one, other) in keys.clone().flat_map(|one| keys.clone().map(move |other| (one, other))) {
            assert_eq!(SettingKey(one.0, one.1).compare(&(other.0.into(), other.1.into())), one.cmp(&other), "{one:?}, {other:?}");
        }
    }

    #[test]
    fn every_second_item_goes_first_and_none_is_lost() {
        assert!(densely(0..7).eq([0, 2, 4, 6, 1, 3, 5]));
    }
}
