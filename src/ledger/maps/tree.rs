//! A sorted map for data that passes through the ledger: runs, changes and requests. Clones share their nodes, as in `imbl`.
//!
//! An entry adds or removes thousands of neighbouring keys. So nodes are wide, and the keys are plain numbers. That makes such a change
//! several times faster than in `imbl`. A single change of a shared map copies more, so the maps with scattered changes stay there.

use std::fmt;
use std::ops::{Bound, RangeBounds};
use std::slice;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use triomphe::Arc;

/// The maximum number of items in a node. Tests of this file need deep trees.
const WIDTH: usize = if cfg!(test) { 4 } else { 64 };

#[derive(Clone)]
pub(crate) struct Tree<K, V> {
    root: Arc<Node<K, V>>,
    len: usize,
}

/// Only the root may be empty.
enum Node<K, V> {
    Leaf(Vec<(K, V)>),
    /// A child has the keys from its own key up to that of the next child. The first child also has all lower ones.
    /// The number is the place of the last change. The next key is most often in that child, too.
    Branch(Vec<Child<K, V>>, usize),
}

type Child<K, V> = (K, Arc<Node<K, V>>);

/// A node is copied only for a change. With room in it, an insertion does not copy a leaf a second time.
impl<K: Clone, V: Clone> Clone for Node<K, V> {
    fn clone(&self) -> Self {
        match self {
            Node::Leaf(items) => {
                let mut copy = Vec::with_capacity(WIDTH);
                copy.extend_from_slice(items);
                Node::Leaf(copy)
            }
            Node::Branch(children, last) => Node::Branch(children.clone(), *last),
        }
    }
}

impl<K: Ord + Copy, V: Clone> Tree<K, V> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        let mut node = &*self.root;
        loop {
            match node {
                Node::Branch(children, last) => node = &children[child_for(children, *last, key)].1,
                Node::Leaf(items) => return find(items, key).ok().map(|place| &items[place].1),
            }
        }
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let mut node = &mut self.root;
        loop {
            match Arc::make_mut(node) {
                Node::Branch(children, last) => {
                    let place = child_for(children, *last, key);
                    node = &mut children[place].1;
                }
                Node::Leaf(items) => return find(items, key).ok().map(|place| &mut items[place].1),
            }
        }
    }

    /// Returns the value that it has replaced.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (old, half) = Arc::make_mut(&mut self.root).insert(key, value, true);
        if let Some(half) = half {
            self.root = Arc::new(Node::Branch(vec![(key, self.root.clone()), half], 1));
        }
        self.len += usize::from(old.is_none());
        old
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let old = Arc::make_mut(&mut self.root).remove(key)?;
        self.len -= 1;
        while let Node::Branch(children, _) = &*self.root
            && let [(_, only)] = &children[..]
        {
            self.root = only.clone();
        }
        Some(old)
    }

    pub fn first(&self) -> Option<&(K, V)> {
        self.root.leaf_from(Bound::Unbounded).first()
    }

    pub fn last(&self) -> Option<&(K, V)> {
        self.root.leaf_up_to(Bound::Unbounded).last()
    }

    pub fn range(&self, range: impl RangeBounds<K>) -> Range<'_, K, V> {
        Range { root: &self.root, from: range.start_bound().cloned(), to: range.end_bound().cloned(), front: [].iter(), back: [].iter() }
    }

    pub fn iter(&self) -> Range<'_, K, V> {
        self.range(..)
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

fn find<K: Ord, T>(items: &[(K, T)], key: &K) -> Result<usize, usize> {
    match items {
        [.., (last, _)] if last < key => Err(items.len()),
        [(first, _), ..] if first == key => Ok(0),
        _ => items.binary_search_by(|(its, _)| its.cmp(key)),
    }
}

fn child_for<K: Ord, V>(children: &[Child<K, V>], guess: usize, key: &K) -> usize {
    let begins_by = |place: usize| place == 0 || children.get(place).is_some_and(|(first, _)| first <= key);
    if begins_by(guess) && !begins_by(guess + 1) { guess } else { children[1..].partition_point(|(first, _)| first <= key) }
}

/// The number of items before the range that begins here.
fn before<K: Ord, V>(items: &[(K, V)], from: Bound<K>) -> usize {
    match from {
        Bound::Unbounded => 0,
        Bound::Included(from) => items.partition_point(|(key, _)| *key < from),
        Bound::Excluded(from) => items.partition_point(|(key, _)| *key <= from),
    }
}

/// The number of items up to the end of a range.
fn up_to<K: Ord, V>(items: &[(K, V)], to: Bound<K>) -> usize {
    match to {
        Bound::Unbounded => items.len(),
        Bound::Included(to) => before(items, Bound::Excluded(to)),
        Bound::Excluded(to) => before(items, Bound::Included(to)),
    }
}

/// Inserts an item. If there is no room, it returns the later items. Appending to the last node of a depth leaves that node full.
fn insert_at<T>(items: &mut Vec<T>, place: usize, item: T, is_last: bool) -> Option<Vec<T>> {
    if items.len() < WIDTH {
        if items.len() == items.capacity() {
            items.reserve_exact(WIDTH - items.len());
        }
        items.insert(place, item);
        return None;
    }
    let (cut, mut later) = (if is_last && place == WIDTH { WIDTH } else { WIDTH / 2 }, Vec::with_capacity(WIDTH));
    later.extend(items.drain(cut..));
    match place.checked_sub(cut) {
        Some(place) => later.insert(place, item),
        None => items.insert(place, item),
    }
    Some(later)
}

impl<K: Ord + Copy, V: Clone> Node<K, V> {
    fn len(&self) -> usize {
        match self {
            Node::Leaf(items) => items.len(),
            Node::Branch(children, _) => children.len(),
        }
    }

    /// Returns the old value, and a new neighbour if this node was full.
    fn insert(&mut self, key: K, value: V, is_last: bool) -> (Option<V>, Option<Child<K, V>>) {
        match self {
            Node::Leaf(items) => match find(items, &key) {
                Ok(place) => (Some(std::mem::replace(&mut items[place].1, value)), None),
                Err(place) => (None, insert_at(items, place, (key, value), is_last).map(|later| (later[0].0, Arc::new(Node::Leaf(later))))),
            },
            Node::Branch(children, last) => {
                let place = child_for(children, *last, &key);
                *last = place;
                let ends = is_last && place + 1 == children.len();
                let (old, new) = Arc::make_mut(&mut children[place].1).insert(key, value, ends);
                let later = new.and_then(|new| insert_at(children, place + 1, new, is_last));
                (old, later.map(|later| (later[0].0, Arc::new(Node::Branch(later, 0)))))
            }
        }
    }

    fn remove(&mut self, key: &K) -> Option<V> {
        let (children, last) = match self {
            Node::Leaf(items) => return find(items, key).ok().map(|place| items.remove(place).1),
            Node::Branch(children, last) => (children, last),
        };
        let place = child_for(children, *last, key);
        *last = place;
        let old = Arc::make_mut(&mut children[place].1).remove(key)?;
        match children[place].1.len() {
            0 => drop(children.remove(place)),
            len if len <= WIDTH / 4 => join_small(children, place),
            _ => {}
        }
        Some(old)
    }

    /// The first items of a range without an end. They are from one leaf.
    fn leaf_from(&self, from: Bound<K>) -> &[(K, V)] {
        match self {
            Node::Leaf(items) => &items[before(items, from)..],
            Node::Branch(children, _) => {
                let mut leaves = children[before(&children[1..], from)..].iter().map(|(_, child)| child.leaf_from(from));
                leaves.find(|items| !items.is_empty()).unwrap_or_default()
            }
        }
    }

    /// The last items of a range without a beginning.
    fn leaf_up_to(&self, to: Bound<K>) -> &[(K, V)] {
        match self {
            Node::Leaf(items) => &items[..up_to(items, to)],
            Node::Branch(children, _) => {
                let mut leaves = children[..=up_to(&children[1..], to)].iter().map(|(_, child)| child.leaf_up_to(to));
                leaves.rfind(|items| !items.is_empty()).unwrap_or_default()
            }
        }
    }
}

/// Joins a child with a neighbour if both fit into half a node. Otherwise, a few long runs could each keep a whole node.
fn join_small<K: Ord + Copy, V: Clone>(children: &mut Vec<Child<K, V>>, place: usize) {
    let fits = |later: &usize| (1..children.len()).contains(later) && children[later - 1].1.len() + children[*later].1.len() <= WIDTH / 2;
    let Some(later) = [place, place + 1].into_iter().find(fits) else { return };
    let (first, node) = children.remove(later);
    match (Arc::make_mut(&mut children[later - 1].1), Arc::unwrap_or_clone(node)) {
        (Node::Leaf(items), Node::Leaf(more)) => items.extend(more),
        (Node::Branch(children, _), Node::Branch(mut more, _)) => {
            more[0].0 = first;
            children.extend(more);
        }
        _ => unreachable!("all leaves have the same depth"),
    }
}

/// The items with keys in a range. Both ends take one leaf at a time out of that range.
pub struct Range<'a, K, V> {
    root: &'a Node<K, V>,
    from: Bound<K>,
    to: Bound<K>,
    front: slice::Iter<'a, (K, V)>,
    back: slice::Iter<'a, (K, V)>,
}

impl<'a, K: Ord + Copy, V: Clone> Iterator for Range<'a, K, V> {
    type Item = &'a (K, V);

    fn next(&mut self) -> Option<&'a (K, V)> {
        if self.front.len() == 0 {
            let items = self.root.leaf_from(self.from);
            let items = &items[..up_to(items, self.to)];
            (self.from, self.front) = (items.last().map_or(self.from, |(key, _)| Bound::Excluded(*key)), items.iter());
        }
        self.front.next().or_else(|| self.back.next())
    }
}

impl<'a, K: Ord + Copy, V: Clone> DoubleEndedIterator for Range<'a, K, V> {
    fn next_back(&mut self) -> Option<&'a (K, V)> {
        if self.back.len() == 0 {
            let items = self.root.leaf_up_to(self.to);
            let items = &items[before(items, self.from)..];
            (self.to, self.back) = (items.first().map_or(self.to, |(key, _)| Bound::Excluded(*key)), items.iter());
        }
        self.back.next_back().or_else(|| self.front.next_back())
    }
}

impl<K, V> Default for Tree<K, V> {
    fn default() -> Tree<K, V> {
        Tree { root: Arc::new(Node::Leaf(Vec::new())), len: 0 }
    }
}

impl<K: Ord + Copy, V: Clone> FromIterator<(K, V)> for Tree<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(items: I) -> Tree<K, V> {
        let mut tree = Tree::default();
        items.into_iter().for_each(|(key, value)| drop(tree.insert(key, value)));
        tree
    }
}

impl<K: Ord + Copy, V: Clone + PartialEq> PartialEq for Tree<K, V> {
    fn eq(&self, other: &Tree<K, V>) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<K: Ord + Copy + fmt::Debug, V: Clone + fmt::Debug> fmt::Debug for Tree<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<K: Ord + Copy + Serialize, V: Clone + Serialize> Serialize for Tree<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Vec::from_iter(self.iter()).serialize(serializer)
    }
}

impl<'de, K: Ord + Copy + Deserialize<'de>, V: Clone + Deserialize<'de>> Deserialize<'de> for Tree<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Tree<K, V>, D::Error> {
        Vec::<(K, V)>::deserialize(deserializer).map(Tree::from_iter)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn leaves(node: &Node<u32, u32>) -> usize {
        match node {
            Node::Leaf(_) => 1,
            Node::Branch(children, _) => children.iter().map(|(_, child)| leaves(child)).sum(),
        }
    }

    #[test]
    fn it_agrees_with_a_plain_map_and_its_clones_never_change() {
        let (mut tree, mut plain, mut clones, mut seed) = (Tree::default(), BTreeMap::new(), Vec::new(), 7_u64);
        let mut draw = |below: u32| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) as u32 % below
        };
        for step in 0..40_000 {
            // The map grows and empties in turns, with keys that are scattered, rising or falling.
            let key = [draw(600), step % 600, 599 - step % 600][step as usize / 1_700 % 3];
            match draw(10) {
                0 => assert_eq!(tree.get_mut(&key).map(|value| *value += 1), plain.get_mut(&key).map(|value| *value += 1)),
                1.. if step / 3_000 % 2 == 0 => assert_eq!(tree.insert(key, step), plain.insert(key, step)),
                _ => assert_eq!(tree.remove(&key), plain.remove(&key)),
            }
            let (pair, key) = (|(key, value): (&u32, &u32)| (*key, *value), draw(600));
            assert_eq!((tree.len(), tree.get(&key)), (plain.len(), plain.get(&key)));
            assert_eq!(
                tree.first().copied().zip(tree.last().copied()),
                plain.iter().next().map(pair).zip(plain.iter().next_back().map(pair))
            );
            let bound = |key, kind| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][kind as usize / 20];
            let range = (bound(key, draw(41)), bound(key + 1 + draw(40), draw(41)));
            let (mut ours, mut theirs) = (tree.range(range).copied(), plain.range(range).map(pair));
            for _ in 0..45 {
                match draw(2) {
                    0 => assert_eq!(ours.next(), theirs.next(), "{range:?}"),
                    _ => assert_eq!(ours.next_back(), theirs.next_back(), "{range:?}"),
                }
            }
            clones.extend((draw(50) == 0).then(|| (tree.clone(), plain.clone())));
        }
        for (tree, plain) in clones {
            assert!(tree.iter().copied().eq(plain.clone()) && tree == Tree::from_iter(plain));
        }
    }

    #[test]
    fn a_key_below_the_first_child_of_a_branch_survives_a_join() {
        let mut tree = Tree::from_iter((0..32).map(|key| (key, 0)));
        (16..29).for_each(|key| assert_eq!(tree.remove(&key), Some(0)));
        tree.insert(17, 1);
        (0..12).for_each(|key| assert_eq!(tree.remove(&key), Some(0)));
        assert_eq!(tree.get(&17), Some(&1));
    }

    #[test]
    fn rising_keys_fill_their_nodes_and_scattered_ones_share_them() {
        let mut tree = Tree::from_iter((0..1_000).map(|key| (key, 0)));
        assert_eq!(leaves(&tree.root), 1_000 / WIDTH);
        (0..1_000).filter(|key| key % WIDTH as u32 != 0).for_each(|key| assert_eq!(tree.remove(&key), Some(0)));
        assert!(leaves(&tree.root) < 2 * tree.len() / 3, "{} leaves", leaves(&tree.root));
    }
}
