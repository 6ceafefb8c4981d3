//! The fires of one revision of a job: its schedule within its time limits.

use std::collections::HashMap;

use crate::{Job, UnixMs};

use super::zone::Zone;
use super::{ClockChange, Schedule, ScheduleError, seed};

/// The schedule of a job, limited by `effective_from`, `starts_at` and `ends_at`.
#[derive(Clone, Debug)]
pub struct JobFires {
    source: Source,
    /// Fires must be after this instant.
    after: UnixMs,
    /// Fires must be at or before this instant.
    last: UnixMs,
}

#[derive(Clone, Debug)]
enum Source {
    Schedule(Schedule),
    /// The job has `at`.
    Once(UnixMs),
    /// The job only has manual runs.
    Never,
    /// Stretches of time in order, between which fires are left out.
    Chain(Vec<JobFires>),
}

/// Parsed schedules, for reading many jobs: most of them share their schedule with others. The default keeps nothing.
#[derive(Default)]
pub struct ScheduleCache {
    parsed: HashMap<Box<str>, Schedule>,
    len_max: usize,
}

impl ScheduleCache {
    pub fn new(len_max: usize) -> ScheduleCache {
        ScheduleCache { parsed: HashMap::new(), len_max }
    }

    fn parse(&mut self, text: &str, job: &Job) -> Result<Schedule, ScheduleError> {
        if let Some(schedule) = self.parsed.get(text).filter(|schedule| schedule.zone_name() == &*job.spec.time_zone) {
            return Ok(schedule.clone());
        }
        let schedule = Schedule::parse(text, Some(&job.spec.time_zone), seed(&job.spec.name), job.anchor())?;
        // `H` and `@every` mean something else for each job.
        if self.len_max > 0 && !text.contains(['H', 'h']) && schedule.periods().next().is_none() {
            if self.parsed.len() >= self.len_max {
                self.parsed.clear();
            }
            self.parsed.insert(text.into(), schedule.clone());
        }
        Ok(schedule)
    }
}

impl JobFires {
    /// The database has only jobs with valid schedules. An error means that another version of the program has written the job.
    pub fn of(job: &Job) -> Result<JobFires, ScheduleError> {
        JobFires::with(job, &mut ScheduleCache::default())
    }

    pub fn with(job: &Job, cache: &mut ScheduleCache) -> Result<JobFires, ScheduleError> {
        let spec = &job.spec;
        let source = match (&spec.schedule, spec.at) {
            (Some(text), _) => Source::Schedule(cache.parse(text, job)?),
            (None, Some(at)) => Source::Once(at),
            (None, None) => Source::Never,
        };
        let starts = spec.starts_at.map_or(UnixMs(i64::MIN), |at| at - 1);
        Ok(JobFires { source, after: job.effective_from.max(starts), last: spec.ends_at.map_or(UnixMs(i64::MAX), |at| at - 1) })
    }

    /// The fires that a job would have had if it had always existed as it is, for a backfill.
    pub fn since_ever(job: &Job) -> Result<JobFires, ScheduleError> {
        let mut fires = JobFires::of(&Job { effective_from: UnixMs::MIN, ..job.clone() })?;
        if let Source::Schedule(schedule) = fires.source {
            fires.source = Source::Schedule(schedule.without_start());
        }
        Ok(fires)
    }

    pub fn never() -> JobFires {
        JobFires { source: Source::Never, after: UnixMs::MIN - 1, last: UnixMs::MAX }
    }

    pub(super) fn once(at: UnixMs) -> JobFires {
        JobFires { source: Source::Once(at), after: at - 1, last: at }
    }

    /// Only the fires in (`after`, `to`].
    #[doc(hidden)]
    pub fn within(&self, after: UnixMs, to: UnixMs) -> JobFires {
        JobFires { source: self.source.clone(), after: self.after.max(after), last: self.last.min(to) }
    }

    /// Joins single instants and stretches of one schedule, which must be in order.
    #[doc(hidden)]
    pub fn chain(stretches: impl IntoIterator<Item = JobFires>) -> JobFires {
        let (mut stretches, mut earlier) = (stretches.into_iter(), Vec::new());
        let Some(mut last) = stretches.next() else { return JobFires::never() };
        for next in stretches {
            match (&last.source, &next.source) {
                (Source::Schedule(_), Source::Schedule(_)) if last.last == next.after => last.last = next.last,
                _ => earlier.push(std::mem::replace(&mut last, next)),
            }
        }
        if earlier.is_empty() {
            return last;
        }
        earlier.push(last);
        JobFires { source: Source::Chain(earlier), ..JobFires::never() }
    }

    /// The stretches that reach beyond `after`. Each has consecutive fires of the schedule, so one row can stand for them.
    #[doc(hidden)]
    pub fn stretches(&self, after: UnixMs) -> &[JobFires] {
        match &self.source {
            Source::Chain(all) => &all[all.partition_point(|stretch| stretch.last <= after)..],
            _ => std::slice::from_ref(self),
        }
    }

    /// See `Schedule::repeats_until`.
    pub(super) fn repeats_until(&self, after: UnixMs, to: UnixMs, shift_ms: i64) -> UnixMs {
        match &self.source {
            Source::Schedule(schedule) if after + shift_ms >= self.after => {
                schedule.repeats_until(after, to.min(self.last - shift_ms), shift_ms).max(after)
            }
            _ => after,
        }
    }

    /// Whether any fire can have a twin `shift_ms` later.
    pub(super) fn may_repeat(&self, shift_ms: i64) -> bool {
        if let Source::Schedule(schedule) = &self.source { schedule.may_repeat(shift_ms) } else { true }
    }

    /// Whether this fire stands for a time of day, which comes once a day whatever the clock does.
    #[doc(hidden)]
    pub fn is_by_wall_clock(&self, fire: UnixMs) -> bool {
        matches!(&self.source, Source::Schedule(schedule) if schedule.is_by_wall_clock(fire))
    }

    pub(super) fn zone(&self) -> Option<&'static Zone> {
        if let Source::Schedule(schedule) = &self.source { Some(schedule.zone) } else { None }
    }

    /// The first and the last fire in (`after`, `to`], and their number.
    pub fn range(&self, after: UnixMs, to: UnixMs) -> Option<(UnixMs, UnixMs, u64)> {
        let first = (after < to).then(|| self.next_after(after))?.filter(|first| *first <= to)?;
        Some((first, self.last_between(first - 1, to, 1).pop()?, self.count_between(first - 1, to)))
    }

    pub fn next_after(&self, instant: UnixMs) -> Option<UnixMs> {
        let after = instant.max(self.after);
        let next = match &self.source {
            Source::Schedule(schedule) => schedule.next_after(after),
            Source::Once(at) => Some(*at).filter(|at| *at > after),
            Source::Never => None,
            Source::Chain(_) => self.stretches(after).iter().find_map(|stretch| stretch.next_after(after)),
        };
        next.filter(|fire| *fire <= self.last)
    }

    /// The fires in (`after`, `to`], ascending.
    pub fn between(&self, after: UnixMs, to: UnixMs) -> impl Iterator<Item = UnixMs> + '_ {
        std::iter::successors(self.next_after(after), |fire| self.next_after(*fire)).take_while(move |fire| *fire <= to)
    }

    /// Whether the next fires are about a day apart, or more. A change of the clock makes one day shorter.
    #[doc(hidden)]
    pub fn is_daily(&self, now: UnixMs) -> bool {
        const COMPARED: usize = 8;
        let next = Vec::from_iter(std::iter::successors(self.next_after(now), |fire| self.next_after(*fire)).take(COMPARED));
        !next.is_empty() && next.windows(2).all(|pair| pair[1].since(pair[0]) >= 23 * crate::time::HOUR_MS)
    }

    /// The number of fires in (`after`, `to`].
    pub fn count_between(&self, after: UnixMs, to: UnixMs) -> u64 {
        let (after, to) = (after.max(self.after), to.min(self.last));
        match &self.source {
            Source::Schedule(schedule) => schedule.count_between(after, to),
            Source::Once(_) | Source::Never => self.between(after, to).count() as u64,
            Source::Chain(_) => self.stretches(after).iter().take_while(|it| it.after < to).map(|it| it.count_between(after, to)).sum(),
        }
    }

    /// The last `max` fires in (`after`, `to`], ascending.
    pub fn last_between(&self, after: UnixMs, to: UnixMs, max: usize) -> Vec<UnixMs> {
        let (after, to) = (after.max(self.after), to.min(self.last));
        match &self.source {
            Source::Schedule(schedule) => schedule.last_between(after, to, max),
            Source::Once(_) | Source::Never => self.between(after, to).take(max).collect(),
            Source::Chain(_) => {
                let stretches = self.stretches(after).iter().rev().filter(|stretch| stretch.after < to);
                let mut fires: Vec<_> = stretches.flat_map(|it| it.last_between(after, to, max).into_iter().rev()).take(max).collect();
                fires.reverse();
                fires
            }
        }
    }

    /// The next clock changes that affect the job.
    pub fn clock_changes(&self, after: UnixMs, max: usize) -> Vec<ClockChange> {
        let Source::Schedule(schedule) = &self.source else { return Vec::new() };
        let changes = schedule.clock_changes(after.max(self.after), max);
        changes.into_iter().filter(|change| change.at <= self.last).collect()
    }

    /// Whether the job fires exactly at this instant.
    pub fn has(&self, instant: UnixMs) -> bool {
        self.next_after(instant - 1) == Some(instant)
    }
}
