//! The queue of waiting runs, in the order of their starts. A working directory that does not respond, such as a dead network file system,
//! uses only one slot: one start tries it, and other runs in this directory wait aside until it responds.

use std::collections::{BTreeMap, BTreeSet};

use super::Token;
use super::turns::{self, QueuePosition, Team, Turns};
use chrono_flow_model::RunId;
use chrono_flow_model::testing::mutation::{self, Mutation};

#[derive(Default)]
pub(super) struct Queue {
    places: BTreeSet<QueuePosition>,
    /// The same runs by folder.
    turns: Turns,
    /// Whether the last start was that of a shard.
    was_shard: bool,
    /// By directory. No entry is empty.
    silent: BTreeMap<String, Silent>,
}

/// A directory that does not respond.
#[derive(Default)]
struct Silent {
    /// The start that is trying the directory. None if the next run should try.
    trial: Option<Token>,
    aside: BTreeSet<QueuePosition>,
}

impl Queue {
    pub fn insert(&mut self, place: QueuePosition) {
        self.places.insert(place);
        self.turns.insert(place);
    }

    pub fn remove(&mut self, place: &QueuePosition) {
        self.turns.remove(place);
        if !self.places.remove(place) {
            self.silent.retain(|_, silent| !silent.aside.remove(place) || silent.is_of_use());
        }
    }

    /// The run that gets a free slot. `holders` has the folder of each slot that is taken.
    pub fn next(&mut self, now_us: i64, holders: impl Iterator<Item = Team>) -> Option<QueuePosition> {
        let Some(first) = turns::first_due(self.heads(), now_us, self.was_shard) else {
            self.turns.end_contest();
            return None;
        };
        let has_turns = self.turns.matter(|| now_us - self.next_start_us().unwrap_or(now_us)) && !mutation::is(Mutation::NoTurns);
        // The trial of a silent directory is in no folder's line.
        Some(if has_turns && self.places.contains(&first) { self.turns.choose(first, now_us, holders) } else { first })
    }

    pub fn next_start_us(&self) -> Option<i64> {
        self.heads().map(|place| place.start_at_us).min()
    }

    /// The earliest shard and other run of each priority, in the queue and in each directory that nobody is trying.
    fn heads(&self) -> impl Iterator<Item = &QueuePosition> {
        let untried = self.silent.values().filter(|silent| silent.trial.is_none()).map(|silent| &silent.aside);
        untried.chain([&self.places]).flat_map(turns::heads)
    }

    pub fn len(&self) -> usize {
        self.places.len() + self.silent.values().map(|silent| silent.aside.len()).sum::<usize>()
    }

    pub fn runs(&self) -> impl Iterator<Item = RunId> {
        self.places.iter().chain(self.silent.values().flat_map(|silent| &silent.aside)).map(|place| place.run)
    }

    /// Moves a run aside if another start hangs in its directory. Returns whether it did.
    pub fn stands_aside(&mut self, place: QueuePosition, dir: Option<&str>) -> bool {
        let silent = dir.and_then(|dir| self.silent.get_mut(dir)).filter(|silent| silent.trial.is_some());
        let Some(silent) = silent else { return false };
        self.places.remove(&place);
        self.turns.remove(&place);
        silent.aside.insert(place);
        true
    }

    /// Notes that a run in `dir` is starting.
    pub fn starts(&mut self, place: QueuePosition, now_us: i64, token: Token, dir: Option<&str>) {
        self.turns.starts(place, now_us);
        self.was_shard = place.is_shard;
        if let Some(silent) = dir.and_then(|dir| self.silent.get_mut(dir)) {
            silent.trial = Some(token);
        }
    }

    /// Notes that a start in `dir` hangs. Returns false if another one hangs there already, because one is enough.
    pub fn hangs(&mut self, token: Token, dir: &str) -> bool {
        let silent = self.silent.entry(dir.to_owned()).or_default();
        *silent.trial.get_or_insert(token) == token
    }

    /// Notes the end of a start in `dir`. `has_answered` is false if the start was given up.
    pub fn has_tried(&mut self, token: Token, dir: Option<&str>, has_answered: bool) {
        let Some(dir) = dir.filter(|_| !self.silent.is_empty()) else { return };
        if has_answered {
            self.silent.remove(dir).into_iter().flat_map(|silent| silent.aside).for_each(|place| self.insert(place));
        } else if let Some(silent) = self.silent.get_mut(dir).filter(|silent| silent.trial == Some(token)) {
            silent.trial = None;
            if !silent.is_of_use() {
                self.silent.remove(dir);
            }
        }
    }
}

impl Silent {
    fn is_of_use(&self) -> bool {
        self.trial.is_some() || !self.aside.is_empty()
    }
}
