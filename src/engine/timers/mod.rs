//! The timer queue: the next undecided fire of each enabled job. Every controller keeps it up to date, so a new leader does not have to
//! build it. Pure.
//!
//! The queue does not keep parsed schedules. Parsing takes a microsecond, and a parsed schedule would double the memory of a job.
//! `queue` is its data structure.

pub(crate) mod queue;

use crate::ledger::{Ledger, PackedJob};
use crate::model::{Job, JobId, UnixMs, WhenClosed};
use crate::schedule::{Agenda, JobFires, ScheduleCache};

use queue::JobQueue;

/// How many schedules are kept while many timers are set.
pub(crate) const CACHED_MAX: usize = 4_096;

#[derive(Default)]
pub struct Timers(JobQueue);

impl Timers {
    pub fn new(ledger: &Ledger) -> Timers {
        let mut cache = ScheduleCache::new(CACHED_MAX);
        let mut queue = JobQueue::default();
        ledger
            .jobs_after(JobId(i64::MIN))
            .filter_map(|job| timer(job, ledger, &mut cache))
            .for_each(|(next, id)| queue.set(id, Some(next)));
        Timers(queue)
    }

    /// Updates the timer of a job that was created, changed or deleted.
    pub fn refresh(&mut self, ledger: &Ledger, id: JobId) {
        self.0.set(id, next_fire(ledger, id, &mut ScheduleCache::default()));
    }

    /// Moves the timers behind the watermark to their next fire.
    pub fn advance(&mut self, ledger: &Ledger) {
        let mut cache = ScheduleCache::new(CACHED_MAX);
        self.0.renew_up_to(ledger.watermark(), |id| next_fire(ledger, id, &mut cache));
    }

    pub fn earliest(&self) -> Option<UnixMs> {
        self.0.earliest()
    }

    /// Jobs with a fire at or before `to`, in the order of their first fires.
    pub fn due(&self, to: UnixMs) -> impl Iterator<Item = JobId> {
        self.fires_up_to(to).map(|(_, id)| id)
    }

    /// The same with the times.
    pub(super) fn fires_up_to(&self, to: UnixMs) -> impl Iterator<Item = (UnixMs, JobId)> {
        self.0.by_time().take_while(move |(due, _)| *due <= to)
    }

    /// The same in the order of their ids, after this one.
    pub(super) fn due_by_id(&self, to: UnixMs, after: JobId) -> impl Iterator<Item = JobId> {
        self.0.by_id(to, after)
    }
}

fn next_fire(ledger: &Ledger, id: JobId, cache: &mut ScheduleCache) -> Option<UnixMs> {
    timer(ledger.packed_job(id)?, ledger, cache).map(|(next, _)| next)
}

/// The first fire of a job that is not decided yet.
fn timer(job: &PackedJob, ledger: &Ledger, cache: &mut ScheduleCache) -> Option<(UnixMs, JobId)> {
    let head = job.head();
    let has_marks = !ledger.marks(head.id).is_empty();
    let job = (head.is_enabled || has_marks).then(|| job.unpack())?;
    let (fires, after) = (fires_with(&job, cache).unwrap_or_else(JobFires::never), ledger.decided_up_to(job.id));
    // Most fires get their fate at their own instant, whatever the calendar says.
    let needs_agenda = has_marks || job.spec.when_closed == WhenClosed::Previous || !job.spec.business_days.is_empty();
    Some((if needs_agenda { ledger.agenda(&job, fires).next_decision(after) } else { fires.next_after(after) }?, job.id))
}

/// A paused job has only the fires that have moved before its pause.
pub(crate) fn agenda(ledger: &Ledger, job: &Job) -> Agenda {
    ledger.agenda(job, fires(job).unwrap_or_else(JobFires::never))
}

/// The fires of a job. None if it does not fire.
pub fn fires(job: &Job) -> Option<JobFires> {
    fires_with(job, &mut ScheduleCache::default())
}

fn fires_with(job: &Job, cache: &mut ScheduleCache) -> Option<JobFires> {
    if !job.spec.is_enabled {
        return None;
    }
    let fires = JobFires::with(job, cache);
    if let Err(error) = &fires {
        log::error!("job {} ({}) never runs, because its schedule is not valid: {error}", job.id, job.spec.name);
    }
    fires.ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Begin, Command, Definition, Import, Imported};
    use crate::model::SpecText;

    #[test]
    fn jobs_with_the_same_schedule_keep_their_own_zone_name_and_start() {
        let (count, at) = (60, UnixMs(1_790_000_000_000));
        let job = |id: i64| {
            let schedule = ["0 3 * * *", "H H * * *", "@every 90m", "@daily"][id as usize % 4];
            let zone = ["UTC", "UTC", "Asia/Tokyo"][id as usize % 3];
            let text = SpecText::from_text(&format!(r#"{{"name":"{id}","schedule":"{schedule}","time_zone":"{zone}"}}"#));
            let definition = Definition::read(text).unwrap();
            Imported { id: JobId(id), revision: 1, created_at: at - id * 1_000, updated_at: at, effective_from: at, definition }
        };
        let begin = Some(Begin { next_job: count + 1, watermark: at });
        let import = Import { after: JobId(0), up_to: JobId(count), jobs: (1..=count).map(job).collect(), begin };
        let mut ledger = Ledger::default();
        ledger.apply(1, vec![Command::Import(import)], &mut Vec::new());
        let mut one_by_one = Timers::default();
        (1..=count).for_each(|id| one_by_one.refresh(&ledger, JobId(id)));
        assert_eq!(one_by_one.0.by_time().count(), count as usize);
        assert!(Timers::new(&ledger).0.by_time().eq(one_by_one.0.by_time()));
    }
}
