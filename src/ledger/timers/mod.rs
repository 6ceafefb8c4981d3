//! The timers and deliveries that the ledger has accepted, until their work has ended (PROTOCOL M). `apply::timers` has their rules.
//!
//! - This file reads them, and `changes` changes them. `queue`: those of one job, packed into `chunks`.
//! - `memory` recognizes repetitions. `unrecorded` has the changes that wait for the database.
//!
//! Invariants:
//! - A key has at most one timer. A released timer has exactly one open run or flow in `heads`.
//! - A job has a queue only while it has timers, or remembered ones.

mod changes;
mod chunks;
mod memory;
mod queue;
mod unrecorded;

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::maps::Tree;
use chrono_flow_model::{JobId, RunId, Timer, UnixMs};

use chunks::Place;
use memory::{Mark, Memory, Requests, Trace};
use queue::{Queue, Usage, place_of, unpack};
pub use unrecorded::{TimerNews, UnrecordedTimers};

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct TimerState {
    queues: Tree<JobId, Arc<Queue>>,
    last_number: u64,
    /// The released timers, by their flow. Without one, by their current attempt.
    heads: Tree<RunId, (JobId, Place)>,
    /// The open steps that no further timer or manual run may pass (PROTOCOL I4).
    passed_steps: Tree<RunId, ()>,
    memory: Memory,
    requests: Requests,
    unrecorded: UnrecordedTimers,
    unsettled_up_to: Option<u64>,
    #[serde(skip)]
    usage: Usage,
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

    /// The number of timers and deliveries in and below a folder.
    pub fn len_in(&self, folder: &str) -> u64 {
        self.usage_in(folder).len
    }

    // ---- for `apply`

    pub(crate) fn bytes(&self) -> u64 {
        self.usage.bytes
    }

    /// Whether this flow, or this run without a flow, is the work of a released timer.
    pub(crate) fn has_head(&self, id: RunId) -> bool {
        self.heads.contains_key(&id)
    }

    pub(crate) fn was_passed(&self, step: RunId) -> bool {
        self.passed_steps.contains_key(&step)
    }

    /// All runs and flows that this part has a fact about.
    pub(crate) fn runs(&self) -> impl Iterator<Item = RunId> {
        self.heads.keys().chain(self.passed_steps.keys()).copied()
    }

    pub(crate) fn has_newer(&self, job: JobId, number: u64) -> bool {
        self.queue(job).is_some_and(|queue| queue.last_number > number)
    }

    /// Whether a job takes no timers for a moment (PROTOCOL M7).
    pub(crate) fn is_closed(&self, job: JobId, watermark: UnixMs) -> bool {
        self.queue(job).is_some_and(|queue| Some(watermark) < queue.closed_until)
    }

    pub(crate) fn has_ended_key(&self, job: JobId, key: &str) -> bool {
        self.memory.has_key(job, key)
    }

    /// If a timer with the same key and time has ended: whether it also had the same parameters.
    pub(crate) fn repeats_ended(&self, timer: &Timer) -> Option<bool> {
        Some(self.memory.of_timer(timer.job, &timer.key, timer.at)? == Trace::of_timer(timer.job, &timer.parameters))
    }

    pub(crate) fn requests(&self) -> &Requests {
        &self.requests
    }

    fn queue(&self, job: JobId) -> Option<&Queue> {
        self.queues.get(&job).map(|queue| &**queue)
    }

    fn at(&self, job: JobId, place: Place) -> Option<Timer> {
        self.queue(job)?.at(job, place)
    }

    pub(crate) fn usage_in(&self, folder: &str) -> Usage {
        self.folders.get(folder).copied().unwrap_or_default()
    }
}
