//! The timer queue: the next undecided fire of each enabled job. Every controller keeps it up to date, so a new leader does not have to
//! build it. Pure.
//!
//! The queue does not keep parsed schedules. Parsing takes a microsecond, and a parsed schedule would double the memory of a job.

use std::collections::{BTreeSet, HashMap};

use crate::ledger::Ledger;
use crate::model::{Job, JobId, UnixMs};
use crate::schedule::JobFires;

#[derive(Default)]
pub struct Timers {
    next: HashMap<JobId, UnixMs>,
    queue: BTreeSet<(UnixMs, JobId)>,
}

impl Timers {
    pub fn new(ledger: &Ledger) -> Timers {
        let mut timers = Timers::default();
        for job in ledger.jobs_after(JobId(i64::MIN)).filter(|job| job.head().is_enabled) {
            timers.insert(&job.unpack(), ledger);
        }
        timers
    }

    /// Updates the timer of a job that was created, changed or deleted.
    pub fn refresh(&mut self, ledger: &Ledger, id: JobId) {
        if let Some(next) = self.next.remove(&id) {
            self.queue.remove(&(next, id));
        }
        if let Some(job) = ledger.packed_job(id).filter(|job| job.head().is_enabled) {
            self.insert(&job.unpack(), ledger);
        }
    }

    fn insert(&mut self, job: &Job, ledger: &Ledger) {
        if let Some(next) = fires(job).and_then(|fires| fires.next_after(ledger.decided_up_to(job.id))) {
            self.next.insert(job.id, next);
            self.queue.insert((next, job.id));
        }
    }

    /// Moves the timers behind the watermark to their next fire.
    pub fn advance(&mut self, ledger: &Ledger) {
        while let Some((_, id)) = self.queue.first().copied().filter(|(due, _)| *due <= ledger.watermark()) {
            self.refresh(ledger, id);
        }
    }

    pub fn earliest(&self) -> Option<UnixMs> {
        self.queue.first().map(|(due, _)| *due)
    }

    /// Jobs with a fire at or before `to`, in the order of their first fires.
    pub fn due(&self, to: UnixMs) -> impl Iterator<Item = JobId> {
        self.queue.iter().take_while(move |(due, _)| *due <= to).map(|(_, id)| *id)
    }
}

/// The fires of a job. None if it does not fire.
pub fn fires(job: &Job) -> Option<JobFires> {
    if !job.spec.is_enabled {
        return None;
    }
    let fires = JobFires::of(job);
    if let Err(error) = &fires {
        log::error!("job {} ({}) never runs, because its schedule is not valid: {error}", job.id, job.spec.name);
    }
    fires.ok()
}
