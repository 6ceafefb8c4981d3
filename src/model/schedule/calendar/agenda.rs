//! The fires of a job together with its calendar, its moves and its skips.

use std::cmp::Reverse;
use std::sync::{Arc, LazyLock};

use crate::limits::MOVES_WAITING_MAX;
use crate::schedule::fires::JobFires;
use crate::schedule::zone::Zone;
use crate::testing::mutation::{self, Mutation};
use crate::{CalendarRevision, Date, Job, JobId, Marks, Move, UnixMs, WhenClosed};

use super::rule::{Rule, Verdict};

/// A search for a move to an earlier day looks at this many fires of a stretch. Without a limit, a walk can take quadratic time.
const SEARCHED_MAX: usize = 16;
/// The search for the first run passes this many stretches. Each closed day is one.
const STRETCHES_MAX: usize = 64;
/// The search for a missed working day covers this many months, and ends well before the calendar does.
const MONTHS_CHECKED: usize = 24;
const YEAR_MAX: i16 = 9_000;
/// With this many `business_days`, the schedule is meant to choose among them, as for the Monday among the first five.
const RANGE_DAYS_MIN: usize = 5;

#[derive(Clone, Debug)]
pub struct Agenda {
    job: JobId,
    /// Empty unless fires can move.
    job_name: String,
    pub(super) fires: JobFires,
    pub(super) rule: Option<Rule>,
    pub(super) marks: Marks,
}

/// The time of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Due {
    pub at: UnixMs,
    pub moved_from: Option<UnixMs>,
}

impl Agenda {
    /// `calendar` is the one that the job names. If it is missing, Monday to Friday are the working days.
    pub fn new(job: &Job, fires: JobFires, calendar: Option<Arc<CalendarRevision>>, marks: Marks) -> Agenda {
        static WEEKDAYS: LazyLock<Arc<CalendarRevision>> = LazyLock::new(Arc::default);
        let spec = &job.spec;
        let missing = || spec.calendar.as_deref().map(|name| Arc::new(CalendarRevision { name: name.into(), ..Default::default() }));
        let rule = (spec.calendar.is_some() || !spec.business_days.is_empty()).then(|| Rule {
            revision: calendar.or_else(missing).unwrap_or_else(|| WEEKDAYS.clone()),
            zone: fires.zone().or_else(|| Zone::named(&spec.time_zone)).unwrap_or_else(Zone::utc),
            when_closed: spec.when_closed,
            business_days: spec.business_days.clone(),
            life: spec.starts_at.unwrap_or(UnixMs::MIN)..=spec.ends_at.map_or(UnixMs::MAX, |end| end - 1),
        });
        let job_name = if spec.when_closed == WhenClosed::Skip { String::new() } else { spec.name.to_string() };
        Agenda { job: job.id, job_name, fires, rule, marks }
    }

    /// The fires by the schedule alone.
    pub fn fires(&self) -> &JobFires {
        &self.fires
    }

    pub fn marks(&self) -> &Marks {
        &self.marks
    }

    /// The first day of `business_days` on which the schedule is not due, although it is due in that month.
    #[doc(hidden)]
    pub fn first_missed_day(&self, after: UnixMs) -> Option<Date> {
        let rule = self.rule.as_ref().filter(|rule| !rule.business_days.is_empty())?;
        let is_due = |from: Date, until: Date| self.fires.next_after(rule.start_of(from) - 1).is_some_and(|at| at < rule.start_of(until));
        let next_month = |date: Date| Date::of(date.civil().last_of_month()).plus(1);
        let first = Date::of(rule.date(self.fires.next_after(after)?).civil().first_of_month());
        let is_coming = |date: Date| rule.start_of(date) > after && rule.start_of(date) >= *rule.life.start();
        let months = std::iter::successors(Some((first, next_month(first))), |(_, end)| Some((*end, next_month(*end))));
        let months = months.take_while(|(_, end)| end.civil().year() < YEAR_MAX && rule.start_of(*end) - 1 <= *rule.life.end());
        months.take(MONTHS_CHECKED).filter(|(start, end)| is_due(*start, *end)).find_map(|(start, end)| {
            let listed = (start.0..end.0).map(Date).filter(|date| is_coming(*date) && rule.has_fires_on(*date));
            let (met, missed): (Vec<Date>, Vec<Date>) = listed.partition(|date| is_due(*date, date.plus(1)));
            missed.first().copied().filter(|_| met.is_empty() && is_coming(start) || rule.business_days.len() < RANGE_DAYS_MIN)
        })
    }

    pub fn without_skips(mut self) -> Agenda {
        self.marks.skips.clear();
        self
    }

    /// For a backfill, which can make up for the runs that a user or a window has skipped.
    pub fn for_past(mut self) -> Agenda {
        if let Some(rule) = self.rule.as_mut().filter(|rule| rule.when_closed == WhenClosed::Skip) {
            Arc::make_mut(&mut rule.revision).calendar.windows.clear();
        }
        self.without_skips()
    }

    /// No fire gets its fate between `after` and this instant.
    pub fn next_decision(&self, after: UnixMs) -> Option<UnixMs> {
        let own = self.fires.next_after(after).map(|own| match &self.rule {
            Some(rule) if !rule.business_days.is_empty() && !rule.has_fires_on(rule.date(own)) => rule.day_border(own),
            None => own,
            _ if mutation::is(Mutation::NoTimerForEarlyMove) => own,
            _ => self.next_early(after, own, own).map_or(own, |(to, _)| to),
        });
        own.into_iter().chain(self.marks.landing_after(after).next().map(|moved| moved.to)).min()
    }

    /// The fires in (`after`, `to`] that get a row at their own instant: those on `business_days` that have not moved.
    pub fn unmoved(&self, mut after: UnixMs, to: UnixMs) -> JobFires {
        let by_days = self.rule.as_ref().filter(|rule| !rule.business_days.is_empty());
        if by_days.is_none() && self.marks.is_empty() {
            return self.fires.within(after, to);
        }
        let mut parts = Vec::new();
        while let Some(own) = self.fires.next_after(after).filter(|own| *own <= to) {
            let last = by_days.map_or(to, |rule| to.min(rule.day_border(own) - 1));
            let last = self.marks.moves_from.get_next(&own).map_or(last, |(moved, _)| last.min(*moved - 1));
            parts.extend(
                (own <= last && by_days.is_none_or(|rule| rule.has_fires_on(rule.date(own)))).then(|| self.fires.within(after, last)),
            );
            after = last.max(own);
        }
        JobFires::chain(parts)
    }

    /// The fires after `after` that can't run, because they would move to it or before it. Leaves out those that `old` had lost, too.
    pub fn moved_into_past<'a>(&'a self, after: UnixMs, old: Option<&'a Agenda>) -> impl Iterator<Item = Move> + 'a {
        let stretches = self.fires.next_after(after).into_iter().flat_map(|own| self.early_stretches(own));
        let was_lost = move |at: UnixMs| {
            old.is_some_and(|old| old.fires.has(at) && matches!(old.judge(at).0, Verdict::Move { to, .. } if to <= after))
        };
        let fires = stretches.filter(move |(_, _, to, _)| *to <= after).flat_map(move |(first, last, to, is_shift)| {
            let last = if is_shift { last.min(first + after.since(to)) } else { last };
            let is_known = was_lost(first) && self.fires.last_between(first, last, 1).into_iter().all(was_lost);
            let fires = self.fires.between(if is_known { last } else { first - 1 }, last).filter(move |at| !was_lost(*at));
            fires.map(move |at| (at, if is_shift { to + at.since(first) } else { to }))
        });
        fires.filter(|(from, _)| !self.marks.moves_from.contains_key(from)).map(|(from, to)| {
            let cause =
                self.say(|rule| format!("{}; the run would move to {}, which has passed", rule.closure(from), rule.place(from, to)));
            Move { cause, ..self.moved(from, to) }
        })
    }

    /// The moves that land after `after`, and that the calendar would no longer make. They stay (PROTOCOL J2).
    pub fn outdated_moves(&self, after: UnixMs) -> impl Iterator<Item = &Arc<Move>> {
        self.marks.landing_after(after).filter(|moved| !matches!(self.judge(moved.from).0, Verdict::Move { to, .. } if to == moved.to))
    }

    pub(super) fn judge(&self, at: UnixMs) -> (Verdict, UnixMs) {
        self.rule.as_ref().map_or((Verdict::Open, UnixMs::MAX), |rule| rule.judge(at))
    }

    pub(super) fn say(&self, words: impl FnOnce(&Rule) -> String) -> String {
        self.rule.as_ref().map(words).unwrap_or_default()
    }

    pub(super) fn moved(&self, from: UnixMs, to: UnixMs) -> Move {
        let cause = self.say(|rule| format!("{}; the run moved to {}", rule.closure(from), rule.place(from, to)));
        Move { job_id: self.job, job_name: self.job_name.clone(), from, to, cause }
    }

    /// The move of a fire that is not decided yet.
    #[doc(hidden)]
    pub fn coming_move(&self, from: UnixMs, to: UnixMs) -> Move {
        let cause = self.say(|rule| format!("{}; the run will move to {}", rule.closure(from), rule.place(from, to)));
        Move { cause, ..self.moved(from, to) }
    }

    /// Whether a run is due at this working time already.
    pub(super) fn is_taken(&self, at: UnixMs) -> bool {
        let is_own = || self.fires.has(at) && !self.marks.moves_from.contains_key(&at) && self.judge(at).0 == Verdict::Open;
        self.marks.moves_to.contains_key(&at) || is_own()
    }

    /// An instant in `after..=to`, up to which each fire of a stretch after `after` finds a run of the schedule `shift_ms` later.
    pub(super) fn taken_until(&self, after: UnixMs, to: UnixMs, shift_ms: i64) -> UnixMs {
        let vacated = self.marks.moves_from.get_next(&(after + shift_ms + 1));
        self.fires.repeats_until(after, vacated.map_or(to, |(at, _)| to.min(*at - shift_ms - 1)), shift_ms)
    }

    /// An instant in `after..=to`, up to which no fire of a stretch after `after` finds a run `shift_ms` later.
    pub(super) fn free_until(&self, after: UnixMs, to: UnixMs, shift_ms: i64) -> UnixMs {
        let twin = self.fires.next_after(after + shift_ms).filter(|_| self.fires.may_repeat(shift_ms));
        let to = twin.map_or(to, |twin| to.min(twin - shift_ms - 1));
        let mut origins = self.marks.landing_after(after + shift_ms).map(|moved| moved.to - shift_ms).take_while(|origin| *origin <= to);
        origins.find(|origin| self.fires.has(*origin)).map_or(to, |origin| origin - 1)
    }

    /// The first run after `after`, found with one step for each closed day. None if only a walk can tell.
    pub(super) fn first_run(&self, mut after: UnixMs) -> Option<Due> {
        let moves_on = self.rule.as_ref()?.when_closed == WhenClosed::Next;
        if !moves_on || !self.marks.skips.is_empty() || self.marks.moves_from.get_next(&(after + 1)).is_some() {
            return None;
        }
        let mut first = self.marks.landing_after(after).next().map(|moved| Due { at: moved.to, moved_from: Some(moved.from) });
        let mut waiting = self.marks.landing_after(after).count() as u64;
        for _ in 0..STRETCHES_MAX {
            let Some(own) = self.fires.next_after(after).filter(|own| first.is_none_or(|first| *own < first.at)) else { return first };
            let (verdict, last) = self.judge(own);
            match verdict {
                Verdict::Open => return Some(Due { at: own, moved_from: None }),
                Verdict::Move { to, .. } => {
                    if first.is_none_or(|first| to < first.at) && !self.is_taken(to) {
                        // The earlier fires may have used up the room for moves.
                        first = Some((waiting < MOVES_WAITING_MAX as u64).then_some(Due { at: to, moved_from: Some(own) })?);
                    }
                    waiting += self.fires.count_between(own - 1, last);
                }
                Verdict::NoFire | Verdict::Closed | Verdict::TooFar | Verdict::OutsideLife => {}
            }
            after = last;
        }
        None
    }

    /// The first instant in (`after`, `to`] to which a later fire moves back, and that fire. Without a fire: the search has stopped there.
    /// `own` is the first fire after `after`. Of several fires, the last one moves, so the others still find its move at their instants.
    pub(super) fn next_early(&self, after: UnixMs, own: UnixMs, to: UnixMs) -> Option<(UnixMs, Option<UnixMs>)> {
        let early = &self.marks.moves_from;
        if early.len() >= MOVES_WAITING_MAX && early.range(after + 1..).nth(MOVES_WAITING_MAX - 1).is_some() {
            return None;
        }
        let free = |from: UnixMs, target| (!self.marks.moves_from.contains_key(&from) && !self.is_taken(target)).then_some(from);
        let firsts = self.early_stretches(own).filter_map(|(first, last, target, is_shift)| {
            // `own` keeps its instant, so this spares the search for most daily jobs.
            if target > to || to == own && target == own && self.marks.is_empty() {
                return None;
            } else if !is_shift {
                let from = (after < target).then(|| self.fires.last_between(first - 1, last, 1))?.pop()?;
                return Some((target, Some(free(from, target)?)));
            }
            let back_ms = first.since(target);
            let (after, to) = ((after + back_ms).max(first - 1), (to + back_ms).min(last));
            let after = (after < to).then(|| self.taken_until(after, to, -back_ms)).filter(|after| *after < to)?;
            let mut moves = self.fires.between(after, to).map(|from| (from - back_ms, free(from, from - back_ms)));
            moves.by_ref().take(SEARCHED_MAX - 1).find(|(_, from)| from.is_some()).or_else(|| moves.next())
        });
        firsts.min_by_key(|(target, from)| (*target, Reverse(*from)))
    }

    /// The stretches from the fire `own` on that can move back to its day or before it: first fire, last instant, and the move.
    fn early_stretches(&self, own: UnixMs) -> impl Iterator<Item = (UnixMs, UnixMs, UnixMs, bool)> {
        let (mut after, end) = self.rule.as_ref().and_then(|rule| rule.moving_back(own)).unwrap_or((own, own));
        std::iter::from_fn(move || {
            loop {
                let first = (after < end).then(|| self.fires.next_after(after))?.filter(|first| *first <= end)?;
                let (verdict, last) = self.judge(first);
                after = last;
                match verdict {
                    Verdict::Move { to, is_shift } if to < first => return Some((first, last, to, is_shift)),
                    _ => {}
                }
            }
        })
    }
}
