//! The order of starts at a full worker: by priority and time, but no top folder starves (PROTOCOL L3).
//!
//! A folder that has waited 3 seconds without a slot gets the next one. One slot in 3 seconds would still lose most fires of a team. So
//! from then on, it shares the slots evenly with the folder whose run is first, until the worker has a slot to spare.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use chrono_flow_model::RunId;
use chrono_flow_model::jobs::folder::top_of;

const STARVED_US: i64 = 3_000_000;
/// One choice compares this many folders: those whose last slot is longest ago.
const RIVALS_MAX: usize = 64;

/// The hash of a top folder. Jobs without a folder share one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Team(u64);

impl Team {
    pub fn of(job: &str) -> Team {
        Team(BuildHasherDefault::<DefaultHasher>::new().hash_one(top_of(job)))
    }
}

/// Runs that are due start by priority, and then by time. But a shard lets one other run of its priority follow, so that a large
/// fan-out does not hold up other jobs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueuePosition {
    /// The negative priority.
    pub rank: i64,
    pub is_shard: bool,
    /// BOOTTIME.
    pub start_at_us: i64,
    pub arrival: u64,
    pub run: RunId,
    pub team: Team,
}

/// The earliest shard and the earliest other run of each priority.
pub(super) fn heads(places: &BTreeSet<QueuePosition>) -> impl Iterator<Item = &QueuePosition> {
    std::iter::successors(places.first(), |head| {
        places.range(QueuePosition { start_at_us: i64::MAX, arrival: u64::MAX, ..**head }..).next()
    })
}

/// The first of these runs that is due. `was_shard`: the last start was that of a shard.
pub(super) fn first_due<'a>(heads: impl Iterator<Item = &'a QueuePosition>, now_us: i64, was_shard: bool) -> Option<QueuePosition> {
    heads
        .filter(|place| place.start_at_us <= now_us)
        .min_by_key(|place| QueuePosition { is_shard: place.is_shard && was_shard, ..**place })
        .copied()
}

#[derive(Default)]
pub(super) struct Turns {
    /// The waiting runs of each folder, and its key in `line`. No entry is empty.
    waiting: BTreeMap<Team, (u64, BTreeSet<QueuePosition>)>,
    /// A folder that gets a slot goes to the end.
    line: BTreeMap<u64, Team>,
    last_ticket: u64,
    contest: Contest,
}

/// The starts since the worker last had a slot to spare.
#[derive(Default)]
struct Contest {
    served: BTreeMap<Team, Served>,
    last: Option<Team>,
    have_starved: BTreeSet<Team>,
}

#[derive(Clone, Copy)]
struct Served {
    ticket: u64,
    /// The time at which the next slot went to somebody. Until then, nobody has passed the folder over.
    until_us: i64,
    was_shard: bool,
}

impl Turns {
    pub fn insert(&mut self, place: QueuePosition) {
        let (_, places) = self.waiting.entry(place.team).or_insert_with(|| {
            self.last_ticket += 1;
            self.line.insert(self.last_ticket, place.team);
            (self.last_ticket, BTreeSet::new())
        });
        places.insert(place);
    }

    pub fn remove(&mut self, place: &QueuePosition) {
        let Some((ticket, places)) = self.waiting.get_mut(&place.team) else { return };
        places.remove(place);
        if places.is_empty() {
            self.line.remove(ticket);
            self.waiting.remove(&place.team);
        }
    }

    /// Whether `choose` can differ from the plain order, if the longest wait is this one.
    pub fn matter(&self, longest_wait_us: impl FnOnce() -> i64) -> bool {
        self.waiting.len() > 1 && (!self.contest.have_starved.is_empty() || longest_wait_us() >= STARVED_US)
    }

    /// The run that gets the free slot. `first` has it by priority and time. `holders` has the folder of each slot that is taken.
    pub fn choose(&mut self, first: QueuePosition, now_us: i64, holders: impl Iterator<Item = Team>) -> QueuePosition {
        let mut slots: BTreeMap<Team, u32> = BTreeMap::new();
        holders.for_each(|team| *slots.entry(team).or_default() += 1);
        let others = self.line.values().filter(|team| **team != first.team).filter_map(|team| self.next_of(*team, now_us));
        let rivals = others.take(RIVALS_MAX).map(|place| (place, self.is_starved(place.team, now_us)));
        // Shards have no deadline, so a lower priority keeps them at the least.
        let shares =
            |place: &QueuePosition| self.contest.have_starved.contains(&place.team) && !(place.is_shard && place.rank > first.rank);
        let claims = rivals.filter(|(place, is_starved)| *is_starved || shares(place));
        let own = (self.next_of(first.team, now_us).unwrap_or(first), self.is_starved(first.team, now_us));
        let best = claims.chain([own]).min_by_key(|(place, is_starved)| {
            let last_turn = self.contest.served.get(&place.team).map(|served| served.ticket);
            (!is_starved, slots.get(&place.team).filter(|_| !is_starved), last_turn, *place)
        });
        let (place, is_starved) = best.unwrap_or(own);
        self.contest.have_starved.extend(is_starved.then_some(place.team));
        place
    }

    fn next_of(&self, team: Team, now_us: i64) -> Option<QueuePosition> {
        first_due(heads(&self.waiting.get(&team)?.1), now_us, self.contest.served.get(&team).is_some_and(|served| served.was_shard))
    }

    fn is_starved(&self, team: Team, now_us: i64) -> bool {
        let is_long_ago = |at_us: i64| at_us <= now_us - STARVED_US;
        self.contest.served.get(&team).is_none_or(|served| is_long_ago(served.until_us))
            && self.waiting.get(&team).is_some_and(|(_, places)| heads(places).any(|head| is_long_ago(head.start_at_us)))
    }

    pub fn starts(&mut self, place: QueuePosition, now_us: i64) {
        if let Some(before) = self.contest.last.replace(place.team).and_then(|team| self.contest.served.get_mut(&team)) {
            before.until_us = now_us;
        }
        self.last_ticket += 1;
        self.contest.served.insert(place.team, Served { ticket: self.last_ticket, until_us: i64::MAX, was_shard: place.is_shard });
        if let Some((ticket, _)) = self.waiting.get_mut(&place.team) {
            self.line.remove(ticket);
            *ticket = self.last_ticket;
            self.line.insert(*ticket, place.team);
        }
    }

    /// A slot is free, and no run is due.
    pub fn end_contest(&mut self) {
        self.contest = Contest::default();
    }
}
