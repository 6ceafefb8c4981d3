//! Shares a limit of the cluster among the top folders, so that one team can't use it up for all others.
//!
//! A top folder within its reserve does not count against the limit. So one folder can use the whole limit, and the others still have
//! their reserves. Names outside of all folders count as one more folder.

use imbl::OrdMap;

use chrono_flow_model::jobs::folder::top_of;

/// A reserve is the limit divided by this.
const RESERVES_PER_LIMIT: u64 = 10;
/// However many folders there are, all together use at most this many times the limit.
const LIMITS_MAX: u64 = 5;

#[derive(Clone, PartialEq, Debug)]
pub struct Shares {
    limit: u64,
    /// By top folder. None is 0.
    uses: OrdMap<Box<str>, u64>,
    total: u64,
    /// The use of the folders that are beyond their reserves.
    counted: u64,
}

impl Shares {
    pub fn new(limit: u64) -> Shares {
        Shares { limit, uses: OrdMap::new(), total: 0, counted: 0 }
    }

    /// The shares of a limit on the number of objects, which have these names.
    pub fn of<'a>(limit: usize, names: impl IntoIterator<Item = &'a str>) -> Shares {
        let mut shares = Shares::new(limit as u64);
        names.into_iter().for_each(|name| shares.change(name, 1));
        shares
    }

    pub fn total(&self) -> u64 {
        self.total
    }

    /// Whether there is room for one more object with this name.
    pub fn admits(&self, name: &str) -> bool {
        let own = self.use_of(top_of(name));
        !self.is_exhausted() && (own < self.reserve() || self.counted - self.counted_of(own) + own < self.limit)
    }

    /// Whether no folder has room any more.
    pub fn is_exhausted(&self) -> bool {
        self.total >= self.total_max()
    }

    /// Adds to the use of the top folder of this name, or takes from it.
    pub fn change(&mut self, name: &str, by: i64) {
        let folder = top_of(name);
        let old = self.use_of(folder);
        let new = old.saturating_add_signed(by);
        self.total = self.total - old + new;
        self.counted = self.counted - self.counted_of(old) + self.counted_of(new);
        match new {
            0 => self.uses.remove(folder),
            _ => self.uses.insert(folder.into(), new),
        };
    }

    /// If too much is in use, the top folder that must give something up: the one that uses most.
    pub fn excess(&self) -> Option<&str> {
        if self.counted <= self.limit && self.total <= self.total_max() {
            return None;
        }
        self.uses.iter().max_by_key(|(_, used)| **used).map(|(folder, _)| &**folder)
    }

    fn use_of(&self, folder: &str) -> u64 {
        self.uses.get(folder).copied().unwrap_or(0)
    }

    fn reserve(&self) -> u64 {
        self.limit.div_ceil(RESERVES_PER_LIMIT)
    }

    fn total_max(&self) -> u64 {
        self.limit.saturating_mul(LIMITS_MAX)
    }

    fn counted_of(&self, used: u64) -> u64 {
        if used > self.reserve() { used } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds objects until one is refused. Exactly that one would be too much.
    fn fill(shares: &mut Shares, name: &str) -> u64 {
        let before = shares.total();
        while shares.admits(name) {
            shares.change(name, 1);
            assert_eq!(shares.excess(), None);
        }
        let mut beyond = shares.clone();
        beyond.change(name, 1);
        assert!(beyond.excess().is_some());
        shares.total() - before
    }

    #[test]
    fn one_folder_gets_the_whole_limit_and_each_other_its_reserve() {
        let mut shares = Shares::of(100, ["early/x"; 10]);
        assert_eq!(["a/x", "a/b/x", "early/x", "b/x", "x", "a//x"].map(|name| fill(&mut shares, name)), [100, 0, 0, 10, 10, 0]);
        shares.change("b/x", 1);
        assert_eq!(shares.excess(), Some("a"));
        shares.change("a/x", -100);
        assert_eq!(fill(&mut shares, "b/x"), 89);
    }

    #[test]
    fn any_number_of_folders_stays_bounded() {
        for (limit, total) in [(0, 0), (1, 5), (100, 500)] {
            let mut shares = Shares::new(limit);
            assert_eq!((0..200).map(|folder| fill(&mut shares, &format!("{folder}/x"))).sum::<u64>(), total);
        }
    }
}
