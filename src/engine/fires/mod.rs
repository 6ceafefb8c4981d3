//! The next undecided fire of each enabled job. Every controller keeps it up to date, so a new leader does not have to
//! build it. Pure.
//!
//! A parsed schedule would double the memory of a job, so only frequent jobs keep theirs. `queue` is the data structure, and `parsed`
//! has the other fields of those jobs.

pub(super) mod parsed;
pub(crate) mod queue;

use std::collections::BTreeMap;

use chrono_flow_ledger::{Ledger, PackedJob};
use chrono_flow_model::schedule::{Agenda, JobFires, ScheduleCache};
use chrono_flow_model::{Job, JobId, UnixMs, WhenClosed};

use queue::JobQueue;

/// How many schedules are kept for jobs that share them.
pub(crate) const CACHED_MAX: usize = 4_096;

/// A job keeps its parsed schedule if it fires again within this time.
const FREQUENT_MS: i64 = 60_000;
/// Maximum number of such jobs. Each needs about 200 bytes.
const FREQUENT_MAX: usize = 100_000;

#[derive(Default)]
pub struct NextFires {
    queue: JobQueue,
    /// Only jobs whose fires don't depend on a calendar. They are read in the order of their ids, so a hash map would miss the cache.
    frequent: BTreeMap<JobId, JobFires>,
    cache: ScheduleCache,
}

impl NextFires {
    pub fn new(ledger: &Ledger) -> NextFires {
        let mut cache = ScheduleCache::new(CACHED_MAX);
        let mut queue = JobQueue::default();
        ledger
            .jobs_after(JobId(i64::MIN))
            .for_each(|job| queue.set(job.head().id, first_undecided(job, ledger, &mut cache).map(|(next, _)| next)));
        NextFires { queue, frequent: BTreeMap::new(), cache }
    }

    /// Updates the next fire of a job that was created, changed or deleted.
    pub fn refresh(&mut self, ledger: &Ledger, id: JobId) {
        self.frequent.remove(&id);
        self.queue.set(id, ledger.packed_job(id).and_then(|job| first_undecided(job, ledger, &mut self.cache)).map(|(next, _)| next));
    }

    /// Moves each job whose fire is behind the watermark to its next one.
    pub fn advance(&mut self, ledger: &Ledger) {
        let is_soon = |next: UnixMs| next.since(ledger.watermark()) <= FREQUENT_MS;
        self.queue.renew_up_to(ledger.watermark(), |id| {
            if let Some(fires) = self.frequent.get(&id).filter(|_| ledger.marks(id).is_empty()) {
                let next = fires.next_after(ledger.decided_up_to(id));
                if !next.is_some_and(is_soon) {
                    self.frequent.remove(&id);
                }
                return next;
            }
            self.frequent.remove(&id);
            let (next, fires) = first_undecided(ledger.packed_job(id)?, ledger, &mut self.cache)?;
            self.frequent.extend(fires.filter(|_| is_soon(next) && self.frequent.len() < FREQUENT_MAX).map(|fires| (id, fires)));
            Some(next)
        });
    }

    /// Like `agenda`. The schedule of a frequent job is not parsed again. That of another one goes into `parsed`, for `keep`.
    pub(super) fn agenda(&self, ledger: &Ledger, job: &Job, parsed: &mut Vec<(JobId, JobFires)>) -> Agenda {
        if let Some(fires) = self.frequent.get(&job.id) {
            return ledger.agenda(job, fires.clone());
        }
        let agenda = agenda(ledger, job);
        parsed.extend((!is_timed_by_calendar(job)).then(|| (job.id, agenda.fires().clone())));
        agenda
    }

    /// Keeps the schedules of a decision until `advance`, which then parses no job again.
    pub(super) fn keep(&mut self, parsed: Vec<(JobId, JobFires)>) {
        let room = FREQUENT_MAX.saturating_sub(self.frequent.len());
        self.frequent.extend(parsed.into_iter().take(room));
    }

    pub fn earliest(&self) -> Option<UnixMs> {
        self.queue.earliest()
    }

    /// Jobs with a fire at or before `to`, in the order of their first fires.
    pub fn due(&self, to: UnixMs) -> impl Iterator<Item = JobId> {
        self.fires_up_to(to).map(|(_, id)| id)
    }

    /// The same with the times.
    pub(super) fn fires_up_to(&self, to: UnixMs) -> impl Iterator<Item = (UnixMs, JobId)> {
        self.queue.by_time().take_while(move |(due, _)| *due <= to)
    }

    /// The same in the order of their ids, after this one.
    pub(super) fn due_by_id(&self, to: UnixMs, after: JobId) -> impl Iterator<Item = JobId> {
        self.queue.by_id(to, after)
    }
}

/// The first fire of a job that is not decided yet. Also returns its fires, if they alone give its later ones.
fn first_undecided(job: &PackedJob, ledger: &Ledger, cache: &mut ScheduleCache) -> Option<(UnixMs, Option<JobFires>)> {
    let head = job.head();
    let has_marks = !ledger.marks(head.id).is_empty();
    let job = (head.is_enabled || has_marks).then(|| job.unpack())?;
    let (fires, after) = (fires_with(&job, cache).unwrap_or_else(JobFires::never), ledger.decided_up_to(job.id));
    if has_marks || is_timed_by_calendar(&job) {
        Some((ledger.agenda(&job, fires).next_decision(after)?, None))
    } else {
        Some((fires.next_after(after)?, Some(fires)))
    }
}

/// Other fires get their fate at their own instant, whatever the calendar says.
fn is_timed_by_calendar(job: &Job) -> bool {
    job.spec.when_closed == WhenClosed::Previous || !job.spec.business_days.is_empty()
}

/// A paused job has only the fires that have moved before its pause.
pub fn agenda(ledger: &Ledger, job: &Job) -> Agenda {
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
    use chrono_flow_ledger::{Begin, Change, Command, Decide, Definition, Effect, Import, Imported, Request, Write};
    use chrono_flow_model::SpecText;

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
        let mut one_by_one = NextFires::default();
        (1..=count).for_each(|id| one_by_one.refresh(&ledger, JobId(id)));
        assert_eq!(one_by_one.queue.by_time().count(), count as usize);
        assert!(NextFires::new(&ledger).queue.by_time().eq(one_by_one.queue.by_time()));
    }

    #[test]
    fn a_frequent_job_keeps_its_schedule_only_until_it_changes_or_gets_rare() {
        let (at, mut ledger, mut next_fires) = (UnixMs(1_790_000_000_000), Ledger::default(), NextFires::default());
        let mut apply = |command: &dyn Fn(&Ledger) -> Command| {
            let mut effects = Vec::new();
            ledger.apply(ledger.applied() + 1, vec![command(&ledger)], &mut effects);
            effects.contains(&Effect::Job(JobId(1))).then(|| next_fires.refresh(&ledger, JobId(1)));
            next_fires.advance(&ledger);
            assert_eq!(next_fires.earliest(), NextFires::new(&ledger).earliest(), "at {}", ledger.watermark());
            next_fires.frequent.len()
        };
        let begin = Some(Begin { next_job: 1, watermark: at });
        apply(&|_| Command::Import(Import { after: JobId(0), up_to: JobId(0), jobs: Vec::new(), begin }));
        let ends = format!(r#""schedule":"* * * * * *","ends_at":"{}""#, at + 25_000);
        let edits = [(r#""schedule":"@every 1s""#, 1), (r#""schedule":"@every 7s""#, 1), (&*ends, 0), (r#""schedule":"@hourly""#, 0)];
        for (fields, kept) in edits {
            apply(&|ledger| {
                let definition = Definition::read(SpecText::from_text(&format!(r#"{{"name":"a",{fields}}}"#))).unwrap();
                let request = Request { id: uuid::Uuid::from_u128(ledger.applied().into()), is_named: false };
                let change = Change::PutByName { expected: None, definition };
                Command::Write(Write { request, author: "".into(), at, beyond: at, change, missed: None })
            });
            let decide = |ledger: &Ledger| Decide { after: ledger.last_change(), to: ledger.watermark() + 1_000, ..Decide::default() };
            let counts: Vec<usize> = (0..10).map(|_| apply(&|ledger| Command::Decide(decide(ledger)))).collect();
            assert_eq!(counts.last(), Some(&kept), "{fields}");
        }
    }
}
