//! Changes the timers. Each change keeps the sums of their folders right, and is noted for the database.

use std::sync::Arc;

use imbl::OrdMap;

use crate::command::TimerResult;
use chrono_flow_model::jobs::folder::folders_of;
use chrono_flow_model::limits::DELIVERY_KEPT_MS;
use chrono_flow_model::runs::timer::past_ms;
use chrono_flow_model::{JobId, RunId, Timer, Trigger, UnixMs};

use super::TimerState;
use super::memory::{Mark, Trace};
use super::queue::{Queue, Usage, place_of};
use super::unrecorded::TimerNews;

/// One command forgets at most this many requests, and as many ended timers.
const FORGOTTEN_MAX: usize = 20_000;

impl TimerState {
    /// Adds a timer to the queue of the job with this name.
    pub(crate) fn insert(&mut self, name: &str, timer: &Timer) {
        if !self.queues.contains_key(&timer.job) {
            let mut queue = Queue::default();
            queue.name = name.into();
            self.queues.insert(timer.job, Arc::new(queue));
        }
        self.last_number = self.last_number.max(timer.number);
        self.change(timer.job, |queue| queue.insert(timer));
    }

    /// Notes a timer that the entry with this index has accepted.
    pub(crate) fn note_set(&mut self, index: u64, timer: &Timer) {
        self.unrecorded.note(index, TimerNews::Set(timer));
    }

    /// Notes a timer from the database. None starts until `end_import`.
    pub(crate) fn note_imported(&mut self, timer: &Timer) {
        self.last_number = timer.number;
        self.unsettled_up_to = Some(timer.number);
    }

    pub(crate) fn end_import(&mut self) {
        self.unsettled_up_to = None;
    }

    pub(crate) fn note_recorded(&mut self, up_to: u64) {
        self.unrecorded.forget(up_to);
    }

    pub(crate) fn remove(&mut self, index: u64, timer: &Timer) {
        self.change(timer.job, |queue| queue.remove(timer));
        self.unrecorded.note(index, TimerNews::Gone(timer.number));
    }

    pub(crate) fn close_until(&mut self, job: JobId, until: Option<UnixMs>) {
        self.change(job, |queue| queue.closed_until = until);
    }

    /// Moves the timers of a job to the folders of its new name.
    pub(crate) fn rename_job(&mut self, job: JobId, name: &str) {
        let Some(mut queue) = self.take_queue(job) else { return };
        recount(&mut self.usage, &mut self.folders, name, Usage::default(), queue.usage());
        Arc::make_mut(&mut queue).name = name.into();
        self.queues.insert(job, queue);
    }

    pub(crate) fn forget_job(&mut self, index: u64, job: JobId) {
        if self.take_queue(job).is_some() {
            self.unrecorded.note(index, TimerNews::JobGone(job));
        }
    }

    // ---- released timers

    /// Counts the first waiting timer of a job as released, and returns it.
    pub(crate) fn release(&mut self, job: JobId) -> Option<Timer> {
        let timer = self.change(job, |queue| queue.release(job))??;
        self.heads.insert(timer.run_id(), (job, place_of(&timer)));
        Some(timer)
    }

    /// The work of a timer goes on as a retry, or as a flow.
    pub(crate) fn hand_on(&mut self, from: RunId, to: RunId) {
        if let Some(head) = self.heads.get(&from).copied() {
            self.heads.remove(&from);
            self.heads.insert(to, head);
        }
    }

    /// Ends the timer whose work was this run or flow.
    pub(crate) fn end_work(&mut self, index: u64, watermark: UnixMs, head: RunId) {
        if let Some((job, place)) = self.heads.remove(&head)
            && let Some(timer) = self.at(job, place)
        {
            self.remember_ended(&timer, watermark);
            self.remove(index, &timer);
        }
    }

    pub(crate) fn note_passed(&mut self, step: RunId) {
        self.passed_steps.insert(step, ());
    }

    pub(crate) fn forget_passed(&mut self, step: RunId) {
        self.passed_steps.remove(&step);
    }

    // ---- repetitions (PROTOCOL M3)

    /// Keeps a repeated request from starting an ended timer again. Call it before `remove`, so that the job's folders count the memory.
    pub(crate) fn remember_ended(&mut self, timer: &Timer, watermark: UnixMs) {
        let Timer { job, at, .. } = *timer;
        if timer.trigger == Trigger::Timer {
            let until = at.max(watermark) + past_ms();
            self.remember(job, Mark::of_timer(job, &timer.key, at), Trace::of_timer(job, &timer.parameters), until);
        }
    }

    pub(crate) fn remember_delivery(&mut self, delivery: &Timer, id: [u8; 16]) {
        self.remember(delivery.job, Mark::of_delivery(id), Trace::Delivery(delivery.run_id()), delivery.at + DELIVERY_KEPT_MS);
    }

    pub(crate) fn remember_request(&mut self, request: (u64, u64), at: UnixMs, results: &[TimerResult]) {
        self.requests.remember(request, at, results);
    }

    pub(crate) fn forget_all_requests(&mut self) {
        while self.requests.forget_oldest(UnixMs::MAX) {}
    }

    pub(crate) fn forget_expired(&mut self, before: UnixMs) {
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

    fn remember(&mut self, job: JobId, mark: Mark, trace: Trace, until: UnixMs) {
        if self.memory.traces.insert(mark, trace).is_none() {
            self.memory.by_expiry.insert((until, mark), job);
            self.change(job, |queue| queue.remembered = queue.remembered.saturating_add(1));
        }
    }

    // ---- sums

    /// Builds the indexes after a snapshot was read.
    pub(crate) fn index(&mut self) {
        for job in Vec::from_iter(self.queues.keys().copied()) {
            let Some(queue) = self.queues.get_mut(&job).map(Arc::make_mut) else { continue };
            queue.index();
            recount(&mut self.usage, &mut self.folders, &queue.name, Usage::default(), queue.usage());
        }
    }

    /// Changes the queue of a job, if it has one.
    fn change<T>(&mut self, job: JobId, change: impl FnOnce(&mut Queue) -> T) -> Option<T> {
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

    fn take_queue(&mut self, job: JobId) -> Option<Arc<Queue>> {
        let queue = self.queues.remove(&job)?;
        recount(&mut self.usage, &mut self.folders, &queue.name, queue.usage(), Usage::default());
        Some(queue)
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
