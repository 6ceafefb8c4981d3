//! The timers and deliveries that the ledger has accepted, until their work has ended (PROTOCOL M). `apply::timers` has their rules.
//!
//! - `queue`: those of one job, packed into `chunks`.
//! - `memory` recognizes repetitions. `unrecorded` has the changes that wait for the database.
//!
//! Invariants:
//! - A key has at most one timer. A released timer has exactly one open run or flow in `heads`.
//! - A job has a queue only while it has timers, or remembered ones.

mod chunks;
mod memory;
mod queue;
mod unrecorded;

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::Tree;
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::{JobId, RunId, Timer, UnixMs};

pub(crate) use chunks::Place;
pub(crate) use memory::{Mark, Trace};
use memory::{Memory, Requests};
pub(crate) use queue::place_of;
use queue::{Queue, Usage, unpack};
pub use unrecorded::{TimerNews, UnrecordedTimers};

/// One command forgets at most this many requests, and as many ended timers.
const FORGOTTEN_MAX: usize = 20_000;

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct TimerState {
    queues: Tree<JobId, Arc<Queue>>,
    pub(crate) last_number: u64,
    /// The released timers, by their flow. Without one, by their current attempt.
    pub(crate) heads: Tree<RunId, (JobId, Place)>,
    /// The open steps that no further timer or manual run may pass (PROTOCOL I4).
    pub(crate) passed_steps: Tree<RunId, ()>,
    pub(crate) memory: Memory,
    pub(crate) requests: Requests,
    pub(crate) unrecorded: UnrecordedTimers,
    pub(crate) unsettled_up_to: Option<u64>,
    #[serde(skip)]
    pub(crate) usage: Usage,
    #[serde(skip)]
    folders: OrdMap<Box<str>, Usage>,
}

impl TimerState {
    /// The number of timers and deliveries that have not ended.
    pub fn len(&self) -> u64 {
        self.usage.len
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn len_of(&self, job: JobId) -> u64 {
        self.queue(job).map_or(0, |queue| queue.usage().len)
    }

    pub fn deliveries_of(&self, job: JobId) -> u64 {
        self.queue(job).map_or(0, Queue::deliveries)
    }

    /// The number of those with an open run or flow.
    pub fn released_len(&self) -> u64 {
        self.heads.len() as u64
    }

    pub fn released_of(&self, job: JobId) -> u64 {
        self.queue(job).map_or(0, |queue| queue.released.len())
    }

    pub fn is_released(&self, timer: &Timer) -> bool {
        self.queue(timer.job).is_some_and(|queue| queue.released.get(place_of(timer)).is_some())
    }

    /// The time of the first timer that is not released.
    pub fn next_at(&self, job: JobId) -> Option<UnixMs> {
        Some(self.queue(job)?.waiting.first()?.at())
    }

    /// The times of all those.
    pub fn waiting_times(&self, job: JobId) -> impl Iterator<Item = UnixMs> {
        self.queue(job).into_iter().flat_map(|queue| queue.waiting.from(Place::default())).map(|(place, _)| place.at())
    }

    /// The number of those that are due.
    pub fn due_len(&self, job: JobId, now: UnixMs) -> u64 {
        self.queue(job).map_or(0, |queue| queue.waiting.len_up_to(Place::new(now, u64::MAX)))
    }

    /// The number of the newest timer, even if that has ended.
    pub fn last_number(&self) -> u64 {
        self.last_number
    }

    pub fn unrecorded(&self) -> &UnrecordedTimers {
        &self.unrecorded
    }

    /// The timers up to this number come from the database, and another ledger may have run some. Until those are taken out, none starts.
    pub fn unsettled_up_to(&self) -> Option<u64> {
        self.unsettled_up_to
    }

    /// The jobs that have timers.
    pub fn jobs(&self) -> impl Iterator<Item = JobId> {
        self.queues.iter().filter(|(_, queue)| queue.usage().len > 0).map(|(job, _)| *job)
    }

    pub fn get(&self, job: JobId, key: &str) -> Option<Timer> {
        self.queue(job)?.get(job, key)
    }

    /// Finds a timer by the id of its first run.
    pub fn of_run(&self, job: JobId, run: RunId) -> Option<Timer> {
        let (at, number) = Timer::place_of(job, run);
        self.at(job, Place::new(at, number)).filter(|timer| timer.run_id() == run)
    }

    /// The timers of a job, by time and number.
    pub fn of(&self, job: JobId, after: Option<(UnixMs, u64)>) -> impl Iterator<Item = Timer> {
        let from = after.map_or(Place::default(), |(at, number)| Place::new(at, number.saturating_add(1)));
        self.queue(job).into_iter().flat_map(move |queue| queue.from(from)).filter_map(move |record| unpack(job, record))
    }

    /// Those with a higher number.
    pub fn newer(&self, job: JobId, number: u64) -> impl Iterator<Item = Timer> {
        let records = self.queue(job).into_iter().flat_map(|queue| queue.from(Place::default()));
        records.filter(move |(place, _)| place.number() > number).filter_map(move |record| unpack(job, record))
    }

    pub fn all(&self) -> impl Iterator<Item = Timer> {
        self.jobs().flat_map(|job| self.of(job, None))
    }

    /// The first run of a delivery that had one of these ids.
    pub fn delivered(&self, ids: &[[u8; 16]]) -> Option<RunId> {
        ids.iter().find_map(|id| if let Trace::Delivery(run) = self.memory.get(Mark::of_delivery(*id))? { Some(run) } else { None })
    }

    /// The number of ended timers, ids and requests.
    pub fn remembered(&self) -> usize {
        self.memory.traces.len() + self.requests.len()
    }

    /// The time at which the first of those can be forgotten.
    pub fn next_expiry(&self) -> Option<UnixMs> {
        self.memory.by_expiry.first().map(|((until, _), _)| *until).into_iter().chain(self.requests.next_expiry()).min()
    }

    // ---- for `apply`

    pub(crate) fn queue(&self, job: JobId) -> Option<&Queue> {
        self.queues.get(&job).map(|queue| &**queue)
    }

    pub(crate) fn at(&self, job: JobId, place: Place) -> Option<Timer> {
        self.queue(job)?.at(job, place)
    }

    pub(crate) fn usage_in(&self, folder: &str) -> Usage {
        self.folders.get(folder).copied().unwrap_or_default()
    }

    /// Adds a timer of the job with this name.
    pub(crate) fn insert(&mut self, name: &str, timer: &Timer) {
        if !self.queues.contains_key(&timer.job) {
            let mut queue = Queue::default();
            queue.name = name.into();
            self.queues.insert(timer.job, Arc::new(queue));
        }
        self.last_number = self.last_number.max(timer.number);
        self.change(timer.job, |queue| queue.insert(timer));
    }

    /// Changes the queue of a job, if it has one, and keeps the sums right.
    pub(crate) fn change<T>(&mut self, job: JobId, change: impl FnOnce(&mut Queue) -> T) -> Option<T> {
        let queue = Arc::make_mut(self.queues.get_mut(&job)?);
        let before = queue.usage();
        let result = change(queue);
        let after = queue.usage();
        recount(&mut self.usage, &mut self.folders, &queue.name, before, after);
        if after == Usage::default() {
            self.queues.remove(&job);
        }
        Some(result)
    }

    /// Moves the timers of a job to the folders of its new name. Without a name, it drops them.
    pub(crate) fn rename(&mut self, job: JobId, name: Option<&str>) {
        let Some(mut queue) = self.queues.remove(&job) else { return };
        recount(&mut self.usage, &mut self.folders, &queue.name, queue.usage(), Usage::default());
        if let Some(name) = name {
            recount(&mut self.usage, &mut self.folders, name, Usage::default(), queue.usage());
            Arc::make_mut(&mut queue).name = name.into();
            self.queues.insert(job, queue);
        }
    }

    /// Call it while the job still has the timer, so that its folders count the memory.
    pub(crate) fn remember(&mut self, job: JobId, mark: Mark, trace: Trace, until: UnixMs) {
        if self.memory.traces.insert(mark, trace).is_none() {
            self.memory.by_expiry.insert((until, mark), job);
            self.change(job, |queue| queue.remembered = queue.remembered.saturating_add(1));
        }
    }

    pub(crate) fn forget(&mut self, before: UnixMs) {
        let expired = self.memory.by_expiry.iter().take_while(|((until, _), _)| *until <= before).take(FORGOTTEN_MAX);
        for ((until, mark), job) in Vec::from_iter(expired.copied()) {
            self.memory.by_expiry.remove(&(until, mark));
            self.memory.traces.remove(&mark);
            self.change(job, |queue| queue.remembered = queue.remembered.saturating_sub(1));
        }
        for _ in 0..FORGOTTEN_MAX {
            if !self.requests.forget_oldest(before) {
                break;
            }
        }
    }

    /// The work of a timer goes on as a retry, or as a flow.
    pub(crate) fn hand_on(&mut self, from: RunId, to: RunId) {
        if let Some(head) = self.heads.get(&from).copied() {
            self.heads.remove(&from);
            self.heads.insert(to, head);
        }
    }

    /// Builds the indexes after a snapshot was read.
    pub(crate) fn index(&mut self) {
        for job in Vec::from_iter(self.queues.keys().copied()) {
            let Some(queue) = self.queues.get_mut(&job).map(Arc::make_mut) else { continue };
            queue.index();
            recount(&mut self.usage, &mut self.folders, &queue.name, Usage::default(), queue.usage());
        }
    }
}

fn recount(total: &mut Usage, folders: &mut OrdMap<Box<str>, Usage>, job: &str, before: Usage, after: Usage) {
    // A snapshot can contain any number.
    let changed = |sum: Usage| Usage {
        len: sum.len.wrapping_add(after.len).wrapping_sub(before.len),
        bytes: sum.bytes.wrapping_add(after.bytes).wrapping_sub(before.bytes),
    };
    *total = changed(*total);
    for folder in folders_of(job).filter(|_| before != after) {
        match folders.get_mut(folder) {
            Some(sum) if changed(*sum) != Usage::default() => *sum = changed(*sum),
            Some(_) => drop(folders.remove(folder)),
            None => drop(folders.insert(folder.into(), after)),
        }
    }
}
