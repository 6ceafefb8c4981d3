//! Counts things by the top folder of their names. Names outside of all folders count as one more folder.

use imbl::OrdMap;

use chrono_flow_model::jobs::folder::top_of;

/// It has no folder with a count of 0.
#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct FolderCounts(OrdMap<Box<str>, u64>);

impl FolderCounts {
    pub fn of<'a>(names: impl IntoIterator<Item = &'a str>) -> FolderCounts {
        let mut counts = FolderCounts::default();
        for name in names {
            counts.add(name);
        }
        counts
    }

    /// The count of the top folder of this name.
    pub fn beside(&self, name: &str) -> u64 {
        self.0.get(top_of(name)).copied().unwrap_or(0)
    }

    pub fn add(&mut self, name: &str) {
        match self.0.get_mut(top_of(name)) {
            Some(count) => *count += 1,
            None => drop(self.0.insert(top_of(name).into(), 1)),
        }
    }

    pub fn remove(&mut self, name: &str) {
        match self.0.get_mut(top_of(name)) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(self.0.remove(top_of(name))),
        }
    }
}
